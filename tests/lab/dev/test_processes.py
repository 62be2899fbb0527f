"""The processes of `yakt dev`, with fake nodes: they are started, killed, suspended, and never left running."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import IO

import pytest
import trio

from yakt.client.replies import Reply
from yakt.client.trio_connection import TrioConnection
from yakt.errors import ConfigError
from yakt.ids import NodeId
from yakt.lab.dev import die_with_parent, tour
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.feed import Feed
from yakt.lab.dev.processes import ProcessError, describe_end
from yakt.lab.dev.releases import Release
from yakt.storage.properties import read_properties
from yakt.terminal import ENDING_SIGNALS

pytestmark = pytest.mark.processes

HERE = Path(__file__).parent
HANGS_S = 60.0


def fake_command(config_path: Path) -> list[str]:
    return [sys.executable, str(HERE / "fake_node.py"), str(config_path)]


@asynccontextmanager
async def fake_cluster(directory: Path, told: list[str]) -> AsyncIterator[Cluster]:
    configs = dev_configs(directory, nodes=3, base_port=0)
    with trio.fail_after(HANGS_S):
        async with open_cluster(configs, directory, told.append, command=fake_command) as cluster:
            for node_id in cluster.nodes:
                cluster.start(node_id)
            yield cluster


def is_running(pid: int) -> bool:
    """Whether the process exists and is not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):  # the second if it ends between open and read
        return False


@pytest.mark.slow
async def test_start_kill_pause_and_stop(tmp_path: Path) -> None:
    told: list[str] = []
    async with fake_cluster(tmp_path, told) as cluster:
        await cluster.wait_serving()
        two = cluster.node(2)
        assert two.process is not None
        first = two.process.pid
        assert os.getsid(first) == first  # Ctrl-C at the terminal does not reach it
        async with await TrioConnection.open(two.line_address) as connection:
            status = await connection.ask("STATUS")
            assert isinstance(status, Reply)
            assert status.value("epoch", int) == 4

        await cluster.kill(2)
        assert (two.state, two.process.returncode) == ("down", -signal.SIGKILL)
        for refused in (cluster.pause, cluster.resume):
            with pytest.raises(ProcessError):
                refused(2)
        cluster.start(2)
        with pytest.raises(ProcessError, match="node 2 runs"):
            cluster.start(2)
        await cluster.wait_serving(2)
        assert two.process.pid != first

        cluster.pause(2)
        with pytest.raises(ProcessError, match="already paused"):
            cluster.pause(2)
        cluster.start(2)
        assert two.state == "serving"
        cluster.pause(3)
    assert [node.process.returncode for node in cluster.nodes.values() if node.process] == [
        0,
        0,
        0,
    ]  # node 3 was resumed for that
    assert "node 2 was killed (SIGKILL)" in told
    assert (tmp_path / "node2.log").read_text().count(" serving: ") == 2


@pytest.mark.slow
async def test_a_log_can_be_read_while_its_process_runs(tmp_path: Path) -> None:
    async with fake_cluster(tmp_path, []) as cluster:
        await cluster.wait_serving()
        for node in cluster.nodes.values():
            assert "serving" in node.log_path.read_text()


@pytest.mark.slow
async def test_an_unexpected_end_shows_the_last_lines_of_the_log(tmp_path: Path) -> None:
    told: list[str] = []
    async with fake_cluster(tmp_path, told) as cluster:
        await cluster.wait_serving()
        one = cluster.node(1)
        one.signal(signal.SIGKILL)
        await one.wait_until("down")
        [said] = [line for line in told if "unexpectedly" in line]
        assert said.startswith("node 1 was killed (SIGKILL) unexpectedly; its last lines:\n    yakt node 1 serving: ")


@pytest.mark.slow
async def test_nodes_that_do_not_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FAKE_NODE", "broken")
    told: list[str] = []
    async with fake_cluster(tmp_path, told) as cluster:
        with pytest.raises(ProcessError, match="node 1 ended before it served"):
            await cluster.wait_serving()
        await cluster.node(1).wait_until("down")
    assert any(line.endswith("\n    cannot listen on port 7: it is broken") for line in told)


@pytest.mark.slow
async def test_nodes_that_do_not_stop_are_killed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FAKE_NODE", "deaf")
    monkeypatch.setattr("yakt.lab.dev.cluster.STOP_S", 0.3)
    told: list[str] = []
    async with fake_cluster(tmp_path, told) as cluster:
        await cluster.wait_serving()
    assert [node.process.returncode for node in cluster.nodes.values() if node.process] == [-signal.SIGKILL] * 3
    assert "killed, because it did not stop within 0.3 s: node 1, 2, 3" in told


