"""Answers that are found with the index are those of plain replay, and their sentences are true for their offset."""

from contextlib import aclosing
from random import Random

import pytest
import trio
import trio.testing

from tests.node.client import Client, make_client
from tests.node.cluster import Cluster
from tests.past.writes import some_write
from tests.support.seeds import seeds
from yakt.errors import RefusedError
from yakt.image.describe import describe_event
from yakt.image.from_log import load_image
from yakt.image.image import MetadataImage
from yakt.image.tables import Change
from yakt.line.arguments import HistorySubject
from yakt.metadata import records as r
from yakt.metadata.answers import Answer, Pairs
from yakt.metadata.codec import decode_batch
from yakt.metadata.entities import CLUSTER
from yakt.metadata.queries import ReadHistory
from yakt.metadata.request import Options
from yakt.metadata.tags import OriginReader
from yakt.past import history, index, log_queries, pieces, selected
from yakt.past.log_rows import operation_pairs
from yakt.queries.history_filter import HistoryFilter
from yakt.queries.in_words import in_words
from yakt.queries.selection import Selection
from yakt.storage.store import LogLimits

SUBJECTS = ("topic/a", "topic/b", "a:0", "b:2", "broker/1", "broker/3", "user/ann", "client-metrics/m", "cluster")


def plain_history(client: Client, subject: str) -> list[tuple[int, Pairs, str]]:
    """From all kept records, each batch put into words as soon as it is replayed."""
    store, about = client.node.store, HistoryFilter(HistorySubject().read(subject)) if subject != "cluster" else None
    start, end = store.start_offset, client.service.applied_end_offset
    bases = [one for one, _ in store.snapshots if one.offset == start]
    image = load_image(bases[0], store.snapshot_batches(bases[0])) if bases else MetadataImage()
    found = []
    while start < end:
        [batch] = store.read(start, end, 1)
        records = [] if batch.control else decode_batch(batch.body)
        changes = image.replay(start, batch.leader_epoch, 1, records) if records else ()
        senders = list(map(operation_pairs, OriginReader().operations(records, start)))
        shown = [one for one in changes if (not one.implied if about is None else about.shows(one))]
        found += [(one.offset, with_sender(one, senders[one.offset - start]), in_words(one)) for one in shown]
        start = batch.end_offset
    return found


def with_sender(change: Change, sender: Pairs) -> Pairs:
    pairs = describe_event(change)
    return {**pairs, **{f"by_{key}" if key in pairs else key: value for key, value in sender.items()}}


async def all_pages(client: Client, line: str) -> list[Pairs]:
    rows: list[Pairs] = []
    after = ""
    while isinstance(page := await client.ask(line + after), Answer):
        rows += [row.pairs for row in page.rows]
        if "next" not in page.pairs:
            return rows
        after = f" after={page.pairs['next']}"
    assert isinstance(page, RefusedError)
    assert page.code.startswith("UNKNOWN_"), page
    return rows


async def check_histories(client: Client, random: Random) -> int:
    count = 0
    for subject in SUBJECTS:
        expected = plain_history(client, subject)
        rows = await all_pages(client, f"HISTORY {subject} say=true limit={random.choice((3, 1000))}")
        rows = rows[::-1] if subject == "cluster" else rows
        assert [(row["offset"], row["say"]) for row in rows] == [(offset, said) for offset, _, said in expected]
        for row, (offset, pairs, said) in zip(rows, expected, strict=True):
            assert row == {"offset": offset, "time": row["time"], **pairs, "say": said}
        assert await all_pages(client, f"HISTORY {subject} say=true newest=true limit=4") == rows[::-1]
        if rows:
            assert await all_pages(client, f"BLAME {subject} say=true") == rows[-1:]
        count += len(rows)
    return count


