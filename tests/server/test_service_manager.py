"""What a node tells systemd, received at a socket of the test's own."""

import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
import trio
import trio.testing

from tests.kafka.harness import running_quorum
from tests.support.aged import write_aged
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.server import service_manager

HANGS_S = 90


@pytest.fixture
def socket_path():
    """On macOS, a path in `tmp_path` is too long for a socket."""
    with tempfile.TemporaryDirectory() as directory:
        yield f"{directory}/notify"


def open_socket(address: str) -> socket.socket:
    """The socket of a service manager; `@` stands for an abstract one, as in $NOTIFY_SOCKET."""
    manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    manager.bind(address.replace("@", "\0", 1))
    manager.settimeout(HANGS_S)
    return manager


async def next_message(manager: socket.socket) -> list[str]:
    """The lines of the next message, which must have been sent when all tasks wait."""
    await trio.testing.wait_all_tasks_blocked()
    return manager.recv(4096, socket.MSG_DONTWAIT).decode().splitlines()


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["file", "abstract"])
@pytest.mark.processes
def test_a_node_reports_that_it_serves_and_that_it_stops(tmp_path: Path, kind: str) -> None:
    address = str(tmp_path / "notify") if kind == "file" else f"@yakt-test-{os.getpid()}"
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    file = tmp_path / "node1.toml"
    file.write_text(format_config(config))
    with open_socket(address) as manager:
        node = subprocess.Popen(
            [sys.executable, "-m", "yakt", "serve", file], stderr=subprocess.PIPE, text=True,
            env={**os.environ, "NOTIFY_SOCKET": address},
        )  # fmt: skip
        try:
            assert manager.recv(4096).startswith(b"READY=1\nSTATUS=")
            node.send_signal(signal.SIGTERM)
            messages = [b""]
            while not messages[-1].startswith(b"STOPPING=1"):
                messages.append(manager.recv(4096))
            _, log = node.communicate(timeout=HANGS_S)
        finally:
            node.kill()
    assert node.returncode == 0
    assert re.search(r"^yakt node 1 serving: ", log, re.MULTILINE)


async def test_status_says_who_leads(
    socket_path: str, monkeypatch: pytest.MonkeyPatch, autojump_clock: trio.testing.MockClock
) -> None:
    address, stop = socket_path, trio.Event()
    monkeypatch.setenv("NOTIFY_SOCKET", address)
    async with running_quorum(1, 2, 3) as nodes, trio.open_nursery() as nursery:
        follower = nodes.node(2).driver
        await nodes.run_until(lambda: follower.leader_id == 1)
        nursery.start_soon(service_manager.report, follower, stop)
        await trio.testing.wait_all_tasks_blocked()
        with open_socket(address) as manager:  # nobody listened before: the message is repeated until it has been sent
            next_check = trio.current_time() + service_manager.CHECK_S
            await nodes.run_until(lambda: trio.current_time() > next_check)
            [ready, status] = await next_message(manager)
            assert (ready, re.sub(r"\d+$", "E", status)) == ("READY=1", "STATUS=follows node 1, which leads in epoch E")
            nodes.kill(1)
            nodes.kill(3)
            await nodes.run_until(lambda: follower.leader_id is None)
            await trio.sleep(service_manager.CHECK_S)
            assert (await next_message(manager))[1].startswith("STATUS=no leader is known; ")
            stop.set()
            assert await next_message(manager) == ["STOPPING=1", "STATUS=stopping"]


@pytest.mark.parametrize("address", [None, ""], ids=["unset", "empty"])
async def test_nothing_is_sent_without_a_service_manager(monkeypatch: pytest.MonkeyPatch, address: str | None) -> None:
    sent = []
    monkeypatch.setattr(service_manager, "_send", lambda to, message: sent.append((to, message)))
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    if address is not None:
        monkeypatch.setenv("NOTIFY_SOCKET", address)
    async with running_quorum(1) as nodes, trio.open_nursery() as nursery:

        async def start_and_stop() -> None:
            stop = trio.Event()
            nursery.start_soon(service_manager.report, nodes.servers[1].node.driver, stop)
            await trio.testing.wait_all_tasks_blocked()
            stop.set()
            await trio.testing.wait_all_tasks_blocked()

        await start_and_stop()
        assert sent == []
        # With a service manager, the same steps do send messages, so the list above would have shown them.
        monkeypatch.setenv("NOTIFY_SOCKET", "@manager")
        await start_and_stop()
        assert [(to, message.split("\n")[0]) for to, message in sent] == [
            ("@manager", "READY=1"),
            ("@manager", "STOPPING=1"),
        ]


_SLOW_START = """
import sys
from yakt.storage import progress, recovery
progress.FIRST_S = progress.EVERY_S = 0
take = recovery._Scan.take
recovery._Scan.take = lambda *arguments: (print(flush=True), sys.stdin.readline(), take(*arguments))
import runpy
runpy.run_module("yakt", run_name="__main__")
"""
"""A node that announces each batch of its log, and then waits for a line before it checks the batch."""


@pytest.mark.slow
@pytest.mark.processes
def test_a_start_extends_its_timeout_only_when_it_makes_progress(tmp_path: Path) -> None:
    address, file = str(tmp_path / "n"), tmp_path / "node1.toml"
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    write_aged([config], 0.01, partitions=1)
    (config.node.data / "yakt.checked").unlink()  # With that file, the start would check few batches one by one.
    file.write_text(format_config(config))
    command = [sys.executable, "-c", _SLOW_START, "serve", file]
    environment = {**os.environ, "NOTIFY_SOCKET": address}
    with (
        open_socket(address) as manager,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, env=environment) as node,
    ):
        try:
            manager.setblocking(False)
            node.stdout.readline()
            for _ in range(3):
                with pytest.raises(BlockingIOError):
                    manager.recv(4096)
                node.stdin.write(b"\n")
                node.stdout.readline()
                assert manager.recv(4096).startswith(b"EXTEND_TIMEOUT_USEC=600000000\nSTATUS=checking the log: ")
        finally:
            node.kill()
