"""Runs Python with the given arguments under the imitation of macOS."""

import subprocess
import sys

from tests.systems.like_macos import macos_environment

with macos_environment() as variables:
    sys.exit(subprocess.call([sys.executable, *sys.argv[1:]], env=variables))
