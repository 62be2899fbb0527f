"""Single requests get the same answers from simulated brokers as from real ones."""

import struct

import pytest

from tests.lab.broker.parties import (
    assignment_of,
    heartbeat,
    join_request,
    sync_request,
)
from tests.lab.broker.records import NOW_MS, decoded, encoded
from tests.lab.broker.stage import BROKERS, Stage
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.kafka import apis as controller_apis
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import cluster, configs, connections, fetch, topics
from yakt.kafka.messages.replicas import DescribeTopicPartitionsRequest, TopicRequest
from yakt.lab.broker import apis
from yakt.lab.broker.messages import descriptions, groups, logs, offsets

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def test_versions(leader: Wire) -> None:
    response = leader.ask(apis.API_VERSIONS, connections.ApiVersionsRequest("test", "1"))
    offered = {one.api_key: (one.min_version, one.max_version) for one in response.api_keys}
    for key, api in apis.APIS.items():
        if api is controller_apis.UNREGISTER_CONTROLLER:
            continue  # it is new in Kafka 4.4
        assert offered[key] == (0 if api is apis.PRODUCE else api.min_version, api.max_version), api.name
    assert offered.keys() - apis.APIS.keys() <= apis.LEFT_OUT.keys()
    leader.send(controller_apis.API_VERSIONS, connections.ApiVersionsRequest("test", "1"), 5)
    assert leader.receive_frame() == struct.pack(">ihihhh", 7, E.UNSUPPORTED_VERSION, 1, 18, 0, 4)


@pytest.mark.parametrize("version", [0, 1, 8, 13])
def test_metadata(stage: Stage, leader: Wire, topic: str, version: int) -> None:
    asked = tuple(descriptions.MetadataRequestTopic(name=name) for name in (topic, "no name"))
    response = leader.ask(apis.METADATA, descriptions.MetadataRequest(asked, True, True, True), version)
    assert {one.node_id: f"{one.host}:{one.port}" for one in response.brokers} == {
        broker_id: stage.address(broker_id) for broker_id in BROKERS
    }
    assert response.controller_id in (BROKERS if version else (-1,))
    found = {one.name: one for one in response.topics}
    assert found["no name"].error_code == E.INVALID_TOPIC_EXCEPTION
    [partition] = found[topic].partitions
    assert (partition.leader_id, partition.replica_nodes, partition.isr_nodes) == (11, BROKERS, BROKERS)
    if version == 8:
        assert (found[topic].topic_authorized_operations, response.cluster_authorized_operations) == (3576, 8096)


def test_topics_are_created_on_first_use_if_the_client_allows_it(leader: Wire) -> None:
    assert leader.metadata("first-use").topics[0].error_code == E.UNKNOWN_TOPIC_OR_PARTITION
    [partition] = eventually(lambda: leader.metadata("first-use", creates=True).topics[0].partitions)
    assert sorted(partition.replica_nodes) == list(BROKERS)
    by_id = descriptions.MetadataRequest((descriptions.MetadataRequestTopic(b"\7" * 16),))
    assert leader.ask(apis.METADATA, by_id).topics[0].error_code == E.UNKNOWN_TOPIC_ID


def test_partitions_come_in_pages(stage: Stage, leader: Wire) -> None:
    for name in ("page-a", "page-b"):
        stage.ask(f"TOPIC CREATE {name} partitions=2")
    stage.wait(["page-a", "page-b"], lambda _: True)
    pages, cursor = [], None
    for limit in (1, 1, 5):
        names = (TopicRequest("page-b"), TopicRequest("page-a"))
        names = tuple(one for one in names if cursor is None or one.name >= cursor.topic_name)
        page = leader.ask(apis.DESCRIBE_TOPIC_PARTITIONS, DescribeTopicPartitionsRequest(names, limit, cursor))
        pages.append([(one.name, part.partition_index) for one in page.topics for part in one.partitions])
        assert page.topics[0].partitions[0].eligible_leader_replicas == ()
        cursor = page.next_cursor
    assert (pages, cursor) == ([[("page-a", 0)], [("page-a", 1)], [("page-b", 0), ("page-b", 1)]], None)


