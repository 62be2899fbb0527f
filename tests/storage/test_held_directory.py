"""A store never changes another data directory that arrives at its path, and nothing else makes it give up."""

import errno
import itertools
import os
import shutil
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest

from tests.storage.directories import (
    NODE,
    NOW_MS,
    RealDirectory,
    epoch_of,
    fill,
    replica,
    snapshot_bytes,
    take_snapshot,
)
from tests.storage.mounts import NEEDS_ROOT, fingerprint, mount, mounted
from yakt.errors import StorageError
from yakt.lab.dev.configs import dev_configs
from yakt.ops.backup import restore
from yakt.storage import format as fmt
from yakt.storage.files import OsFiles
from yakt.storage.held_directory import DirectoryReplacedError, HeldDirectory
from yakt.storage.lock import MOVED
from yakt.storage.room import why_no_room

PLACES = ["", "data", f"data/{fmt.LOG_DIRECTORY}"]


def used(parent):
    directory = RealDirectory(parent)
    with closing(directory.open()) as store:
        fill(store, epoch_of(0, 1, 2))
    return directory


def swap(parent, place, rename=os.rename):
    rename(parent / "own" / place, parent / "hidden")
    rename(parent / "other" / place, parent / "own" / place)


def change_everything(store):
    fill(store, epoch_of(store.end_offset, 2, 3))
    store.save_voters([NODE])
    take_snapshot(store, store.end_offset - 4, 2)
    store.truncate(store.end_offset - 2)
    store.write_snapshot_part(replica(2, 90), 0, snapshot_bytes(replica(2, 90)))
    store.install_snapshot(replica(2, 90))
    store.clean(2 * NOW_MS)
    store.index_file.write(0, b"index")
    store.files.why_not_writable()
    why_no_room(store.files.system)


@pytest.mark.slow
@pytest.mark.parametrize("place", PLACES)
def test_a_directory_that_arrives_just_before_any_call_of_a_start_a_run_or_a_stop_is_unchanged(tmp_path, place):
    template = used(tmp_path / "template")
    template.put(fmt.KAFKA_LOCK, b"")

    def arrives_before(number):
        parent = tmp_path / str(number)
        shutil.copytree(template.root, parent / "other" / "data")
        (parent / "own" / "data" / fmt.LOG_DIRECTORY).mkdir(parents=True)
        before = fingerprint(parent / "other" / place)
        calls = itertools.count()

        def call(real, *arguments, **options):
            is_change = real.__name__ != "open" or arguments[1] & (os.O_CREAT | os.O_RDWR)
            if is_change and next(calls) == number:
                swap(parent, place)
            return real(*arguments, **options)

        with pytest.MonkeyPatch.context() as patch, suppress(StorageError):
            patch.setattr("yakt.storage.files.sync_file", lambda *_, **__: None)
            for name in ("open", "rename", "link", "unlink", "mkdir", "chmod"):
                patch.setattr(os, name, partial(call, getattr(os, name)))
            with closing(RealDirectory(parent / "own").open()) as store:
                change_everything(store)
        if not (parent / "hidden").exists():
            return False
        assert fingerprint(parent / "own" / place) == before, number
        return True

    assert len(list(itertools.takewhile(arrives_before, itertools.count()))) > 40


@pytest.fixture
def store(tmp_path):
    used(tmp_path / "other")
    descriptors = len(os.listdir("/dev/fd"))
    opened = used(tmp_path / "own").open()
    yield opened
    opened.close(clean=False)
    assert len(os.listdir("/dev/fd")) <= descriptors


@pytest.mark.parametrize("place", PLACES)
def test_another_data_directory_is_noticed(store, tmp_path, place):
    swap(tmp_path, place)
    with pytest.raises(DirectoryReplacedError, match="start the node again"):
        store.files.system.keep_lock()


@pytest.mark.parametrize("place", PLACES)
def test_another_data_directory_is_not_taken_for_a_full_disk(store, tmp_path, place):
    swap(tmp_path, place)
    with pytest.raises(DirectoryReplacedError):
        why_no_room(store.files.system)


def test_a_vote_that_meets_another_log_directory_says_so(store, tmp_path):
    swap(tmp_path, PLACES[2])
    with pytest.raises(StorageError, match="another data directory was mounted"):
        store.save_election(7, None, None)


