"""The soak runs, and its judgement tells what grows from what is flat."""

import re
import subprocess
import sys

import pytest

from tests.soak import figures
from tests.support.releases import SOURCES


def is_flat(figure, value_at):
    [(found, _)] = figures.judge([{(figure, "node 1"): value_at(place / 360)} for place in range(360)])
    return found


@pytest.mark.parametrize(
    ("figure", "value_at", "expected"),
    [
        (figures.MEMORY, lambda at: 50 + 90 * min(at, 0.3), True),
        (figures.MEMORY, lambda at: 80 + 8 * at, False),
        (figures.FILES, lambda at: 30 + int(at * 360) % 3, True),
        (figures.FILES, lambda at: 30 + 15 * at, False),
        (figures.DISK, lambda at: 2000 + 500 * (at * 40 % 1), True),
        (figures.DISK, lambda at: 2000 + 2000 * at, False),
        (figures.WRITE, lambda at: 500 if 0.9 < at < 0.92 else 3, True),
        (figures.WRITE, lambda at: 1 + 50 * at**3, False),
    ],
)
def test_steady_growth_is_told_from_warming_up_and_from_noise(figure, value_at, expected):
    assert is_flat(figure, value_at) == expected


def test_what_was_not_measured_is_not_flat():
    assert not any(good for good, _ in figures.judge([{(figures.WRITE, "a client"): 1}] * 60 + [{}] * 30))
    assert not any(good for good, _ in figures.judge([{(figures.WRITE, "a client"): 1}] * 5))


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.before_release
def test_a_short_run_has_all_figures():
    """Nothing is flat yet, so the verdict may be either."""
    command = [sys.executable, "-m", "tests.soak", "--minutes", "0.15"]
    run = subprocess.run(command, cwd=SOURCES, capture_output=True, text=True, timeout=300, check=False)
    assert run.stdout.splitlines()[-1:] == [["All figures are flat.", "The soak has failed."][run.returncode]], (
        run.stderr
    )
    assert re.search(
        r"memory MiB( [0-9.]+){4}   open files( [0-9.]+){4}   disk KiB( [0-9.]+){3}   write ms [0-9]", run.stdout
    )
    assert "traceback" not in run.stdout
    assert "unexpectedly" not in run.stdout
