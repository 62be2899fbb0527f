"""Readers of the past see nothing of the records that only work around the bugs in Kafka's replay."""

import trio

from tests.controller.replay_bugs import without_workarounds
from tests.node.client import make_client
from tests.node.cluster import Cluster
from yakt.metadata.answers import Answer
from yakt.past.history import History

WRITES = (
    "BROKER REGISTER 11 host=b port=1 alive=true",
    "TOPIC CREATE t config.retention.ms=1000 config.cleanup.policy=delete",
    "TOPIC DELETE t check=true",
    "TOPIC DELETE t by=ann",
    "TOPIC CREATE t config.retention.ms=5",
    "SCRAM SET a password=secret-of-a",
    "SCRAM SET b password=secret-of-b",
    "SCRAM DELETE a check=true",
    "SCRAM DELETE a by=bob request=once",
)
MIN_ISR = (
    "FEATURE SET metadata.version=27 eligible.leader.replicas.version=1",
    "CONFIG SET broker/ min.insync.replicas=3 check=true",
    "CONFIG SET broker/ min.insync.replicas=3 by=eve",
)
READS = (
    *(f"HISTORY {subject}" for subject in ("cluster", "topic/t", "user/a", "broker/")),
    "BLAME topic/t",
    "BLAME broker/",
    "FETCH since=3",
    "DIFF 3 {end}",
    "TIMELINE parts=1",
)
OFFSETS = {"offset", "to", "next", "high_watermark", "before_last", "last_offset"}


async def answers(client, lines):
    """The pairs of all answers and their rows, without offsets."""
    found = []
    for line in lines:
        answer = await client.ask(line.format(end=client.service.applied_end_offset))
        assert isinstance(answer, Answer), (line, answer)
        for part in (answer, *answer.rows):
            found.append((line, {key: value for key, value in part.pairs.items() if key not in OFFSETS}))
    return found


async def test_answers_differ_only_in_their_offsets(nursery, autojump_clock):
    plain, guarded = (make_client(Cluster(size=1, trio_clock=True).up()[0], nursery) for _ in range(2))
    with without_workarounds():
        expected = await answers(plain, WRITES + MIN_ISR + READS)
    assert await answers(guarded, WRITES + MIN_ISR + READS) == expected
    assert guarded.service.applied_end_offset == plain.service.applied_end_offset + 6


async def test_a_watch_gets_the_same_events(nursery, autojump_clock):
    async def watched():
        client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
        watch = client.service.watch(None, None, None)
        await answers(client, WRITES + MIN_ISR)
        events = []
        with trio.move_on_after(1):
            while event := await anext(watch):
                events.append((event.kind, event.say))
        await watch.aclose()
        return events

    with without_workarounds():
        expected = await watched()
    assert {"topic", "config"} <= {kind for kind, _ in expected}
    assert await watched() == expected


async def test_the_state_can_be_read_at_every_offset(nursery, autojump_clock):
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    await answers(client, WRITES)
    end = client.service.applied_end_offset
    counts = [len((await client.ask(f"SCRAM LIST at={offset}")).rows) for offset in range(end - 4, end + 1)]
    assert counts == [1, 2, 2, 2, 1]
    for since in range(end - 3, end):
        assert len((await client.ask(f"DIFF {since} {end}")).rows) == 1


async def test_an_empty_transaction_does_not_make_a_history_load_the_whole_state(nursery, autojump_clock, monkeypatch):
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    await answers(client, WRITES)
    monkeypatch.delattr(History, "_scratch")
    assert "by=bob" in await client.text("HISTORY cluster")