def test_a_follower_answers_the_debugging_replica_id(stage: Stage, leader: Wire, topic: str) -> None:
    def find(timestamp, replica_id=-2):
        asked = (logs.ListOffsetsTopic(topic, (logs.ListOffsetsPartition(0, -1, timestamp),)),)
        [found] = follower.ask(apis.LIST_OFFSETS, logs.ListOffsetsRequest(replica_id, 0, asked), 7).topics[0].partitions
        return found.error_code, found.offset, found.timestamp, found.leader_epoch

    def end_of_epoch(epoch):
        asked = fetch.FetchPartition(fetch_offset=99, last_fetched_epoch=epoch)
        request = fetch.FetchRequest(replica_id=-2, topics=(fetch.FetchTopic(topic, partitions=(asked,)),))
        [found] = follower.ask(apis.FETCH, request, 12).responses[0].partitions
        return found.error_code, found.diverging_epoch.epoch, found.diverging_epoch.end_offset

    with stage.wire(12) as follower:
        assert eventually(lambda: find(-1), lambda found: not found[0]) == (0, 0, -1, 0)
        assert find(-3) == (0, -1, -1, -1)
        assert leader.produce(topic, encoded(b"a")) == (0, 0)
        assert [find(-1), find(-2), find(-3)] == [(0, 1, -1, 0), (0, 0, -1, 0), (0, 0, NOW_MS, 0)]
        assert find(-1, replica_id=-1)[0] == E.NOT_LEADER_OR_FOLLOWER
        assert [end_of_epoch(0), end_of_epoch(1)] == [(0, 0, 1), (E.OFFSET_OUT_OF_RANGE, -1, -1)]


def test_cluster_and_configs(leader: Wire, topic: str) -> None:
    described = leader.ask(apis.DESCRIBE_CLUSTER, cluster.DescribeClusterRequest(), 0)
    assert sorted(one.broker_id for one in described.brokers) == list(BROKERS)
    controllers = leader.ask(apis.DESCRIBE_CLUSTER, cluster.DescribeClusterRequest(endpoint_type=2))
    assert controllers.error_code == E.MISMATCHED_ENDPOINT_TYPE
    resources = (
        configs.DescribeConfigsResource(2, topic, ("max.message.bytes", "cleanup.policy")),
        configs.DescribeConfigsResource(4, "11", ("node.id", "default.replication.factor", "message.max.bytes")),
        configs.DescribeConfigsResource(4, "12"),
    )
    results = leader.ask(apis.DESCRIBE_CONFIGS, configs.DescribeConfigsRequest(resources)).results
    assert [result.error_code for result in results] == [0, 0, E.INVALID_REQUEST]
    assert {one.name: (one.value, one.config_source) for result in results for one in result.configs} == {
        "max.message.bytes": ("2000", 1),
        "cleanup.policy": ("delete", 5),
        "node.id": ("11", 4),
        "default.replication.factor": ("3", 4),
        "message.max.bytes": ("1048588", 5),
    }


def test_what_produce_refuses(stage: Stage, leader: Wire, topic: str) -> None:
    good = encoded(b"a")
    assert leader.produce(topic, good[:-1] + b"\1") == (E.CORRUPT_MESSAGE, -1)
    assert leader.produce(topic, good + good) == (E.INVALID_RECORD, -1)
    assert leader.produce(topic, encoded(b"a", count=2)) == (E.INVALID_RECORD, -1)
    assert leader.produce(topic, encoded(bytes(2000))) == (E.MESSAGE_TOO_LARGE, -1)
    assert leader.produce(topic, good, acks=2) == (E.INVALID_REQUIRED_ACKS, -1)
    assert leader.produce("missing", good) == (E.UNKNOWN_TOPIC_OR_PARTITION, -1)
    with stage.wire(12) as follower:
        follower.send_records(topic, good)
        response = follower.receive()
        [refused] = response.responses[0].partition_responses
        assert (refused.error_code, refused.current_leader) == (E.NOT_LEADER_OR_FOLLOWER, logs.ProduceLeader(11, 0))
        assert [one.node_id for one in response.node_endpoints] == [11]
        follower.send_records(topic, good, acks=0)
        assert follower.receive() is None
    leader.send_records(topic, good, acks=0)
    assert leader.produce(topic, good) == (0, 1)


