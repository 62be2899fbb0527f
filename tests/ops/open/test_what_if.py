"""WHATIF about files that are damaged or missing."""

import contextlib
import random
import shutil
from collections import Counter

import pytest
import trio

from tests.node.cluster import parse
from yakt.errors import YaktError
from yakt.logfiles.state import open_state
from yakt.ops.open.node import build_reader
from yakt.wire import batch as wire

LOG = "__cluster_metadata-0"


async def ask(path, line):
    with contextlib.ExitStack() as closing:
        state = open_state(path, closing)
        async with trio.open_nursery() as nursery:
            answer = await build_reader(state, nursery).submit(parse(line))
            nursery.cancel_scope.cancel()
    return answer


async def verdicts(path):
    """Whether each broker is safe to stop. Those of which the files say nothing are absent."""
    answer = None
    with contextlib.suppress(YaktError):
        answer = await ask(path, "WHATIF EACH broker min-isr=2")
    return {row.pairs["id"]: row.pairs["safe"] for row in getattr(answer, "rows", ())}


async def test_a_damaged_log_is_not_safe_and_an_empty_one_is_refused(kafka_logs, tmp_path):
    path = shutil.copytree(kafka_logs / "4.3.1-level21", tmp_path / "copy")
    [segment] = (path / LOG).glob("*.log")
    whole = segment.read_bytes()
    segment.chmod(0o600)
    segment.write_bytes(whole[:6000] + b"XXXX" + whole[6004:])
    pairs = (await ask(path, "WHATIF EACH broker")).pairs
    assert pairs["safe"] is False
    assert segment.name in pairs["reasons"][0]
    assert (await ask(path, "HEALTH")).pairs["codes"] == ["log_damaged"]
    assert "state_unknown" in (await ask(path, "CHECK")).pairs["unchecked"]
    segment.write_bytes(b"")
    assert await verdicts(path) == {}


@pytest.mark.parametrize("zeros", [0, 4096])
async def test_a_segment_that_was_cut_short_is_not_safe_though_kafka_was_not_stopped(kafka_logs, tmp_path, zeros):
    """A running Kafka has written no .snapshot file for the end of its log, and its index ends in zeros."""
    path = shutil.copytree(kafka_logs / "4.3.1-level21", tmp_path / "copy", ignore=shutil.ignore_patterns("*.snapshot"))
    (path / LOG / "leader-epoch-checkpoint").unlink()
    [segment], [index] = (path / LOG).glob("*.log"), (path / LOG).glob("*.index")
    for file in (segment, index):
        file.chmod(0o600)
    index.write_bytes(index.read_bytes() + bytes(zeros))
    assert (await ask(path, "HEALTH")).pairs["ready"]
    segment.write_bytes(segment.read_bytes()[:6000])
    pairs = (await ask(path, "WHATIF EACH broker min-isr=1")).pairs
    assert pairs["safe"] is False
    assert f"{index.name} shows that it has reached offset 153" in pairs["reasons"][0]


async def test_the_first_segment_is_not_safe_once_the_log_has_gone_on(kafka_logs):
    log, question = kafka_logs / "3.9.1-rich" / LOG, "WHATIF DOWN brokers=[3] min-isr=1"
    assert (await ask(log, f"{question} at=140")).pairs["safe"]
    pairs = (await ask(log / f"{0:020}.log", question)).pairs
    assert (pairs["safe"], pairs["offset"]) == (False, 140)
    assert f"continues in {140:020}.log" in pairs["reasons"][0]
    assert (await ask(log / f"{505:020}.log", "HEALTH")).pairs["reasons"] == []


async def test_files_do_not_tell_the_minimum_of_the_brokers(kafka_logs):
    default = await ask(kafka_logs / "3.9.1-rich", "WHATIF EACH broker")
    given = await ask(kafka_logs / "3.9.1-rich", "WHATIF EACH broker min-isr=1")
    assert default.pairs["at_risk"]
    assert "min-isr=" in default.pairs["reasons"][-1]
    assert "at_risk" not in given.pairs


def take_away(log, chance):
    """Lose something of the log's files as disks and copies do. Returns what."""
    segments, snapshots = sorted(log.glob("*.log")), sorted(log.glob("*.checkpoint"))
    kind = chance.choice(["bytes", "bytes", "segment", "last segments", "contents", "snapshots"])
    if kind == "bytes" and segments:
        file = chance.choice(segments + snapshots[-1:])
        data = bytearray(file.read_bytes())
        at = chance.randrange(len(data) or 1)
        data[at : at + 4] = b"XXXX"
        file.chmod(0o600)
        file.write_bytes(data)
    elif kind == "contents" and segments:
        segments[-1].unlink()
        segments[-1].touch()
    else:
        lost = {"segment": chance.sample(segments, min(1, len(segments))), "snapshots": snapshots}
        for file in lost.get(kind, segments[chance.randrange(len(segments) or 1) :]):
            file.unlink()
    return kind


@pytest.mark.slow
@pytest.mark.parametrize("name", ["3.9.1-rich", "3.9.1-trimmed", "4.3.1-level21", "4.3.1-kraft1"])
async def test_losing_files_or_bytes_never_makes_a_broker_safe_to_stop(kafka_logs, tmp_path, name):
    unsafe = {broker for broker, is_safe in (await verdicts(kafka_logs / name)).items() if not is_safe}
    assert unsafe
    answered = Counter()
    for seed in range(30):
        chance, path = random.Random(seed), shutil.copytree(kafka_logs / name, tmp_path / str(seed))
        lost = [take_away(path / LOG, chance) for _ in range(chance.randint(1, 3))]
        found = await verdicts(path)
        answered[bool(found)] += 1
        assert not any(found.get(broker) for broker in unsafe), (seed, lost)
    assert answered[True] >= 5


async def test_the_voters_are_not_guessed_where_quorum_state_names_them(kafka_logs, tmp_path):
    path = shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "copy")
    batches = [batch for file in sorted((path / LOG).glob("*.log")) for batch in wire.split(file.read_bytes())]
    for file in (path / LOG).glob("*.log"):
        file.unlink()
    since_the_election = b"".join(wire.encode(batch) for batch in batches if batch.base_offset >= 503)
    (path / LOG / f"{503:020}.log").write_bytes(since_the_election)
    assert [row.pairs["id"] for row in (await ask(path, "QUORUM SHOW")).rows] == [3000]
    assert "assumed_voters" not in (await ask(path, "WHATIF EACH broker")).pairs
    (path / LOG / "quorum-state").unlink()
    assert (await ask(path, "WHATIF EACH broker")).pairs["assumed_voters"] == [3000]
