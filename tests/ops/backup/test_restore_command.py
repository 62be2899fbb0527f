"""`yakt snapshot restore` from the directory of a broker, in the states that it can be in, and from pipes."""

import gzip
import subprocess
from pathlib import Path

import attrs
import pytest

from yakt import cli
from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, Uuid
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.lab.dev.own_command import yakt_command
from yakt.logfiles.files import LogFileError
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.metadata.tags import BackupTag
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.download import mark
from yakt.ops.backup.one_node import one_node_state
from yakt.storage import format as fmt
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder

LEVEL = r.FeatureLevelRecord("metadata.version", 21)
TIME_MS = 1_700_000_000_000


def topic(name: str) -> r.TopicRecord:
    return r.TopicRecord(name, Uuid(name.encode() * 16))


def batch(offset: int, *records: r.Record, epoch: int = 1) -> bytes:
    crc, body = wire.seal([encode(record) for record in records], TIME_MS)
    return wire.encode(RecordBatch(Offset(offset), Epoch(epoch), len(records), crc, body))


def opening() -> bytes:
    change = (LeaderChange(NodeId(1), (NodeId(1),), (NodeId(1),)),)
    return wire.encode(RecordBatch(Offset(0), Epoch(1), 1, *wire.seal_control(change, TIME_MS), change))


LOG = [opening(), batch(1, LEVEL), batch(2, topic("a")), batch(3, topic("b")), batch(4, topic("c"))]


def snapshot(*names: str, epoch: int = 1) -> bytes:
    encoder = SnapshotEncoder(Epoch(epoch), TIME_MS)
    return encoder.header() + encoder.data([encode(one) for one in (LEVEL, *map(topic, names))]) + encoder.footer()


def backup_bytes(end: int, *names: str) -> bytes:
    first, *others = wire.split(snapshot(*names))
    return mark(first, BackupTag(end, "demo")) + b"".join(map(wire.encode, others))


@attrs.frozen
class Broker:
    """A broker's data directory."""

    path: Path

    def log(self, start: int, *batches: bytes) -> Path:
        (self.path / fmt.segment_name(Offset(start))).write_bytes(b"".join(batches))
        return self.path

    def snapshot(self, end: int, data: bytes, epoch: int = 1) -> Path:
        (self.path / fmt.snapshot_name(OffsetAndEpoch(Epoch(epoch), Offset(end)))).write_bytes(data)
        return self.path


@pytest.fixture
def broker(tmp_path: Path) -> Broker:
    (tmp_path / "broker" / fmt.LOG_DIRECTORY).mkdir(parents=True)
    (tmp_path / "broker" / fmt.META_PROPERTIES).write_text("version=1\ncluster.id=demo\nnode.id=11\n")
    return Broker(tmp_path / "broker")


@pytest.fixture
def config(tmp_path: Path) -> Path:
    """The configuration of a cluster of one node, whose directory is node1 beside it."""
    path = tmp_path / "node1.toml"
    path.write_text(format_config(dev_configs(tmp_path, nodes=1, base_port=0)[0]))
    return path


def restore(config: Path, *words: object) -> int:
    """Run the command, and note where its source ended, which the counters from the clock do not show."""

    def noting_the_end(image, end, *more):
        config.with_suffix(".end").write_text(str(end.offset))
        return one_node_state(image, end, *more)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("yakt.ops.backup.restore_command.one_node_state", noting_the_end)
        return cli.main(["snapshot", "restore", *map(str, words), "--config", str(config)])


def restored(config: Path) -> tuple[int, str]:
    """Where the source of the node's directory ended, and the names of its topics."""
    found = read_backup(config.with_suffix(""))
    return int(config.with_suffix(".end").read_text()), "".join(found.image.topics.sorted_keys())


