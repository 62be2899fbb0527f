"""The seeds of property tests."""

import os
import random

import pytest


def choose_seed(variable):
    """The seed in this environment variable; without one, a fixed seed in CI, and a fresh one elsewhere."""
    return int(os.environ.get(variable, 0 if "CI" in os.environ else random.randrange(1 << 32)))


def seeds(quick, in_ci, total):
    """The quick run has the first `quick` seeds, and CI the first `in_ci`. The others run before a release."""
    marks = [pytest.mark.slow, pytest.mark.before_release]
    return [pytest.param(seed, marks=marks[: (seed >= quick) + (seed >= in_ci)]) for seed in range(total)]
