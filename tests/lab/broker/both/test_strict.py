"""Topic creation, retention, compaction and first batches. Timestamps in the past roll segments without any waiting."""

import asyncio
import random
import time
import uuid
import warnings

import aiokafka
import confluent_kafka
import pytest

from tests.lab.broker import confluent
from tests.lab.broker.confluent import read
from tests.lab.broker.parties import Producer, patiently
from tests.lab.broker.records import NOW_MS, TRANSACTIONAL, keyed
from tests.lab.broker.wire import WAIT_S
from tests.support.polling import eventually
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker import apis
from yakt.lab.broker.messages import groups

with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from kafka.record import MemoryRecords

pytestmark = [pytest.mark.processes, pytest.mark.slow]

DAY_MS = 86_400_000
COMPACT = f"config.cleanup.policy=compact config.min.cleanable.dirty.ratio=0 config.segment.ms={DAY_MS // 2}"
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]


@pytest.fixture
def leader(strict):
    with strict.wire(11) as wire:
        yield wire


def create(strict, configs=""):
    strict.create_topics([name := f"t-{uuid.uuid4()}"], configs=configs)
    return name


def write(wire, topic, *records, day=0, **options):
    assert wire.produce(topic, keyed(*records, **{"timestamp": NOW_MS + day * DAY_MS, **options}))[0] == 0


def batches(wire, topic):
    """The batches of the log, as kafka-python reads them."""
    found = []
    offset = wire.list_offset(topic, -2).offset
    while data := wire.fetch(topic, offset).records:
        found += iter(MemoryRecords(bytes(data)).next_batch, None)
        offset = found[-1].base_offset + found[-1].last_offset_delta + 1
    return found


def wait_offsets(wire, topic, *expected):
    """Wait until the log has batches with these offsets of records."""
    eventually(lambda: tuple([one.offset for one in batch] for batch in batches(wire, topic)), expected.__eq__)


def test_the_request_that_creates_a_topic_does_not_find_it(leader):
    [first] = leader.metadata("automatic", creates=True).topics
    assert (first.error_code, first.partitions) == (E.UNKNOWN_TOPIC_OR_PARTITION, ())
    eventually(lambda: leader.metadata("automatic").topics[0].partitions)


def test_a_coordinator_is_not_available_before_its_topic_exists(leader):
    request = groups.FindCoordinatorRequest(key_type=1, coordinator_keys=("a",))
    if not leader.metadata("__transaction_state").topics[0].partitions:  # other modules share the real brokers
        assert leader.ask(apis.FIND_COORDINATOR, request).coordinators[0].error_code == E.COORDINATOR_NOT_AVAILABLE
    assert leader.coordinator("a", key_type=1) > 0


def test_a_share_consumer_is_refused_while_share_groups_are_off(leader):
    request = groups.ShareGroupHeartbeatRequest("share", "A" * 21 + "Q", 0, None, ("t",))
    assert leader.ask(apis.SHARE_GROUP_HEARTBEAT, request).error_code == E.UNSUPPORTED_VERSION


@pytest.mark.parametrize("error", [E.TRANSACTION_ABORTABLE, E.INVALID_TIMESTAMP, E.MESSAGE_TOO_LARGE])
def test_no_batch_overtakes_the_refused_first_one_of_a_transaction(strict, leader, error):
    topic = create(strict, "config.max.message.bytes=2000")
    with strict.wire(leader.coordinator(topic, key_type=1)) as wire:
        producer = Producer(wire, leader, topic)
        assert patiently(producer.init) == 0
        if error is not E.TRANSACTION_ABORTABLE:
            assert patiently(producer.add) == 0
        record = "a=" + "x" * (3000 if error is E.MESSAGE_TOO_LARGE else 1)
        timestamp = NOW_MS * (1000 if error is E.INVALID_TIMESTAMP else 1)
        who = producer.id, producer.epoch, 0
        assert producer.send_batch(keyed(record, producer=who, attributes=TRANSACTIONAL, timestamp=timestamp)) == error
        assert patiently(producer.add) == 0
        producer.sequence = 1
        assert producer.send(b"second") == E.OUT_OF_ORDER_SEQUENCE_NUMBER
        producer.sequence = 0
        assert (producer.send(b"first"), producer.send(b"second"), producer.end(commits=True)) == (0, 0, 0)


