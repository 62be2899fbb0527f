"""Builds Go programs whose speed does not matter. With an empty cache, that costs far more than running them."""

import fcntl
import os
import shutil
import subprocess

import pytest

QUICK_BUILD = {"CGO_ENABLED": "0", "GOFLAGS": "-buildvcs=false -ldflags=-w '-gcflags=all=-N -l -dwarf=false'"}
"""The environment for a build without optimization, inlining and debug information."""


def build_go(source, program):
    """Only one worker builds at a time, so that the next finds the standard library in Go's cache."""
    if shutil.which("go") is None:
        pytest.skip("Go is needed (Debian: apt-get install golang)")
    environment = os.environ | QUICK_BUILD | {"GOGC": "400"}  # The compiler collects its garbage less often.
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run(["go", "build", "-o", program], cwd=source, env=environment, check=True)
    return program
