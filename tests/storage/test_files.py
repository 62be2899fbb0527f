"""`OsFiles` makes the system calls on which the tests with simulated files rely."""

import errno
import fcntl
import os
import sys
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from yakt.storage.damage import DISK_ERRNOS
from yakt.storage.disk import FailStopDisk, Space
from yakt.storage.files import OsFiles

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has fdatasync, O_DIRECT and /proc")


@contextmanager
def recorded_syncs(root):
    """Yields a list with the call, the path below `root`, and the bytes or names that each sync has made durable."""
    syncs = []

    def sync(call, handle):
        path = Path(f"/proc/self/fd/{handle}").readlink()
        contents = sorted(os.listdir(path)) if path.is_dir() else path.read_bytes()
        syncs.append((call.__name__, os.path.relpath(path, root), contents))
        call(handle)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", partial(sync, os.fsync))
        patch.setattr(os, "fdatasync", partial(sync, os.fdatasync))
        yield syncs


@pytest.fixture
def files(tmp_path):
    (tmp_path / "log").mkdir()
    (tmp_path / "log" / "file").write_bytes(b"0123456789")
    return OsFiles(tmp_path)


@pytest.fixture
def handle(files):
    opened = files.open("log/file", False)
    yield opened
    files.close(opened)


@needs_linux
def test_a_new_file_is_synced_before_its_rename_and_its_own_directory_afterwards(files, tmp_path):
    with recorded_syncs(tmp_path) as syncs:
        FailStopDisk(files).replace("log/file", b"new")
        files.sync_directory("")
    assert syncs == [("fdatasync", "log/file.tmp", b"new"), ("fsync", "log", ["file"]), ("fsync", ".", ["log"])]


@needs_linux
def test_the_parent_of_each_new_directory_is_synced(tmp_path):
    with recorded_syncs(tmp_path) as syncs:
        OsFiles(tmp_path / "a" / "b").make_directory("c")
    assert syncs == [("fsync", ".", ["a"]), ("fsync", "a", ["b"]), ("fsync", "a/b", ["c"])]


@needs_linux
def test_the_size_of_a_truncated_file_is_synced(files, handle, tmp_path):
    with recorded_syncs(tmp_path) as syncs:
        files.truncate(handle, 2)
    assert syncs == [("fsync", "log/file", b"01")]


def test_a_created_file_is_empty_and_opening_creates_none(files):
    files.close(files.open("log/file", True))
    assert files.status("log/file").size == 0
    with pytest.raises(FileNotFoundError):
        files.open("log/missing", False)


def test_the_identity_follows_the_file_and_not_its_name(files, handle):
    assert files.status("log/file") == (10, files.identity(handle))
    FailStopDisk(files).replace("log/file", b"0123456789")
    assert files.status("log/file").identity != files.identity(handle)
    with pytest.raises(IsADirectoryError):
        files.status("log")


def test_short_reads_are_continued(files, handle, monkeypatch):
    pread = os.pread
    monkeypatch.setattr(os, "pread", lambda handle, count, position: pread(handle, min(count, 3), position))
    assert (files.read(handle, 1, 8), files.read(handle, 2, 20)) == (b"12345678", b"23456789")


def test_more_pieces_than_one_call_accepts_are_written(files, tmp_path):
    pieces = [b"%d," % number for number in range(3000)]
    file = FailStopDisk(files).open("log/file")
    file.append(pieces)
    file.close()
    assert (tmp_path / "log" / "file").read_bytes() == b"0123456789" + b"".join(pieces)


def test_the_free_space_leaves_out_what_is_reserved_for_root(files, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((4096, 512, 100, 20, 10, 50, 8, 4, 0, 255)))
    assert files.space() == Space(100 * 512, 10 * 512, 50, 4)


@pytest.mark.parametrize("number", DISK_ERRNOS)
@needs_linux
def test_the_error_of_a_direct_read_is_not_hidden_by_a_read_from_the_page_cache(files, monkeypatch, number):
    def fail(_handle, buffers, _position):
        assert (flags, len(buffers[0]) % 4096) == ([os.O_DIRECT], 0)
        raise OSError(number, "injected")

    flags, descriptors = [], len(os.listdir("/dev/fd"))
    monkeypatch.setattr(fcntl, "fcntl", lambda _handle, _command, value: flags.append(value))
    monkeypatch.setattr(os, "preadv", fail)
    with pytest.raises(OSError, match="injected"):
        files.read_uncached("log/file", 0, 10)
    assert len(os.listdir("/dev/fd")) <= descriptors


@pytest.mark.parametrize("number", [errno.EINVAL, errno.EOPNOTSUPP])
@needs_linux
def test_without_direct_reads_the_cached_pages_are_dropped(files, monkeypatch, number):
    def fail(*_):
        raise OSError(number, "injected")

    advised = []
    monkeypatch.setattr(os, "preadv", fail)
    monkeypatch.setattr(os, "posix_fadvise", lambda _handle, *arguments: advised.append(arguments))
    assert files.read_uncached("log/file", 0, 4) == b"0123"
    assert advised == [(0, 1 << 16, os.POSIX_FADV_DONTNEED)]