async def test_the_tour_retries_when_the_leader_changes(tmp_path: Path) -> None:
    said: list[str] = []
    answers = ["ERR TIMEOUT retry=true applied=maybe", "OK offset=1", "OK leader=null", "OK leader=1"]

    async def answer(stream: trio.SocketStream) -> None:
        await stream.receive_some()
        await stream.send_all(f"{answers.pop(0)}\n".encode())

    configs = dev_configs(tmp_path, nodes=1, base_port=0)
    async with open_cluster(configs, tmp_path, print) as cluster, trio.open_nursery() as nursery:
        node = cluster.node(1)
        listeners = await trio.open_tcp_listeners(node.line_address.port, host=node.line_address.host)
        nursery.start_soon(trio.serve_listeners, answer, listeners)
        guide = tour._Guide(cluster, said.append)
        assert (await guide.ask(node, "TOPIC DELETE x request=r")).end.pairs == {"offset": 1}
        assert await guide.leader(node) is node
        nursery.cancel_scope.cancel()
    assert said.count("  to node 1> TOPIC DELETE x request=r") == 2


async def test_an_election_is_timed_even_if_the_new_leader_answers_first(tmp_path: Path) -> None:
    told: list[str] = []
    async with open_cluster(dev_configs(tmp_path, nodes=3, base_port=0), tmp_path, print) as cluster:
        feed = Feed(cluster, told.append)
        for node in cluster.nodes.values():
            node.become("serving")
        feed.hear(NodeId(1), Reply({"role": "leader", "leader": 1, "epoch": 1}))
        cluster.node(1).become("dying")
        feed.hear(NodeId(2), Reply({"role": "leader", "leader": 2, "epoch": 2}))
        for node in cluster.nodes.values():
            node.become("down")
    assert told[0] == "node 1 leads, epoch 1"
    assert told[1].startswith("node 2 leads, epoch 2: elected after ")


@pytest.mark.parametrize(
    ("status", "words"),
    [(0, "stopped"), (3, "ended with exit status 3"), (-9, "was killed (SIGKILL)"), (-15, "stopped (SIGTERM)")],
)
def test_exit_statuses_in_words(status: int, words: str) -> None:
    assert describe_end(status) == words


# --- `yakt dev` as a process ------------------------------------------------------------------------------------------


@contextmanager
def dev_process(directory: Path, **options: object) -> "Iterator[subprocess.Popen[str]]":
    arguments = [sys.executable, str(HERE / "dev_with_fakes.py"), str(directory)]
    process = subprocess.Popen(arguments, stdout=subprocess.PIPE, text=True, **options)  # type: ignore[call-overload]
    try:
        yield process
    finally:
        process.kill()
        process.communicate()


def read_pids(dev: "subprocess.Popen[str]") -> list[int]:
    """Read the table of nodes that is printed when all serve; the ids of their processes."""
    assert dev.stdout is not None
    pids, pages = [], []
    for line in dev.stdout:
        if line.startswith("In a browser: http://127.0.0.1:"):
            pages.append(line)
        words = line.split()
        if words[:1] in (["1"], ["2"], ["3"]):
            pids.append(int(words[3]))
        if line.startswith("From elsewhere"):
            break
    assert len(pids) == 3
    assert len(pages) == 1
    return pids


def wait_gone(pids: list[int]) -> None:
    """Poll, because these are no children of this process, and conda-forge's Python has no `os.pidfd_open`."""
    deadline = time.monotonic() + HANGS_S
    for pid in pids:
        with suppress(FileNotFoundError, ProcessLookupError):  # it has ended, and was reaped
            while "\nState:\tZ" not in Path(f"/proc/{pid}/status").read_text():
                assert time.monotonic() < deadline, f"left over: {pid}"
                time.sleep(0.01)


@pytest.mark.slow
@pytest.mark.parametrize("number", ENDING_SIGNALS, ids=lambda number: number.name)
def test_signals_stop_everything(tmp_path: Path, number: signal.Signals) -> None:
    with dev_process(tmp_path, stdin=subprocess.DEVNULL) as dev:
        pids = read_pids(dev)
        dev.send_signal(number)
        dev.send_signal(number)  # as `timeout` does; a second one, later, kills the nodes
        assert dev.wait(HANGS_S) == 0
        assert not any(map(is_running, pids))
        assert dev.stdout is not None
        assert "SIGKILL" not in dev.stdout.read()


@pytest.mark.slow
def test_no_node_outlives_a_killed_dev(tmp_path: Path) -> None:
    with dev_process(tmp_path, stdin=subprocess.DEVNULL) as dev:
        pids = read_pids(dev)
        os.kill(pids[0], signal.SIGSTOP)
        dev.kill()
        wait_gone(pids)


