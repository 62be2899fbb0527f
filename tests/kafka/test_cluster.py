"""DescribeCluster, DescribeQuorum, UpdateFeatures and the registration of controllers."""

import time
from typing import Any

import attrs
import pytest
import trio
import trio.testing

from tests.kafka.harness import CALLER, KafkaServer, context, running_follower, running_server
from tests.kafka.quorum_statistics import BROKER, DIRECTORIES, FOLLOWER, ME, UNHEARD, WALL_MS, statistics
from tests.node.cluster import CLUSTER_ID, parse
from yakt.errors import NotLeaderError
from yakt.ids import ZERO_UUID, Uuid
from yakt.kafka import apis
from yakt.kafka.cluster import describe_quorum, update_features
from yakt.kafka.fetch import METADATA_TOPIC
from yakt.kafka.messages import cluster as wire
from yakt.kafka.messages import connections
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer
from yakt.metadata.records import ControllerEndpoint, ControllerFeature, RegisterControllerRecord
from yakt.net.address import Address

REQUEST = wire.DescribeQuorumRequest(
    (wire.DescribeQuorumTopic("__cluster_metadata", (wire.DescribeQuorumPartition(),)),)
)


def partition(**other: Any) -> wire.DescribeQuorumPartitionResult:
    answer = describe_quorum(REQUEST, context(version=2, wall_ms=WALL_MS, statistics=lambda: statistics(**other)))
    [[found]] = [topic.partitions for topic in answer.topics]
    return found


def test_the_replicas_of_the_quorum() -> None:
    found = partition()
    assert (found.error_code, found.leader_id, found.leader_epoch, found.high_watermark) == (0, ME, 5, 7)
    assert found.current_voters == (
        wire.DescribeQuorumReplicaState(ME, DIRECTORIES[ME], 10, WALL_MS, WALL_MS),
        wire.DescribeQuorumReplicaState(FOLLOWER, DIRECTORIES[FOLLOWER], 8, WALL_MS - 500, WALL_MS - 2000),
        wire.DescribeQuorumReplicaState(UNHEARD, ZERO_UUID, -1, -1, -1),
    )
    assert found.observers == (
        wire.DescribeQuorumReplicaState(BROKER, DIRECTORIES[BROKER], 7, WALL_MS - 250, WALL_MS - 750),
    )


def test_the_high_watermark_of_a_new_leader_is_unknown() -> None:
    assert partition(is_high_watermark_current=False).high_watermark == -1


def test_voters_have_no_directory_ids_at_kraft_version_0() -> None:
    found = partition(kraft_version=0)
    assert {voter.replica_directory_id for voter in found.current_voters} == {ZERO_UUID}
    assert [broker.replica_directory_id for broker in found.observers] == [DIRECTORIES[BROKER]]


@pytest.mark.parametrize(("topic", "number"), [("other", 0), ("__cluster_metadata", 1)])
def test_other_partitions_are_unknown(topic: str, number: int) -> None:
    asked = (wire.DescribeQuorumTopic(topic, (wire.DescribeQuorumPartition(number),)),)
    answer = describe_quorum(wire.DescribeQuorumRequest(asked), context(statistics=statistics))
    assert [(one.topic_name, one.partitions[0].partition_index) for one in answer.topics] == [(topic, number)]
    assert answer.topics[0].partitions[0].error_code == 3


def test_the_addresses_of_the_voters() -> None:
    known = {ME: Address("10.0.0.1", 7401), FOLLOWER: Address("10.0.0.2", 7402)}
    answer = describe_quorum(REQUEST, context(version=2, statistics=statistics, find_address=known.get))
    assert answer.nodes == (
        wire.DescribeQuorumNode(ME, (wire.DescribeQuorumListener("CONTROLLER", "10.0.0.1", 7401),)),
        wire.DescribeQuorumNode(FOLLOWER, (wire.DescribeQuorumListener("CONTROLLER", "10.0.0.2", 7402),)),
        wire.DescribeQuorumNode(UNHEARD, ()),
    )


async def test_timestamps_are_the_time_of_day() -> None:
    async with running_server() as server:
        client = await server.connect()
        before_ms = time.time_ns() // 1_000_000
        answer = await client.ask(apis.DESCRIBE_QUORUM, 2, REQUEST)
        after_ms = time.time_ns() // 1_000_000
    [voter] = answer.topics[0].partitions[0].current_voters
    assert before_ms <= voter.last_fetch_timestamp <= after_ms


