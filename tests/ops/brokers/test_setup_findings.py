"""CHECK names a wrong address, list of controllers or replication factor, and nothing in a cluster that is in order."""

import re
import socket

import pytest
import trio
from msgspec.structs import replace

from tests.ops.brokers.descriptions import NOW_MS, described, quorum
from tests.ops.brokers.inspections import findings
from tests.support.loopback import refusing_address
from yakt.image.effective_configs import ConfigSource, EffectiveConfig
from yakt.kafka.client import KafkaError, UnreachedError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import cluster, configs
from yakt.metadata.queries import CheckCluster
from yakt.metadata.records import BrokerFeature
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import OtherClusterError
from yakt.ops.brokers.check.addresses import find_misaddressed, try_addresses
from yakt.ops.brokers.check.verdict import check_cluster
from yakt.ops.brokers.check.voter_lists import addresses_to_try
from yakt.ops.brokers.description import BOOTSTRAP_SERVERS, PERMISSIONS, VOTERS, Doubt, Inspection, Quorum
from yakt.ops.brokers.liveness import Liveness

DIFFER, FEW = "broker_voters_differ", "broker_lists_few_voters"
OFFSETS, TRANSACTIONS = "offsets.topic.replication.factor", "transaction.state.log.replication.factor"


def quorum_of(voters=(1, 2, 3), observers=(), age_ms=0, has_addresses=True, addresses=None):
    """Voter 1 leads, and is at n1:7401 unless `addresses` has another host and port for it."""
    response = quorum(voters).response
    [topic] = response.topics
    states = tuple(cluster.DescribeQuorumReplicaState(one, last_fetch_timestamp=NOW_MS - age_ms) for one in observers)
    topic = replace(topic, partitions=(replace(topic.partitions[0], observers=states),))
    at = {one: (f"n{one}", 7401) for one in voters} | (addresses or {})
    nodes = [cluster.DescribeQuorumNode(one, (cluster.DescribeQuorumListener("C", *at[one]),)) for one in voters]
    return Quorum(replace(response, topics=(topic,), nodes=tuple(nodes) if has_addresses else ()))


# --- advertised.listeners


class Brokers:
    """Stands for a prober and its links. Broker 12 is unfenced, and `answer` is what happens at its address."""

    def __init__(self, answer, host="b12", fenced_after_s=99.0, fetches_for_s=99.0, listens_after_s=99.0):
        self.links = self
        self._answer = answer
        self._fenced_at = trio.current_time() + fenced_after_s
        self._dead_at = trio.current_time() + fetches_for_s
        self._listens_at = trio.current_time() + listens_after_s
        healthy = described([[11, 12]], count=2, quorum=quorum_of(observers=(11, 12)))
        self.description = replace(
            healthy,
            brokers={**healthy.brokers, 12: replace(healthy.brokers[12], host=host)},
            broker_configs={11: healthy.broker_configs[11]},
            doubts=[Doubt("broker 12 does not answer", broker=12)],
        )

    async def probe(self, *, asks_each_broker):
        now = trio.current_time()
        unfenced = {one: Address(broker.host, broker.port) for one, broker in self.description.brokers.items()}
        if now >= self._fenced_at:
            del unfenced[12]
        seen = quorum_of(observers=(12,), age_ms=int(1000 * max(0, now - self._dead_at)))
        return Liveness(unfenced[11], None, seen, None, unfenced, {})

    async def ask_at(self, address, api, request):
        answer = self._answer if trio.current_time() < self._listens_at else ErrorCode.NONE
        if isinstance(answer, Exception):
            raise answer
        return configs.DescribeConfigsResponse(results=(configs.DescribeConfigsResult(answer),))

    async def findings(self):
        misaddressed = await find_misaddressed(self, self.description)
        return findings(self.description, misaddressed=misaddressed, has_apis_of_3_9={11: True})


REFUSED = UnreachedError(Address("b12", 9092), "Connection refused", is_refused=True)


@pytest.mark.parametrize(
    ("answer", "host", "code", "words"),
    [
        (REFUSED, "b12", "broker_address_unreachable", "b12:9092, which cannot be reached (Connection refused)"),
        (ErrorCode.INVALID_REQUEST, "b11", "broker_address_shared", "b11:9092, as broker 11 does"),
        (ErrorCode.INVALID_REQUEST, "alias", "broker_address_wrong", "alias:9092, where another broker answers"),
        (OtherClusterError("other"), "b12", "broker_address_wrong", "where a broker of another cluster answers"),
    ],
)
async def test_a_running_broker_that_is_not_at_its_address_is_named(answer, host, code, words, autojump_clock):
    found = await Brokers(answer, host).findings()
    assert [one for one in found if one.startswith("broker_address")] == [code]
    assert found[code]["examples"] == [12]
    assert words in found[code]["consequence"]
    assert "advertised.listeners" in found[code]["advice"]
    assert "unregister" not in str(found)


