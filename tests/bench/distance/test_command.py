"""Short runs of the whole benchmark. They check only what the delays dictate, and no system's speed."""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from tests.bench.distance.links import missing_requirement
from tests.support.polling import eventually
from tests.support.releases import RELEASES, SOURCES

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external, pytest.mark.before_release]


@pytest.fixture
def command(tmp_path):
    if problem := missing_requirement():
        pytest.skip(problem)
    if not shutil.which("etcd"):
        pytest.skip("etcd is missing (Debian: apt-get install etcd-server)")
    return [sys.executable, "-m", "tests.bench.distance", "--data", str(tmp_path)]


def test_every_scenario_measures_every_system(command, tmp_path):
    words = "--rounds 1 --warm-s 0 --writers 1 --write-s 1 --sync-ms 50 --cuts 1 --loss-s 2 --slow 200 --slow-s 2"
    words += f" --limit-s 120 --before {RELEASES[-1]} --old-voters 1"
    output = subprocess.check_output([*command, *words.split()], cwd=SOURCES, text=True)
    print(output)

    setup, zones, regions, cuts, loss, hang, kill, stop, slow = output.split("\n\n")
    assert "Kafka is NOT WARM" in setup
    assert min(_row(zones, "mean latency with 1 writing, ms")) >= 52
    assert min(_row(regions, "mean latency with 1 writing, ms")) >= 80
    assert min(_row(cuts, "longest time without a write, s")) >= 0.45
    assert min(_row(loss, "longest time without a write, s")) >= 0.15
    for failover in (hang, kill, stop):
        assert min(_row(failover, "epochs used, by round")) >= 1
        assert "yakt / the faster of kafka and etcd" in failover
    assert _row(slow, "commits after a restart there (1: yes)") == [1, 1, 1, 1]
    assert not list(tmp_path.iterdir())


def test_ctrl_c_leaves_no_process_and_no_file(command, tmp_path):
    command += ["--systems", "yakt", "etcd", "--scenarios", "loss"]
    with subprocess.Popen(command, cwd=SOURCES, stderr=subprocess.PIPE, text=True, start_new_session=True) as benchmark:
        assert any("round 1" in line for line in benchmark.stderr)
        assert len(_processes_in(tmp_path)) > 6
        os.killpg(benchmark.pid, signal.SIGINT)
        assert benchmark.stderr.read() == "interrupted\n"
    assert benchmark.returncode == 130
    eventually(lambda: _processes_in(tmp_path), lambda processes: not processes)
    assert not list(tmp_path.iterdir())


def _row(table, name):
    """The medians of the four systems."""
    [cells] = re.findall(f"{re.escape(name)}(.*)", table)
    values = [float(word) for word in cells.split() if not word.startswith("(")]
    assert len(values) == 4
    return values


def _processes_in(directory):
    commands = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            commands.append(path.read_bytes())
    return [command for command in commands if bytes(directory) in command]
