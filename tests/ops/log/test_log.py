"""`yakt log`: what it prints, that --verify finds each kind of damage, and that it changes nothing."""

import json
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.written_log import write_log
from yakt import cli
from yakt.batch import RecordBatch
from yakt.ids import Offset, OffsetAndEpoch
from yakt.image import snapshot
from yakt.logfiles.state import load_image
from yakt.metadata.codec import decode_values, encode
from yakt.metadata.records import FeatureLevelRecord
from yakt.metadata.tags import IMAGE_HASH, ImageHashTag, image_hash_of, image_hash_record
from yakt.storage import format as fmt
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder

KAFKA = ["3.9.1-rich", "3.9.1-trimmed", "4.3.1-level21", "3.9.1-kraft1", "4.3.1-kraft1"]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """A data directory with one segment and one snapshot."""
    write_log(tmp_path / "node1").close()
    return tmp_path / "node1"


def segment(directory: Path) -> Path:
    return directory / fmt.segment_name(Offset(0))


def verified(path: Path, capsys: pytest.CaptureFixture[str]) -> tuple[int, str]:
    status = cli.main(["log", str(path), "--verify"])
    return status, capsys.readouterr().out


def rewrite(path: Path, change: Callable[[list[RecordBatch]], list[RecordBatch]]) -> None:
    path.chmod(0o600)
    path.write_bytes(b"".join(map(wire.encode, change(wire.split(path.read_bytes())))))


def resealed(batch: RecordBatch, values: list[bytes]) -> RecordBatch:
    """The batch with other records and the right checksum."""
    crc, body = wire.seal(values, wire.timestamp_ms(batch.body))
    return RecordBatch(batch.base_offset, batch.leader_epoch, len(values), crc, body)


