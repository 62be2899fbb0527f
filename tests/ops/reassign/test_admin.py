"""The admin client against simulated brokers. tests/kafka/real/test_reassign.py uses it with Kafka's own."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.ops.reassign.clusters import arguments, closed_port, node_of
from tests.support.polling import until
from yakt.errors import RefusedError
from yakt.kafka.client import ClientSettings, KafkaRefusalError
from yakt.net.address import Address
from yakt.ops.brokers.admin import Admin, Config, ConfigChange, ContactLost, Operation, Resource, Unreachable
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.cluster_arguments import UsageError, open_admin
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]

WAIT_S = 120
RATE, LIST = "leader.replication.throttled.rate", "leader.replication.throttled.replicas"


def admin_of(cluster: KafkaCluster):
    return open_admin(arguments("--bootstrap-server", cluster.address(11)))


@pytest.fixture(scope="module")
def shared() -> Iterator[KafkaCluster]:
    with KafkaCluster(4, timeout=WAIT_S, config={"auto.leader.rebalance.enable": "false"}) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared: KafkaCluster) -> Iterator[KafkaCluster]:
    yield shared
    shared.start(shared.broker_ids)


async def test_metadata_shows_topics_and_creates_none(cluster: KafkaCluster) -> None:
    cluster.create_topic("shown", assignment=[[12, 11], [13, 14]])
    async with admin_of(cluster) as admin:
        found = await admin.metadata(["shown", "missing", "no name"])
        assert "missing" not in (await admin.metadata()).topics
        assert not (await admin.metadata([])).topics
    assert found.cluster_id == cluster.client.ask("STATUS").pairs["cluster"]
    assert sorted(found.brokers) == [11, 12, 13, 14]
    assert list(found.topics) == ["shown"]
    assert found.topics["shown"].id == cluster.client.ask("TOPIC LIST", match="shown").rows[0].pairs["id"]
    assert [(one.leader, one.replicas) for one in found.topics["shown"].partitions.values()] == [
        (12, (12, 11)),
        (13, (13, 14)),
    ]


async def test_a_reassignment_is_started_listed_and_cancelled(cluster: KafkaCluster) -> None:
    cluster.create_topic("moved", assignment=[[11, 12]])
    cluster.lag(13)
    async with admin_of(cluster) as admin:
        failures = await admin.alter_reassignments({("moved", 0): (11, 13), ("moved", 7): (11, 13)})
        assert {name: one.name for name, one in failures.items()} == {("moved", 7): "UNKNOWN_TOPIC_OR_PARTITION"}
        assert (await admin.list_reassignments())["moved", 0].target == (11, 13)
        assert await admin.alter_reassignments({("moved", 0): None}) == {}
        assert await admin.list_reassignments() == {}


async def test_the_replication_factor_changes_only_on_request(cluster: KafkaCluster) -> None:
    cluster.create_topic("grown", assignment=[[11]])
    wanted = {("grown", 0): (11, 12)}
    async with admin_of(cluster) as admin:
        assert (await admin.alter_reassignments(wanted))["grown", 0].name == "INVALID_REPLICATION_FACTOR"
        assert await admin.alter_reassignments(wanted, allow_replication_factor_change=True) == {}
    cluster.partition("grown", until=lambda state: len(state.isr) == 2)


async def test_the_preferred_leader_is_elected_and_may_lead_already(cluster: KafkaCluster) -> None:
    cluster.create_topic("elected", assignment=[[11, 12], [11, 12]])
    async with admin_of(cluster) as admin:
        assert await admin.alter_reassignments({("elected", 0): (12, 11)}) == {}
        failures = await admin.elect_preferred([("elected", 0), ("elected", 1)])
        assert {name: one.name for name, one in failures.items()} == {("elected", 1): "ELECTION_NOT_NEEDED"}
    cluster.partition("elected", until=lambda state: state.leader == 12)


async def test_configs_are_changed_at_their_owners_and_a_dead_broker_fails_alone(cluster: KafkaCluster) -> None:
    cluster.create_topic("throttled", assignment=[[11]], configs={LIST: "0:11,5:12"})
    topic, alive, dead, gone = (
        Resource.topic("throttled"),
        Resource.broker(13),
        Resource.broker(14),
        Resource.topic("x"),
    )
    async with admin_of(cluster) as admin:
        cluster.kill(14)
        rate, more = [ConfigChange(RATE, Operation.SET, "1000")], [ConfigChange(LIST, Operation.APPEND, "0:11,1:11")]
        failures = await admin.alter_configs({topic: more, gone: more, alive: rate, dead: rate})
        assert {resource: one.is_transient for resource, one in failures.items()} == {dead: True, gone: False}
        assert await admin.alter_configs({topic: [ConfigChange(LIST, Operation.SUBTRACT, "5:12")]}) == {}
        expected = {topic: {LIST: Config("0:11,1:11", is_own=True)}, alive: {RATE: Config("1000", is_own=True)}}
        await until(lambda: admin.describe_configs([topic, alive], [RATE, LIST]), expected.__eq__)


async def test_more_partitions_than_one_request_may_change(cluster: KafkaCluster) -> None:
    cluster.create_topic("wide", assignment=[[11, 12]] * 1500)
    async with admin_of(cluster) as admin:
        assert await admin.alter_reassignments({("wide", number): (12, 11) for number in range(1500)}) == {}
        assert await admin.elect_preferred(("wide", number) for number in range(1500)) == {}
    cluster.partition("wide", 1499, until=lambda state: (state.replicas, state.leader) == ((12, 11), 12))
    cluster.client.ask("TOPIC DELETE", "wide")


async def test_more_topics_than_one_request_may_name(cluster: KafkaCluster, monkeypatch) -> None:
    for limit in "TOPICS_MAX", "RESOURCES_MAX":
        monkeypatch.setattr(f"yakt.ops.brokers.admin.{limit}", 2)
    for name in (names := ["first", "second", "third"]):
        cluster.create_topic(name, assignment=[[11]])
    async with admin_of(cluster) as admin:
        assert sorted((await admin.metadata(names)).topics) == names
        changes = {Resource.topic(name): [ConfigChange(LIST, Operation.SET, "*")] for name in names}
        assert await admin.alter_configs(changes) == {}
        [directory] = (await admin.describe_log_dirs({11: [(name, 0) for name in names]}))[11]
        assert ("third", 0) in directory.sizes


async def test_log_dirs_have_only_the_partitions_asked_for(cluster: KafkaCluster) -> None:
    cluster.create_topic("sized", assignment=[[12], [12]])
    async with admin_of(cluster) as admin:
        found = await admin.describe_log_dirs({12: [("sized", 1)], 99: None})
    [directory] = found[12]
    assert (directory.sizes, directory.is_cordoned) == ({("sized", 1): 0}, False)
    assert directory.usable_bytes > 0
    assert found[99].is_transient


async def test_a_broker_names_the_voters_of_the_quorum(cluster: KafkaCluster) -> None:
    async with admin_of(cluster) as admin:
        assert [one.replica_id for one in (await admin.describe_quorum()).current_voters] == [1]


async def test_other_brokers_take_over_from_the_bootstrap_broker(cluster: KafkaCluster) -> None:
    async with admin_of(cluster) as admin:
        cluster.kill(11)
        assert sorted((await admin.metadata([])).brokers) == [12, 13, 14]
        assert [one.id for one in (await admin.registered_brokers()).values() if one.is_fenced] == [11]


async def test_a_restarted_broker_is_reached_at_once(cluster: KafkaCluster) -> None:
    async with admin_of(cluster) as admin:
        await admin.describe_log_dirs({12: ()})
        cluster.kill(12)
        cluster.start(12)
        assert isinstance((await admin.describe_log_dirs({12: ()}))[12], list)


@pytest.mark.parametrize("error", ["NOT_CONTROLLER", "REQUEST_TIMED_OUT", "disconnect"])
async def test_a_request_is_repeated_after_passing_trouble(cluster: KafkaCluster, error: str) -> None:
    async with admin_of(cluster) as admin:
        cluster.fail(api="ListPartitionReassignments", error=error, count=5)
        assert await admin.list_reassignments() == {}


async def test_a_refusal_of_a_whole_request_says_what_to_do(cluster: KafkaCluster) -> None:
    async with admin_of(cluster) as admin:
        cluster.fail(api="ListPartitionReassignments", error="CLUSTER_AUTHORIZATION_FAILED")
        with pytest.raises(RefusedError, match=r"CLUSTER_AUTHORIZATION_FAILED.*a user whose ACLs allow it"):
            await admin.list_reassignments()


async def test_contact_is_lost_when_all_brokers_stay_away(cluster: KafkaCluster) -> None:
    with closing(BrokerLinks([Address.parse(cluster.address(11))], ClientSettings(), patience_s=0.3)) as links:
        await links.connect()
        cluster.kill(cluster.broker_ids)
        with pytest.raises(ContactLost, match="no broker has answered Metadata"):
            await Admin(links).metadata()


async def test_one_live_bootstrap_address_is_enough(cluster: KafkaCluster) -> None:
    with closed_port() as closed:
        with pytest.raises(Unreachable, match=f"{closed} cannot be reached .* check that a broker listens"):
            await open_admin(arguments("--bootstrap-server", closed)).__aenter__()
        async with open_admin(arguments("--bootstrap-server", f"{closed},{cluster.address(12)}")) as admin:
            assert admin.cluster_id


async def test_a_broker_of_another_cluster_is_refused(cluster: KafkaCluster) -> None:
    with pytest.raises(KafkaRefusalError, match=r"is a broker of cluster .*, not of other"):
        await BrokerLinks([Address.parse(cluster.address(11))], ClientSettings(), "other").connect()


async def test_a_node_names_the_brokers(cluster: KafkaCluster) -> None:
    async with open_admin(arguments("--server", node_of(cluster))) as admin:
        assert len((await admin.metadata([])).brokers) == 4
    with pytest.raises(UsageError, match="--server"):
        await open_admin(arguments("--server", "a:b")).__aenter__()


async def test_tls_and_logins_come_from_the_command_config(tmp_path) -> None:
    with KafkaCluster(2, security_protocol="SASL_SSL", users={"ann": "secret"}, timeout=WAIT_S) as cluster:
        text = "".join(f"{key}={value}\n" for key, value in cluster.client_config("java").items())
        (right := tmp_path / "right").write_text(text)
        (wrong := tmp_path / "wrong").write_text(text.replace("secret", "guess"))
        brokers = ("--bootstrap-server", cluster.address(11))
        async with open_admin(arguments(*brokers, "--command-config", right)) as admin:
            assert isinstance((await admin.describe_log_dirs({12: ()}))[12], list)
        with pytest.raises(KafkaRefusalError, match="refused the login of ann"):
            await open_admin(arguments(*brokers, "--command-config", wrong)).__aenter__()
        with pytest.raises(Unreachable, match=r"security\.protocol in --command-config"):
            await open_admin(arguments(*brokers)).__aenter__()
        node = ("--server", node_of(cluster))
        with pytest.raises(Unreachable, match="first listeners; --bootstrap-server names others"):
            await open_admin(arguments(*node)).__aenter__()
        async with open_admin(arguments(*node, "--command-config", right)) as admin:
            assert admin.cluster_id