@pytest.mark.parametrize("version", [0, 1, 2])
async def test_a_downgrade_in_every_version(server: KafkaServer, version: int) -> None:
    """Each version expresses a downgrade in its own way, and version 2 does not list the features in the response."""
    client = await server.connect()
    update = wire.FeatureUpdate("metadata.version", 20, version == 0, 2 if version else 1)
    for validate_only in (True, False) if version else (False,):
        request = wire.UpdateFeaturesRequest(60000, (update,), validate_only)
        answer = await client.ask(apis.UPDATE_FEATURES, version, request)
        assert (answer.error_code, answer.error_message) == (0, None)
        assert [result.feature for result in answer.results] == ([] if version == 2 else ["metadata.version"])
        row = server.service.image.features.get("metadata.version")
        assert row is not None
        assert row.level == (21 if validate_only else 20)
    up = wire.UpdateFeaturesRequest(60000, (wire.FeatureUpdate("nosuch", 1),))
    refused = await client.ask(apis.UPDATE_FEATURES, version, up)
    assert refused.error_code == 95
    assert "nosuch" in refused.error_message
    if version:
        odd = wire.UpdateFeaturesRequest(60000, (wire.FeatureUpdate("metadata.version", 20, False, 9),))
        assert (await client.ask(apis.UPDATE_FEATURES, version, odd)).error_code == 95


async def test_describe_cluster_lists_the_registered_controllers(server: KafkaServer) -> None:
    client = await server.connect()
    request = wire.DescribeClusterRequest(endpoint_type=2)
    nobody = await client.ask(apis.DESCRIBE_CLUSTER, 1, request)
    assert (nobody.brokers, nobody.controller_id) == ((), -1)  # the leader is not named, since it is not in the list
    me, other = 1, 2
    for number, points in ((me, (7401,)), (other, (7402,)), (3, ())):
        server.node.driver.register_controller(
            RegisterControllerRecord(
                number,
                ZERO_UUID,
                False,
                (
                    *(ControllerEndpoint("CONTROLLER", "127.0.0.1", port, 0) for port in points),
                    ControllerEndpoint("INTERNAL", "10.0.0.1", 9, 0),
                ),
                (),
            )
        )
    server.node.driver.end_turn()
    answer = await client.ask(apis.DESCRIBE_CLUSTER, 1, request)
    assert (answer.error_code, answer.controller_id, answer.cluster_id) == (0, me, CLUSTER_ID)
    assert [(node.broker_id, node.host, node.port) for node in answer.brokers] == [
        (me, "127.0.0.1", 7401),
        (other, "127.0.0.1", 7402),
    ]


async def test_a_controller_of_kafka_registers_and_cannot_unregister(server: KafkaServer) -> None:
    client = await server.connect()
    me = wire.ControllerRegistrationRequest(
        3000,
        Uuid(bytes(range(16))),
        listeners=(wire.ControllerRegistrationListener("CONTROLLER", "127.0.0.1", 9093),),
        features=(wire.ControllerRegistrationFeature("metadata.version", 7, 25),),
    )
    answer = await client.ask(apis.CONTROLLER_REGISTRATION, 0, me)
    assert (answer.error_code, answer.error_message) == (0, "")
    [row] = server.service.image.controllers.rows()
    assert row.record == RegisterControllerRecord(
        3000,
        me.incarnation_id,
        False,
        (ControllerEndpoint("CONTROLLER", "127.0.0.1", 9093, 0),),
        (ControllerFeature("metadata.version", 7, 25),),
    )
    described = await client.ask(apis.DESCRIBE_CLUSTER, 1, wire.DescribeClusterRequest(endpoint_type=2))
    assert [(node.broker_id, node.port) for node in described.brokers] == [(3000, 9093)]
    nobody = await client.ask(apis.CONTROLLER_REGISTRATION, 0, wire.ControllerRegistrationRequest(-1))
    assert (nobody.error_code, nobody.error_message) == (42, "controller id -1 is not valid: it must be 0 or more")
    gone = await client.ask(apis.UNREGISTER_CONTROLLER, 0, wire.UnregisterControllerRequest(3000))
    assert (gone.error_code, gone.error_message) == (
        35,
        "The current metadata.version is too old to unregister controllers.",
    )


async def test_quorum_show_has_the_kraft_version() -> None:
    async with running_server(kraft_version=1) as there:
        result = await there.service.submit(parse("QUORUM SHOW"))
        assert isinstance(result, Answer)
        assert (result.pairs["kraft_version"], "kraft_version_waits_for" in result.pairs) == (1, False)
    async with running_server() as there:
        quorum = there.node.driver.core.quorum
        quorum.config = attrs.evolve(quorum.config, kraft_version=1)
        quorum.peer_info.clear()
        result = await there.service.submit(parse("QUORUM SHOW"))
        assert isinstance(result, Answer)
        assert (result.pairs["kraft_version"], result.pairs["kraft_version_waits_for"]) == (0, [1])