def test_records_are_lines(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["log", str(directory)]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert [int(line.split()[0]) for line in lines] == list(range(len(lines)))
    assert " LeaderChangeMessage " in lines[0]
    [topic] = [line for line in lines if " TopicRecord " in line]
    assert " name=orders " in topic
    assert topic.endswith("| by=ann reason=trial request=r1")
    assert topic.split()[1] == "e1"


def test_a_range_as_json(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["log", str(directory), "--from", "3", "--to", "6", "--json"]) == 0
    rows = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [row["offset"] for row in rows] == [3, 4, 5]
    assert all(row["_"] == "record" and row["fields"] for row in rows)


def test_a_time_as_the_first_offset_is_not_answered_with_silence(
    directory: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.main(["log", str(directory), "--from", "1795473065762"]) == 0
    assert "before the offset 1795473065762 of --from" in capsys.readouterr().err


def test_single_files(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    [stored] = (directory / fmt.LOG_DIRECTORY).glob("*.checkpoint")
    assert cli.main(["log", str(stored)]) == 0
    shown = capsys.readouterr().out
    assert shown.splitlines()[0].split()[3] == "SnapshotHeaderRecord"
    assert " name=orders " in shown
    assert cli.main(["log", str(segment(directory)), str(stored), "--verify"]) == 0
    assert "is equal to the image of the log below" in capsys.readouterr().out


def test_an_intact_log(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    before = {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in directory.rglob("*") if path.is_file()}
    status, said = verified(directory, capsys)
    assert (status, said.splitlines()[-1]) == (0, "no errors found")
    assert "is equal to the image of the log below" in said
    assert " hashes that leaders have stored in the log" in said
    assert " 0 hashes" not in said
    after = {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in directory.rglob("*") if path.is_file()}
    assert after == before


def test_findings_as_json(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["log", str(directory), "--verify", "--json"]) == 0
    kinds = [json.loads(line)["_"] for line in capsys.readouterr().out.splitlines()]
    assert kinds == ["snapshot", "compared", "log", "image"]


@pytest.mark.parametrize("name", KAFKA)
def test_logs_that_kafka_wrote(kafka_logs: Path, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    status, said = verified(kafka_logs / name, capsys)
    assert (status, said.splitlines()[-1]) == (0, "no errors found"), said
    assert cli.main(["log", str(kafka_logs / name / fmt.LOG_DIRECTORY), "--json"]) == 0
    rows = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    dump = sorted((kafka_logs / name / "dump").glob("*.log.jsonl"))
    batches = [json.loads(line) for path in dump for line in path.read_text().splitlines()]
    assert [row["offset"] for row in rows] == [
        batch["baseOffset"] + delta for batch in batches for delta in range(batch["lastOffsetDelta"] + 1)
    ]


def test_a_snapshot_of_yakts_after_one_of_kafkas_is_no_error(
    kafka_logs: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A node that moves in goes on from Kafka's snapshot, which does not say how often a registration has changed."""
    directory = shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "copy")
    image = load_image(directory)
    encoder = SnapshotEncoder(image.epoch, image.timestamp_ms)
    parts = (encoder.header(), *map(encoder.data, snapshot.values_of(image)), encoder.footer())
    (directory / fmt.snapshot_name(OffsetAndEpoch(image.epoch, image.end_offset))).write_bytes(b"".join(parts))
    status, said = verified(directory, capsys)
    assert (status, "is equal to the image of the log below 555" in said) == (0, True), said


def test_a_damaged_bootstrap_checkpoint_is_an_error(
    kafka_logs: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    directory = shutil.copytree(kafka_logs / "formatted" / "4.3.1-no-initial", tmp_path / "copy")
    assert verified(directory, capsys)[0] == 0
    flip(directory / "bootstrap.checkpoint")
    status, said = verified(directory, capsys)
    assert (status, "bootstrap.checkpoint: byte" in said) == (5, True)


def test_beside_a_running_node(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    store = write_log(tmp_path / "node1")
    status, said = verified(tmp_path / "node1", capsys)
    assert status == 0, said
    path = segment(tmp_path / "node1")
    with path.open("ab") as file:
        file.write(path.read_bytes()[:40])  # as during a write
    status, said = verified(tmp_path / "node1", capsys)
    assert status == 0
    assert "which is normal after a crash and during a write: ignored" in said
    assert cli.main(["log", str(tmp_path / "node1")]) == 0
    assert "during a write" in capsys.readouterr().err
    store.close()


def flip(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.chmod(0o600)
    path.write_bytes(data)


def drop_a_batch(batches: list[RecordBatch]) -> list[RecordBatch]:
    return [*batches[:3], *batches[4:]]


def lower_an_epoch(batches: list[RecordBatch]) -> list[RecordBatch]:
    last = batches[-1]
    return [*batches[:-1], RecordBatch(last.base_offset, type(last.leader_epoch)(0), last.count, last.crc, last.body)]


def change_a_stored_hash(batches: list[RecordBatch]) -> list[RecordBatch]:
    """Change the last image hash that a leader has stored."""
    for index in reversed(range(len(batches))):
        if batches[index].control:
            continue
        records, values = decode_values(batches[index].body)
        for place, record in enumerate(records):
            if any(tag == IMAGE_HASH for tag, _ in record.tags):
                told = image_hash_of(record)  # type: ignore[arg-type]
                assert told is not None
                values[place] = encode(image_hash_record(ImageHashTag(told.form, told.end_offset, told.hash ^ 1)))
                return [*batches[:index], resealed(batches[index], values), *batches[index + 1 :]]
    raise AssertionError("no hash is stored")


def repeat_a_batch(batches: list[RecordBatch]) -> list[RecordBatch]:
    """Repeat the batch that creates a topic: it is intact, but the topic exists already."""
    last = batches[-1]
    topic = next(one for one in batches if not one.control and b"orders" in one.body and one.count > 2)
    return [*batches, RecordBatch(last.end_offset, last.leader_epoch, topic.count, topic.crc, topic.body)]


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        (drop_a_batch, "but the next offset is"),
        (lower_an_epoch, "leader epoch 0 after 1"),
        (change_a_stored_hash, "this node's metadata differs from the leader's"),
        (repeat_a_batch, "contradicts the records before it"),
    ],
)
def test_a_log_that_contradicts_itself(
    directory: Path,
    change: Callable[[list[RecordBatch]], list[RecordBatch]],
    complaint: str,
    capsys: pytest.CaptureFixture[str],
) -> None:
    rewrite(segment(directory), change)
    status, said = verified(directory, capsys)
    assert status == 5
    [trouble] = [line for line in said.splitlines() if line.startswith("ERROR: ")]
    assert complaint in trouble
    assert str(segment(directory)) in trouble
    assert "offset " in trouble


def test_a_flipped_bit(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    flip(segment(directory))
    status, said = verified(directory, capsys)
    assert status == 5
    assert "the CRC is" in said
    assert cli.main(["log", str(directory)]) == 5
    shown = capsys.readouterr()
    assert shown.out.splitlines()
    assert str(segment(directory)) in shown.err


def test_a_snapshot_that_differs_from_the_log(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    [stored] = (directory / fmt.LOG_DIRECTORY).glob("*.checkpoint")

    def change(batches: list[RecordBatch]) -> list[RecordBatch]:
        values = [value.replace(b"a.local", b"b.local") for value in wire.values(batches[1].body)]
        return [batches[0], resealed(batches[1], values), *batches[2:]]

    rewrite(stored, change)
    status, said = verified(directory, capsys)
    assert status == 5
    [trouble] = [line for line in said.splitlines() if line.startswith("ERROR: ")]
    assert f"snapshot {stored.name} differs from the image of the log below" in trouble
    assert "only the snapshot has RegisterBrokerRecord" in trouble
    assert "only the log has RegisterBrokerRecord" in trouble


def test_a_damaged_snapshot(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    [stored] = (directory / fmt.LOG_DIRECTORY).glob("*.checkpoint")
    flip(stored)
    status, said = verified(directory, capsys)
    assert status == 5
    assert f"ERROR: {stored}: byte " in said


def test_an_epoch_checkpoint_that_contradicts_the_log(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    checkpoint = directory / fmt.EPOCH_CHECKPOINT
    checkpoint.write_bytes(b"0\n2\n1 0\n2 4\n")
    status, said = verified(directory, capsys)
    assert status == 5
    assert f"ERROR: {checkpoint}: epoch 2 starts at offset 4" in said


@pytest.mark.parametrize("name", ["absent", "notes.txt", "empty"])
def test_paths_without_a_log(tmp_path: Path, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "notes.txt").write_text("x")
    (tmp_path / "empty").mkdir()
    assert cli.main(["log", str(tmp_path / name)]) == 1
    assert capsys.readouterr().err.startswith(f"yakt: {tmp_path / name}: ")


@pytest.mark.parametrize("offset", ["abc", "1.5"])
def test_a_wrong_offset_names_no_function(directory: Path, offset: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        cli.main(["log", str(directory), "--from", offset])
    assert f"argument --from: '{offset}' is not an offset" in capsys.readouterr().err


def test_verify_accepts_no_range(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["log", str(directory), "--verify", "--from", "3"]) == 2
    assert "--verify" in capsys.readouterr().err


def test_a_copy_without_a_data_directory(directory: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    copy = Path(shutil.copytree(directory / fmt.LOG_DIRECTORY, tmp_path / "copy"))
    assert verified(copy, capsys)[0] == 0


def raise_metadata_version(batches: list[RecordBatch]) -> list[RecordBatch]:
    """The log of a cluster that a later release of Kafka has formatted says level 35."""
    for index, batch in enumerate(batches):
        if not batch.control:
            records, values = decode_values(batch.body)
            for place, record in enumerate(records):
                if isinstance(record, FeatureLevelRecord) and record.name == "metadata.version":
                    values[place] = encode(FeatureLevelRecord("metadata.version", 35))
                    return [*batches[:index], resealed(batch, values), *batches[index + 1 :]]
    raise AssertionError("the log has no metadata.version")


def test_a_level_that_this_release_does_not_support(directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
    rewrite(segment(directory), raise_metadata_version)
    for snapshot_file in (directory / fmt.LOG_DIRECTORY).glob("*.checkpoint"):
        snapshot_file.unlink()
    status, said = verified(directory, capsys)
    assert status == 5
    assert "metadata.version is at level 35, but this release of YAKt supports only levels up to" in said
    assert "or use a release of YAKt that supports Kafka after 4.4 (metadata.version 35)" in said

    config = directory.parent / "node1.toml"
    voters = 'voters = [{ id = 1, address = "127.0.0.1:1" }]'
    config.write_text(f'[cluster]\nid = "c"\n{voters}\n[node]\nid = 1\ndata = "{directory}"\n')
    assert cli.main(["check-config", str(config)]) == 5
    assert "metadata.version is at level 35" in capsys.readouterr().err