@pytest.mark.parametrize("place", PLACES)
def test_a_symlink_matters_only_if_it_leads_to_other_data(store, tmp_path, place):
    link = tmp_path / "own" / place
    link.symlink_to(link.rename(tmp_path / "moved"))
    change_everything(store)
    assert store.files.system.keep_lock() is None
    link.unlink()
    link.symlink_to(tmp_path / "other" / place)
    with pytest.raises(DirectoryReplacedError):
        store.files.system.keep_lock()


@pytest.mark.parametrize("place", PLACES)
def test_a_second_lock_does_not_take_another_directory(tmp_path, place):
    used(tmp_path / "other")
    files = OsFiles(used(tmp_path / "own").root)
    for _ in range(2):
        assert files.lock(fmt.LOCK) is None
        files.unlock()
    swap(tmp_path, place)
    with pytest.raises(DirectoryReplacedError):
        files.lock(fmt.LOCK)
    with pytest.raises(OSError, match="Bad file descriptor"):
        files.unlink(fmt.QUORUM_STATE)


def test_a_vote_stays_with_the_log_while_an_empty_disk_has_the_path(store, tmp_path):
    data = tmp_path / "own" / "data"
    data.rename(tmp_path / "moved")
    (data / "lost+found").mkdir(parents=True)
    store.save_election(7, None, None)
    assert store.files.system.keep_lock() == MOVED
    assert MOVED in why_no_room(store.files.system)
    assert os.listdir(data) == ["lost+found"]
    assert fmt.parse_quorum_state((tmp_path / "moved" / fmt.QUORUM_STATE).read_bytes()).epoch == 7


@pytest.mark.parametrize("is_created_by_hand", [False, True])
def test_a_new_log_directory_is_taken_over(store, tmp_path, is_created_by_hand):
    log = tmp_path / "own" / PLACES[2]
    shutil.rmtree(log)
    if is_created_by_hand:
        log.mkdir()
    assert store.files.system.keep_lock() is None
    assert store.files.why_not_writable() is None
    store.save_election(7, None, None)
    assert store.files.system.keep_lock() is None
    assert os.listdir(log) == ["quorum-state"]


@pytest.mark.parametrize("call", ["stat", "fstat"])
@pytest.mark.parametrize("number", [errno.EACCES, errno.EIO, errno.ESTALE, errno.ETIMEDOUT])
def test_a_path_that_cannot_be_read_is_not_another_directory(store, monkeypatch, call, number):
    def fail(*_, **__):
        raise OSError(number, "injected")

    with monkeypatch.context() as patch:
        patch.setattr(os, call, fail)
        obstacle = store.files.system.keep_lock()
    assert obstacle is None


@pytest.mark.external
@NEEDS_ROOT
@pytest.mark.parametrize("place", PLACES)
def test_a_mount_matters_only_if_it_brings_other_data(store, tmp_path, place):
    path = tmp_path / "own" / place
    with mounted(path, path):
        mount("-o", "remount,bind,noexec", path)
        change_everything(store)
        assert store.files.system.keep_lock() is None
    with mounted(tmp_path / "other" / place, path), pytest.raises(DirectoryReplacedError):
        store.files.system.keep_lock()


def test_a_failed_restore_does_not_clean_up_in_a_directory_that_has_arrived(tmp_path, monkeypatch):
    def arrive_and_fail(*_):
        swap(tmp_path, "data")
        raise StorageError("injected")

    before = fingerprint(used(tmp_path / "other").root)
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = attrs.evolve(config, node=attrs.evolve(config.node, data=tmp_path / "own" / "data"))
    monkeypatch.setattr(restore, "_write_snapshot", arrive_and_fail)
    with pytest.raises(DirectoryReplacedError):
        restore.restore(None, SimpleNamespace(epoch=1, lineage_id=bytes(16)), config, None)
    assert fingerprint(config.node.data) == before


def test_a_disk_that_arrives_at_the_working_directory_is_noticed_with_a_relative_path(tmp_path, monkeypatch):
    used(tmp_path / "own")
    used(tmp_path / "other")
    monkeypatch.chdir(tmp_path / "own")
    with closing(HeldDirectory(Path("data"))) as held:
        held.check_not_replaced()
        swap(tmp_path, "")
        with pytest.raises(DirectoryReplacedError):
            held.check_not_replaced()
