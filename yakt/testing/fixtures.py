"""The pytest plugin. Where YAKt is installed, pytest finds it by itself."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from yakt.testing.cluster import KafkaCluster


@pytest.fixture
def kafka_cluster() -> Iterator["KafkaCluster"]:
    """A new cluster of the simulated Kafka brokers 11, 12 and 13; see `yakt.testing.KafkaCluster`."""
    from yakt.testing.cluster import KafkaCluster

    with KafkaCluster() as cluster:
        yield cluster
