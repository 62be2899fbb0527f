"""Every test in this directory runs on simulated brokers and on those of Kafka 4.3.1."""

from collections.abc import Iterator

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.lab.broker.stage import BROKERS, RealStage, SimulatedStage, Stage
from tests.lab.broker.wire import WAIT_S
from yakt.config.settings import Config
from yakt.testing import KafkaCluster

VERSION = "4.3.1"


def _configure(config: Config) -> Config:
    """Leaders stay where the tests put them, and a slow JVM does not lose its session."""
    controller = attrs.evolve(
        config.controller, auto_leader_rebalance=False, broker_session_timeout_ms=30_000, default_replication=3
    )
    return attrs.evolve(config, controller=controller)


@pytest.fixture(scope="package", params=["simulated", pytest.param("real", marks=pytest.mark.external)])
def stage(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    """Three brokers. A test that ends some of them starts them again."""
    if request.param == "simulated":
        with KafkaCluster(timeout=WAIT_S) as cluster:
            yield SimulatedStage(cluster)
        return
    tools, directory = request.getfixturevalue("kafka_tools"), tmp_path_factory.mktemp("real")
    with running_cluster([VERSION] * len(BROKERS), directory, tools, _configure, has_brokers_up=False) as real:
        for broker_id in BROKERS:
            real.broker(broker_id).more = {"broker.session.timeout.ms": "30000"}
            real.broker(broker_id).log_dirs = 1
        real.start(*BROKERS)
        real.ask("FEATURE SET metadata.version=30 eligible.leader.replicas.version=1")
        yield RealStage(real)