@pytest.mark.parametrize(
    ("answer", "history"),
    [
        pytest.param(REFUSED, {"fetches_for_s": 0}, id="killed"),
        pytest.param(ErrorCode.INVALID_REQUEST, {"fetches_for_s": 0, "host": "b11"}, id="address taken over"),
        pytest.param(REFUSED, {"fenced_after_s": 9}, id="killed and restarted at once"),
        pytest.param(REFUSED, {"listens_after_s": 5}, id="starting"),
        pytest.param(KafkaError("no answer"), {}, id="slow"),
    ],
)
async def test_a_broker_that_is_dead_starting_or_slow_is_only_unknown(answer, history, autojump_clock):
    found = await Brokers(answer, **history).findings()
    assert not [code for code in found if code.startswith("broker_address")]
    assert {"state_unknown", "brokers_unknown"} <= found.keys()


async def test_a_user_who_may_not_read_configs_does_not_wait(autojump_clock):
    brokers = Brokers(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    started_at = trio.current_time()
    assert await find_misaddressed(brokers, replace(brokers.description, doubts=[])) == {}
    assert trio.current_time() == started_at


# --- the lists of controllers


def with_lists(lines, *, is_dynamic=False, closed=(), **of_quorum):
    """The findings about the lists, if broker 12 has these lines, and all hosts but the `closed` ones accept."""
    features = {"metadata.version": 21, "kraft.version": int(is_dynamic)}
    description = replace(described([[11, 12]], count=2, quorum=quorum_of(**of_quorum)), features=features)
    told = {12: {key: EffectiveConfig(value, ConfigSource.STATIC) for key, value in lines.items()}}
    accepts = {one: one.host not in closed for one in addresses_to_try(description, Inspection(configs=told))}
    found = findings(description, configs=told, accepts=accepts)
    return {code: found[code] for code in (DIFFER, FEW) if code in found}


@pytest.mark.parametrize(
    ("key", "value", "scene", "code", "words"),
    [
        (VOTERS, "1@n1:7401", {}, DIFFER, "Broker 12 lacks voters 2 and 3."),
        (VOTERS, "1@n1:7401,2@n2:7401", {"has_addresses": False}, DIFFER, "lacks voter 3."),
        (VOTERS, "1@n1:7401,2@n3:7401,3@n2:7401", {}, DIFFER, "voter 2 at n3:7401, which is the address of voter 3"),
        (VOTERS, "1@n1:7401,2@n2:7401,3@typo:7401", {"closed": ["typo"]}, DIFFER, "typo:7401, which cannot be reached"),
        (VOTERS, "1@alias:7401,7@n7:7401", {"is_dynamic": True}, FEW, "lists only voter 1 in"),
        (BOOTSTRAP_SERVERS, "n2:7401", {"is_dynamic": True}, FEW, "lists only voter 2 in"),
    ],
)
def test_a_wrong_list_of_controllers_is_named_until_it_has_the_advised_line(key, value, scene, code, words):
    [(found_code, finding)] = with_lists({key: value}, **scene).items()
    assert (found_code, finding["examples"]) == (code, [12])
    assert words in finding["consequence"]
    advised_key, advised = re.match(r"Set (\S+)=(\S+) ", finding["advice"]).groups()
    assert advised_key == key
    assert with_lists({key: advised}, **scene) == {}


@pytest.mark.parametrize(
    ("key", "value", "scene"),
    [
        (VOTERS, "", {}),
        (VOTERS, "1@a1:7401, 2@a2:7401, 3@proxy:1", {}),
        (VOTERS, "1@a1:7401,2@a2:7401,3@a3:7401", {"closed": ["a1", "a2", "a3"]}),  # names of the brokers' network
        (VOTERS, "1@n1:7401,2@n2:7401,3@a3:7401", {"closed": ["a3", "n3"]}),  # The voter is down.
        (VOTERS, "1@n1:7401,2@n2:7401,3@n3:7401,4@n4:7401", {}),
        (VOTERS, "1@n1:7401,2@n2:7401,3@n3:7401", {"is_dynamic": True, "voters": (1, 2, 3, 4, 5)}),
        (VOTERS, "1@n1:7401,2@n2:7401,3@n3:7401", {"is_dynamic": True, "voters": (1, 2, 4)}),
        (BOOTSTRAP_SERVERS, "n1:7401,n2:7401", {"is_dynamic": True}),
        (BOOTSTRAP_SERVERS, "n1:7401", {"is_dynamic": True, "voters": (1, 2)}),
        (BOOTSTRAP_SERVERS, "all-voters:7401", {"is_dynamic": True}),
        (BOOTSTRAP_SERVERS, "n12:7401", {"is_dynamic": True, "voters": (11, 12, 13)}),  # combined servers
    ],
)
def test_other_names_and_changes_of_the_voters_are_no_false_alarm(key, value, scene):
    assert with_lists({key: value}, **scene) == {}


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "0.0.0.0"])
def test_combined_servers_may_each_list_themselves_by_a_local_address(host):
    scene = {"voters": (1, 12, 3), "addresses": {1: (host, 7401)}}
    assert with_lists({VOTERS: f"1@n1:7401,12@{host}:7401,3@n3:7401"}, **scene) == {}
    assert with_lists({VOTERS: f"1@n1:7401,12@{host}:7402,3@n3:7401"}, closed=[host], voters=(1, 12, 3)) == {}
    assert with_lists({VOTERS: f"1@n1:7401,12@n12:7401,3@{host}:7401"}, **scene).keys() == {DIFFER}


