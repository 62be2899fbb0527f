"""A running node and what happens to its process: signals, and standard error that cannot be written to."""

import os
import pty
import re
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from tests.logs import capture_logs
from tests.support.polling import eventually
from yakt.client.trio_connection import TrioConnection
from yakt.errors import RefusedError
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.net.address import Address
from yakt.server import node as server

HANGS_S = 90
SERVE_IN_TERMINAL = """
import fcntl, sys, termios
from yakt.cli import main
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
sys.exit(main(["serve", sys.argv[1]]))
"""


@pytest.mark.slow
def test_a_node_imports_only_what_its_configuration_needs() -> None:
    """HTTP and Kafka's protocol take time and memory. So did asyncio and rich, which a library had imported."""
    report = "import sys, yakt.server.serve; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", report], capture_output=True, text=True, check=True)
    modules = done.stdout.split()
    unneeded = {"asyncio", "email", "html", "http", "hypercorn", "prometheus_client", "rich", "starlette", "structlog"}
    assert not {*unneeded, "cramjam"} & set(modules)
    assert not [name for name in modules if name.startswith(("yakt.http", "yakt.kafka", "yakt.lab.dev", "yakt.client"))]
    assert not [name for name in modules if name.startswith(("yakt.ops.command_config", "gssapi", "cryptography"))]


@pytest.mark.slow
@pytest.mark.processes
async def test_sighup_does_not_end_a_node_and_is_logged(tmp_path: Path) -> None:
    """A closed terminal, logrotate and `systemctl reload` send it; the leader was gone without a line."""
    async with open_cluster(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path, lambda line: None) as cluster:
        cluster.start(1)
        await cluster.wait_serving()
        node = cluster.node(1)
        for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGQUIT):
            node.signal(number)
        with trio.fail_after(HANGS_S):
            async with await TrioConnection.open(node.line_address) as connection:
                for _ in range(50):  # several signals at once ended a node now and then
                    node.signal(signal.SIGQUIT)
                    assert not isinstance(await connection.ask("HEALTH"), RefusedError)
    assert node.process is not None
    assert node.process.returncode == 0
    log = node.log_path.read_text()
    assert re.findall("signal ignored.*signal=(SIG[A-Z0-9]+)", log) == ["SIGHUP", "SIGUSR1", "SIGUSR2"]
    assert "most recent call first" in log, "as in a JVM, SIGQUIT shows what the threads do"


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.slow
@pytest.mark.parametrize("fault", ["file", "port"])
def test_a_node_that_cannot_start_says_why_and_ends_with_status_1(tmp_path: Path, fault: str) -> None:
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    file = tmp_path / "node1.toml"
    text = format_config(config)
    file.write_text(text.replace("[cluster]", "[clutter]") if fault == "file" else text)
    with socket.create_server((config.line.listen.host, config.line.listen.port)):
        done = subprocess.run(
            [sys.executable, "-m", "yakt", "serve", file], capture_output=True, text=True, timeout=HANGS_S, check=False
        )
    assert done.returncode == 1, done.stderr
    assert ("cluster" if fault == "file" else "stop the process that uses port") in done.stderr


def start_in_terminal(terminal: int, config_path: Path) -> "subprocess.Popen[bytes]":
    """A node whose controlling terminal this is."""
    command = [sys.executable, "-c", SERVE_IN_TERMINAL, str(config_path)]
    return subprocess.Popen(command, stdin=terminal, stdout=terminal, stderr=terminal, start_new_session=True)


@pytest.mark.slow
@pytest.mark.processes
async def test_a_node_goes_on_when_its_terminal_is_closed(tmp_path: Path) -> None:
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config_path = tmp_path / "node1.toml"
    config_path.write_text(format_config(config))
    ours, theirs = pty.openpty()
    node = start_in_terminal(theirs, config_path)
    os.close(theirs)
    try:
        shown = b""
        with trio.fail_after(HANGS_S):
            while b"serving: line " not in shown:
                shown += await trio.to_thread.run_sync(os.read, ours, 4096)
            os.close(ours)  # the kernel sends SIGHUP, and from now on the node's log lines cannot be written
            address = Address.parse(re.search(rb"line (\S+)", shown)[1].decode())  # type: ignore[index]
            async with await TrioConnection.open(address) as connection:
                for _ in range(3):
                    assert not isinstance(await connection.ask("HEALTH"), RefusedError)
            node.terminate()
            assert await trio.to_thread.run_sync(node.wait) == 0
    finally:
        node.kill()


@pytest.mark.processes
@pytest.mark.external
def test_sigterm_stops_the_first_process_of_a_container_while_it_starts(tmp_path: Path) -> None:
    if os.geteuid() != 0 or shutil.which("unshare") is None:
        pytest.skip("a PID namespace needs root and unshare")
    file = tmp_path / "node.toml"
    os.mkfifo(file)  # The node stays in its start for as long as it reads this.
    command = ["unshare", "--pid", "--kill-child", sys.executable, "-m", "yakt", "serve", str(file)]
    with subprocess.Popen(command) as container:
        try:
            with file.open("w"):
                first = int(Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text())
                # If a signal arrives just before a system call, Python runs its handler only when that call returns.
                # Unlike the read of a real file, this one never does, so the signal must interrupt it.
                eventually(lambda: "State:\tS" in Path(f"/proc/{first}/status").read_text())
                os.kill(first, signal.SIGTERM)
                assert container.wait(HANGS_S) == 128 + signal.SIGTERM
        finally:
            container.kill()


async def test_a_node_stops_while_it_waits_for_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stop = trio.Event()

    async def wait_for_name(_config: object) -> None:
        stop.set()
        await trio.sleep_forever()

    monkeypatch.setattr(server, "open_listeners", wait_for_name)
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    with trio.fail_after(HANGS_S), capture_logs() as logged:
        await server.run(config, stop=stop)
    assert logged[-1]["event"] == "stopping"
