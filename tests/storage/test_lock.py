"""The lock of a real directory is taken again after its file was deleted, but never in another directory."""

import errno
import os
import shutil

import pytest

from yakt.storage.lock import MOVED, DirectoryLock

ME = f"process {os.getpid()}"


@pytest.fixture
def path(tmp_path):
    (tmp_path / "data").mkdir()
    return tmp_path / "data" / "yakt.lock"


@pytest.fixture
def lock(path):
    descriptors = len(os.listdir("/dev/fd"))
    held = DirectoryLock(path)
    assert held.acquire() is None
    yield held
    held.release()
    assert len(os.listdir("/dev/fd")) <= descriptors


@pytest.mark.parametrize("replacement", [None, "empty", "copy"])
def test_a_deleted_lock_file_is_locked_again(lock, path, replacement):
    for _ in range(2):
        text = path.read_text()
        path.unlink()
        if replacement:
            path.write_text(text if replacement == "copy" else "")
        assert (lock.keep(), lock.keep()) == (None, None)
        assert DirectoryLock(path).acquire() == ME


@pytest.mark.parametrize("is_moved", [True, False])
def test_nothing_is_created_in_another_directory_with_the_same_path(lock, path, tmp_path, is_moved):
    path.parent.rename(tmp_path / "moved") if is_moved else shutil.rmtree(path.parent)
    assert lock.keep() == MOVED
    path.parent.mkdir()
    assert (lock.keep(), path.exists()) == (MOVED, False)


def test_a_directory_that_another_process_has_used_is_left_alone_until_the_operator_decides(lock, path):
    path.unlink()
    other = DirectoryLock(path)
    assert other.acquire() is None
    path.write_text("0\n")
    assert "process 0 has locked" in lock.keep()
    other.release()
    assert "delete yakt.lock" in lock.keep()
    path.unlink()
    assert lock.keep() is None


def test_a_released_lock_is_not_taken_again(lock, path):
    lock.release()
    path.unlink()
    assert (lock.keep(), path.exists()) == (MOVED, False)


@pytest.mark.parametrize("call", ["open", "pwrite", "stat"])
def test_the_lock_is_taken_again_after_an_error_has_gone_away(lock, path, monkeypatch, call):
    def fail(*_, **__):
        raise OSError(errno.EIO, "injected")

    path.unlink()
    with monkeypatch.context() as patch:
        patch.setattr(os, call, fail)
        obstacle = lock.keep()
    assert obstacle is None if call == "stat" else "cannot be created again (injected)" in obstacle
    assert (lock.keep(), DirectoryLock(path).acquire()) == (None, ME)
