"""One short run of the fixture and of each main command. test_versions.py runs this with the lowest versions."""

import os
import re
import shutil
import subprocess
import tomllib
from contextlib import contextmanager

import pytest

from tests.lab.broker.wire import free_ports
from tests.testing.child_pytest import run_pytest
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow]

ELSEWHERE = {"shell", "serve"}
"""`yakt dev` starts its nodes with `serve`, and test_versions.py runs the tests of the shell."""


class Commands:
    def __init__(self, directory):
        self._options = {
            "cwd": directory,
            "stdin": subprocess.DEVNULL,
            "stdout": subprocess.PIPE,
            "stderr": subprocess.STDOUT,
            "text": True,
        }
        self.used = set()

    def run(self, line, status=0):
        self.used.add(line.split()[0])
        done = subprocess.run(yakt_command(*line.split()), **self._options, timeout=240, check=False)
        assert done.returncode == status, (line, done.stdout)
        return done.stdout

    @contextmanager
    def running(self, line, awaited):
        self.used.add(line.split()[0])
        with subprocess.Popen(yakt_command(*line.split()), **self._options) as process:
            try:
                printed = ""
                while not re.search(awaited, printed):
                    printed += (more := process.stdout.readline())
                    assert more, printed
                yield printed
            finally:
                process.terminate()
                rest, _ = process.communicate()
        assert process.returncode == 0, printed + rest


def test_the_fixture(tmp_path):
    (tmp_path / "test_it.py").write_text(
        "def test_it(kafka_cluster):\n"
        "    kafka_cluster.create_topic('t', assignment=[[11, 12]])\n"
        "    kafka_cluster.kill(11)\n"
        "    assert kafka_cluster.partition('t').leader == 12\n"
    )
    assert "1 passed" in run_pytest(tmp_path)


def test_every_command_that_the_help_lists(tmp_path, monkeypatch):
    (tmp_path / "ssh").symlink_to(shutil.which("false"))  # If --skip broke, yakt apply would contact the hosts.
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    yakt = Commands(tmp_path)
    yakt.run("example-config --nodes 1 conf")
    yakt.run("check-config conf/node1.toml")
    yakt.run("certs new certs 1=localhost")
    yakt.run("init cluster --hosts n1 --brokers b1 --release-version 4.4")
    yakt.run("apply cluster --skip n1,b1", status=1)
    yakt.run("completion bash")
    yakt.run("sim --seed 1 --events 200")
    yakt.run("bench image --topics 10 --brokers 4 --led 10 --rounds 1")
    with yakt.running("dev --nodes 1 --base-port 0 --simulated 3 --data dev --topic t", "Kafka clients connect to"):
        node = tomllib.loads((tmp_path / "dev" / "node1.toml").read_text())
        server = f"--server {node['line']['listen']}"
        for line in (
            "health",
            "explain t:0",
            "whatif down brokers=11",
            "history topic/t",
            "help",
            "snapshot save backup",
        ):
            yakt.run(f"{line} {server}")
        assert "few_voters" in yakt.run(f"check {server}", status=5)
        yakt.run("probe dev/node1.toml")
        yakt.run(f"reassign plan plan.json --replication 2 --topics t {server}")
        yakt.run(f"reassign apply plan.json --throttle none {server}")
        yakt.run(f"roll roll.json --dry-run --only brokers {server} -- true {{id}}")
        port = free_ports(2)
        with yakt.running(
            f"follow {node['kafka']['listen']} --data copy --line 127.0.0.1:{port} --http 127.0.0.1:{port + 1}",
            str(port),
        ):
            pass
        with yakt.running(f"swarm 3 {server}", "(?i)brokers"):
            pass
    assert "name=t " in yakt.run("open backup topic list")
    yakt.run("log --verify dev/node1")
    yakt.run("recover --only-voter --yes dev/node1")
    listed = set(re.findall(r"(?m)^  ([a-z-]+)  ", yakt.run("--help")))
    assert listed - yakt.used == ELSEWHERE
