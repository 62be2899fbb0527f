"""`yakt snapshot` and `yakt recover` as processes, beside a cluster of real nodes."""

import os
import shutil
import signal
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT

import trio

from tests.support.forks import SERVERS
from yakt.lab.dev.cluster import Cluster, NodeProcess
from yakt.lab.dev.configs import format_config
from yakt.lab.dev.own_command import yakt_command


async def yakt(*words: str, status: int = 0) -> str:
    """Run the command as a process; what it printed."""
    process = SERVERS.Popen(yakt_command(*words), stdin=DEVNULL, stdout=PIPE, stderr=STDOUT)
    try:
        async with trio.lowlevel.FdStream(os.dup(process.stdout.fileno())) as output:
            said = b"".join([chunk async for chunk in output]).decode()
        await trio.to_thread.run_sync(process.wait)
    finally:
        process.stdout.close()
        process.send_signal(signal.SIGKILL)
        process.wait()
    assert process.returncode == status, said
    return said


def config_of(node: NodeProcess, directory: Path) -> str:
    """The configuration of a node, as a file."""
    path = directory / f"restored{node.id}.toml"
    path.write_text(format_config(node.config))
    return str(path)


async def restore(node: NodeProcess, backup: Path, *more: str, status: int = 0) -> str:
    """Empty the directory of a node that is down, and restore it; what the command printed."""
    shutil.rmtree(node.config.node.data, ignore_errors=True)
    config = config_of(node, backup.parent)
    return await yakt("snapshot", "restore", str(backup), "--config", config, *more, status=status)


async def recover(node: NodeProcess, *more: str, status: int = 0) -> str:
    """Make a node that is down the only voter; what the command printed."""
    return await yakt("recover", str(node.config.node.data), "--only-voter", "--yes", *more, status=status)


async def start(cluster: Cluster, *node_ids: int) -> None:
    for node_id in node_ids:
        cluster.start(node_id)
    await cluster.wait_serving(*node_ids)


async def stop_all(cluster: Cluster) -> None:
    for node in cluster.nodes.values():
        if node.state != "down":
            await cluster.kill(node.id)
