"""Restores the nodes of a cluster that has real brokers."""

import shutil
from pathlib import Path

from tests.kafka.lab.cluster import KafkaCluster
from yakt import cli
from yakt.lab.dev.configs import format_config

NODES, BROKERS = (1, 2, 3), (11, 12)


def restore(
    cluster: KafkaCluster, words: list[str], directory: Path, node_id: int = 1, way: str = "--one-node"
) -> None:
    """Empty the directories of all nodes, which are down, restore one of them, and start all."""
    for node in cluster.processes.nodes.values():
        shutil.rmtree(node.config.node.data)
    config = directory / f"node{node_id}.toml"
    config.write_text(format_config(cluster.processes.node(node_id).config))
    assert cli.main(["snapshot", "restore", *words, "--config", str(config), way]) == 0
    cluster.start(*NODES)
