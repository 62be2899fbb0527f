"""Clusters of real processes, and lines to their nodes."""

import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import attrs
import trio

from yakt.client.replies import parse_line
from yakt.client.trio_connection import TrioConnection
from yakt.config.settings import Config
from yakt.lab.dev.cluster import Cluster, NodeProcess, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.line.replies import ReplyLine

HANGS_S = 90
"""What takes so long has failed. On an idle machine all of it takes a second or two."""
STEADY_MS = 4000


def steady(config: Config) -> Config:
    """Longer timeouts, so that the leader changes only because of what the test does, and not on a busy machine.

    A leader that dies is found out by its links, as quickly as ever; one that hangs is not.
    """
    return attrs.evolve(config, quorum=attrs.evolve(config.quorum, fetch_timeout_ms=STEADY_MS))


@asynccontextmanager
async def real_cluster(
    directory: Path, nodes: int, told: list[str] | None = None, *, is_steady: bool = True
) -> AsyncIterator[Cluster]:
    """A running cluster without HTTP and Kafka listeners; `steady`, or with the timeouts of conf/."""
    configs = [
        attrs.evolve(config, http=None, kafka=None) for config in dev_configs(directory, nodes=nodes, base_port=0)
    ]
    if is_steady:
        configs = [steady(config) for config in configs]
    lines = [] if told is None else told
    async with open_cluster(configs, directory, lines.append) as cluster:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        yield cluster


async def ask(node: NodeProcess, line: str) -> tuple[list[ReplyLine], ReplyLine]:
    """Send a line on a new connection; the rows of the reply, and its last line."""
    rows: list[ReplyLine] = []
    with trio.fail_after(HANGS_S):
        async with await TrioConnection.open(node.line_address) as connection:
            await connection.send(line)
            while received := await connection.receive_lines():
                rows += map(parse_line, received)
                if rows[-1].is_end:
                    return rows[:-1], rows[-1]
    raise AssertionError(f"node {node.id} closed the connection after {line}")


async def ok(node: NodeProcess, line: str) -> ReplyLine:
    """The last line of the reply, which must be OK."""
    _, end = await ask(node, line)
    assert end.kind == "ok", f"node {node.id}: {line}: {end}"
    return end


async def leader_of(cluster: Cluster, node: NodeProcess) -> NodeProcess:
    """The leader of a steady cluster."""
    await ok(node, "BROKER LIST timeout=60000")
    return cluster.node(int(str((await ok(node, "STATUS")).pairs["leader"])))


async def find_leader(cluster: Cluster) -> tuple[NodeProcess, int]:
    """A node that leads, and its epoch, in a cluster whose leader may change at any time."""
    with trio.fail_after(HANGS_S):
        while True:
            for node in cluster.nodes.values():
                status = (await ok(node, "STATUS")).pairs
                if status["role"] == "leader":
                    return node, int(str(status["epoch"]))


def image_hashes(directories: Sequence[Path]) -> set[str]:
    """The hashes of the images of these directories, by `yakt log --verify --json`."""
    command = [sys.executable, "-m", "yakt", "log", "--verify", "--json", *map(str, directories)]
    lines = subprocess.run(command, capture_output=True, text=True, timeout=HANGS_S, check=True).stdout.splitlines()
    return {line.partition('"image_hash":')[2] for line in lines if line.startswith('{"_":"image"')}
