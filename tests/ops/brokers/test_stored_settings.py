"""CHECK reports the servers that disagree on stored configs for good, and no others."""

import random
from types import SimpleNamespace

import pytest
import trio
from msgspec.structs import replace

from tests.ops.brokers.descriptions import described
from tests.ops.brokers.inspections import MS, POLICY, findings
from yakt.image.effective_configs import ConfigSource, EffectiveConfig
from yakt.kafka import apis
from yakt.kafka.client import KafkaError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import cluster, configs
from yakt.net.address import Address
from yakt.ops.brokers.check import stored_settings
from yakt.ops.brokers.check.inspection import answering_brokers
from yakt.ops.brokers.check.stored_settings import compare_servers
from yakt.ops.brokers.description import CONTROLLER, Difference

pytestmark = pytest.mark.usefixtures("autojump_clock")
CODE = "broker_state_differs"
KEY = "retention.ms"
SHORT = {KEY: "1000"}


class Servers:
    """Brokers 11 and 12 host the topic, and 13 does not. `stored` has a server's configs, or its error code."""

    def __init__(self, stored, controllers_cluster=None):
        self.stored = stored
        self.offsets = {}
        self.controllers_cluster = controllers_cluster
        self.description = described([[11, 12]], count=3, cluster_id="ours")
        self.description.quorum.addresses[1] = Address(f"c{CONTROLLER}", 9093)

    async def compare(self):
        return await compare_servers(self, self.description, answering_brokers(self.description))

    async def ask_controller(self, address, api, request):
        if self.controllers_cluster is None:
            raise KafkaError("refused")
        if api.key == apis.DESCRIBE_CLUSTER.key:
            return cluster.DescribeClusterResponse(cluster_id=self.controllers_cluster)
        if api is apis.DESCRIBE_QUORUM:
            return self.description.quorum.response
        assert sum(1 + len(one.configuration_keys) for one in request.resources) <= api.elements_max
        return await self.ask_at(address, api, request)

    async def ask_at(self, address, api, request):
        server = int(address.host[1:])
        if api is apis.API_VERSIONS:
            return SimpleNamespace(finalized_features_epoch=self.offsets.get(server, 49))
        return configs.DescribeConfigsResponse(results=tuple(self._result(server, one) for one in request.resources))

    def _result(self, server, asked):
        resource = asked.resource_type, asked.resource_name
        stored = self.stored.get(server, {})
        if isinstance(stored, int):
            return configs.DescribeConfigsResult(stored if asked.resource_name else 0, None, *resource)
        own = ConfigSource.TOPIC if asked.resource_name else ConfigSource.CLUSTER
        in_file = str(server)  # Every file is different.
        values = (
            configs.DescribedConfig(key, stored.get(key, in_file), config_source=own if key in stored else 4)
            for key in asked.configuration_keys
        )
        return configs.DescribeConfigsResult(0, None, *resource, tuple(values))


COMPACTED = dict.fromkeys((11, 12, 13), {"cleanup.policy": "compact"})  # noqa: RUF024


@pytest.mark.parametrize(
    ("stored", "controller", "words"),
    [
        ({12: SHORT}, None, "retention.ms of topic orders is not set on brokers 11, 13; 1000 on broker 12."),
        ({11: SHORT, 12: SHORT}, None, "1000 on brokers 11, 12; not set on broker 13."),
        (dict.fromkeys((11, 12, 13), SHORT), "ours", "not set on the active controller; 1000 on brokers 11, 12, 13."),
        ({13: {MS: "5"}}, None, "The stored default log.retention.ms is not set on brokers 11, 12; 5 on broker 13."),
        ({12: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}, None, "Topic orders is missing on broker 12."),
        (COMPACTED | {12: COMPACTED[12] | {"delete.retention.ms": "0"}}, None, "0 on broker 12."),
    ],
)
@pytest.mark.slow_variants
async def test_a_lasting_difference_is_reported(stored, controller, words):
    differences, doubts = await Servers(stored, controller).compare()
    assert (len(differences), doubts) == (1, [])
    assert words in findings(differences=differences)[CODE]["consequence"]


@pytest.mark.slow
async def test_many_topics_are_read_in_requests_that_a_node_accepts_and_the_rest_is_a_doubt(monkeypatch):
    monkeypatch.setattr(stored_settings, "SUSPECTS_MAX", 150)
    servers = Servers({12: SHORT}, "ours")
    topics = [replace(servers.description.topics[0], name=f"topic-{number}") for number in range(151)]
    servers.description = replace(servers.description, topics=topics)
    differences, [doubt] = await servers.compare()
    assert "151 topics" in doubt.text
    finding = findings(differences=differences)[CODE]
    assert (finding["count"], len(finding["commands"])) == (150, 3)