def test_a_new_producer_may_start_at_any_sequence_number(strict, leader):
    topic = create(strict)
    write(leader, topic, "a=1", producer=(10**9, 0, 7))
    with strict.wire(leader.coordinator(topic, key_type=1)) as wire:
        producer = Producer(wire, leader, topic)
        assert patiently(producer.init) == 0
        producer.sequence = 7
        producer.write(b"a", commits=True)


def test_outside_a_transaction_a_batch_overtakes_a_first_one_that_is_being_split(strict, leader):
    topic = create(strict, "config.max.message.bytes=2000")
    half = "a=" + "x" * 1500
    sent = [keyed(*[half] * count, producer=(10**9, 0, first)) for first, count in ((0, 2), (2, 1), (0, 1))]
    assert [leader.produce(topic, one)[0] for one in sent] == [E.MESSAGE_TOO_LARGE, 0, E.OUT_OF_ORDER_SEQUENCE_NUMBER]


def test_aiokafka_continues_after_an_oversized_first_batch(strict, leader):
    async def send():
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=strict.bootstrap, enable_idempotence=True) as producer:
            batch = producer.create_batch()
            for _ in range(2):
                batch.append(key=None, value=bytes(1500), timestamp=None)
            with pytest.raises(aiokafka.errors.MessageSizeTooLargeError):
                await (await producer.send_batch(batch, topic, partition=0))
            await producer.send_and_wait(topic, b"accepted")

    topic = create(strict, "config.max.message.bytes=2000")
    asyncio.run(send())
    assert leader.values(topic) == [b"accepted"]


def test_a_producer_continues_in_a_topic_that_was_created_again(strict, leader):
    topic = create(strict)
    write(leader, topic, "a=1", producer=(10**9, 0, 0))
    strict.ask(f"TOPIC DELETE {topic}")
    eventually(lambda: leader.metadata(topic).topics[0].error_code)
    strict.create_topics([topic])
    assert leader.produce(topic, keyed("a=2", producer=(10**9, 0, 1))) == (0, 0)


def test_a_zstd_record_needs_a_key_in_a_compacted_topic_and_the_producer_can_go_on(strict, leader):
    topic = create(strict, COMPACT)
    assert leader.produce(topic, keyed("a=1", "=2", attributes=4, producer=(10**9, 0, 0))) == (E.INVALID_RECORD, -1)
    assert leader.produce(topic, keyed("a=1", attributes=4, producer=(10**9, 0, 2))) == (0, 0)


def test_retention_deletes_the_segments_whose_newest_record_is_too_old(strict, leader):
    topic = create(strict, f"config.retention.ms={DAY_MS}")
    now_s = int(time.time())
    write(leader, topic, "in=seconds", timestamp=now_s, producer=(10**9, 0, 0))
    eventually(lambda: leader.list_offset(topic, -2).offset == 1)
    eventually(lambda: leader.log_size(topic) == 0)
    assert leader.fetch(topic, 0).error_code == E.OFFSET_OUT_OF_RANGE
    assert leader.produce(topic, keyed("a=gap", producer=(10**9, 0, 5)))[0] == E.OUT_OF_ORDER_SEQUENCE_NUMBER
    for timestamp in (now_s, now_s * 1000, now_s):
        write(leader, topic, "a=1", timestamp=timestamp)
    wait_offsets(leader, topic, [2], [3])