async def check_states(client: Client, random: Random) -> None:
    kept = range(client.node.store.start_offset, client.service.applied_end_offset + 1)
    low, high = sorted(random.choices(kept, k=2))
    lines = [f"DIFF {low} {high}", f"FETCH since={low} at={high}"]
    lines += [f"TOPIC SHOW a full=true at={low}", f"CONFIG GET topic/b at={high}", f"PARTITION LIST topic=c at={high}"]

    async def ask() -> list[object]:
        results = [await client.ask(line) for line in lines]
        return [one.code if isinstance(one, RefusedError) else one for one in results]

    client.service.image.recent_changes.begin_at(kept[-1])
    with_index = await ask()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(selected, "KEYS_MAX", -1)
        patch.setattr(log_queries, "_selection_for", lambda _requests: None)
        client.service.node.history._kept = None
        for line, found, expected in zip(lines, with_index, await ask(), strict=True):
            if isinstance(found, Answer) and isinstance(expected, Answer):
                assert [row for row in found.rows if row not in expected.rows] == [
                    row for row in expected.rows if row not in found.rows
                ], line
            assert found == expected, line


def damaged(data: bytes, earlier: bytes, random: Random) -> bytes:
    """What a start may find in place of the index that was written."""
    at = random.randrange(len(data) + 1)
    flipped = data[:at] + bytes(byte ^ 1 << random.randrange(8) for byte in data[at : at + 1]) + data[at + 1 :]
    hole = data[:at] + bytes(len(data[at : at + 64])) + data[at + 64 :]
    return random.choice(
        (data, data, flipped, hole, data[:at], earlier, earlier[:at] + data[at:], random.randbytes(99))
    )


