"""Seeds for tests that explore something new in each run, except in CI."""

import os
import random


def choose_seed(variable):
    """The seed in this environment variable; without one, a fixed seed in CI, and a fresh one elsewhere."""
    return int(os.environ.get(variable, 0 if "CI" in os.environ else random.randrange(1 << 32)))
