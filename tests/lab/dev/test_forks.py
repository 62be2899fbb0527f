"""Forked nodes behave as nodes that were started anew, and share nothing with their parent or with each other."""

import gc
import json
import os
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

import pytest

from tests.lab.broker.benchmark import children_of
from tests.lab.dev.running import Dev
from tests.support.polling import eventually
from yakt.cli import main
from yakt.lab.dev import command
from yakt.lab.dev.forks import open_forks
from yakt.lab.dev.own_command import yakt_command

pytestmark = pytest.mark.processes
needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks")

PARENT = """
import atexit, json, os, random, signal, socket, ssl, sys, trio
from yakt.lab.dev.forks import open_forks
from yakt.server import serve

def describe(arguments):
    print(json.dumps({
        "random": [random.random(), trio._core._run._r.random(), ssl.RAND_bytes(8).hex()],
        "descriptors": [number for number in range(100) if os.path.exists(f"/proc/self/fd/{number}")],
        "leads_session": os.getsid(0) == os.getpid(),
        "has_handler": signal.getsignal(signal.SIGTERM) != signal.SIG_DFL,
        "config": str(arguments.config),
    }))
    return 7

serve.run = describe
ssl.RAND_bytes(8)
signal.signal(signal.SIGTERM, print)
atexit.register(print, "at exit")
print("buffered")
with socket.socket(), open_forks(4) as (first, second, killed, unused):
    killed.send_signal(signal.SIGKILL)
    assert killed.poll(0) == -signal.SIGKILL
    for fork in (second, first, killed):
        fork.serve("-a node.toml")
        print(fork.stdout.read().decode(), end="")
    assert first.poll(0) == 7
assert not os.path.exists(f"/proc/{unused.pid}")
"""


@pytest.mark.slow
@needs_linux
def test_a_fork_inherits_no_random_state_descriptor_handler_or_output():
    environment = os.environ | {"PYTHONUNBUFFERED": ""}
    printed = subprocess.check_output([sys.executable, "-c", PARENT], text=True, env=environment, timeout=120)
    first_line, *described, last_line = printed.splitlines()
    assert (first_line, last_line) == ("buffered", "at exit")
    one, other = map(json.loads, described)
    assert set(one.pop("random")).isdisjoint(other.pop("random"))
    assert one == other
    assert one == {"descriptors": [0, 1, 2], "leads_session": True, "has_handler": False, "config": "-a node.toml"}


@pytest.mark.parametrize(
    "change", [(sys, "platform", "darwin"), (sys, "stdin", None), (threading, "active_count", lambda: 2)]
)
def test_nothing_is_forked_where_that_is_unsafe(monkeypatch, change):
    monkeypatch.setattr(threading, "active_count", lambda: 1)
    monkeypatch.setattr(*change)
    with open_forks(1) as forks:
        assert forks == []


def test_a_program_that_calls_main_is_not_forked_and_keeps_its_garbage_collector(monkeypatch):
    async def count_forks(*_arguments, forks, **_keys):
        return len(forks)

    monkeypatch.setattr(command, "run_dev", count_forks)
    monkeypatch.setattr(threading, "active_count", lambda: 1)
    frozen = gc.get_freeze_count()
    assert main(["dev", "--base-port=0"]) == 0
    assert gc.get_freeze_count() <= frozen


def state_of(pid: int) -> str:
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    return "gone"


@pytest.mark.slow
@needs_linux
def test_forked_nodes_are_killed_restarted_and_paused_and_end_with_their_parent(tmp_path):
    words = yakt_command("dev", "--base-port=0", "--simulated=1", f"--data={tmp_path}")
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as parent:
        try:
            dev = Dev(parent)
            pids = [int(line.split()[3]) for line in dev.printed.splitlines() if line.endswith(".log")]
            assert sorted(pids) == sorted(children_of(parent.pid))
            assert len({Path(f"/proc/{pid}/cmdline").read_text() for pid in (parent.pid, *pids)}) == 1

            dev.type("kill 1", "node 1 was killed (SIGKILL)")
            assert state_of(pids[0]) == "gone"
            dev.type("start 1", "node 1 starts")  # This needs the ports and the lock of the killed process.
            eventually(lambda: (tmp_path / "node1.log").read_text().count("yakt node 1 serving") == 2)

            dev.type("pause 2", "node 2 is paused")
            eventually(lambda: state_of(pids[1]) == "T")
            os.kill(pids[2], signal.SIGQUIT)
            eventually(lambda: "most recent call first" in (tmp_path / "node3.log").read_text())
            children = children_of(parent.pid)
            assert len(children) == 3
        finally:
            parent.kill()
    eventually(lambda: {state_of(pid) for pid in children} <= {"gone", "Z"})
