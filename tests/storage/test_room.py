"""Whether a directory has room, on real file systems that are full."""

import contextlib
import itertools
import subprocess

import pytest

from yakt.storage import format as fmt
from yakt.storage.files import OsFiles
from yakt.storage.room import why_no_room


def test_looking_for_room_leaves_no_file(tmp_path):
    (tmp_path / fmt.LOG_DIRECTORY).mkdir()
    assert why_no_room(OsFiles(tmp_path)) is None
    assert list(tmp_path.rglob("*")) == [tmp_path / fmt.LOG_DIRECTORY]


def test_a_directory_that_was_deleted_has_no_room(tmp_path):
    assert "No such file" in why_no_room(OsFiles(tmp_path))


@pytest.mark.external
@pytest.mark.parametrize(("size", "reason"), [(1 << 18, "0 bytes are free"), (0, "No space left on device")])
def test_a_disk_without_blocks_or_inodes_has_no_room(tmp_path, size, reason):
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m,nr_inodes=20", "none", tmp_path], check=False).returncode:
        pytest.skip("mounting a file system needs root")
    try:
        (tmp_path / fmt.LOG_DIRECTORY).mkdir()
        assert why_no_room(OsFiles(tmp_path)) is None
        with contextlib.suppress(OSError):
            for number in itertools.count():
                (tmp_path / str(number)).write_bytes(b"x" * size)
        assert reason in why_no_room(OsFiles(tmp_path))
        (tmp_path / "0").unlink()
        assert why_no_room(OsFiles(tmp_path)) is None
    finally:
        subprocess.run(["umount", tmp_path], check=True)
