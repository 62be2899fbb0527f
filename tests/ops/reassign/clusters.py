"""How the tests of this package name a cluster."""

import argparse
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.loopback import refusing_address
from yakt.ops.brokers.cluster_arguments import add_cluster_arguments
from yakt.testing import KafkaCluster


def arguments(*words: object) -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    add_cluster_arguments(parser)
    return parser.parse_args([str(word) for word in words])


def node_of(cluster: KafkaCluster) -> str:
    """The line port of a node."""
    return str(cluster.client._routing.servers[0])


@contextmanager
def closed_port() -> Iterator[str]:
    """An address at which nothing listens."""
    with refusing_address() as held:
        yield str(held)
