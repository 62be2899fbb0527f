"""A power failure at every single file operation, after which none, a part or all of the unsynced data is left.

The next start must always succeed, find everything that was durable, and nothing that was not written.
"""

import functools
import random
from collections.abc import Callable, Iterator

import pytest

from tests.storage.directories import SimulatedDirectory
from tests.storage.fake_files import FakeFiles, PowerCut
from tests.storage.workload import LIMITS, State, Workload, check_start
from yakt.errors import StorageError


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
