"""What Kafka refuses, simulated brokers refuse too, so that no test passes on them and fails in production."""

import time

import pytest

from tests.lab.broker.parties import (
    alter,
    heartbeat,
    join_request,
    sync_request,
)
from tests.lab.broker.records import NOW_MS, encoded
from tests.lab.broker.stage import Stage
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.kafka import apis as controller_apis
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import configs
from yakt.lab.broker import apis
from yakt.lab.broker.messages import groups, logs, offsets, transactions

pytestmark = [pytest.mark.processes, pytest.mark.slow]

HOUR_MS = 3_600_000


def test_a_broker_checks_its_own_configs_before_it_forwards_them(leader: Wire, topic: str) -> None:
    wrong = (
        "auto.create.topics.enable=false num.partitions=3 message.max.bytes=x num.io.threads=x log.retention.hours=1"
    )
    for change in (*wrong.split(), "ssl.keystore.type=PEM", "remote.log.manager.thread.pool.size=2"):
        assert [alter(leader, 4, name, change.split("=")) for name in ("", "11")] == [E.INVALID_REQUEST] * 2, change
    for change in ("message.max.bytes=5000", "log.retention.ms=5000", "max.connections=900", "of.a.plugin=x"):
        assert [alter(leader, 4, name, change.split("=")) for name in ("", "11", "12")] == [0, 0, 42], change
    assert alter(leader, 2, topic, ("retention.ms", None)) == E.INVALID_REQUEST
    assert alter(leader, 2, topic, ("retention.ms", "1"), ("retention.ms", "2")) == E.INVALID_REQUEST
    resources = (
        configs.AlterConfigsResource(4, "11", (configs.AlterConfig("num.partitions", "3"),)),
        configs.AlterConfigsResource(2, topic, (configs.AlterConfig("retention.ms", "3"),)),
    )
    results = leader.ask(controller_apis.ALTER_CONFIGS, configs.AlterConfigsRequest(resources, True)).responses
    assert [(one.resource_name, one.error_code) for one in results] == [("11", E.INVALID_REQUEST), (topic, 0)]


