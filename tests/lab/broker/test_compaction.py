"""Compaction and retention of replicated logs, compared with a list of everything that was written."""

import random

import attrs
import pytest
import trio

from tests.lab.broker.cleaned_scene import CleanedScene
from tests.lab.broker.records import NOW_MS, TRANSACTIONAL, keyed
from tests.lab.broker.scene import IDS
from yakt.lab.broker import compression
from yakt.lab.broker.batches import Marker, marker_batch, read_batch
from yakt.lab.broker.compaction import cleanable_end_offset, is_due
from yakt.lab.broker.log import BATCH_OVERHEAD
from yakt.lab.broker.segments import roll


@pytest.fixture(params=["on request", "with a full memory"])
def compact(request, monkeypatch):
    """Compacts the logs of a scene in one of the two ways, which must follow the same rules."""

    async def with_full_memory(scene):
        limit = scene.memory.limit
        scene.memory.limit = 0
        monkeypatch.setattr(scene.cleaner, "_delete_oldest", lambda goal: setattr(scene.memory, "limit", limit))
        await scene.cleaner.make_room()
        scene.memory.limit = limit

    return with_full_memory if "memory" in request.param else lambda scene: scene.cleaner.clean_logs()


def table(records):
    """The offset of the current value of each key."""
    last = {text[0]: (offset, text) for offset, text in sorted(records)}
    return sorted(offset for offset, text in last.values() if "=" in text)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("seed", range(10))
async def test_compaction_never_changes_the_table_that_a_consumer_builds(seed, compact):
    chance = random.Random(seed)
    scene = CleanedScene(is_compacted=True, segment_bytes=300, delete_retention_ms=0)
    written = {}
    pending = {1: {}, 2: {}}
    sequences = {1: 0, 2: 0}

    def end(who):
        scene.end(who, is_commit := chance.random() < 0.5)
        written.update(pending[who] if is_commit else {})
        pending[who] = {}

    for _ in range(120):
        records = [chance.choice("abcdefgh") + chance.choice(["=1", "=1", ""]) for _ in range(chance.randint(1, 3))]
        who = chance.choice([1, 2])
        match chance.choice(["write", "transact", "end", "clean", "lag"]):
            case "write":
                written.update(enumerate(records, scene.write(*records).base_offset))
            case "transact":
                batch = scene.write(*records, producer=(who, 0, sequences[who]), attributes=TRANSACTIONAL)
                pending[who].update(enumerate(records, batch.base_offset))
                sequences[who] += len(records)
            case "end":
                end(who)
            case "clean":
                await compact(scene)
            case "lag":
                leader = chance.choice(scene.row.isr)
                scene.brokers.lagging = {chance.choice(IDS)} - {leader}
                scene.decide(tuple(one for one in IDS if one not in scene.brokers.lagging), leader)
                scene.learn()
        log = scene.partition.log
        stable = [one for one in written.items() if one[0] < log.stable_offset]
        assert table((offset, written[offset]) for offset in scene.visible()) == table(stable)
        for replica in map(scene.partition.logs.get, scene.row.isr):
            assert (replica.batches, replica.segments) == (log.batches, log.segments)
            assert replica.size == sum(one.size for one in log.segments)
        held = {batch for one in scene.partition.logs.values() for batch in one.batches}
        assert scene.memory.used == sum(len(one.data) + BATCH_OVERHEAD for one in held)
    for who in pending:
        end(who)
    await scene.cleaner.clean_logs()
    await scene.cleaner.clean_logs()
    assert scene.visible() == table(written.items())


async def test_a_tombstone_stays_for_delete_retention_ms_after_its_first_compaction():
    scene = CleanedScene(is_compacted=True, delete_retention_ms=100)
    scene.write("a=1", "a", timestamp=5)
    for passed_ms, expected in ((0, [1]), (99, [1]), (100, [])):
        scene.now_ms = NOW_MS + passed_ms
        await scene.cleaner.clean_logs()
        assert scene.visible() == expected
    assert [one.end_offset for one in scene.partition.log.batches] == [2]


async def test_a_log_is_due_when_it_is_dirty_enough():
    scene = CleanedScene(is_compacted=True)
    log, policy = scene.partition.log, scene.partition.policy
    scene.write("a=1")
    await scene.cleaner.clean_logs()
    for expected in (False, True):
        scene.write("a=1")
        roll(log.segments)
        assert is_due(log, cleanable_end_offset(log, policy, NOW_MS), policy, NOW_MS) == expected


async def test_records_that_are_not_replicated_are_neither_deleted_nor_replace_others(compact):
    scene = CleanedScene(is_compacted=True, retention_ms=0)
    scene.write("a=1", timestamp=5)
    scene.brokers.running.remove(13)
    scene.write("a=2", timestamp=5)
    await compact(scene)
    assert scene.visible() == [0]


async def test_a_record_without_a_timestamp_ages_from_when_it_was_written():
    scene = CleanedScene(retention_ms=100)
    scene.write("a=1", timestamp=-1)
    for passed_ms, expected in ((100, [0]), (101, [])):
        scene.now_ms = NOW_MS + passed_ms
        await scene.cleaner.clean_logs()
        assert scene.visible() == expected


async def test_a_compaction_is_dropped_if_its_log_is_truncated_meanwhile(monkeypatch, compact):
    scene = CleanedScene(is_compacted=True)
    scene.write("a=1")
    scene.brokers.lagging = {12, 13}
    scene.decide((11,))
    scene.learn()
    scene.write("a=lost")

    async def run_during_unclean_elections(work, **_):
        scene.brokers.lagging = set()
        for leader in (12, 11):
            scene.decide((leader,), leader)
            scene.learn()
        return work()

    monkeypatch.setattr(trio.to_thread, "run_sync", run_during_unclean_elections)
    await compact(scene)
    assert scene.visible() == [0]