def test_retention_keeps_a_new_record_without_a_timestamp(strict, leader):
    kept, expiring = (create(strict, f"config.retention.ms={DAY_MS}") for _ in range(2))
    assert confluent.write({"bootstrap.servers": strict.bootstrap}, kept, value=b"a", timestamp=-1) is None
    for _ in range(2):  # The second deletion shows that a whole run of retention is over.
        write(leader, expiring, "a=old")
        eventually(lambda: leader.log_size(expiring) == 0)
    assert leader.values(kept) == [b"a"]


def test_retention_leaves_at_least_retention_bytes(strict, leader):
    topic = create(strict, "config.retention.bytes=1000000 config.segment.bytes=1048576")
    for _ in range(7):
        write(leader, topic, "a=" + "x" * 400_000)
    wait_offsets(leader, topic, [4], [5], [6])


@pytest.mark.parametrize("codec", CODECS)
def test_compaction_keeps_offsets_timestamps_headers_and_the_compression(strict, leader, codec):
    topic = create(strict, COMPACT)
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": strict.bootstrap, "compression.type": codec, "linger.ms": 100_000}
    )
    producer.list_topics(topic, WAIT_S)
    chance = random.Random(1)
    last = {}
    for offset in range(400):
        key = b"%d" % chance.randrange(200)
        value = chance.randbytes(chance.randrange(400)) * chance.randrange(6) if offset % 9 else None
        producer.produce(topic, value, key, 0, timestamp=NOW_MS + offset, headers=[("h", key)])
        last[key] = offset, key, value, NOW_MS + offset, [("h", key)]
    assert producer.flush(WAIT_S) == 0
    assert leader.list_offset(topic, NOW_MS + 77).offset == 77
    size = leader.log_size(topic)
    write(leader, topic, "1=in the active segment", day=1)
    eventually(lambda: leader.log_size(topic) < size * 0.7)

    *found, _ = read(strict.bootstrap, topic)
    assert [(one.offset(), one.key(), one.value(), one.timestamp()[1], one.headers()) for one in found] == sorted(
        last.values()
    )
    assert batches(leader, topic)[-2].compression_type == CODECS.index(codec)
    assert (leader.list_offset(topic, -2).offset, leader.list_offset(topic, NOW_MS).offset) == (0, found[0].offset())


def test_a_tombstone_goes_in_its_second_compaction_and_a_producers_last_batch_stays(strict, leader):
    topic = create(strict, f"{COMPACT} config.delete.retention.ms=0")
    write(leader, topic, "a=1", producer=(10**9, 0, 0))
    write(leader, topic, "a=2", producer=(10**9, 0, 1))
    write(leader, topic, "a", "b=")
    write(leader, topic, "c=1", day=1)
    wait_offsets(leader, topic, [], [2, 3], [4])
    assert [(one.base_offset, one.attributes) for one in batches(leader, topic)] == [(1, 0), (2, 0x40), (4, 0)]
    write(leader, topic, "c=2", day=2)
    wait_offsets(leader, topic, [], [3], [4], [5])
    assert leader.produce(topic, keyed("a=2", producer=(10**9, 0, 1))) == (0, 1)


def test_the_compaction_lags(strict, leader):
    lags = f"config.min.compaction.lag.ms={10 * DAY_MS} config.max.compaction.lag.ms={10 * DAY_MS}"
    topic = create(strict, f"config.min.cleanable.dirty.ratio=1 config.segment.ms=1000 {lags}")
    now_ms = int(time.time() * 1000)
    for timestamp in (NOW_MS, now_ms - DAY_MS, now_ms):
        write(leader, topic, "a=1", "a=2", "=without a key", timestamp=timestamp)
    strict.ask(f"CONFIG SET topic/{topic} cleanup.policy=compact")
    wait_offsets(leader, topic, [1], [3, 4, 5], [6, 7, 8])


