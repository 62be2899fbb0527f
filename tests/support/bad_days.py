"""Three real nodes on a machine that can be made to fail, and what tests ask of them."""

from contextlib import asynccontextmanager

import attrs
import pytest
import trio

from tests.support import bad_machine
from tests.support.cluster import HANGS_S, ask
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, format_config


@asynccontextmanager
async def three_nodes(directory, change=lambda config: config, *, start=(1, 2, 3)):
    configs = [change(attrs.evolve(one, http=None, kafka=None)) for one in dev_configs(directory, nodes=3, base_port=0)]
    async with open_cluster(configs, directory, lambda line: None, command=bad_machine.command) as cluster:
        await start_nodes(cluster, *start)
        yield cluster


async def start_nodes(cluster, *node_ids):
    for node_id in node_ids:
        cluster.start(node_id)
    if node_ids:
        await cluster.wait_serving(*node_ids)


async def until(node, line, is_right):
    """Ask until the last line of the reply is right, and return its pairs."""
    with trio.move_on_after(HANGS_S):
        while True:
            _, end = await ask(node, line)
            if end.kind == "ok" and is_right(end.pairs):
                return end.pairs
            await trio.sleep(0.05)
    pytest.fail(f"node {node.id}: {line}: {end}\n{node.log_path.read_text()[-3000:]}")


async def health(node, *, reason="", **wanted):
    """Wait until HEALTH has these values, and a reason with these words."""
    return await until(node, "HEALTH", lambda said: wanted.items() <= said.items() and reason in str(said["reasons"]))


async def logged(node, words):
    with trio.fail_after(HANGS_S):
        while words not in node.log_path.read_text():  # noqa: ASYNC110 - another process writes the file
            await trio.sleep(0.05)


async def write(node, name, value="1"):
    await until(node, f"CONFIG SET client-metrics/{name} metrics={value} request={name} timeout=20000", lambda _: True)


async def has(node, name):
    return (await until(node, f"CONFIG GET client-metrics/{name}", lambda _: True))["count"] == 1


async def roles(cluster):
    """The leader and the two followers of a whole cluster."""
    await health(cluster.node(1), tolerates=1)
    leader = (await until(cluster.node(1), "STATUS", lambda said: said["leader"]))["leader"]
    return sorted(cluster.nodes.values(), key=lambda node: node.id != leader)


def set_fault(node, kind, value):
    bad_machine.set_fault(node.config_path, kind, value)


def name_voters(node, *voter_ids):
    """Edit `voters` in the file of a node."""
    cluster = node.config.cluster
    voters = tuple(voter for voter in cluster.voters if voter.id in voter_ids)
    node.config_path.write_text(format_config(attrs.evolve(node.config, cluster=attrs.evolve(cluster, voters=voters))))
