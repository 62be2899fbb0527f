"""`yakt dev` with real nodes: the tour, and a person at a terminal."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pexpect
import pytest

from yakt.lab.dev.configs import CONF

pytestmark = pytest.mark.processes

HANGS_S = 120


@pytest.fixture
def command(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """`yakt dev` on free ports, with long timeouts for a busy machine."""
    conf = tmp_path_factory.mktemp("conf")
    for file in CONF.glob("node*.toml"):
        (conf / file.name).write_text(file.read_text() + "[quorum]\nfetch_timeout_ms = 4000\n")
    run = f"""
import sys
from pathlib import Path
from yakt.cli import main
from yakt.client import trio_connection
from yakt.lab.dev import configs
trio_connection.CONNECT_S = {HANGS_S}
configs.CONF = Path({str(conf)!r})
sys.argv[1:1] = ["dev", "--base-port", "0"]
sys.exit(main())
"""
    return [sys.executable, "-c", run]


def expect_all(dev: "pexpect.spawn[str]", *patterns: str) -> None:
    """Wait until all of them have come, in any order."""
    awaited = list(patterns)
    while awaited:
        del awaited[dev.expect(awaited)]


@pytest.mark.slow
def test_the_tour(command: list[str], tmp_path: Path) -> None:
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    tour = subprocess.run(
        [*command, "--tour"], capture_output=True, text=True, timeout=HANGS_S, stdin=subprocess.DEVNULL, env=environment
    )
    assert tour.returncode == 0, tour.stdout + tour.stderr
    assert re.search(r"\d\.\d\d s from the kill to the next commit", tour.stdout)
    assert "This is the end of the tour." in tour.stdout
    assert tour.stderr == ""
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_the_feed_shows_the_repair_after_corrupt(command: list[str]) -> None:
    with pexpect.spawn(command[0], command[1:], encoding="utf-8", timeout=HANGS_S, dimensions=(50, 160)) as dev:
        dev.expect(r"node \d leads")
        dev.sendline("corrupt 9")
        dev.expect("there is no node 9")
        is_changed = False
        while not is_changed:  # Node 2 may not have fetched its first record yet.
            dev.sendline("corrupt 2")
            is_changed = dev.expect(["has no records yet", r"changed byte \d+ of 0+.log of node 2"]) == 1
        dev.expect(r"node 2: a file is damaged byte=\d+ file=0+.log offset=\d+")
        dev.expect(r"node 2: a damaged file was repaired from memory.* history_starts_at=[1-9]")
        dev.sendline("quit")
        dev.expect(pexpect.EOF)


@pytest.mark.slow
def test_commands_at_a_terminal(command: list[str], tmp_path: Path) -> None:
    dev = pexpect.spawn(
        command[0], [*command[1:], "--data", str(tmp_path)], encoding="utf-8", timeout=HANGS_S, dimensions=(50, 160)
    )
    try:
        dev.expect("Ctrl-C ends it")
        dev.expect(r"node (\d) leads, epoch \d+\r\n")
        first = int(dev.match[1])
        dev.sendline("broker register 11 host=localhost port=9092 session=3600000")
        dev.expect(r"\r\nOK offset=\d+ epoch=\d+ uuid=\S+ fenced=true\r\n")
        dev.sendline("broker heartbeat 11")
        dev.expect(r"\r\nOK offset=\d+ fenced=false")
        dev.sendline("topic create orders")
        dev.expect(r"offset \d+: [^\r\n]*orders")

        second = first % 3 + 1
        leader = 0
        while leader != second:  # on a busy machine, the third node may be elected instead
            dev.sendline(f"leader {second}")
            dev.expect(r"\r\nOK leader=(\d) epoch=\d+\r\n")
            leader = int(dev.match[1])
        dev.sendline(f"kill {second}")
        # The nodes are asked ten times a second, so `yakt dev` may never see the killed node lead.
        ways = (r"elected after \d+\.\d\d s without a leader", "it has taken over", "it was elected again")
        elected = rf"node [^{second}] leads, epoch \d+: ({'|'.join(ways)})"
        expect_all(dev, rf"node {second} was killed \(SIGKILL\)", elected)
        dev.sendline(f"start {second}")
        dev.expect(rf"node {second} starts")
        dev.sendline("config set topic/orders retention.ms=1209600000")
        answer = r'\r\nOK offset=\d+ warning="retention.ms of orders becomes 14 days instead of an unknown value'
        expect_all(dev, answer, r"offset \d+: [^\r\n]*retention.ms")
        dev.sendline("corrupt 2")
        dev.expect("run yakt dev without --data")
        dev.sendline("topic creat x")
        dev.expect("did-you-mean")
        dev.sendintr()
        dev.expect("stopping")
        dev.expect(pexpect.EOF)
        assert dev.wait() == 0
    finally:
        dev.close(force=True)
    assert (tmp_path / "node1" / "__cluster_metadata-0").is_dir()
    assert "Traceback" not in "".join(path.read_text() for path in tmp_path.glob("*.log"))
