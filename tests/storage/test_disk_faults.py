"""Disk errors: the StorageError says what failed, nothing is attempted afterwards, and the next start is exact."""

import errno
import os
from pathlib import Path

import pytest

from tests.storage.directories import SEGMENT_0, RealDirectory, SimulatedDirectory, data, epoch_of, fill, flush, replica
from tests.storage.fake_files import FakeFiles
from tests.storage.workload import Workload, check_start
from yakt.errors import StorageError
from yakt.ids import Epoch, Offset
from yakt.storage import format as fmt
from yakt.storage.damage import DamageList


class FailingAt:
    """Lets the n-th of the wanted operations fail, and no other, as a second fsync may report success."""

    def __init__(self, number: int, wanted: str = "") -> None:
        self.left = number
        self.wanted = wanted
        self.name: str | None = None
        self.operation: str | None = None

    def __call__(self, operation: str, name: str) -> OSError | None:
        if self.wanted and operation != self.wanted:
            return None
        self.left -= 1
        if self.left == 0:
            self.name, self.operation = name, operation
            return OSError(errno.EIO, os.strerror(errno.EIO))
        return None


def run_with(files: FakeFiles) -> tuple[Workload, StorageError | None]:
    """Run the workload. Returns it, and the StorageError that ended it, if any."""
    work = Workload(SimulatedDirectory(files))
    try:
        work.run()
    except StorageError as exc:
        return work, exc
    return work, None


@pytest.mark.slow
def test_after_any_failed_operation_the_next_start_is_exact(monkeypatch: pytest.MonkeyPatch) -> None:
    reported: list[str] = []
    monkeypatch.setattr(DamageList, "report", lambda _, damage: reported.append(damage.name))
    failures = 0
    number = 0
    while True:
        number += 1
        files = FakeFiles()
        fault = FailingAt(number)
        files.fail = fault
        reported.clear()
        work, error = run_with(files)
        if fault.name is None:
            assert error is None
            break
        if fault.name == fmt.CHECKED:
            assert (error, reported) == (None, []), "the store does not need this file"
        elif error is None:  # The store may do without the bytes of a failed read, but must report the file.
            assert (fault.operation, reported) == ("read", [fault.name]), f"an error on {fault.name} was swallowed"
        else:
            assert f"/disk/{fault.name.removesuffix('.tmp')}" in str(error)
            assert "Input/output error (EIO)" in str(error)
        failures += 1
        files.fail = lambda operation, name: None
        files.crash(lambda n: n // 2)
        check_start(files, work.allowed, f"failed at {number}")
    assert failures > 250


@pytest.mark.slow
def test_what_a_full_disk_cut_short_is_removed_at_the_next_start() -> None:
    ended = 0
    for room in range(0, 9000, 37):
        files = FakeFiles()
        files.room = room
        work, error = run_with(files)
        if error is not None:
            assert "No space left on device (ENOSPC)" in str(error)
            ended += 1
        files.room = None
        files.crash(lambda n: n)
        check_start(files, work.allowed, f"room for {room}")
    assert ended > 100


def test_nothing_is_attempted_after_a_failed_sync() -> None:
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, epoch_of(0, 1, 1))
    store.append([data(3, 1)])
    directory.files.fail = FailingAt(1, "sync")
    due = store.begin_flush()
    assert due is not None
    with pytest.raises(StorageError, match=f"/disk/{SEGMENT_0}: fdatasync failed: Input/output error"):
        due.run()
    before = directory.files.operations
    for attempt in (
        due.run,
        lambda: store.finish_flush(due),
        lambda: store.append([data(5, 1)]),
        lambda: store.save_election(Epoch(2), None, None),
        lambda: store.truncate(Offset(3)),
        lambda: store.begin_snapshot(replica(1, 3)),
        store.save_recovery_point,
        store.close,
    ):
        with pytest.raises(StorageError, match="not attempted after an earlier failure"):
            attempt()
    assert directory.files.operations == before


def test_short_writes_are_continued(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = RealDirectory(tmp_path)
    store = directory.open()
    real = os.pwritev

    def short(handle: int, pieces: list[bytes], position: int) -> int:
        return real(handle, [b"".join(pieces)[:50]], position)

    monkeypatch.setattr(os, "pwritev", short)
    batches = epoch_of(0, 1, 5)
    fill(store, batches)
    store.close()
    store = directory.open()
    assert store.read(Offset(0), Offset(99), 1 << 20) == batches
    store.close()


def test_more_pieces_than_one_call_accepts(tmp_path: Path) -> None:
    directory = RealDirectory(tmp_path)
    store = directory.open()
    batches = epoch_of(0, 1, 1500)
    fill(store, batches)
    store.close()
    store = directory.open()
    assert store.recovered.end_offset == batches[-1].end_offset
    store.close()


def test_a_read_names_the_damage_that_it_finds() -> None:
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, epoch_of(0, 1, 3))
    store.close()
    store = directory.open()
    directory.files.flip(SEGMENT_0, len(directory.content(SEGMENT_0)) - 1)
    with pytest.raises(StorageError, match=f"{SEGMENT_0}: corrupted after the node started"):
        store.read(Offset(0), store.end_offset, 1 << 20)
    assert flush(store) == 7
