"""What starts cost, beside an earlier commit: `python -m tests.bench.starts`. It needs Linux.

A command is measured until it has exited, and a cluster until its brokers serve, with all its processes. A cluster's
memory is the proportional set size, in which a shared page counts once. That of a single node is its resident set.
"""

import os
import pty
import resource
import subprocess
import tempfile
import time
from pathlib import Path
from statistics import median

import trio

from tests.bench.beside import compare
from tests.lab.broker.benchmark import cost_of, running_dev, running_fixture
from yakt.client import open_client
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.own_command import yakt_command

REPEATS = 3
COMMANDS = {
    "a table at a terminal": ("topic", "list"),
    "a write at a terminal": ("config", "set", "topic/orders", "retention.ms=7d"),
    "completion": ("completion", "bash", "--line", "yakt topic show or"),
}


def run_at_terminal(words: tuple[str, ...], server: str) -> tuple[float, float]:
    """The CPU time and the wall time of a command, in seconds."""
    screen, terminal = pty.openpty()
    environment = os.environ | {"TERM": "xterm", "YAKT_SERVER": server}
    used_s = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    began = time.perf_counter()
    subprocess.run(yakt_command(*words), stdout=terminal, env=environment, check=True)
    wall_s = time.perf_counter() - began
    os.close(terminal)
    shown = os.read(screen, 4096)
    os.close(screen)
    assert b"orders" in shown or b"OK" in shown, shown
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - used_s, wall_s


async def measure_commands(directory: Path) -> dict[str, float]:
    figures = {}
    configs, _ = for_brokers(dev_configs(directory, nodes=1, base_port=0), 1, {})
    async with open_cluster(configs, directory, lambda _line: None) as cluster:
        cluster.start(1)
        await cluster.wait_serving()
        node = cluster.node(1)
        async with open_client([node.line_address]) as client:
            await client.ask_line("BROKER REGISTER 11 host=localhost port=9092 session=3600000")
            await client.ask_line("BROKER HEARTBEAT 11")
            await client.ask_line("TOPIC CREATE orders")
        for name, words in COMMANDS.items():
            runs = [run_at_terminal(words, str(node.line_address)) for _ in range(REPEATS)]
            figures[f"{name}, CPU ms"] = 1000 * median(cpu_s for cpu_s, _ in runs)
            figures[f"{name}, wall ms"] = 1000 * median(wall_s for _, wall_s in runs)
        status = await trio.Path(f"/proc/{node.process.pid}/status").read_text()
        figures["yakt serve, MB"] = int(status.partition("VmRSS:")[2].split()[0]) / 1024
    return figures


def measure() -> dict[str, float]:
    with tempfile.TemporaryDirectory() as directory:
        figures = trio.run(measure_commands, Path(directory))
    for name, cluster in {"the fixture": running_fixture(), "yakt dev": running_dev("--simulated=3")}.items():
        began = time.perf_counter()
        with cluster as (_, pids):
            wall_s = time.perf_counter() - began
            cost = cost_of(pids)
        figures[f"{name}, CPU ms"] = 1000 * cost.cpu_s
        figures[f"{name}, wall ms"] = 1000 * wall_s
        figures[f"{name}, MB"] = cost.megabytes
    return figures


if __name__ == "__main__":
    compare("tests.bench.starts", __doc__, measure)
