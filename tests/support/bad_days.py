"""Three real nodes on a machine that can be made to fail, and what tests ask of them."""

from contextlib import asynccontextmanager, contextmanager

import attrs

from tests.support import bad_machine
from tests.support.cluster import ask
from tests.support.polling import until
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, format_config


@asynccontextmanager
async def three_nodes(directory, change=lambda config: config, *, start=(1, 2, 3)):
    """If all three start, each has a log before the test begins: a majority can answer while the third is empty."""
    configs = [change(attrs.evolve(one, http=None, kafka=None)) for one in dev_configs(directory, nodes=3, base_port=0)]
    async with open_cluster(configs, directory, lambda line: None, command=bad_machine.command) as cluster:
        await start_nodes(cluster, *start)
        if len(start) == len(configs) and not configs[0].access.required:  # Otherwise HEALTH needs a login.
            await health(cluster.node(1), tolerates=1)
        yield cluster


async def start_nodes(cluster, *node_ids):
    for node_id in node_ids:
        cluster.start(node_id)
    if node_ids:
        await cluster.wait_serving(*node_ids)


async def ask_until(node, line, is_right):
    """Ask until the last line of the reply is right, and return its pairs."""
    _, end = await until(lambda: ask(node, line), lambda reply: reply[1].kind == "ok" and is_right(reply[1].pairs))
    return end.pairs


async def health(node, *, reason="", **wanted):
    """Wait until HEALTH has these values, and a reason with these words."""
    return await ask_until(
        node, "HEALTH", lambda said: wanted.items() <= said.items() and reason in str(said["reasons"])
    )


async def logged(node, words):
    """Wait for a line of the node's own log that contains `words`, and return the last such line."""
    text = await until(node.log_path.read_text, lambda text: words in text)
    return [line for line in text.splitlines() if words in line][-1]


async def write(node, name, value="1"):
    await ask_until(
        node, f"CONFIG SET client-metrics/{name} metrics={value} request={name} timeout=20000", lambda _: True
    )


async def has(node, name):
    return (await ask_until(node, f"CONFIG GET client-metrics/{name}", lambda _: True))["count"] == 1


async def roles(cluster):
    """The leader and the two followers of a whole cluster."""
    await health(cluster.node(1), tolerates=1)
    leader = (await ask_until(cluster.node(1), "STATUS", lambda said: said["leader"]))["leader"]
    return sorted(cluster.nodes.values(), key=lambda node: node.id != leader)


def set_fault(node, kind, value):
    bad_machine.set_fault(node.config_path, kind, value)


@contextmanager
def unseen_by(*nodes):
    """Pause the nodes while the test changes their files in several steps. They check those files periodically, and
    would otherwise sometimes report or repair a half-done change."""
    for node in nodes:
        node.pause()
    try:
        yield
    finally:
        for node in nodes:
            node.resume()


def name_voters(node, *voter_ids):
    """Edit `voters` in the file of a node."""
    cluster = node.config.cluster
    voters = tuple(voter for voter in cluster.voters if voter.id in voter_ids)
    node.config_path.write_text(format_config(attrs.evolve(node.config, cluster=attrs.evolve(cluster, voters=voters))))
