"""`yakt snapshot verify`: what a backup holds, and every kind of damage."""

import json
from pathlib import Path

import pytest

from tests.ops.backup.snapshots import NAME, SNAPSHOT_ID, small_image, snapshot_bytes
from yakt import cli
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.ids import NodeId, Uuid
from yakt.logfiles.files import LogFileError
from yakt.metadata.tags import BackupTag
from yakt.ops.backup.backup_file import describe, read_backup
from yakt.ops.backup.download import mark
from yakt.wire import batch as wire


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    """A backup as `yakt snapshot save` stores it."""
    first, *others = wire.split(snapshot_bytes(small_image()))
    path = tmp_path / "monday"
    marked = mark(first, BackupTag(SNAPSHOT_ID.offset, "demo", (1, 2, 3)))
    path.write_bytes(marked + b"".join(map(wire.encode, others)))
    return path


def test_what_it_holds(backup: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["snapshot", "verify", str(backup)]) == 0
    first, *lines = capsys.readouterr().out.splitlines()
    assert first == f"{backup}: complete, all checksums are correct, and the metadata can be loaded"
    shown = dict(line.split(maxsplit=1) for line in lines)
    assert shown.pop("time").endswith("Z")
    assert shown["voters"] == "1, 2, 3"
    expected = {"cluster": "demo", "offset": "1230", "epoch": "4", "brokers": "2", "topics": "1", "partitions": "3"}
    assert expected.items() <= shown.items()
    assert cli.main(["snapshot", "verify", str(backup), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["voters"] == [1, 2, 3]


def test_every_damaged_byte_is_found(backup: Path) -> None:
    """Also those that no checksum covers, such as epochs: all batches have the same one."""
    data = backup.read_bytes()
    for position in range(0, len(data), 7):
        damaged = bytearray(data)
        damaged[position] ^= 0x10
        backup.write_bytes(damaged)
        with pytest.raises(LogFileError, match=r"monday: byte \d+"):
            read_backup(backup)


def test_every_truncated_file_is_found(backup: Path) -> None:
    data = backup.read_bytes()
    for size in range(0, len(data), 11):
        backup.write_bytes(data[:size])
        with pytest.raises(LogFileError):
            read_backup(backup)


def test_a_damaged_file_is_status_5(backup: Path, capsys: pytest.CaptureFixture[str]) -> None:
    backup.write_bytes(backup.read_bytes()[:-1])
    assert cli.main(["snapshot", "verify", str(backup)]) == 5
    assert "of which the file has" in capsys.readouterr().err


@pytest.mark.parametrize("content", [b"", b"hello\n" * 100, b"\0" * 5000])
def test_other_files_are_no_backups(content: bytes, tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(content)
    with pytest.raises(LogFileError):
        read_backup(tmp_path / "file")


def test_a_snapshot_from_a_data_directory_needs_its_name(tmp_path: Path) -> None:
    voters = Voters((Voter(NodeId(7), Uuid(bytes(range(16))), ()),))
    data = snapshot_bytes(small_image(), KRaftVersion(1), voters)
    (tmp_path / f"{NAME}.checkpoint").write_bytes(data)
    found = read_backup(tmp_path / f"{NAME}.checkpoint")
    assert found.snapshot_id == SNAPSHOT_ID
    assert describe(found)["voters"] == [7]
    assert describe(found)["cluster"] is None
    (tmp_path / "renamed").write_bytes(data)
    with pytest.raises(LogFileError, match="restore its original name"):
        read_backup(tmp_path / "renamed")
    other = tmp_path / "00000000000000001230-0000000005.checkpoint"
    other.write_bytes(data)
    with pytest.raises(LogFileError, match="by its name, the snapshot ends at offset 1230 in epoch 5"):
        read_backup(other)


def test_snapshots_of_kafkas(kafka_logs: Path) -> None:
    paths = [path for path in kafka_logs.glob("*/**/*.checkpoint") if path.name[0] == "0"]
    found = [read_backup(path) for path in paths]
    assert len(found) > 5
    assert any(one.voters for one in found)


def test_verify_with_an_id_asks_a_server(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("YAKT_SERVER", "127.0.0.1:1")
    for words in (["verify", NAME], ["verify", "77"], ["list"], ["create", "wait=true"], ["read", NAME]):
        assert cli.main(["snapshot", *words]) == 3
        assert "no server answers" in capsys.readouterr().err
