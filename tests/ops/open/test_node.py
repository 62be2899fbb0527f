"""A node on held files: what it answers and refuses, also where files are missing, torn, damaged or from the future."""

import json
import shutil
import tarfile
from contextlib import ExitStack
from pathlib import Path

import pytest
import trio

from tests.ops.open.files import LAST_SEGMENT, LOG, flip, opened, reading, remove
from tests.support.archives import ONLY_DATA
from yakt.batch import RecordBatch, UnknownControl
from yakt.errors import RefusedError
from yakt.ids import Epoch, Offset, Uuid
from yakt.logfiles.files import LogFileError, UnreadableError
from yakt.logfiles.state import load_image, open_state
from yakt.metadata import records as r
from yakt.metadata.codec import encode, encode_version
from yakt.wire import batch as wire

NOW_MS = 1_800_000_000_000
UNKNOWN_CONTROL = UnknownControl(99, b"\0\0\0\x63", b"new")


@pytest.fixture
def rich(kafka_logs: Path, tmp_path: Path) -> Path:
    """A copy of a directory with the offsets 0 to 554, and snapshots at 84, 166, 265, 382 and 503."""
    return shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "rich")


def append(rich: Path, *values: bytes) -> None:
    with (rich / LAST_SEGMENT).open("ab") as file:
        file.write(wire.encode(RecordBatch(Offset(555), Epoch(2), len(values), *wire.seal(values, NOW_MS))))


async def test_time_stands_still(rich: Path, autojump_clock: trio.testing.MockClock) -> None:
    async with reading(rich) as ask:
        brokers = await ask("BROKER LIST")
        await trio.sleep(200)
        status = (await ask("STATUS")).pairs
        assert await ask("BROKER LIST") == brokers
        assert (await ask("HEALTH")).pairs["ready"] is True
        assert [row.pairs["id"] for row in (await ask("QUORUM SHOW")).rows] == [3000]
    keys = ("node", "role", "voter", "skipped", "log_start", "applied", "source")
    assert [status[key] for key in keys] == [-1, "reader", False, 0, 0, 555, str(rich)]


async def test_whatever_would_change_something_is_refused(rich: Path) -> None:
    async with reading(rich) as ask:
        for line in (
            "TOPIC CREATE a",
            "QUORUM TRANSFER",
            "QUORUM ADD id=4",
            "QUORUM REPLACE id=3000",
            "FETCH broker=1",
        ):
            refusal = await ask(line)
            assert (refusal.code, refusal.retry, refusal.maybe) == ("READ_ONLY", False, False), line


async def test_explain_offers_only_reads_and_knows_no_sessions(rich: Path) -> None:
    async with reading(rich) as ask:
        subjects = [f"{row.pairs['topic']}:{row.pairs['partition']}" for row in (await ask("PARTITION LIST")).rows]
        answers = [await ask(f"EXPLAIN {one}") for one in (*subjects, "broker/1", "broker/3", "write")]
        lines = {row.pairs["text"] for answer in answers for row in answer.rows}
        for line in lines:
            assert "session" not in line
            assert not line.startswith("Type: ") or not isinstance(await ask(line[6:]), RefusedError), line
    assert any("kafka-reassign-partitions.sh" in line and "--preserve-throttles" in line for line in lines)


async def test_explain_with_at_is_about_its_subject_and_not_about_writes(rich: Path) -> None:
    async with reading(rich) as ask:
        answer = await ask("EXPLAIN broker/3 at=100")
    assert answer.pairs["offset"] == 100
    assert answer.rows[1].pairs["text"].startswith("Broker 3 ")


async def test_no_hint_names_a_write(rich: Path) -> None:
    async with reading(rich) as ask:
        for line in ("BROKER SHOW 99", "BROKER SHOW 99 at=100", "EXPLAIN broker/99", "EXPLAIN broker/99 at=100"):
            assert (await ask(line)).hint == "BROKER LIST", line
        for line in ("FEATURE LIST", "FEATURE LIST at=100"):
            assert "hint" not in (await ask(line)).pairs, line


async def test_unknown_and_unfitting_records_are_skipped_and_stop_snapshots(rich: Path) -> None:
    append(
        rich,
        encode(r.FeatureLevelRecord("metadata.version", 999)),
        b"\x01\x63\x00secret",
        encode(r.RemoveTopicRecord(Uuid(b"x" * 16))),
        encode(r.TopicRecord("later", Uuid(b"y" * 16))),
    )
    async with reading(rich) as ask:
        assert (await ask("STATUS")).pairs["skipped"] == 2
        assert (await ask("HISTORY topic/later")).rows[0].pairs["offset"] == 558
        assert (await ask("TOPIC LIST at=558")).pairs["count"] == 7
        assert (await ask("LOG from=556")).rows[0].pairs["fields"] == {"type": 99, "version": 0, "size": 9}
        assert (await ask("SNAPSHOT CREATE")).code == "CONFLICT"
        level, skipped = (await ask("HEALTH")).pairs["reasons"]
        assert (await ask("HEALTH")).pairs["codes"] == ["unknown_level", "records_skipped"]
    assert "level 999" in level
    assert skipped.startswith("2 records were skipped")


