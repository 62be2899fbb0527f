"""A whole past state is exact, and cannot take a node's memory away."""

import gc
import tracemalloc
import weakref
from contextlib import aclosing
from random import Random

import pytest
import trio
import trio.lowlevel

from tests.node.client import make_client
from tests.node.cluster import Cluster
from tests.past.pauses import pause_after_each_piece
from tests.past.writes import some_write
from yakt.errors import RefusedError
from yakt.image.from_log import replay
from yakt.image.image import MetadataImage
from yakt.image.partition_table import CONDITIONS
from yakt.metadata import records as r
from yakt.metadata.answers import Answer
from yakt.past import history, memory_room

MIB = 1 << 20


@pytest.fixture
async def client(nursery, autojump_clock):
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    for broker in (1, 2, 3):
        await client.say(f"BROKER REGISTER {broker} host=b port=9092 session=600000", f"BROKER HEARTBEAT {broker}")
    return client


def contents(image):
    table = image.partition_table

    def keys_on(broker_id, as_leader):
        found = table.numbers_on(broker_id, as_leader=as_leader)
        return {(topic_id, number) for topic_id, numbers in found.items() for number in numbers}

    by_broker = [
        (table.count_of(one), keys_on(one, False), keys_on(one, True), set(table.of_broker(one))) for one in range(5)
    ]
    counts = [getattr(table.counts, name) for name in table.counts.__slots__]
    return image.hash, len(table), dict(table.items), counts, by_broker, [set(table.having(one)) for one in CONDITIONS]


@pytest.mark.parametrize("seed", range(3))
async def test_packed_partitions_are_the_same_as_plain_ones(client, seed):
    random = Random(seed)
    await client.say("FEATURE SET metadata.version=25", "FEATURE SET eligible.leader.replicas.version=1")
    for _ in range(120):
        topic, number = random.choice("abc"), random.randint(1, 3)
        others = (
            f"PARTITION REASSIGN {topic}:0 replicas=[{number}]",
            f"PARTITION DELETE {topic}:{number}",
            f"CONFIG SET topic/{topic} min.insync.replicas={number}",
        )
        await client.say(some_write(random), random.choice(others))
    plain, packed, most = MetadataImage(), MetadataImage(packed=True), 0
    while plain.end_offset < client.service.applied_end_offset:
        [batch] = client.node.store.read(plain.end_offset, plain.end_offset + 1, 1)
        changes = [[(one.key, one.old, one.row) for one in replay(image, batch)] for image in (plain, packed)]
        assert changes[0] == changes[1]
        assert contents(plain) == contents(packed)
        most = max(most, len(plain.partitions))
    assert most > 5


def test_packed_partitions_may_come_in_any_order_and_lose_their_eligible_leaders():
    one = r.PartitionRecord(0, b"t" * 16, (1, 2), (1,), (), (), 1, 0, 0, (), eligible_leader_replicas=(2,))
    numbered = [r.PartitionRecord(number, one.topic_id, (1,), (1,), (), (), 1, 0, 0, ()) for number in (5, 2)]
    plain, packed = MetadataImage(), MetadataImage(packed=True)
    for record in (
        r.TopicRecord("t", one.topic_id),
        *numbered,
        one,
        r.ClearElrRecord(""),
        r.RemoveTopicRecord(one.topic_id),
    ):
        for image in (plain, packed):
            image.replay(image.end_offset, 1, 1, [record])
        assert contents(plain) == contents(packed)
        assert packed.partitions.get((one.topic_id, -1)) is None


async def fill(client, topics):
    for number in range(topics):
        await client.say(f"TOPIC CREATE t{number} partitions=500 replication=3")
    await client.ask("SNAPSHOT CREATE wait=true")
    offset = client.service.applied_end_offset
    await client.say(*(f"CONFIG SET client-metrics/m metrics={number}" for number in range(9)))
    return offset