def test_compaction_removes_aborted_records_and_stops_at_an_open_transaction(strict, leader):
    topic = create(strict, "config.min.cleanable.dirty.ratio=0 config.segment.ms=60000")
    now_ms = int(time.time() * 1000)
    with strict.wire(leader.coordinator(topic, key_type=1)) as wire:
        producer = Producer(wire, leader, topic)
        assert patiently(producer.init) == 0
        for record, commits in (("a=old", True), ("a=committed", True), ("a=aborted", False), ("a=open", None)):
            who = producer.id, producer.epoch, producer.sequence
            timestamp = now_ms + (600_000 if commits is None else 0)
            assert patiently(producer.add) == 0
            assert producer.send_batch(keyed(record, producer=who, attributes=TRANSACTIONAL, timestamp=timestamp)) == 0
            assert commits is None or producer.end(commits=commits) == 0
        write(leader, topic, "b=1", timestamp=now_ms + 1_200_000)
        strict.ask(f"CONFIG SET topic/{topic} cleanup.policy=compact")
        wait_offsets(leader, topic, [1], [2], [3], [5], [6], [7])
        assert [one.value() for one in read(strict.bootstrap, topic)] == [b"committed"]
        assert producer.end(commits=True) == 0
    wait_offsets(leader, topic, [1], [3], [5], [6], [7], [8])
    assert [one.value() for one in read(strict.bootstrap, topic)] == [b"open", b"1"]


def test_the_abort_marker_of_a_dead_producer_stays_as_an_empty_batch(strict, leader):
    topic = create(strict, f"{COMPACT} config.delete.retention.ms=0 config.message.timestamp.after.max.ms={9 * DAY_MS}")
    now_ms = int(time.time() * 1000)
    with strict.wire(leader.coordinator(topic, key_type=1)) as wire:
        dead = Producer(wire, leader, topic)
        assert (patiently(dead.init), patiently(dead.add)) == (0, 0)
        who = dead.id, dead.epoch, 0
        assert dead.send_batch(keyed("a=1", producer=who, attributes=TRANSACTIONAL, timestamp=now_ms)) == 0
        assert patiently(dead.successor().init) == 0
    write(leader, topic, "b=1", timestamp=now_ms + DAY_MS)
    wait_offsets(leader, topic, [1], [2])
    write(leader, topic, "c=2", timestamp=now_ms + 2 * DAY_MS)
    eventually(lambda: batches(leader, topic)[0].attributes & 0x40)  # the delete horizon
    write(leader, topic, "d=3", timestamp=now_ms + 3 * DAY_MS)
    wait_offsets(leader, topic, [], [2], [3], [4])
    assert batches(leader, topic)[0].is_control_batch
    assert not leader.fetch(topic, isolation=1).aborted_transactions
    assert [one.value() for one in read(strict.bootstrap, topic)] == [b"1", b"2", b"3"]


def test_a_replica_catches_up_with_cleaned_logs_and_leads_them(strict, leader):
    compacted = create(strict, COMPACT)
    expiring = create(strict, f"config.retention.ms={DAY_MS}")
    write(leader, compacted, "a=1", "b=1")
    strict.kill(12)
    try:
        strict.fence(12)
        write(leader, compacted, "a=2", "a=3")
        write(leader, compacted, "c=1", day=1)
        write(leader, expiring, "a=old")
        write(leader, expiring, "a=new", timestamp=int(time.time() * 1000))
        wait_offsets(leader, compacted, [1], [3], [4])
        wait_offsets(leader, expiring, [1])
    finally:
        strict.heal()
    strict.wait([compacted, expiring], lambda one: 12 in one.isr_nodes)
    for topic in (compacted, expiring):
        strict.ask(f"PARTITION REASSIGN {topic}:0 replicas=[12,13]")
    strict.wait([compacted, expiring], lambda one: one.leader_id == 12)
    with strict.wire(12) as returned:
        wait_offsets(returned, compacted, [1], [3], [4])
        wait_offsets(returned, expiring, [1])