async def test_update_features_raises_the_kraft_version(server: KafkaServer) -> None:
    """The response is sent after the control batch with the voters is committed."""
    client = await server.connect()
    request = wire.UpdateFeaturesRequest(60000, (wire.FeatureUpdate("kraft.version", 1),))
    assert (await client.ask(apis.UPDATE_FEATURES, 2, request)).error_code == 0
    assert server.service.image.kraft_version == 1
    record = server.node.driver.core.voters.record
    assert record is not None
    assert [point.port for voter in record.voters for point in voter.endpoints] == [7401]
    told = await client.ask(apis.API_VERSIONS, 4, connections.ApiVersionsRequest("probe", "1"))
    assert [(feature.name, feature.max_version_level) for feature in told.finalized_features] == [
        ("kraft.version", 1),
        ("metadata.version", 21),
    ]
    down = wire.UpdateFeaturesRequest(60000, (wire.FeatureUpdate("kraft.version", 0, False, 3),))
    assert (await client.ask(apis.UPDATE_FEATURES, 2, down)).error_code == 95


async def test_one_invalid_level_is_said_to_fail_all_features(server):
    client = await server.connect()
    updates = (wire.FeatureUpdate("metadata.version", 22), wire.FeatureUpdate("group.version", 9))
    refused = await client.ask(apis.UPDATE_FEATURES, 2, wire.UpdateFeaturesRequest(60000, updates))
    assert refused.error_message.startswith("The update failed for all features")
    assert "had an error: Invalid update version 9 for feature group.version." in refused.error_message


async def test_a_partition_named_many_times_is_not_described(server: KafkaServer) -> None:
    """With a thousand observers, 25,000 descriptions would be gigabytes. Kafka refuses it with the same error."""
    client = await server.connect()

    async def describe(*named: tuple[str, int]) -> list[tuple[int, int]]:
        wanted = tuple(
            wire.DescribeQuorumTopic(name, (wire.DescribeQuorumPartition(0),) * count) for name, count in named
        )
        answer = await client.ask(apis.DESCRIBE_QUORUM, 2, wire.DescribeQuorumRequest(wanted))
        return [(one.error_code, len(one.current_voters)) for topic in answer.topics for one in topic.partitions]

    assert await describe((METADATA_TOPIC, 1)) == [(0, 1)]
    assert await describe((METADATA_TOPIC, 3)) == [(3, 0)] * 3
    assert await describe((METADATA_TOPIC, 1), (METADATA_TOPIC, 1)) == [(3, 0)] * 2
    assert await describe(("other", 1)) == [(3, 0)]


@pytest.mark.parametrize(
    ("allow_downgrade", "upgrade_type", "downgrade"),
    [(False, 1, ""), (True, 1, "safe"), (False, 2, "safe"), (False, 3, "unsafe")],
)
def test_upgrade_types(allow_downgrade: bool, upgrade_type: int, downgrade: str) -> None:
    update = wire.FeatureUpdate("metadata.version", 20, allow_downgrade, upgrade_type)
    [asked] = update_features(wire.UpdateFeaturesRequest(5000, (update,)), context()).requests(CALLER)
    assert asked.command == c.SetFeatures((c.FeatureChange("metadata.version", 20, downgrade),))


@pytest.mark.parametrize("upgrade_type", [0, 4, -1])
def test_an_unknown_upgrade_type_is_refused(upgrade_type: int) -> None:
    good = wire.FeatureUpdate("group.version", 1)
    odd = wire.FeatureUpdate("metadata.version", 20, False, upgrade_type)
    plan = update_features(wire.UpdateFeaturesRequest(5000, (good, odd)), context(version=1))
    assert plan.requests(CALLER) == []
    answer = plan.response(())
    assert (answer.error_code, answer.results) == (95, ())


@pytest.mark.parametrize(("version", "told"), [(0, ["a", "b"]), (1, ["a", "b"]), (2, [])])
def test_the_response_lists_the_features_below_version_2(version: int, told: list[str]) -> None:
    request = wire.UpdateFeaturesRequest(5000, (wire.FeatureUpdate("a", 1), wire.FeatureUpdate("b", 2)), True)
    plan = update_features(request, context(version=version))
    [asked] = plan.requests(CALLER)
    assert (asked.options.check, asked.options.timeout_ms) == (True, 5000)
    done = plan.response([Answer({})])
    assert (done.error_code, [one.feature for one in done.results]) == (0, told)
    refused = plan.response([NotLeaderError(None)])
    assert (refused.error_code, refused.results) == (41, ())


async def test_a_follower_reports_an_unknown_topic_as_unknown(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with running_follower() as follower:
        client = await follower.connect()
        for topic, error in (("other", 3), ("__cluster_metadata", 6)):
            wanted = (wire.DescribeQuorumTopic(topic, (wire.DescribeQuorumPartition(),)),)
            [found] = (await client.ask(apis.DESCRIBE_QUORUM, 2, wire.DescribeQuorumRequest(wanted))).topics
            assert [partition.error_code for partition in found.partitions] == [error]