def test_without_prctl_a_suspended_program_ends_with_its_parent() -> None:
    elsewhere = (
        f"import ctypes, runpy, sys; sys.platform = 'darwin'; runpy.run_path({die_with_parent.__file__!r})['main']()"
    )
    program = "import os, signal; print('runs', flush=True); os.kill(os.getpid(), signal.SIGSTOP)"
    command = [sys.executable, "-c", elsewhere, sys.executable, "-c", program]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            assert process.stdout.readline() == b"runs\n"
            process.stdin.close()  # as it is when the parent ends
            assert process.wait(HANGS_S) == -signal.SIGKILL
        finally:
            process.kill()


@pytest.mark.slow
def test_commands_from_a_pipe(tmp_path: Path) -> None:
    with dev_process(tmp_path, stdin=subprocess.PIPE) as dev:
        read_pids(dev)
        assert dev.stdin is not None
        assert dev.stdout is not None
        assert any("offset 3: topic orders was created" in line for line in dev.stdout)  # the feed runs
        dev.stdin.write("\ufeffstatus\r\nTOPIC LIST\nkill 2\nkill 2\npause x\nfrob\n\nhelp\nquit\nkill 3\n")
        dev.stdin.flush()
        said = dev.stdout.read()  # `communicate` would lose what is in the buffer
        assert dev.wait(HANGS_S) == 0
    for line in (
        "node 1 role=leader leader=1 epoch=4",
        "  TOPIC LIST\nOK\n",
        "node 2 was killed (SIGKILL)",
        "node 2 is down; `start 2` starts it",
        "pause needs the id of one process, for instance: pause 2",
        "  frob\nOK\n",
        "kill N      kill node or broker N immediately",
    ):
        assert line in said


def _stdin(kind: str, empty: IO[str]) -> dict[str, object]:
    return {"preexec_fn": lambda: os.close(0)} if kind == "closed" else {"stdin": empty}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["closed", "empty file"])
def test_it_runs_without_input(tmp_path: Path, kind: str) -> None:
    path = tmp_path / "empty"
    path.touch()
    with path.open() as empty, dev_process(tmp_path, **_stdin(kind, empty)) as dev:
        read_pids(dev)
        assert dev.stdout is not None
        assert any("topic orders was created" in line for line in dev.stdout)  # the feed runs
        assert dev.poll() is None


@pytest.mark.slow
async def test_nodes_survive_a_log_that_cannot_be_written(tmp_path: Path) -> None:
    told: list[str] = []
    configs = dev_configs(tmp_path, nodes=3, base_port=0)
    with trio.fail_after(HANGS_S):
        async with open_cluster(configs, tmp_path, told.append, command=fake_command) as cluster:
            cluster.node(1).log_path = Path("/dev/full")
            cluster.node(2).log_path = tmp_path / "gone" / "node2.log"
            for node_id in cluster.nodes:
                cluster.start(node_id)
            await cluster.wait_serving()
    lost = sorted(line for line in told if "is not kept" in line)
    assert lost == [
        "the log of node 1 is not kept: /dev/full: No space left on device",
        f"the log of node 2 is not kept: {cluster.node(2).log_path}: No such file or directory",
    ]


async def test_a_directory_that_cannot_be_written_is_one_line(tmp_path: Path) -> None:
    configs = dev_configs(tmp_path, nodes=1, base_port=0)
    with pytest.raises(ConfigError, match=r"node1\.toml cannot be written: No such file or directory"):
        async with open_cluster(configs, tmp_path / "gone", print, command=fake_command):
            pass


async def test_a_broker_whose_properties_cannot_be_written_does_not_start(tmp_path: Path) -> None:
    configs, ports = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), 1)
    async with open_cluster(configs, tmp_path, print, command=fake_command) as cluster:
        [(broker_id, port)] = ports.items()
        broker = cluster.add_broker(broker_id, port, Release("4.3.1", tmp_path, "java"))
        broker.properties_path.mkdir()
        with pytest.raises(ProcessError, match=r"broker 11 cannot be started: .*: Is a directory"):
            cluster.start(broker_id)
        assert broker.state == "down"


def test_a_brokers_file_names_its_directory_in_any_alphabet(tmp_path):
    directory = tmp_path / "Łukasz\\new"
    broker = BrokerProcess(
        id=11, port=9092, voters=(), cluster_id="c", directory=directory, release=Release("4.3.1", tmp_path, "java"),
        log_path=tmp_path / "log", report=print,
    )  # fmt: skip
    broker.prepare()
    assert read_properties(broker.properties_path)["log.dirs"] == str(directory / "broker11")