async def test_an_unknown_control_record_is_skipped_and_no_damage(rich: Path) -> None:
    later = [encode(r.TopicRecord("later", Uuid(b"y" * 16)))]
    with (rich / LAST_SEGMENT).open("ab") as file:
        file.write(wire.encode(RecordBatch(Offset(555), Epoch(2), 1, *wire.seal_control([UNKNOWN_CONTROL], NOW_MS))))
        file.write(wire.encode(RecordBatch(Offset(556), Epoch(2), 1, *wire.seal(later, NOW_MS))))
    async with reading(rich) as ask:
        assert (await ask("STATUS")).pairs["skipped"] == 1
        assert (await ask("HISTORY topic/later")).rows[0].pairs["offset"] == 556
        assert (await ask("TOPIC LIST at=556")).pairs["count"] == 7
        assert (await ask("LOG from=555")).rows[0].pairs["fields"] == {"type": 99, "size": 3}
        assert (await ask("SNAPSHOT CREATE")).code == "CONFLICT"
        assert len((await ask("HEALTH")).pairs["reasons"]) == 1
    with pytest.raises(LogFileError, match="control records of type 99 are unknown"):  # as for a restore
        load_image(rich)


@pytest.mark.parametrize("place", [0, 1], ids=["with the header", "in a batch of its own"])
def test_an_unknown_control_record_in_a_snapshot_is_skipped(rich: Path, tmp_path: Path, place: int) -> None:
    whole = rich / LOG / f"{503:020}-{2:010}.checkpoint"
    first, *rest = wire.split(whole.read_bytes())
    controls = [first.control, (UNKNOWN_CONTROL,)] if place else [(*first.control, UNKNOWN_CONTROL)]
    parts = [(len(one), *wire.seal_control(one, NOW_MS)) for one in controls]
    data, offset = b"", 0
    for count, crc, body in parts + [(one.count, one.crc, one.body) for one in rest]:
        data += wire.encode(RecordBatch(Offset(offset), first.leader_epoch, count, crc, body))
        offset += count
    (tmp_path / whole.name).write_bytes(data)
    image = opened(tmp_path / whole.name).image
    assert (image.skipped, image.hash) == (1, opened(whole).image.hash)
    with pytest.raises(LogFileError, match="control records of type 99 are unknown"):
        load_image(tmp_path / whole.name)


async def test_an_open_transaction_has_no_effect_and_no_snapshot_and_secrets_are_hidden(rich: Path) -> None:
    secret = r.ConfigRecord(4, "1", "rsm.config.s3.secret.access.key", "hunter2")
    append(rich, *map(encode, (secret, r.BeginTransactionRecord(), r.TopicRecord("later", Uuid(b"y" * 16)))))
    async with reading(rich) as ask:
        assert (await ask("TOPIC SHOW later")).code == "UNKNOWN_TOPIC"
        refusal = await ask("SNAPSHOT CREATE")
        assert (refusal.code, refusal.retry) == ("CONFLICT", False)  # or `snapshot save` would ask again for 15 s
        assert "transaction" in (await ask("HEALTH")).pairs["reasons"][0]
        assert (await ask("HEALTH")).pairs["codes"] == ["open_transaction"]
        for line in ("CONFIG GET broker/1", "HISTORY broker/1 say=true", "LOG from=555", "DIFF 555 556"):
            shown = repr(await ask(line))
            assert secret.name in shown, line
            assert "hunter2" not in shown, line


async def test_snapshots_alone_give_the_states_and_differences_that_the_log_gives(rich: Path) -> None:
    lines = ("PARTITION LIST at=166", "TOPIC LIST at=84", "DIFF 84 166", "DIFF 166 503", "DIFF 84 84")

    async def answers() -> list[list[str]]:
        async with reading(rich) as ask:
            found = [(await ask(line)).rows for line in lines]
        return [sorted(json.dumps({**row.pairs, "offset": 0, "changes": 0}) for row in rows) for rows in found]

    with_log = await answers()
    remove(rich, f"{LOG}/*.log")
    remove(rich, "meta.properties")
    assert await answers() == with_log
    async with reading(rich) as ask:
        assert (await ask("TOPIC LIST at=100")).code == "OFFSET_COMPACTED"
        assert (await ask("STATUS")).pairs["cluster"] is None


async def test_answers_about_an_older_snapshot_speak_of_no_later_offset(rich: Path) -> None:
    remove(rich, f"{LOG}/*.log")
    async with reading(rich) as ask:
        assert (await ask("TIMELINE at=166")).pairs["count"] == 0
        lines = [row.pairs["text"] for row in (await ask("EXPLAIN broker/1 at=166")).rows]
        assert "Its registration last changed before offset 166." in lines