@pytest.mark.parametrize("inner", ["", fmt.LOG_DIRECTORY])
def test_a_whole_log(inner: str, broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = broker.log(0, *LOG) / inner
    before = {file: (file.stat().st_mode, file.stat().st_mtime_ns) for file in broker.path.rglob("*")}
    assert cli.main(["snapshot", "verify", str(path)]) == 0
    shown = dict(line.split(maxsplit=1) for line in capsys.readouterr().out.splitlines()[1:])
    assert (shown["cluster"], shown["offset"], shown["epoch"]) == ("demo", "5", "1")
    assert restore(config, path) == 0
    assert restored(config) == (5, "abc")
    assert {file: (file.stat().st_mode, file.stat().st_mtime_ns) for file in broker.path.rglob("*")} == before


def test_a_trimmed_log(broker: Broker, config: Path) -> None:
    broker.snapshot(4, snapshot("a", "b"))
    assert restore(config, broker.log(3, *LOG[3:])) == 0
    assert restored(config) == (5, "abc")


@pytest.mark.parametrize("snapshot_end", [None, 3])
def test_a_log_with_a_gap_is_not_taken_for_all_of_the_metadata(
    snapshot_end: int | None, broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    if snapshot_end is not None:
        broker.snapshot(snapshot_end, snapshot("a"))
    assert restore(config, broker.log(4, LOG[4])) == 1
    assert "the log starts at offset 4, and no snapshot has the records from" in capsys.readouterr().err
    assert not config.with_suffix("").exists()


def test_a_log_that_a_snapshot_of_the_leader_has_overtaken(broker: Broker, config: Path) -> None:
    """Topic c was never committed."""
    broker.snapshot(4, snapshot("a", "x", epoch=2), epoch=2)
    assert restore(config, broker.log(0, *LOG)) == 0
    assert restored(config) == (4, "ax")


def test_a_damaged_snapshot_is_passed_over_only_if_the_log_has_its_records(broker: Broker) -> None:
    broker.snapshot(4, snapshot("a", "b")[:-3])
    assert read_backup(broker.log(0, *LOG)).image.topics.sorted_keys() == ["a", "b", "c"]
    with pytest.raises(LogFileError, match="checkpoint"):
        read_backup(broker.log(0, *LOG[:3]))


@pytest.mark.parametrize("end", [LOG[4][:30], LOG[4][:-5], LOG[4][:-9] + bytes(9), bytes(500)], ids=len)
def test_a_torn_end_is_left_out(end: bytes, broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert restore(config, broker.log(0, *LOG[:4], end)) == 0
    assert "was left out" in capsys.readouterr().err
    assert restored(config) == (4, "ab")


@pytest.mark.parametrize("position", [9, 70], ids=["its length", "its record"])
def test_damage_in_the_middle_is_refused(position: int, broker: Broker, config: Path) -> None:
    damaged = bytearray(LOG[3])
    damaged[position] ^= 0x10
    assert restore(config, broker.log(0, *LOG[:3], bytes(damaged), LOG[4])) == 1
    assert not config.with_suffix("").exists()


def test_a_transaction_that_did_not_end_has_no_effect(
    broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert restore(config, broker.log(0, *LOG, batch(5, r.BeginTransactionRecord(), topic("d")))) == 0
    assert "the log ends inside a transaction" in capsys.readouterr().err
    assert restored(config) == (7, "abc")


def test_a_log_without_metadata(broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert restore(config, broker.log(0, opening(), batch(1, r.BeginTransactionRecord(), LEVEL))) == 1
    assert "has no metadata yet" in capsys.readouterr().err


def test_the_directories_of_kafkas_controllers(kafka_logs: Path, config: Path) -> None:
    [path] = (kafka_logs / "3.9.1-trimmed").glob(f"**/{fmt.LOG_DIRECTORY}")
    source = read_backup(path)
    assert restore(config, path) == 0
    assert restored(config) == (source.snapshot_id.offset, "".join(source.image.topics.sorted_keys()))


def test_newer_lists_what_differs(broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]) -> None:
    backup = config.with_name("monday")
    backup.write_bytes(backup_bytes(4, "a", "b"))
    assert (
        restore(config, backup, "--newer", broker.log(0, *LOG, batch(5, r.RemoveTopicRecord(topic("a").topic_id)))) == 0
    )
    said = capsys.readouterr().out
    assert "Topics that the backup lacks, and that are kept with their configs: c\n" in said
    assert "Topics that were deleted since the backup, and that come back empty: a\n" in said
    assert restored(config) == (6, "abc")


def test_newer_refuses_a_log_that_is_behind_or_foreign(
    broker: Broker, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    backup = config.with_name("monday")
    backup.write_bytes(backup_bytes(4, "a", "b"))
    assert restore(config, backup, "--newer", broker.log(0, *LOG[:3])) == 1
    assert f"ends at offset 3 in epoch 1, before {backup}, which ends at 4" in capsys.readouterr().err
    (broker.path / fmt.META_PROPERTIES).write_text("version=1\ncluster.id=other\nnode.id=11\n")
    assert restore(config, backup, "--newer", broker.log(0, *LOG)) == 1
    assert "belongs to cluster other" in capsys.readouterr().err
    assert not config.with_suffix("").exists()


def piped(data: bytes, *words: object) -> tuple[int, str]:
    command = yakt_command(*map(str, words))
    done = subprocess.run(command, input=data, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return done.returncode, done.stdout.decode()


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("name", ["-", "/dev/stdin"])
def test_a_backup_that_comes_through_a_pipe_is_not_called_empty(name: str, config: Path) -> None:
    data = backup_bytes(4, "a", "b")
    status, said = piped(data, "snapshot", "verify", name)
    assert (status, said.splitlines()[0].partition(",")[0]) == (0, "/dev/stdin: complete")
    assert piped(data, "snapshot", "restore", name, "--config", config)[0] == 0
    assert list(read_backup(config.with_suffix("")).image.topics.sorted_keys()) == ["a", "b"]


@pytest.mark.slow
@pytest.mark.processes
def test_yakt_log_reads_backups_and_segments_from_a_pipe() -> None:
    for data, names in ((backup_bytes(4, "a", "b"), ["a", "b"]), (b"".join(LOG[3:]), ["b", "c"])):
        status, said = piped(data, "log", "-")
        assert status == 0
        assert [line.partition("name=")[2][0] for line in said.splitlines() if "TopicRecord" in line] == names


@pytest.mark.slow
@pytest.mark.processes
def test_a_compressed_backup_is_named_as_such() -> None:
    status, said = piped(gzip.compress(backup_bytes(4, "a"), mtime=0), "snapshot", "verify", "-")
    assert status != 0
    assert "this is compressed with gzip" in said