def test_idempotence(leader: Wire, topic: str) -> None:
    request = logs.InitProducerIdRequest()
    given = eventually(lambda: leader.ask(apis.INIT_PRODUCER_ID, request), lambda one: not one.error_code)

    def produce(epoch: int, sequence: int) -> tuple[int, int]:
        return leader.produce(topic, encoded(b"a", b"b", producer=(given.producer_id, epoch, sequence)))

    assert [produce(0, sequence) for sequence in range(0, 12, 2)] == [(0, offset) for offset in range(0, 12, 2)]
    assert produce(0, 2) == (0, 2)
    assert produce(0, 0) == produce(0, 13) == produce(1, 12) == (E.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert produce(1, 0) == (0, 12)
    assert produce(0, 12) == (E.INVALID_PRODUCER_EPOCH, -1)
    assert leader.produce(topic, encoded(b"a", producer=(10**9, 0, 77))) == (0, 14)


def test_fetch(stage: Stage, leader: Wire, topic: str) -> None:
    with stage.wire(11) as waiting:
        waiting.send_fetch(topic, wait_ms=100_000)
        leader.produce(topic, encoded(b"a", b"b"))
        assert decoded(waiting.receive().responses[0].partitions[0].records) == [(0, b"a"), (1, b"b")]
    leader.produce(topic, encoded(b"c"))
    assert leader.values(topic, 1) == [b"a", b"b", b"c"]
    assert decoded(leader.fetch(topic, partition_max_bytes=1).records) == [(0, b"a"), (1, b"b")]
    at_end = leader.fetch(topic, 3)
    assert (at_end.records, at_end.high_watermark, at_end.last_stable_offset, at_end.log_start_offset) == (b"", 3, 3, 0)
    assert leader.fetch(topic, 4).error_code == leader.fetch(topic, -1).error_code == E.OFFSET_OUT_OF_RANGE
    assert leader.fetch(topic, current_leader_epoch=1).error_code == E.UNKNOWN_LEADER_EPOCH
    assert leader.fetch(topic, 9, last_fetched_epoch=0).diverging_epoch == fetch.FetchDivergingEpoch(0, 3)
    assert leader.fetch("missing").error_code == E.UNKNOWN_TOPIC_OR_PARTITION
    unknown = fetch.FetchRequest(topics=(fetch.FetchTopic("", b"\7" * 16, (fetch.FetchPartition(),)),))
    assert leader.ask(apis.FETCH, unknown).responses[0].partitions[0].error_code == E.UNKNOWN_TOPIC_ID


def test_offsets_by_time_and_after_deletion(leader: Wire, topic: str) -> None:
    def offsets_at(*timestamps: int) -> list[int]:
        return [leader.list_offset(topic, timestamp).offset for timestamp in timestamps]

    def delete(offset: int) -> tuple[int, int]:
        request = logs.DeleteRecordsRequest(
            (logs.DeleteRecordsTopic(topic, (logs.DeleteRecordsPartition(0, offset),)),), 100_000
        )
        [result] = leader.ask(apis.DELETE_RECORDS, request).topics[0].partitions
        return result.error_code, result.low_watermark

    assert offsets_at(-1, -2, -3, 0) == [0, 0, -1, -1]
    leader.produce(topic, encoded(b"a", b"b", b"c", times=(10, 50, 20)))
    leader.produce(topic, encoded(b"d", times=(30,)))
    assert offsets_at(-1, -2, -3, -4, -5) == [4, 0, 1, 0, -1]
    assert offsets_at(0, NOW_MS + 10, NOW_MS + 11, NOW_MS + 51) == [0, 0, 1, -1]
    assert leader.list_offset(topic, NOW_MS + 11).timestamp == NOW_MS + 50
    assert [delete(5), delete(2), delete(1)] == [(E.OFFSET_OUT_OF_RANGE, -1), (0, 2), (0, 2)]
    assert offsets_at(-2, 0) == [2, 2]
    assert leader.fetch(topic, 1).error_code == E.OFFSET_OUT_OF_RANGE
    assert delete(-1) == (0, 4)


def test_a_change_of_leader(stage: Stage, leader: Wire, topic: str) -> None:
    first = encoded(b"a", producer=(10**9, 0, 0))
    leader.produce(topic, first)
    stage.ask(f"PARTITION LEADER {topic}:0 to=12")
    stage.wait([topic], lambda partition: partition.leader_id == 12)
    with stage.wire(12) as new:
        assert new.produce(topic, encoded(b"b")) == (0, 1)
        assert new.produce(topic, first) == (0, 0)
        assert [new.end_of_epoch(topic, epoch) for epoch in (0, 1, 2)] == [(0, 0, 1), (0, 1, 2), (0, -1, -1)]
        fenced = new.fetch(topic, current_leader_epoch=0)
        # kafka-python fails if version 12 names a leader that it has no address for.
        assert (fenced.error_code, fenced.current_leader) == (E.FENCED_LEADER_EPOCH, fetch.FetchLeader())
        asked = fetch.FetchTopic("", new.metadata(topic).topics[0].topic_id, (fetch.FetchPartition(0, 0),))
        response = new.ask(apis.FETCH, fetch.FetchRequest(topics=(asked,)), 16)
        assert response.responses[0].partitions[0].current_leader == fetch.FetchLeader(12, 1)
        assert [one.node_id for one in response.node_endpoints] == [12]
        assert [new.list_offset(topic, timestamp).leader_epoch for timestamp in (-2, -1)] == [0, 1]
    eventually(lambda: leader.list_offset(topic).error_code == E.NOT_LEADER_OR_FOLLOWER)


def test_a_topic_that_is_created_again_is_empty(stage: Stage, leader: Wire, topic: str) -> None:
    leader.produce(topic, encoded(b"a"))
    with stage.coordinator(topic) as coordinator:
        assert coordinator.commit(topic, topic, 1) == 0
        deleted = leader.ask(controller_apis.DELETE_TOPICS, topics.DeleteTopicsRequest((), (topic,), 100_000), 5)
        assert deleted.responses[0].error_code == 0
        eventually(lambda: coordinator.committed(topic, topic) == (0, -1))
    eventually(lambda: leader.metadata(topic).topics[0].error_code)
    stage.create_topics([topic])
    assert leader.produce(topic, encoded(b"b")) == (0, 0)


# --- groups


def test_the_life_of_a_group(stage: Stage, topic: str) -> None:
    with stage.coordinator("life") as first, stage.coordinator("life") as second:
        required = first.ask(apis.JOIN_GROUP, join_request("life", topic=topic))
        assert required.error_code == E.MEMBER_ID_REQUIRED
        a = required.member_id
        joined = first.ask(apis.JOIN_GROUP, join_request("life", a, topic))
        assert (joined.generation_id, joined.leader, joined.protocol_name) == (1, a, "range")
        assert first.commit("life", topic, 1, a, 1) == E.REBALANCE_IN_PROGRESS
        assert (
            first.ask(apis.SYNC_GROUP, groups.SyncGroupRequest("life", 1, a)).error_code
            == E.INCONSISTENT_GROUP_PROTOCOL
        )
        synced = first.ask(apis.SYNC_GROUP, sync_request("life", a, 1, a))
        assert (synced.error_code, synced.assignment) == (0, assignment_of(a))

        second.send(apis.JOIN_GROUP, join_request("life", topic=topic), 0)
        eventually(lambda: heartbeat(first, "life", a, 1) == E.REBALANCE_IN_PROGRESS)
        assert first.commit("life", topic, 1, a, 1) == 0
        joined, follower = first.ask(apis.JOIN_GROUP, join_request("life", a, topic)), second.receive()
        b = follower.member_id
        assert ({one.member_id for one in joined.members}, follower.members, follower.leader) == ({a, b}, (), a)
        second.send(apis.SYNC_GROUP, sync_request("life", b, 2), 0)
        first.ask(apis.SYNC_GROUP, sync_request("life", a, 2, a, b))
        assert second.receive().assignment == assignment_of(b)
        assert second.ask(apis.JOIN_GROUP, join_request("life", b, topic)).generation_id == 2

        described = first.group("life", 0)
        assert (described.group_state, described.protocol_type, described.protocol_data) == (
            "Stable",
            "consumer",
            "range",
        )
        assert {(one.client_id, one.client_host) for one in described.members} == {("wire", "/127.0.0.1")}
        assert [heartbeat(first, "life", *who) for who in ((a, 2), (a, 1), ("x", 2))] == [0, 22, 25]
        assert [first.commit("life", topic, 2, *who) for who in ((a, 1), ("x", 2), ("", -1))] == [22, 25, 25]
        assert first.commit("life", "missing", 2, a, 2) == E.UNKNOWN_TOPIC_OR_PARTITION
        assert first.commit("life", topic, 2, a, 2, "x" * 5000) == E.OFFSET_METADATA_TOO_LARGE
        assert first.committed("life", topic) == (0, 1)

        partitions = (offsets.OffsetDeleteRequestPartition(0),)
        forget = offsets.OffsetDeleteRequest("life", (offsets.OffsetDeleteRequestTopic(topic, partitions),))
        delete = groups.DeleteGroupsRequest(("life",))
        assert first.ask(apis.OFFSET_DELETE, forget).topics[0].partitions[0].error_code == E.GROUP_SUBSCRIBED_TO_TOPIC
        assert first.ask(apis.DELETE_GROUPS, delete).results[0].error_code == E.NON_EMPTY_GROUP
        for member_id in (a, b):
            assert first.ask(apis.LEAVE_GROUP, groups.LeaveGroupRequest("life", member_id), 1).error_code == 0
        assert first.group("life").group_state == "Empty"
        assert first.ask(apis.OFFSET_DELETE, forget).topics[0].partitions[0].error_code == 0
        assert first.committed("life", topic) == (0, -1)
        assert [first.ask(apis.DELETE_GROUPS, delete).results[0].error_code for _ in "ab"] == [0, E.GROUP_ID_NOT_FOUND]
        assert (first.group("life").error_code, first.group("life", 5).group_state) == (E.GROUP_ID_NOT_FOUND, "Dead")


def test_a_static_member_returns_without_a_rebalance(stage: Stage) -> None:
    with stage.coordinator("static") as wire:
        request = join_request("static", group_instance_id="i")
        old = wire.ask(apis.JOIN_GROUP, request).member_id
        wire.ask(apis.SYNC_GROUP, sync_request("static", old, 1, old))
        back = wire.ask(apis.JOIN_GROUP, request)
        assert (back.generation_id, back.leader, back.skip_assignment) == (1, back.member_id, True)
        assert wire.ask(apis.SYNC_GROUP, sync_request("static", back.member_id, 1)).assignment == assignment_of(old)
        assert heartbeat(wire, "static", old, 1, "i") == E.FENCED_INSTANCE_ID
        early = wire.ask(apis.JOIN_GROUP, request, 5)
        assert (early.generation_id, early.leader, early.members) == (1, back.member_id, ())
        leaving = (groups.MemberIdentity("", "i"), groups.MemberIdentity("", "other"))
        left = wire.ask(apis.LEAVE_GROUP, groups.LeaveGroupRequest("static", members=leaving))
        assert [one.error_code for one in left.members] == [0, E.UNKNOWN_MEMBER_ID]


def test_what_join_refuses(stage: Stage) -> None:
    with stage.coordinator("picky") as wire:
        assert wire.ask(apis.JOIN_GROUP, join_request("picky", "x")).error_code == E.UNKNOWN_MEMBER_ID
        assert wire.ask(apis.JOIN_GROUP, join_request("picky"), 3).error_code == 0
        for request, code in (
            (join_request(""), E.INVALID_GROUP_ID),
            (join_request("picky", session_timeout_ms=5999), E.INVALID_SESSION_TIMEOUT),
            (join_request("picky", protocol_type="connect"), E.INCONSISTENT_GROUP_PROTOCOL),
            (
                join_request("picky", protocols=(groups.JoinGroupRequestProtocol("other"),)),
                E.INCONSISTENT_GROUP_PROTOCOL,
            ),
        ):
            assert wire.ask(apis.JOIN_GROUP, request).error_code == code


def test_only_the_coordinator_knows_a_group(stage: Stage, leader: Wire, topic: str) -> None:
    with stage.coordinator("tool-ü") as wire:
        assert wire.commit("tool-ü", topic, 5, "x", 3) == E.GROUP_ID_NOT_FOUND
        assert wire.commit("tool-ü", topic, 5) == 0
        everything = offsets.OffsetFetchRequest(groups=(offsets.OffsetFetchRequestGroup("tool-ü", topics=None),))
        [found] = wire.ask(apis.OFFSET_FETCH, everything).groups[0].topics
        assert (found.topic_id, found.partitions[0].committed_offset) == (leader.metadata(topic).topics[0].topic_id, 5)
    [internal] = leader.metadata("__consumer_offsets").topics
    assert (internal.is_internal, len(internal.partitions)) == (True, 4)
    leaders = {partition.partition_index: partition.leader_id for partition in internal.partitions}
    assert [leader.coordinator(group) for group in ("a", "b", "c", "d", "polygenelubricants")] == [
        leaders[number] for number in (1, 2, 3, 0, 0)
    ]
    for broker_id in BROKERS:
        with stage.wire(broker_id) as wire:
            is_coordinator = broker_id == leader.coordinator("tool-ü")
            listed = eventually(
                lambda: wire.ask(apis.LIST_GROUPS, groups.ListGroupsRequest(), 0), lambda one: not one.error_code
            )
            assert ("tool-ü" in {one.group_id for one in listed.groups}) == is_coordinator
            assert wire.committed("tool-ü", topic) == ((0, 5) if is_coordinator else (E.NOT_COORDINATOR, -1))
