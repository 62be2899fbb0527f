"""The check names a wrong address, list of controllers or replication factor in the file of a real broker."""

import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.support.checking import check
from tests.support.polling import eventually
from tests.support.sockets import free_ports

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

CODES = {
    *("broker_address_shared", "broker_address_wrong", "broker_address_unreachable", "broker_voters_differ"),
    *("broker_lists_few_voters", "offsets_topic_blocked", "transactions_topic_blocked", "brokers_unknown"),
}
VOTERS = "controller.quorum.voters"


@pytest.mark.parametrize("release", [OLDEST, NEWEST])
def test_each_mistake_has_its_own_finding_until_it_is_corrected(release, kafka_tools, tmp_path):
    with running_cluster([release] * 2, tmp_path, kafka_tools) as cluster:
        first, second = cluster.broker(11), cluster.broker(12)
        correct = dict(second.more)
        voters = {int(entry.partition("@")[0]): entry for entry in second.voters}
        [unused_port] = free_ports(1)

        def codes_with(lines):
            cluster.terminate(12)
            second.more = correct | lines
            cluster.start(12)
            found = check("--bootstrap-server", first.address)
            print(lines, *(found[code] for code in found.keys() & {*CODES, "state_unknown"}), sep="\n")
            return found.keys() & CODES

        leader = cluster.leader()
        factors = {"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3"}
        expected = {"broker_voters_differ", "offsets_topic_blocked", "transactions_topic_blocked"}
        assert codes_with({VOTERS: voters[leader], **factors}) == expected

        follower = min(voters.keys() - {leader})
        mistyped = voters | {follower: f"{follower}@127.0.0.1:{unused_port}"}
        assert codes_with({VOTERS: ",".join(mistyped.values())}) == {"broker_voters_differ"}
        assert codes_with({VOTERS: ",".join(voters.values()).replace("127.0.0.1", "localhost")}) == set()

        assert codes_with({"advertised.listeners": f"PLAINTEXT://{first.address}"}) == {"broker_address_shared"}
        health = eventually(lambda: cluster.ask("HEALTH").pairs, lambda pairs: "codes" in pairs)
        print(health, cluster.ask("EXPLAIN broker/12"))
        assert (health["ready"], health["codes"]) == (True, ["broker_address_shared"])
        alias = first.address.replace("127.0.0.1", "localhost")
        assert codes_with({"advertised.listeners": f"PLAINTEXT://{alias}"}) == {"broker_address_wrong"}
        closed = f"PLAINTEXT://127.0.0.1:{unused_port}"
        assert codes_with({"advertised.listeners": closed}) == {"broker_address_unreachable"}

        cluster.ask("FEATURE SET kraft.version=1")
        one_server = {VOTERS: "", "controller.quorum.bootstrap.servers": voters[leader].partition("@")[2]}
        assert codes_with(one_server) == {"broker_lists_few_voters"}
        assert codes_with({}) == set()
