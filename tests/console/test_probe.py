"""`yakt probe`, which a container's engine starts for each health check."""

import subprocess
import sys

import pytest


@pytest.mark.processes
def test_the_probe_spends_no_time_on_importing_trio():
    report = "import sys, yakt.console.probe; print(*sys.modules)"
    imported = subprocess.run([sys.executable, "-c", report], capture_output=True, text=True, check=True).stdout.split()
    assert "yakt.config.file" in imported
    assert "trio" not in imported
