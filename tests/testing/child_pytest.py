"""Runs pytest as the author of another program would, with YAKt's plugin and no others."""

import os
import subprocess
import sys


def run_pytest(directory, *flags, **variables):
    """Everything that pytest printed for the tests in this directory. `variables` are added to its environment."""
    return subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "yakt.testing.fixtures", *flags],
        cwd=directory,
        env={**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **variables},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    ).stdout