async def test_the_files_are_read_as_they_were_when_they_were_opened(rich: Path) -> None:
    async with reading(rich) as ask:
        before = await ask("LOG from=0")
        (rich / LAST_SEGMENT).write_bytes(b"")
        shutil.rmtree(rich)
        assert await ask("LOG from=0") == before


def test_a_migration_from_zookeeper_is_read(rich: Path) -> None:
    migrated = (
        r.BeginTransactionRecord("ZK Migration"),
        r.TopicRecord("old", Uuid(b"y" * 16)),
        r.EndTransactionRecord(),
    )
    append(rich, encode_version(r.ZkMigrationStateRecord(1), 0), *map(encode, migrated))
    found = opened(rich)
    assert (found.image.skipped, found.findings) == (0, [])
    assert found.image.topics.get("old") is not None


def test_progress_is_reported_for_each_step(rich: Path) -> None:
    shares: dict[str, float] = {}
    with ExitStack() as closing:
        open_state(rich, closing, shares.__setitem__)
    assert shares == {"checking the files": 1.0, "loading the snapshot": 1.0, "replaying the log": 1.0}


def test_a_torn_end_is_ignored(rich: Path) -> None:
    remove(rich, f"{LOG}/{555:020}.snapshot")  # Kafka writes it when it stops, after the last batch
    (rich / LAST_SEGMENT).write_bytes((rich / LAST_SEGMENT).read_bytes()[:-3])
    found = opened(rich)
    assert 505 < found.image.end_offset < 555
    assert found.findings == []


@pytest.mark.parametrize("position", [7, 15, 30], ids=["offset", "epoch", "records"])
def test_what_lies_before_damage_is_served_with_a_warning(rich: Path, position: int) -> None:
    first, second, *_ = wire.split((rich / LAST_SEGMENT).read_bytes())
    flip(rich / LAST_SEGMENT, first.size + position)
    found = opened(rich)
    assert found.image.end_offset == second.base_offset
    assert f"before offset {second.base_offset}" in found.findings[0].text


def test_a_snapshot_makes_up_for_damage_and_the_log_for_a_snapshot(rich: Path) -> None:
    whole = opened(rich).image.hash
    flip(rich / LOG / f"{140:020}.log", 30)
    flip(rich / LOG / f"{503:020}-{2:010}.checkpoint", 2000)
    found = opened(rich)
    assert (found.image.hash, found.store.start_offset, len(found.findings)) == (whole, 166, 2)
    assert opened(rich / LOG / f"{140:020}.log").image.end_offset == 140


def test_a_snapshot_opens_under_any_name(rich: Path, tmp_path: Path) -> None:
    snapshot = rich / LOG / f"{503:020}-{2:010}.checkpoint"
    own = opened(snapshot)
    assert (own.image.end_offset, own.voter_ids(), len(own.files.cluster_id)) == (503, None, 22)
    assert opened(shutil.copy(snapshot, tmp_path / f"old {snapshot.name}.deleted")).image.end_offset == 503
    odd = opened(shutil.copy(snapshot, tmp_path / "caf\udce9"))
    assert odd.image.hash == own.image.hash
    assert "caf\\xe9: a snapshot's end offset is stored only in its file name" in odd.findings[0].text


@pytest.mark.parametrize("name", ["3.9.1-trimmed", "3.9.1-kraft1", "4.3.1-kraft1", "4.3.1-level21"])
def test_nothing_of_kafka_is_skipped(kafka_logs: Path, name: str) -> None:
    found = opened(kafka_logs / name)
    assert (found.image.skipped, found.findings) == (0, [])
    assert found.voter_ids()


def test_the_directory_and_the_backup_of_an_earlier_release_open(tmp_path: Path) -> None:
    with tarfile.open(Path(__file__).parents[2] / "testdata" / "releases" / "b8c3910.tar.xz") as archive:
        archive.extractall(tmp_path, **ONLY_DATA)
    node, backup = opened(tmp_path / "node1"), opened(tmp_path / "backup")
    assert (node.image.skipped, node.voter_ids(), backup.image.end_offset) == (0, (1, 2, 3), 31)


def test_what_cannot_be_opened_gets_a_sentence_that_says_what_to_do(rich: Path) -> None:
    remove(rich, f"{LOG}/*.checkpoint")
    remove(rich, f"{LOG}/{0:020}.log")
    (rich / "orders-0").mkdir()
    (rich / "orders-0" / f"{0:020}.log").touch()
    for path, words in (
        (rich / "orders-0", "no metadata log here"),
        (rich, "copy the .checkpoint files too"),
        (rich / "none", "no such file or directory: specify a directory"),
        (rich / "dump", "no metadata log here: specify a directory"),
        (rich.parent, "no metadata log here: .* such as .*/rich$"),
        (rich / "meta.properties", "neither a snapshot.*specify a directory"),
    ):
        with pytest.raises(UnreadableError, match=words):
            opened(path)
