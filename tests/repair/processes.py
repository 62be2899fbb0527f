"""Real nodes with several segments, epochs and snapshots, and the five faults on real files."""

import shutil
from contextlib import asynccontextmanager

import attrs
import trio

from tests.support import failing_disk
from tests.support.cluster import ask, ok, steady
from yakt.config.settings import LogConfig
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.storage import format as fmt

WRITES = 60


def configs_in(directory, nodes, *, http=False):
    return [
        attrs.evolve(steady(one), kafka=None, http=one.http if http else None, log=LogConfig(segment_bytes=16384))
        for one in dev_configs(directory, nodes=nodes, base_port=0)
    ]


async def start(cluster, *ids):
    for node_id in ids:
        cluster.start(node_id)
    await cluster.wait_serving(*ids)


async def stop(cluster, *ids):
    for node_id in ids:
        cluster.terminate(node_id)
    for node_id in ids:
        await cluster.node(node_id).wait_until("down")


async def write(nodes):
    """About five segments, with snapshots before the writes 20 and 40."""
    for number in range(WRITES):
        if number in (20, 40):
            for node in nodes:
                await ok(node, "BROKER LIST timeout=60000")
                await ok(node, "SNAPSHOT CREATE timeout=60000")
        await ok(nodes[0], f"CONFIG SET client-metrics/write-{number:02} metrics={'m' * 1000} timeout=60000")
    for node in nodes:
        await ok(node, "BROKER LIST timeout=60000")


def make_template(directory, nodes):
    async def run():
        async with open_cluster(configs_in(directory, nodes), directory, lambda _: None) as cluster:
            await start(cluster, *cluster.nodes)
            await write(list(cluster.nodes.values()))
            await ok(cluster.node(1), "CONFIG SET client-metrics/last metrics=m timeout=60000")
            for node in cluster.nodes.values():
                await ok(node, "BROKER LIST timeout=60000")

    trio.run(run)
    return directory


def reset(template, node):
    shutil.rmtree(node.config.node.data, ignore_errors=True)
    shutil.copytree(template / f"node{node.id}", node.config.node.data)
    node.log_path.write_text("")


@asynccontextmanager
async def copy_of(template, directory, configs=None, command=failing_disk.command):
    """A stopped cluster with the data of `make_template`."""
    configs = configs or configs_in(directory, len(list(template.glob("node?"))))
    async with open_cluster(configs, directory, lambda _: None, command=command) as cluster:
        for node in cluster.nodes.values():
            reset(template, node)
        yield cluster


def log_files(node, suffix):
    return sorted((node.config.node.data / fmt.LOG_DIRECTORY).glob(f"0*.{suffix}"))


def contents(node):
    paths = node.config.node.data.rglob("*")
    return {path: path.read_bytes() for path in paths if path.is_file() and path.name != fmt.LOCK}


def damage(node, path, fault, at=None):
    data = bytearray(path.read_bytes())
    at = len(data) // 2 if at is None else at
    if fault in ("eio", *failing_disk.OTHER_DISK_ERRORS):
        failing_disk.make_unreadable(node, path, fault)
        return
    path.unlink()
    if fault == "flip":
        data[at] ^= 1
    elif fault == "zero":
        block = slice(at - at % 4096, at - at % 4096 + 4096)
        data[block] = bytes(len(data[block]))
    if fault != "remove":
        path.write_bytes(data[:at] if fault == "truncate" else data)


def flip_write(node, number):
    text = f"write-{number:02}".encode()
    [path] = [path for path in log_files(node, "log") if text in path.read_bytes()]
    damage(node, path, "flip", path.read_bytes().index(text))


async def check_whole(node):
    """Check that the node has all writes and votes. Returns the start of its log."""
    for number in range(WRITES):
        assert (await ask(node, f"CONFIG GET client-metrics/write-{number:02} timeout=60000"))[0], number
    status = (await ok(node, "STATUS")).pairs
    assert status["role"] in ("leader", "follower"), status
    return int(status["log_start"])