async def test_neither_markers_nor_a_dead_replica_push_current_keys_out_of_the_memory():
    scene = CleanedScene(is_compacted=True)
    scene.memory.limit = 20_000
    scene.write("first=1")
    for number in range(150):
        if number == 13:
            scene.brokers.running.remove(13)
            scene.decide((11, 12))
            scene.learn()
        scene.write(f"{number % 4}=1", producer=(1, 0, number), attributes=TRANSACTIONAL)
        scene.end(1, is_commit=True)
        await scene.cleaner.make_room()
        assert scene.memory.used <= scene.memory.limit
    assert scene.visible()[0] == 0


@pytest.mark.parametrize("codec", [compression.GZIP, compression.ZSTD])
async def test_a_batch_that_decompresses_beyond_the_limit_is_kept_with_the_tombstones_after_it(codec, monkeypatch):
    monkeypatch.setattr(compression, "SIZE_MAX", 1000)
    scene = CleanedScene(is_compacted=True, delete_retention_ms=0)
    large = scene.write("a=1", "b=" + "x" * 5000, attributes=codec)
    assert len(compression.unpack(codec, large.data[61:])) == 1000
    scene.write("a")
    await scene.cleaner.clean_logs()
    await scene.cleaner.clean_logs()
    assert [one.record_count for one in scene.partition.log.batches] == [2, 1]


async def test_malformed_records_do_not_break_a_compaction():
    chance = random.Random(1)
    scene = CleanedScene(is_compacted=True, delete_retention_ms=0)
    for _ in range(500):
        codec = chance.randrange(5)
        good = read_batch(keyed("a=1", "b", "a=" + "x" * 20), 2**20)
        records = bytearray(compression.pack(codec, good.data[61:]))
        records[chance.randrange(len(records))] = chance.randrange(256)
        scene.partition.append(attrs.evolve(good, attributes=codec, data=good.data[:61] + records), needs_isr=False)
    scene.write("a=1", "a=2")
    await scene.cleaner.clean_logs()
    await scene.cleaner.clean_logs()
    assert scene.partition.log.batches[-1].record_count == 1


async def test_a_marker_stays_as_long_as_a_record_of_its_transaction(compact):
    scene = CleanedScene(is_compacted=True, delete_retention_ms=0)
    for sequence in range(2):
        scene.write("a=1", producer=(1, 0, sequence), attributes=TRANSACTIONAL)
        scene.end(1, is_commit=True)
    scene.write("b=1")
    await compact(scene)
    await compact(scene)
    assert [one.base_offset for one in scene.partition.log.batches] == [2, 3, 4]


@pytest.mark.parametrize("timestamp", [NOW_MS, -1])
async def test_records_stay_for_min_compaction_lag_ms(compact, timestamp):
    scene = CleanedScene(is_compacted=True, min_lag_ms=100, segment_bytes=1)
    scene.write("a=1", "a=2", timestamp=timestamp)
    scene.write("a=3", timestamp=5)
    for passed_ms, expected in ((99, [0, 1, 2]), (100, [2])):
        scene.now_ms = NOW_MS + passed_ms
        await compact(scene)
        assert scene.visible() == expected


@pytest.mark.parametrize(("is_compacted", "expected"), [(True, [1]), (False, [0, 1])])
async def test_without_a_lag_only_the_cleanup_policy_decides(compact, is_compacted, expected):
    scene = CleanedScene(is_compacted=is_compacted)
    scene.write("a=1", "a=2", timestamp=NOW_MS + 1000)
    await compact(scene)
    assert scene.visible() == expected


async def test_a_record_of_an_open_transaction_replaces_nothing(compact):
    scene = CleanedScene(is_compacted=True)
    scene.write("a=1")
    scene.write("a=2", producer=(1, 0, 0), attributes=TRANSACTIONAL)
    await compact(scene)
    scene.end(1, is_commit=False)
    await compact(scene)
    assert scene.visible() == [0]


async def test_later_rounds_keep_a_tombstone_until_its_horizon(compact):
    scene = CleanedScene(is_compacted=True, delete_retention_ms=100)
    scene.write("a=1", "a")
    for passed_ms, expected in ((0, [1, 2]), (99, [1, 3]), (100, [4])):
        scene.now_ms = NOW_MS + passed_ms
        scene.write("b=1")
        await compact(scene)
        assert scene.visible() == expected


@pytest.mark.parametrize("compact", ["with a full memory"], indirect=True)
async def test_a_full_memory_compacts_nothing_in_a_cluster_that_is_not_strict(compact):
    scene = CleanedScene(is_strict=False, is_compacted=True)
    scene.write("a=1", "a=2")
    await compact(scene)
    assert scene.visible() == [0, 1]


async def test_the_marker_of_a_dead_producer_stays_as_an_empty_batch_until_its_successor_writes(compact):
    scene = CleanedScene(is_compacted=True, delete_retention_ms=0)
    scene.write("a=1", producer=(1, 0, 0), attributes=TRANSACTIONAL)
    scene.partition.append(marker_batch(1, 1, Marker(False, 0), NOW_MS), needs_isr=False)
    log = scene.partition.log
    await scene.cleaner.clean_logs()
    for record_count in (1, 0, 0):
        scene.write("b=1")
        await compact(scene)
        assert (log.batches[0].base_offset, log.batches[0].record_count) == (1, record_count)
    assert not list(log.producers.aborted(0, log.end_offset))
    scene.write("a=2", producer=(1, 2, 0))
    await compact(scene)
    assert [one.base_offset for one in log.batches] == [4, 5]
