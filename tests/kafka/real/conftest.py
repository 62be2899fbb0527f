"""The cluster that most tests in this directory share."""

from collections.abc import Callable, Iterator
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.cluster import KafkaCluster, running_cluster
from tests.kafka.lab.releases import SHARED
from tests.kafka.lab.tools import Tools


def _keep_leaders(config):
    """The cluster lives until its periodic election, which would move leaders in the middle of a test."""
    return attrs.evolve(config, controller=attrs.evolve(config.controller, auto_leader_rebalance=False))


@pytest.fixture(scope="package")
def _cluster(kafka_tools: Callable[[str], Tools], tmp_path_factory: pytest.TempPathFactory) -> Iterator[KafkaCluster]:
    with running_cluster(SHARED, tmp_path_factory.mktemp("stage"), kafka_tools, _keep_leaders) as opened:
        yield opened


@pytest.fixture
def cluster(_cluster: KafkaCluster) -> KafkaCluster:
    """Three nodes, and brokers of three releases. All of them run when a test begins."""
    _cluster.restore()
    return _cluster


@pytest.fixture
def certs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where the certificates will be. That of the administrator is used by YAKt's clients in this test."""
    directory = tmp_path / "certs"
    for name, file in {"YAKT_CA": "ca.pem", "YAKT_CERT": "admin.pem", "YAKT_KEY": "admin.key"}.items():
        monkeypatch.setenv(name, str(directory / file))
    return directory