@pytest.mark.parametrize("seed", seeds(quick=0, in_ci=2, total=6))
async def test_answers_are_those_of_plain_replay(
    seed: int, autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    random, compared = Random(seed), 0
    monkeypatch.setattr(pieces, "PIECE_RECORDS", random.choice((2, 5, 250)))
    monkeypatch.setattr(index, "READ_BYTES", random.choice((1, 1000, 65536)))
    monkeypatch.setattr("yakt.past.summaries.LOG_RECORDS", 7)
    monkeypatch.setattr("yakt.past.summaries.SNAPSHOT_BYTES", 300)
    cluster = Cluster(size=1, trio_clock=True, limits=LogLimits(segment_bytes=4096, retention_bytes=9000))
    [node] = cluster.up()
    earlier = b""
    for _ in range(4):
        async with trio.open_nursery() as nursery:
            client = make_client(node, nursery)
            nursery.start_soon(client.service.node.history.run)
            for broker in (1, 2, 3):
                await client.say(
                    f"BROKER REGISTER {broker} host=b port=9092 session=600000", f"BROKER HEARTBEAT {broker}"
                )
            for _ in range(4):
                for _ in range(8):
                    await client.say(*(some_write(random) for _ in range(random.randint(1, 3))))
                if random.random() < 0.5:
                    await client.ask("SNAPSHOT CREATE wait=true")
                    client.snapshots.trim()
                await trio.sleep(random.choice((0, 5)))
                await check_states(client, random)
                compared += await check_histories(client, random)
            nursery.cancel_scope.cancel()
        data = node.store.index_file.read()
        cluster.kill(node)
        node.boot()
        node.store.index_file.write(0, damaged(data, earlier, random))
        earlier = data or earlier
    assert compared > 200
    assert earlier
    assert node.store.start_offset > 0


async def test_a_question_reads_only_the_pieces_that_it_needs(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    await client.ask("CONFIG SET client-metrics/rare metrics=1")
    for _ in range(30):
        await client.say(*(f"CONFIG SET client-metrics/m{number} metrics={Random().random()}" for number in range(100)))
    nursery.start_soon(client.service.node.history.run)
    await trio.sleep(3 * history.QUIET_S)
    monkeypatch.setattr(pieces, "PIECE_RECORDS", 10_000)  # what is indexed only now would be looked at as a whole
    looked_at: list[r.Record] = []
    needs = Selection.needs
    monkeypatch.setattr(Selection, "needs", lambda self, record: looked_at.append(record) or needs(self, record))
    assert len(await all_pages(client, "BLAME client-metrics/rare")) == 1
    assert 0 < len(looked_at) <= 500


async def test_indexing_leaves_most_of_the_time_to_other_work(nursery, autojump_clock, monkeypatch):
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    steps = []

    async def grow(self, end):
        steps.append(autojump_clock.jump(0.005))
        return True

    monkeypatch.setattr(index.PastIndex, "grow", grow)
    nursery.start_soon(client.service.node.history.run)
    await trio.sleep(2 * history.QUIET_S)
    assert 0.05 < len(steps) * 0.005 / history.QUIET_S < 0.3


async def test_a_past_fencing_is_still_described_as_fencing_after_the_broker_is_unregistered(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    for broker in (1, 2):
        await client.say(f"BROKER REGISTER {broker} host=b port=9092 session=600000", f"BROKER HEARTBEAT {broker}")
    for line in ("TOPIC CREATE t assignment=[[1,2]]", "BROKER FENCE 2", "BROKER UNREGISTER 2"):
        await client.ask(line)
    said = "broker 2, fenced, left the in-sync replicas of t:0"
    async with aclosing(client.service.watch(0, "partition", None)) as events:
        assert [(await anext(events)).say for _ in range(2)][1] == said
    assert (await all_pages(client, "BLAME t:0 say=true"))[0]["say"] == said


def kafkas_log(*batches: list[r.Record]) -> list[str]:
    """The sentences of these batches, which follow the registration of the brokers 1 and 2."""
    image, changes = MetadataImage(), list[Change]()
    brokers: list[r.Record] = [
        r.RegisterBrokerRecord(
            broker_id=n, broker_epoch=n, incarnation_id=bytes(16), end_points=(), features=(), rack=None, fenced=False
        )
        for n in (1, 2)
    ]
    image.replay(0, 1, 1, brokers)
    for batch in batches:
        changes += image.replay(image.end_offset, 1, 1, batch)
    return [in_words(change) for change in changes if not change.implied]


ID = b"t" * 16


def topic(isr: tuple[int, ...], adding: tuple[int, ...] = (), removing: tuple[int, ...] = ()) -> list[r.Record]:
    partition = r.PartitionRecord(
        partition_id=0,
        topic_id=ID,
        replicas=(1, 2),
        isr=isr,
        removing_replicas=removing,
        adding_replicas=adding,
        leader=1,
        leader_epoch=0,
        partition_epoch=0,
    )
    return [r.TopicRecord("t", ID), partition]


def test_a_broker_that_kafka_fenced_is_distinguished_from_one_that_fell_behind() -> None:
    shrink = r.PartitionChangeRecord(partition_id=0, topic_id=ID, isr=(1,))
    fence = r.BrokerRegistrationChangeRecord(broker_id=2, broker_epoch=2, fenced=1)
    assert kafkas_log(topic((1, 2)), [shrink, fence])[2].startswith("broker 2, fenced, left")
    assert kafkas_log(topic((1, 2)), [shrink], [fence])[2].startswith("broker 2, which had fallen behind, left")


def test_the_leader_of_a_finished_reassignment_is_not_described_as_out_of_sync() -> None:
    done = r.PartitionChangeRecord(
        partition_id=0, topic_id=ID, isr=(2,), leader=2, replicas=(2,), adding_replicas=(), removing_replicas=()
    )
    assert kafkas_log(topic((1,), (2,), (1,)), [done])[2] == "t:0 is now led by broker 2; t:0 has moved to broker 2"


def test_migrated_topics_are_described_as_coming_from_zookeeper() -> None:
    said = kafkas_log([r.BeginTransactionRecord(name="ZK Migration")], topic((1, 2)), [r.EndTransactionRecord()])
    assert said == ["topic t came from ZooKeeper", "t:0 came from ZooKeeper, on brokers 1 and 2, led by broker 1"]


async def test_the_history_of_the_cluster_has_only_what_the_viewer_may_see(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    class SeesOneTopic:
        def sees(self, kind: str, pairs: Pairs) -> bool:
            return kind == "topic" and pairs["name"] == "shown"

    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    await client.say("BROKER REGISTER 1 host=b port=9092 session=600000", "BROKER HEARTBEAT 1")
    await client.say("TOPIC CREATE shown", "TOPIC CREATE hidden partitions=600")
    query = ReadHistory(CLUSTER, limit=1)
    found = await log_queries.answer(client.service.node.history, query, Options(), SeesOneTopic())
    assert ([row.pairs["name"] for row in found.rows], "next" in found.pairs) == (["shown"], False)
