"""A power failure at every single file operation, after which none, a part or all of the unsynced data is left.

The next start must always succeed, find everything that was durable, and nothing that was not written.
"""

import contextlib
import functools
import itertools
import random
from collections.abc import Callable, Iterator

import attrs
import pytest

from tests.storage.directories import SimulatedDirectory, epoch_of, fill, replica
from tests.storage.fake_files import FakeFiles, PowerCut
from tests.storage.workload import LIMITS, State, Workload, check_start
from yakt.errors import StorageError
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits


def total_operations() -> int:
    """How many operations the workload has."""
    directory = SimulatedDirectory()
    Workload(directory).run()
    return directory.files.operations


def choosers(seed: int) -> Iterator[tuple[str, Callable[[int], int]]]:
    """Which part of the unsynced data survives: none, all, or a random part."""
    yield "nothing", lambda n: 0
    yield "all", lambda n: n
    for number in range(3):
        chance = random.Random(f"{seed} {number}")
        yield f"some {seed} {number}", functools.partial(chance.randint, 0)


def crashed_at(cut_after: int, choose: Callable[[int], int]) -> tuple[FakeFiles, list[State]] | None:
    """The disk after a power failure at that operation, and its allowed states.

    None if the workload has fewer operations.
    """
    directory = SimulatedDirectory()
    directory.files.cut_after = cut_after
    work = Workload(directory)
    try:
        work.run()
    except PowerCut:
        directory.files.crash(choose)
        return directory.files, work.allowed
    return None


def check(files: FakeFiles, allowed: list[State], label: str) -> None:
    """Like `check_start`, but a refusal says at which operation the power failed."""
    try:
        check_start(files, allowed, label)
    except StorageError as exc:
        pytest.fail(f"{label}: refused: {exc}")


@pytest.mark.slow
@pytest.mark.parametrize("part", range(4))
def test_at_every_operation(part: int) -> None:
    total = total_operations()
    assert total > 100
    for cut_after in range(part, total, 4):
        for label, choose in choosers(cut_after):
            crashed = crashed_at(cut_after, choose)
            assert crashed is not None
            check(*crashed, f"cut after {cut_after}, {label}")


@pytest.mark.slow
def test_again_while_recovering() -> None:
    total = total_operations()
    chance = random.Random(7)
    seconds = 0
    for _ in range(300):
        cut_after = chance.randrange(total)
        crashed = crashed_at(cut_after, lambda n: chance.randint(0, n))
        assert crashed is not None
        files, allowed = crashed
        label = f"cut after {cut_after}"
        while True:
            files.cut_after = files.operations + chance.randrange(12)
            try:
                SimulatedDirectory(files).open(limits=LIMITS)
            except PowerCut:
                label += f", then {files.cut_after}"
                files.crash(lambda n: chance.randint(0, n))
                seconds += 1
                continue
            except StorageError as exc:
                pytest.fail(f"{label}: refused: {exc}")
            files.end_process()
            break
        check(files, allowed, label)
    assert seconds > 100


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    "end", [100, 101, 103], ids=["to the log start", "into the middle of an epoch", "to the start of an epoch"]
)
def test_at_every_operation_while_several_epochs_are_truncated(end: int) -> None:
    for operations in itertools.count():
        for label, choose in choosers(operations):
            directory = SimulatedDirectory()
            work = Workload(directory)
            store = directory.open(limits=LIMITS)
            work.elect(store, 4, 2)
            work.install(store, replica(1, 100))
            work.append(store, [*epoch_of(100, 2, 1), *epoch_of(103, 3, 1), *epoch_of(106, 4, 3)])

            directory.files.cut_after = directory.files.operations + operations
            try:
                work.truncate(store, end)
            except PowerCut:
                directory.files.crash(choose)
                check(directory.files, work.allowed, f"cut after {operations}, {label}")
            else:
                assert operations > 10
                return


def test_a_start_makes_durable_what_a_killed_process_has_left() -> None:
    for cut_after in range(0, total_operations(), 5):
        directory = SimulatedDirectory()
        directory.files.cut_after = cut_after
        work = Workload(directory)
        with pytest.raises(PowerCut):
            work.run()
        directory.files.end_process()
        check(directory.files, work.allowed, f"killed after {cut_after}")


def left_by_kafka() -> tuple[FakeFiles, State]:
    """A directory without a recovery point. No segment is synced, and the checkpoint lacks the last epoch."""
    directory = SimulatedDirectory()
    files = directory.files
    batches = (*epoch_of(0, 1, 6), *epoch_of(13, 2, 6))
    store = directory.open(limits=LIMITS)
    fill(store, batches)
    store.close()
    directory.remove(fmt.RECOVERY_POINT)
    directory.put(fmt.EPOCH_CHECKPOINT, b"0\n1\n1 0\n")

    segments = {name: files.content(name) for name in files.names() if name.endswith(".log")}
    assert len(segments) > 2
    for name in segments:
        directory.remove(name)
    for name, content in segments.items():
        files.write(files.open(name, create=True), 0, [content])
    return files, State(log=batches, durable=batches[-1].end_offset, election=(2, 1, None))


def test_the_first_start_makes_all_segments_of_kafka_durable_even_if_it_is_killed_and_repeated() -> None:
    for operations in itertools.count():
        files, state = left_by_kafka()
        files.cut_after = files.operations + operations
        try:
            SimulatedDirectory(files).open(limits=LIMITS)
        except PowerCut:
            files.end_process()
            check(files, [state], f"killed after {operations}")
        else:
            files.crash(lambda n: 0)
            check(files, [state], "after the first start")
            break


@pytest.mark.parametrize("start", [3, 5], ids=["within an epoch", "between two epochs"])
def test_at_every_operation_while_a_trimmed_log_is_truncated_to_its_start(start: int) -> None:
    for operations in itertools.count():
        directory = SimulatedDirectory()
        work = Workload(directory)
        store = directory.open(limits=LogLimits(retention_bytes=1))
        work.elect(store, 2, 2)
        work.append(store, [*epoch_of(0, 1, 2), *epoch_of(5, 2, 1)])
        work.flush(store)
        work.snapshot(store, start, 1)
        work.clean(store)
        assert store.start_offset == start

        directory.files.cut_after = directory.files.operations + operations
        with contextlib.suppress(PowerCut):
            work.truncate(store, start)
        directory.files.crash(lambda n: 0)
        allowed = [attrs.evolve(state, starts=frozenset({start})) for state in work.allowed]
        check(directory.files, allowed, f"cut after {operations}")
        if len(allowed) == 1:  # The truncation was completed.
            return
