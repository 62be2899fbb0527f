"""The cluster that most tests in this directory share."""

from collections.abc import Callable, Iterator

import pytest

from tests.kafka.lab.cluster import KafkaCluster, running_cluster
from tests.kafka.lab.tools import Tools
from yakt.lab.dev.releases import TRIED


@pytest.fixture(scope="package")
def _cluster(kafka_tools: Callable[[str], Tools], tmp_path_factory: pytest.TempPathFactory) -> Iterator[KafkaCluster]:
    with running_cluster(TRIED, tmp_path_factory.mktemp("stage"), kafka_tools) as opened:
        yield opened


@pytest.fixture
def cluster(_cluster: KafkaCluster) -> KafkaCluster:
    """Three nodes, and brokers of 3.9.1, 4.1.1 and 4.3.1. All of them run when a test begins."""
    _cluster.restore()
    return _cluster
