"""The snapshot and the segments that a download replaces are kept."""

import errno
import itertools
from contextlib import suppress
from pathlib import Path

import pytest

from tests.logs import capture_logs
from tests.storage.directories import NOW_MS, SimulatedDirectory, epoch_of, fill, replica, snapshot_bytes, take_snapshot
from tests.storage.fake_files import PowerCut
from yakt.errors import StorageError
from yakt.storage import format as fmt
from yakt.storage.disk import Space
from yakt.storage.replaced import KEPT, NOT_KEPT
from yakt.storage.store import LogLimits

LIMITS = LogLimits(segment_bytes=400, retention_bytes=1000)


def files_in(files, directory):
    names = [name for name in files.list(directory) if name.endswith((".log", ".checkpoint"))]
    return {name: files.content(f"{directory}/{name}") for name in names}


def kept(files):
    return files_in(files, fmt.REPLACED_DIRECTORY)


def grow(store, epoch):
    """Write several segments, with a snapshot in their middle. Returns the files that the latest state needs."""
    for batch in epoch_of(store.end_offset, epoch, 10):
        fill(store, [batch])
    snapshot_id = take_snapshot(store, store.end_offset - 10, epoch)
    live = files_in(store.files.system, fmt.LOG_DIRECTORY)
    segments = sorted(name for name in live if name.endswith(".log"))
    first = max(name for name in segments if fmt.parse_segment_name(name) <= snapshot_id.offset)
    assert segments[0] < first < segments[-1]
    return {
        name: live[name] for name in (Path(fmt.snapshot_name(snapshot_id)).name, *segments[segments.index(first) :])
    }


def download(store, epoch, offset):
    store.write_snapshot_part(replica(epoch, offset), 0, snapshot_bytes(replica(epoch, offset)))
    store.install_snapshot(replica(epoch, offset))


def start(*, has_links=True):
    directory = SimulatedDirectory()
    if not has_links:
        directory.files.fail = lambda operation, _: OSError(errno.EXDEV, "injected") if operation == "link" else None
    return directory.files, directory.open(limits=LIMITS)


@pytest.mark.parametrize("has_links", [True, False])
def test_only_the_files_of_the_last_download_are_kept_and_retention_leaves_them(has_links):
    files, store = start(has_links=has_links)
    for epoch in (1, 2, 3):
        replaced = grow(store, epoch)
        with capture_logs() as events:
            download(store, epoch, 100 * epoch)
        store.clean(2 * NOW_MS)
        store.clean(3 * NOW_MS)
        assert kept(files) == replaced
        assert [event["kept_in"] for event in events if event["event"] == KEPT] == ["/disk/yakt.replaced"]


def test_neither_a_second_download_in_a_row_nor_a_corrupt_one_displaces_the_files():
    files, store = start()
    replaced = grow(store, 1)
    download(store, 1, 100)
    download(store, 1, 200)
    grow(store, 2)
    store.write_snapshot_part(replica(2, 300), 0, b"corrupt")
    with pytest.raises(StorageError):
        store.install_snapshot(replica(2, 300))
    assert kept(files) == replaced


def test_an_empty_log_leaves_nothing():
    files, store = start()
    download(store, 1, 100)
    assert kept(files) == {}


@pytest.mark.slow_variants
@pytest.mark.parametrize("has_links", [True, False])
@pytest.mark.parametrize("survives", [lambda _count: 0, lambda count: count], ids=["nothing", "all"])
def test_no_power_failure_loses_the_files_or_leaves_a_part_that_looks_complete(has_links, survives):
    for operations in itertools.count():
        files, store = start(has_links=has_links)
        earlier = grow(store, 1)
        download(store, 1, 100)
        replaced = grow(store, 2)
        files.cut_after = files.operations + operations
        with suppress(PowerCut):
            download(store, 2, 200)
            break
        files.crash(survives)
        if any(name.endswith(".checkpoint") for name in kept(files)):
            assert kept(files) in (earlier, replaced), operations
        store = SimulatedDirectory(files).open(limits=LIMITS)
        if store.end_offset < 200:
            download(store, 2, 200)
        assert kept(files) == replaced, operations
    assert operations > 30


@pytest.mark.parametrize(("has_links", "free_bytes"), [(True, 1 << 20), (False, (64 << 20) + 1)])
def test_a_nearly_full_disk_gives_the_space_to_the_log(has_links, free_bytes):
    files, store = start(has_links=has_links)
    grow(store, 1)
    files.reported_space = Space(1 << 30, free_bytes)
    with capture_logs() as events:
        download(store, 1, 100)
    assert [event["reason"] for event in events if event["event"] == NOT_KEPT] == ["the disk is nearly full"]
    assert (store.end_offset, kept(files)) == (100, {})


@pytest.mark.parametrize("failing", ["mkdir", "create", "write", "sync", "rename"])
def test_a_quota_that_leaves_no_room_for_the_files_does_not_end_the_node(failing):
    def fail(operation, name):
        fails = operation == "link" or (operation == failing and name.startswith(fmt.REPLACED_DIRECTORY))
        return OSError(errno.EDQUOT, "injected") if fails else None

    files, store = start()
    grow(store, 1)
    files.fail = fail
    with capture_logs() as events:
        download(store, 1, 100)
    assert NOT_KEPT in [event["event"] for event in events]
    assert files.list(fmt.REPLACED_DIRECTORY) in ((), [])
    grow(store, 2)