@pytest.mark.slow
async def test_concurrent_queries_of_whole_past_states_use_less_memory_than_one_image(client, monkeypatch):
    offset = await fill(client, 40)
    await client.ask(f"SUMMARY at={offset + 8}")  # what is compiled or cached at first use is not counted
    pause_after_each_piece(monkeypatch)
    lines, results = ("TOPIC LIST", "SUMMARY", "EXPLAIN broker/1"), []

    async def ask(line):
        results.append(await client.ask(line))

    tracemalloc.start()
    try:
        async with trio.open_nursery() as asking:
            for place, line in enumerate(lines):
                asking.start_soon(ask, f"{line} at={offset + 7 - place}")
                await trio.lowlevel.checkpoint()
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert all(isinstance(result, Answer) for result in results), results
    assert peak < 20_000 * 200, "a plain image takes 400 bytes for each partition, and reading a snapshot 2 MB"


@pytest.mark.slow
async def test_a_slow_watcher_does_not_keep_a_whole_past_state_in_memory(client, monkeypatch):
    monkeypatch.setattr(history, "PIECE_CHANGES", 1)
    await client.say("TOPIC CREATE t partitions=3")
    past = client.service.node.history
    async with aclosing(past.chunks(0, past.end_offset)) as chunks:
        async for changes, _ in chunks:
            if any(change.kind == "partition" for change in changes):
                break
        table = weakref.ref(past._kept.partition_table)
        await client.ask("SUMMARY at=1")
        gc.collect()
        assert table() is None
        assert [change.name for change in changes if change.kind == "partition"] == ["t:0", "t:1", "t:2"]


def machine(root, monkeypatch, files):
    monkeypatch.setattr(memory_room, "ROOT", root)
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


async def test_a_whole_past_state_is_refused_while_memory_is_short(client, monkeypatch, tmp_path):
    monkeypatch.setattr(history, "ROOM_RECORDS", 300)
    offset = await fill(client, 2)
    machine(tmp_path, monkeypatch, {"proc/meminfo": "MemTotal: 1048576 kB\nMemAvailable: 51200 kB\n"})
    for at in (offset, offset - 1):  # from the snapshot, and from the log
        refusal = await client.ask(f"SUMMARY at={at}")
        assert (refusal.code, "50 of 1024 MiB are left" in refusal.message) == ("OVERLOADED", True)
    assert isinstance(await client.ask(f"TOPIC SHOW t0 at={offset}"), Answer)
    machine(tmp_path, monkeypatch, {"proc/meminfo": "MemTotal: 1048576 kB\nMemAvailable: 512000 kB\n"})
    assert (await client.ask(f"SUMMARY at={offset}")).pairs["partitions"] == 1000


async def test_a_watch_that_ends_for_lack_of_memory_reports_that_reason(client, monkeypatch, tmp_path):
    monkeypatch.setattr(history, "ROOM_RECORDS", 300)
    offset = await fill(client, 2)
    machine(tmp_path, monkeypatch, {"proc/meminfo": "MemTotal: 1048576 kB\nMemAvailable: 51200 kB\n"})
    client.service.image.recent_changes.start_offset = client.service.applied_end_offset
    with pytest.raises(RefusedError, match="too little memory") as refused:
        await anext(client.service.watch(offset - 1, None, None))
    assert (refused.value.code, refused.value.retry) == ("OVERLOADED", True), "the log still has the changes"


@pytest.mark.parametrize(("cache_mib", "has_room"), [(0, False), (500, True)])
@pytest.mark.parametrize(
    ("line", "group", "limit", "use", "cache"),
    [
        ("0::/pod/node", "pod", "memory.max", "memory.current", "inactive_file"),
        ("4:memory:/docker/a", "memory", "memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"),
    ],
)
def test_the_limit_of_a_container_counts_without_its_cache(
    tmp_path, monkeypatch, line, group, limit, use, cache, cache_mib, has_room
):
    group = f"sys/fs/cgroup/{group}"
    files = {limit: str(1000 * MIB), use: str(950 * MIB), "memory.stat": f"anon 1\n{cache} {cache_mib * MIB}\n"}
    files = {f"{group}/{name}": text for name, text in {**files, f"node/{limit}": "max\n"}.items()}
    machine(tmp_path, monkeypatch, {"proc/self/cgroup": f"{line}\n", **files})
    if has_room:
        memory_room.check_room()
    else:
        with pytest.raises(RefusedError, match="50 of 1000 MiB"):
            memory_room.check_room()
