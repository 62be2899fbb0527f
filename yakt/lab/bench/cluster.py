"""Starts the nodes that a benchmark loads, as processes with temporary data, and sends them single commands."""

import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path

import attrs
import trio

from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.lab.bench.connections import BenchError, connect, exchange
from yakt.lab.dev.cluster import Cluster, open_cluster, serve_command
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.forks import Fork
from yakt.lab.dev.processes import describe_end
from yakt.net.address import Address
from yakt.storage.files import sync_file

START_S = 20.0
POLL_S = 0.02
REPLY_S = 30.0
PIECE = 500
"""The number of lines in flight. Their replies fit into the buffers of a connection."""
LOG_LINES_SHOWN = 3
TICKS = os.sysconf("SC_CLK_TCK")


def ask(address: Address, line: str, timeout: float = 5.0) -> str:
    """Send a line on a connection of its own; the last line of the reply. Raises OSError, and as `connect` does."""
    with connect(address) as connection:
        return exchange(connection, [line], timeout)[0]


def send_all(address: Address, lines: Sequence[bytes]) -> None:
    """Send lines that each end with LF, PIECE at a time. Raises BenchError if one is refused."""
    refused: list[str] = []
    try:
        with connect(address) as connection:
            for start in range(0, len(lines), PIECE):
                piece = [line.decode().rstrip("\n") for line in lines[start : start + PIECE]]
                replies = zip(piece, exchange(connection, piece, REPLY_S), strict=True)
                refused += [f"{line}: {reply}" for line, reply in replies if reply.startswith("ERR")]
    except OSError as exc:
        raise BenchError(f"{len(lines)} lines to {address}: {exc}") from exc
    if refused:
        raise BenchError(f"{len(refused)} of {len(lines)} lines were refused, the first: {refused[0]}")


def find_leader(addresses: Sequence[Address], timeout: float = START_S) -> Address:
    """The address of the leader's line protocol listener. Raises BenchError."""
    end = time.monotonic() + timeout
    while time.monotonic() < end:
        for address in addresses:
            try:
                status = ask(address, "STATUS", timeout=1.0)
            except OSError:
                continue
            if status.startswith("ERR UNAUTHENTICATED"):
                raise BenchError(f"{address} serves only users who log in: add --user, or set $YAKT_USER")
            if "role=leader" in status.split():
                return address
        time.sleep(POLL_S)
    raise BenchError(f"no leader among {', '.join(map(str, addresses))}: is the cluster running?")


@attrs.frozen
class Nodes:
    """The nodes of a `Cluster`, for a caller that does not use Trio. Created by `open_nodes`."""

    directory: Path
    configs: tuple[Config, ...]
    cluster: Cluster
    _token: trio.lowlevel.TrioToken

    @property
    def addresses(self) -> list[Address]:
        """The addresses of the nodes' line protocol listeners."""
        return [config.line.listen for config in self.configs]

    @property
    def processes(self) -> dict[int, "subprocess.Popen[bytes] | Fork"]:
        """The latest process of each node that has had one."""
        return {node.id: node.process for node in self.cluster.nodes.values() if node.process is not None}

    def number_at(self, address: Address) -> int:
        """The number of the node with that address."""
        return self.addresses.index(address) + 1

    def run(self, action: Callable[..., Awaitable[None]], *arguments: object) -> None:
        """Do something with the cluster, in the thread that owns it."""
        trio.from_thread.run(action, *arguments, trio_token=self._token)

    def start(self, number: int) -> None:
        """Start a node. Its output goes to a file."""
        if self.cluster.node(number).state != "down":  # it was ended by a signal, and its log is still being read
            self.run(self.cluster.node(number).wait_until, "down")
        trio.from_thread.run_sync(self.cluster.start, number, trio_token=self._token)

    def describe(self, number: int) -> str:
        """Whether a node is running, and the end of its log."""
        status = self.processes[number].poll()
        state = "is running" if status is None else describe_end(status)
        lines = list(self.cluster.node(number).last_lines)[-LOG_LINES_SHOWN:]
        return f"node {number} {state}; the end of its log: " + " / ".join(lines)

    def signal(self, number: int, which: signal.Signals) -> None:
        """Send a signal to a node. After SIGKILL, wait until the process has ended."""
        if which is signal.SIGKILL:
            self.run(self.cluster.kill, number)
        else:
            self.cluster.node(number).signal(which)

    def cpu_seconds(self) -> float:
        """The CPU time that all nodes have used."""
        return sum(cpu_seconds_of(process.pid) for process in self.processes.values())


@contextmanager
def open_nodes(
    configs: Sequence[Config], directory: Path, command: Callable[[Path], list[str]] = serve_command
) -> Iterator[Nodes]:
    """`open_cluster` in a thread of its own, with all nodes started. Raises ConfigError."""
    opened: Future[tuple[Nodes, Callable[[], None]]] = Future()

    async def keep_open() -> None:
        token, done = trio.lowlevel.current_trio_token(), trio.Event()
        async with open_cluster(configs, directory, lambda line: None, command=command) as cluster:
            opened.set_result((Nodes(directory, tuple(configs), cluster, token), lambda: token.run_sync_soon(done.set)))
            await done.wait()

    def own() -> None:
        try:
            trio.run(keep_open)
        except ConfigError as exc:
            opened.set_exception(exc)

    thread = threading.Thread(target=own, daemon=True)
    thread.start()
    nodes, close = opened.result(START_S)
    try:
        for config in configs:
            nodes.start(config.node.id)
        yield nodes
    finally:
        close()
        thread.join()


@contextmanager
def own_cluster(count: int, data: Path | None, *, keep: bool = False) -> Iterator[Nodes]:
    """Run a cluster on free ports. Its directory, below `data`, is removed afterwards unless `keep` is true."""
    directory = Path(tempfile.mkdtemp(prefix="yakt-bench-", dir=data))
    try:
        configs = dev_configs(directory, nodes=count, base_port=0)
        with open_nodes(configs, directory, lambda path: [*serve_command(path), "--log-level", "warning"]) as nodes:
            find_leader(nodes.addresses)
            yield nodes
    finally:
        if not keep:
            shutil.rmtree(directory, ignore_errors=True)


def cpu_seconds_of(pid: int) -> float:
    """CPU time that a process has used so far; 0 when it is gone."""
    if sys.platform == "linux":  # On Linux, ps reports only whole seconds.
        try:
            fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
        except OSError:
            return 0.0
        return (int(fields[11]) + int(fields[12])) / TICKS
    else:
        said = subprocess.run(["ps", "-o", "time=", "-p", str(pid)], capture_output=True, text=True, check=False).stdout
        return sum(float(part) * 60.0**place for place, part in enumerate(reversed(said.strip().split(":"))) if part)


def sync_ms(directory: Path, count: int = 200) -> float:
    """The median time, in ms, to append 256 bytes to a file in that directory and sync them."""
    path = directory / "sync.probe"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    times = []
    try:
        for _ in range(count):
            began = time.perf_counter()
            os.write(descriptor, bytes(256))
            sync_file(descriptor, data_only=True)
            times.append(time.perf_counter() - began)
    finally:
        os.close(descriptor)
        path.unlink()
    return statistics.median(times) * 1000