def test_timestamps_outside_the_limits(stage: Stage, leader: Wire, topic: str) -> None:
    now = round(time.time() * 1000) - NOW_MS
    for times in ((now + 2 * HOUR_MS,), (now, (NOW_MS + now) * 1000)):
        assert leader.produce(topic, encoded(*[b"a"] * len(times), times=times)) == (E.INVALID_TIMESTAMP, -1)
    assert leader.produce(topic, encoded(b"a", times=(now + HOUR_MS // 2,))) == (0, 0)
    stage.create_topics([f"{topic}-recent"], configs=f"config.message.timestamp.before.max.ms={HOUR_MS}")
    leader.send_records(f"{topic}-recent", encoded(b"a", b"b", times=(now, now - 2 * HOUR_MS)))
    [refused] = leader.receive().responses[0].partition_responses
    assert (refused.error_code, [one.batch_index for one in refused.record_errors]) == (E.INVALID_TIMESTAMP, [1])
    stage.create_topics([f"{topic}-stamped"], configs="config.message.timestamp.type=LogAppendTime")
    leader.send_records(f"{topic}-stamped", encoded(b"a", times=(now + 2 * HOUR_MS,)))
    [stamped] = leader.receive().responses[0].partition_responses
    assert NOW_MS + now - 1 <= stamped.log_append_time_ms == leader.list_offset(f"{topic}-stamped", 0).timestamp
    assert leader.values(f"{topic}-stamped") == [b"a"]


def test_batches_that_the_topic_does_not_take(stage: Stage, leader: Wire, topic: str) -> None:
    assert leader.produce(topic, (5).to_bytes(8) + encoded(b"a")[8:]) == (E.INVALID_RECORD, -1)
    name, sizes = f"{topic}-compacted", "config.segment.bytes=1048576 config.max.message.bytes=2000000"
    stage.create_topics([name], configs=f"config.cleanup.policy=compact {sizes}")
    assert leader.produce(name, encoded(b"a")) == (E.INVALID_RECORD, -1)
    assert leader.produce(name, encoded(bytes(1_100_000), key=b"k")) == (E.RECORD_LIST_TOO_LARGE, -1)
    assert leader.produce(name, encoded(b"a", key=b"")) == (0, 0)


def test_a_batch_is_not_stored_twice_after_its_records_were_deleted(leader: Wire, topic: str) -> None:
    once = encoded(b"a", producer=(10**9, 0, 0))
    assert leader.produce(topic, once) == (0, 0)
    everything = (logs.DeleteRecordsTopic(topic, (logs.DeleteRecordsPartition(0, -1),)),)
    leader.ask(apis.DELETE_RECORDS, logs.DeleteRecordsRequest(everything, 100_000))
    assert (leader.produce(topic, once), leader.list_offset(topic).offset) == ((0, 0), 1)


def test_a_fetch_below_its_minimum_waits_although_a_partition_is_full(stage: Stage, leader: Wire, topic: str) -> None:
    for _ in range(3):
        leader.produce(topic, encoded(bytes(100)))
    began = time.monotonic()
    assert len(leader.fetch(topic, wait_ms=300, min_bytes=1000, partition_max_bytes=200).records) < 1000
    assert time.monotonic() - began > 0.25  # load can only make this longer
    assert leader.fetch(topic, wait_ms=600_000, min_bytes=200, partition_max_bytes=200).records


def test_requests_that_make_no_sense(stage: Stage, leader: Wire, topic: str) -> None:
    def list_offsets(version: int, *times: int) -> list[int]:
        asked = (logs.ListOffsetsTopic(topic, tuple(logs.ListOffsetsPartition(0, -1, one) for one in times)),)
        found = leader.ask(apis.LIST_OFFSETS, logs.ListOffsetsRequest(-1, 0, asked, 30_000), version)
        return [one.error_code for one in found.topics[0].partitions]

    assert set(list_offsets(7, -1, -2)) == {E.INVALID_REQUEST}
    assert [list_offsets(*one) for one in ((6, -3), (7, -4), (8, -5), (10, -6), (11, -7), (7, -3))] == [[35]] * 5 + [
        [0]
    ]
    assert leader.ask(apis.INIT_PRODUCER_ID, logs.InitProducerIdRequest(None, 1, 5, -1)).error_code == E.INVALID_REQUEST
    assert leader.ask(apis.LEAVE_GROUP, groups.LeaveGroupRequest("", "m"), 1).error_code == E.INVALID_GROUP_ID
    assert leader.ask(apis.OFFSET_DELETE, offsets.OffsetDeleteRequest("")).error_code == E.INVALID_GROUP_ID
    with stage.coordinator(topic) as wire:
        assert (wire.commit(topic, "missing", 1), wire.group(topic).error_code) == (3, E.GROUP_ID_NOT_FOUND)


def test_a_group_cannot_change_while_its_topic_has_too_few_replicas(stage: Stage, leader: Wire, topic: str) -> None:
    with stage.coordinator(topic) as wire:
        assert wire.commit(topic, topic, 1) == 0
        stage.ask("CONFIG SET topic/__consumer_offsets min.insync.replicas=3")
        try:
            stage.stop(next(one for one in (12, 13) if one != leader.coordinator(topic)))
            eventually(lambda: wire.commit(topic, topic, 1) == E.COORDINATOR_NOT_AVAILABLE)
            deleted = wire.ask(apis.DELETE_GROUPS, groups.DeleteGroupsRequest((topic,)))
            assert deleted.results[0].error_code == E.COORDINATOR_NOT_AVAILABLE
        finally:
            stage.ask("CONFIG SET topic/__consumer_offsets min.insync.replicas=1")
            stage.heal()


def test_a_static_member_cannot_return_with_another_assignor(stage: Stage, topic: str) -> None:
    with stage.coordinator(topic) as wire:
        first = wire.ask(apis.JOIN_GROUP, join_request(topic, group_instance_id="i")).member_id
        wire.ask(apis.SYNC_GROUP, sync_request(topic, first, 1, first))
        again = join_request(topic, group_instance_id="i", protocols=(groups.JoinGroupRequestProtocol("other"),))
        assert wire.ask(apis.JOIN_GROUP, again).error_code == E.INCONSISTENT_GROUP_PROTOCOL


def test_a_static_member_that_stays_away_from_a_rebalance_is_removed(stage: Stage, topic: str) -> None:
    with stage.coordinator(topic) as wire:
        away = wire.ask(
            apis.JOIN_GROUP, join_request(topic, group_instance_id="i", rebalance_timeout_ms=2000)
        ).member_id
        wire.ask(apis.SYNC_GROUP, sync_request(topic, away, 1, away))
        joined = wire.ask(apis.JOIN_GROUP, join_request(topic, rebalance_timeout_ms=2000), 3)
        assert len(joined.members) == 2
        wire.ask(apis.SYNC_GROUP, sync_request(topic, joined.member_id, 2, away, joined.member_id))
        eventually(lambda: heartbeat(wire, topic, joined.member_id, 2) != 0)
        assert away not in [one.member_id for one in wire.group(topic).members]


def test_assignments_that_are_too_large_to_store(stage: Stage, topic: str) -> None:
    with stage.coordinator(topic) as wire:
        member = wire.ask(apis.JOIN_GROUP, join_request(topic), 3).member_id
        large = (groups.SyncGroupRequestAssignment(member, bytes(1_200_000)),)
        assert (
            wire.ask(apis.SYNC_GROUP, groups.SyncGroupRequest(topic, 1, member, assignments=large), 3).error_code == -1
        )
        assert heartbeat(wire, topic, member, 1) == E.REBALANCE_IN_PROGRESS


def test_an_invalid_topic_name_is_not_merely_unknown(leader: Wire) -> None:
    expected = {"no name": E.INVALID_TOPIC_EXCEPTION, "": E.INVALID_TOPIC_EXCEPTION, "absent": 3}
    for name, code in expected.items():
        request = configs.DescribeConfigsRequest((configs.DescribeConfigsResource(2, name),))
        assert leader.ask(apis.DESCRIBE_CONFIGS, request).results[0].error_code == code, name
        producers = transactions.DescribeProducersRequest((transactions.NamedPartitions(name, (0,)),))
        assert leader.ask(apis.DESCRIBE_PRODUCERS, producers).topics[0].partitions[0].error_code == code, name
