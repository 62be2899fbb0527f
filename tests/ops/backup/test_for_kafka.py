"""`yakt snapshot restore --kafka`; tests/kafka/real/test_follow.py starts Kafka on what it writes."""

from pathlib import Path

import attrs
import pytest

from tests.ops.backup.snapshots import NAME, SNAPSHOT_ID, small_image, snapshot_bytes
from yakt import cli
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.errors import RefusedError
from yakt.ids import format_uuid
from yakt.ops.backup import for_kafka
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.restored_state import OFFSET_JUMP

DISK = bytes(range(16))


def prepare(tmp_path: Path, node_id: int) -> tuple[Path, Path]:
    backup, directory = tmp_path / f"{NAME}.checkpoint", tmp_path / "kafka"
    backup.write_bytes(snapshot_bytes(small_image(), KRaftVersion(1), Voters((Voter(7, DISK, ()),))))
    directory.mkdir()
    properties = f"version=1\ncluster.id=c\nnode.id={node_id}\ndirectory.id={format_uuid(DISK)}\n"
    (directory / "meta.properties").write_text(properties)
    return backup, directory


def test_only_the_log_is_written_with_the_voters_and_never_over_another(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    backup, directory = prepare(tmp_path, 7)
    words = ["snapshot", "restore", str(backup), "--kafka", str(directory)]
    assert cli.main(words) == 0
    assert "Leaders and ISRs are those of the backup" in capsys.readouterr().out
    assert {path.name for path in directory.iterdir()} == {"meta.properties", "__cluster_metadata-0"}
    restored = read_backup(directory)
    assert (restored.voters, restored.snapshot_id.offset) == ((7,), SNAPSHOT_ID.offset + OFFSET_JUMP)
    assert cli.main(words) == 1
    assert "__cluster_metadata-0 exists" in capsys.readouterr().err


def test_a_directory_of_another_cluster_or_of_no_voter_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    backup, directory = prepare(tmp_path, 8)
    assert cli.main(["snapshot", "restore", str(backup), "--kafka", str(directory)]) == 1
    assert f"node.id=7 directory.id={format_uuid(DISK)}" in capsys.readouterr().err
    assert [path.name for path in directory.iterdir()] == ["meta.properties"]
    foreign = attrs.evolve(read_backup(backup), cluster="other")
    with pytest.raises(RefusedError, match="is of cluster other"):
        for_kafka.check_backup(foreign, directory, for_kafka.check_directory(directory))
