"""How many seeds are run, and the check of one."""

import os

from yakt.sim.seed import simulate

SEEDS = int(os.environ.get("YAKT_SIM_SEEDS", "200" if os.environ.get("CI") else "60"))
"""How many seeds run in fast mode. A quarter as many run in full mode."""


def check(first: int, count: int, mode: str) -> None:
    failed = [outcome for seed in range(first, first + count) if (outcome := simulate(seed, mode=mode)).check]
    assert not failed, "\n".join(outcome.line(3000, mode) for outcome in failed)