async def test_other_files_and_other_spellings_are_no_difference():
    parsed = dict.fromkeys((11, 12, 13), SHORT | {"cleanup.policy": "compact,delete"})
    typed = {KEY: " +01000", "cleanup.policy": "delete, compact"}
    assert await Servers(parsed | {CONTROLLER: typed}, "ours").compare() == ([], [])


async def test_a_controller_of_another_cluster_or_with_other_acls_is_not_compared():
    assert await Servers({CONTROLLER: SHORT}, "theirs").compare() == ([], [])
    assert await Servers({CONTROLLER: ErrorCode.TOPIC_AUTHORIZATION_FAILED}, "ours").compare() == ([], [])


async def test_a_refusal_is_a_doubt_and_no_difference():
    differences, [doubt] = await Servers({11: SHORT, 12: ErrorCode.TOPIC_AUTHORIZATION_FAILED, 13: SHORT}).compare()
    assert (differences, doubt.is_denial) == ([], True)


@pytest.mark.parametrize("behind", [[12], [11, 12, 13]])
async def test_brokers_that_lag_are_a_doubt_and_no_difference(behind):
    servers = Servers(dict.fromkeys(behind, SHORT), "ours")
    servers.offsets = dict.fromkeys(behind, 48)
    differences, doubts = await servers.compare()
    assert differences == []
    assert [doubt.text[:19] for doubt in doubts] == [f"broker {broker} is behind" for broker in behind]


async def test_nothing_is_compared_in_zookeeper_mode():
    servers = Servers({12: SHORT})
    servers.description = replace(servers.description, features={}, quorum=None)
    assert await servers.compare() == ([], [])


@pytest.mark.parametrize("leftover", [{}, {"retention.bytes": "1"}])
@pytest.mark.slow
async def test_a_config_that_keeps_changing_is_not_reported_and_hides_no_other(leftover):
    chance = random.Random(1)

    class Changing(Servers):
        async def ask_at(self, address, api, request):
            server = int(address.host[1:])
            await trio.sleep(server / 1000)
            self.stored[server] = chance.choice([{}, SHORT]) | (leftover if server == 12 else {})
            return await super().ask_at(address, api, request)

    for _ in range(20):
        differences, _ = await Changing({}).compare()
        assert [difference.key for difference in differences] == list(leftover)


@pytest.mark.parametrize(
    ("key", "values", "defaults", "advised"),
    [
        (KEY, ["1000", None], [{MS: "9000"}, {MS: "5000"}], ["9000"]),
        (KEY, ["-1", None], [{MS: "9000"}] * 2, ["-1"]),
        (KEY, ["1000", "2000"], [{MS: "9000"}] * 2, ["2000"]),
        (KEY, ["1000", None], [{MS: "9000"}], ["-1"]),
        (KEY, ["long", None], [{MS: "9000"}] * 2, ["-1"]),
        ("min.compaction.lag.ms", ["5", None], [], []),
        ("cleanup.policy", ["compact,delete", None], [{POLICY: "delete"}] * 2, ["delete"]),
        ("cleanup.policy", ["compact", None], [{POLICY: "delete"}] * 2, []),
        ("remote.storage.enable", ["true", None], [{MS: "9000"}] * 2, []),
    ],
)
async def test_the_advised_value_keeps_all_that_any_broker_keeps(key, values, defaults, advised):
    difference = Difference((2, "orders"), key, dict(enumerate(values, 11)))
    commands = findings(differences=[difference], configs=in_files(*defaults))[CODE]["commands"]
    assert [command.partition(f"orders --add-config {key}=")[2] for command in commands] == advised


def in_files(*defaults):
    return {
        broker: {key: EffectiveConfig(value, ConfigSource.STATIC) for key, value in own.items()}
        for broker, own in enumerate(defaults, 11)
    }


@pytest.mark.parametrize(
    ("level", "advised"), [(7, ["retention.ms=-1"]), (21, ["retention.ms=3600000", "log.retention.bytes=-1"])]
)
async def test_old_brokers_get_no_stored_default_and_no_retention_that_they_may_have_forgotten(level, advised):
    old = replace(described([[11, 12]], count=2), features={"metadata.version": level})
    values = {CONTROLLER: None, 11: "1", 12: "1"}
    differences = [Difference((2, "orders"), KEY, values), Difference((4, ""), "log.retention.bytes", values)]
    told = in_files(*[{"log.retention.hours": "1", "log.retention.bytes": "1"}] * 2)
    commands = findings(old, differences=differences, configs=told)[CODE]["commands"]
    assert [command.split()[-1] for command in commands] == advised


async def test_no_replica_is_added_while_a_broker_has_a_leftover():
    single = described([[11]], count=3)
    differences = [Difference((2, "orders"), KEY, {11: None, 12: "1000"})]
    assert findings(single)["single_replica"]["commands"]
    assert not findings(single, differences=differences)["single_replica"]["commands"]