@pytest.mark.parametrize(
    ("key", "value", "scene", "advised"),
    [
        (VOTERS, "1@n1:7401", {}, "1@HOST:7401,2@n2:7401,3@n3:7401"),
        (VOTERS, "7@n1:7401", {"voters": (1,)}, "1@HOST:7401"),
        (BOOTSTRAP_SERVERS, "n2:7401", {"is_dynamic": True}, "HOST:7401,n2:7401,n3:7401"),
    ],
)
def test_a_loopback_address_is_not_advised_for_other_hosts(key, value, scene, advised):
    [finding] = with_lists({key: value}, addresses={1: ("localhost", 7401)}, **scene).values()
    assert f"Set {key}={advised} in" in finding["advice"]


def test_servers_on_one_machine_are_compared_and_advised_by_their_loopback_addresses():
    addresses = {1: ("localhost", 7401), 12: ("localhost", 7402)}
    found = with_lists({VOTERS: "1@localhost:7401,12@localhost:7401"}, voters=(1, 12), addresses=addresses)
    assert "=1@localhost:7401,12@localhost:7402 in" in found[DIFFER]["advice"]


async def test_an_address_counts_as_accepting_only_if_something_listens_there():
    with socket.create_server(("127.0.0.1", 0)) as listening, refusing_address() as closed:
        expected = {Address(*listening.getsockname()): True, closed: False}
        assert await try_addresses(expected) == expected


# --- internal topics


def blocked(lines, level=21, topic="orders", **cluster):
    """The findings about internal topics that broker 11 cannot create with these lines."""
    description = described([[11]], **{"count": 1, "minimums": {11: 1}, **cluster})
    description = replace(
        description, replication_configs={11: lines}, topics=[replace(description.topics[0], name=topic)]
    )
    supported = {11: [BrokerFeature("metadata.version", 1, level)]}
    rows = check_cluster(description, supported, Inspection(), CheckCluster(), 0).rows
    return {row.pairs["code"]: row.pairs for row in rows if row.pairs["code"].endswith("_topic_blocked")}


@pytest.mark.parametrize(
    ("key", "level", "code", "severity"),
    [
        (OFFSETS, 21, "offsets_topic_blocked", "risk"),
        (TRANSACTIONS, 21, "transactions_topic_blocked", "note"),
        ("transaction.state.log.min.isr", 14, "transactions_topic_blocked", "note"),
    ],
)
def test_a_value_above_the_number_of_brokers_is_named_until_it_is_lowered_as_advised(key, level, code, severity):
    [finding] = blocked({key: "3"}, level, count=2).values()
    assert (finding["code"], finding["severity"], finding["examples"]) == (code, severity, [11])
    advised = dict(re.findall(r"(\S+)=(\d+)", finding["advice"]))
    assert advised == {key: "2"}
    assert blocked(advised, level, count=2) == {}


def test_a_high_min_isr_blocks_an_internal_topic_only_before_kafka_3_7():
    assert "min.insync.replicas=1" in blocked({}, 14, minimums={11: 2})["offsets_topic_blocked"]["advice"]
    assert blocked({"transaction.state.log.min.isr": "2"}, 15, minimums={11: 2}) == {}


@pytest.mark.parametrize(
    "scene",
    [
        pytest.param({"count": 3, "fenced": [12, 13]}, id="restarting"),
        pytest.param({"quorum": quorum_of(observers=(11, 12, 13))}, id="starting"),
        pytest.param({"quorum": quorum_of(voters=(11, 12, 13))}, id="combined servers"),
        pytest.param({"topic": "__consumer_offsets"}, id="created"),
    ],
)
def test_three_replicas_are_no_false_alarm_while_brokers_start_or_once_the_topic_exists(scene):
    assert blocked({OFFSETS: "3"}, **scene) == {}


@pytest.mark.parametrize(
    "scene",
    [
        pytest.param({"doubts": [Doubt(f"topics may be hidden: {PERMISSIONS}", is_lasting=True)]}, id="denied"),
        pytest.param({"quorum": None}, id="no quorum"),
    ],
)
def test_three_replicas_are_no_alarm_if_the_topic_or_some_brokers_may_be_hidden(scene):
    assert blocked({OFFSETS: "3"}).keys() == {"offsets_topic_blocked"}
    assert blocked({OFFSETS: "3"}, **scene) == {}


def test_a_reader_of_the_log_without_an_id_is_no_broker():
    assert blocked({OFFSETS: "2"}, quorum=quorum_of(observers=(-1, 11))).keys() == {"offsets_topic_blocked"}
