"""Brokers that have another name than CONTROLLER for the nodes' listener. test_moves.py moves such a cluster."""

from collections.abc import Callable
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.kafka.lab.tools import Tools
from yakt.config.settings import Config

pytestmark = [pytest.mark.processes, pytest.mark.slow]
NAME = "CONTROLPLANE-9090"


def named(config: Config) -> Config:
    return attrs.evolve(config, kafka=attrs.evolve(config.kafka, listener_name=NAME))


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_a_broker_finds_the_leader_once_the_log_names_the_voters(
    kafka_tools: Callable[[str], Tools], version: str, tmp_path: Path
) -> None:
    with running_cluster([version], tmp_path, kafka_tools, named, has_brokers_up=False) as cluster:
        broker = cluster.broker(11)
        protocols = f"PLAINTEXT:PLAINTEXT,{NAME}:PLAINTEXT"
        broker.more = {**broker.more, "controller.listener.names": NAME, "listener.security.protocol.map": protocols}
        cluster.start(11)
        cluster.ask("FEATURE SET kraft.version=1")
        cluster.kill(cluster.leader())
        cluster.tool("topics", "--create", "--topic", "clicks")  # the broker sends this on to the new leader
        cluster.tool("console-producer", "--topic", "clicks", stdin="one\ntwo\n")
        assert cluster.count("clicks") == 2
        assert cluster.tool("metadata-quorum", "describe", "--status").count(f'"{NAME}://127.0.0.1:') == 3
