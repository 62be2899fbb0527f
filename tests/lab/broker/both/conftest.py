"""Every test in this directory runs on simulated brokers and on those of Kafka 4.3.1."""

import uuid
from collections.abc import Iterator
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.lab.broker.stage import BROKERS, RealStage, SimulatedStage, Stage
from tests.lab.broker.wire import WAIT_S, Wire
from tests.support.go import build_go
from yakt.config.settings import Config
from yakt.testing import KafkaCluster

VERSION = "4.3.1"
SETTINGS = {
    "auto.leader.rebalance.enable": "false",  # The cluster may live until its periodic election.
    "broker.session.timeout.ms": "30000",
    "group.consumer.heartbeat.interval.ms": "500",
    "group.consumer.min.heartbeat.interval.ms": "500",
    "group.consumer.session.timeout.ms": "10000",
    "group.consumer.min.session.timeout.ms": "10000",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "200",
}
CLEANING = {
    "log.cleaner.backoff.ms": "100",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "200",
    "log.retention.ms": "-1",
}
REAL = pytest.param("real", marks=[pytest.mark.external, pytest.mark.before_release])
"""CI uses only the simulated brokers. The same tests on real ones check the expectations, not YAKt."""
ONLY_REAL = {
    "group.consumer.assignment.interval.ms": "0",
    "log.initial.task.delay.ms": "10000",  # Kafka's retention task fails if it begins before the log cleaner exists.
}


def _configure(config: Config) -> Config:
    """Leaders stay where the tests put them, and a slow JVM does not lose its session."""
    controller = attrs.evolve(
        config.controller, auto_leader_rebalance=False, broker_session_timeout_ms=30_000, default_replication=3
    )
    return attrs.evolve(config, controller=controller)


@pytest.fixture(scope="package", params=["simulated", REAL])
def stage(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    """Three brokers. A test that ends some of them starts them again."""
    if request.param == "simulated":
        with KafkaCluster(timeout=WAIT_S, config=SETTINGS) as cluster:
            yield SimulatedStage(cluster)
        return
    tools, directory = request.getfixturevalue("kafka_tools"), tmp_path_factory.mktemp("real")
    with running_cluster([VERSION] * len(BROKERS), directory, tools, _configure, has_brokers_up=False) as real:
        for broker_id in BROKERS:
            real.broker(broker_id).more = SETTINGS | CLEANING | ONLY_REAL
            real.broker(broker_id).log_dirs = 1
        real.start(*BROKERS)
        real.store_min_isr()
        real.ask(
            "FEATURE SET metadata.version=30 eligible.leader.replicas.version=1 group.version=1 transaction.version=1"
        )
        yield RealStage(real)


@pytest.fixture(scope="module")
def strict(stage: Stage) -> Iterator[Stage]:
    """The real brokers, or simulated ones with `strict=True`. Both clean their logs several times a second."""
    if isinstance(stage, RealStage):
        yield stage
        return
    with KafkaCluster(timeout=WAIT_S, config=SETTINGS | CLEANING, strict=True) as cluster:
        yield SimulatedStage(cluster)


@pytest.fixture
def topic(stage: Stage) -> str:
    """A new topic, which broker 11 leads."""
    name = f"t-{uuid.uuid4()}"
    stage.create_topics([name], configs="config.max.message.bytes=2000 config.retention.ms=-1")
    return name


@pytest.fixture
def leader(stage: Stage) -> Iterator[Wire]:
    with stage.wire(11) as wire:
        yield wire


@pytest.fixture(scope="session")
def franz(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The program in ../franz."""
    return build_go(Path(__file__).parents[1] / "franz", tmp_path_factory.mktemp("franz") / "franz")
