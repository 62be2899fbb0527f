"""The commands that EXPLAIN suggests are run as they are printed, on simulated brokers."""

import re

import pytest

from tests.ops.reassign.clusters import node_of
from yakt.cli import main
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]


def follow_advice(cluster, broker_id):
    text = " ".join(row.pairs["text"] for row in cluster.client.ask("EXPLAIN", f"broker/{broker_id}").rows)
    commands = re.findall("`yakt ([^`]+)`", text)
    assert [main([*command.split(), "--server", node_of(cluster)]) for command in commands] == [0, 0]


def replicas_on(cluster, broker_id):
    return len(cluster.client.ask("PARTITION LIST", broker=broker_id).rows)


@pytest.mark.parametrize("is_unregistered", [False, True])
def test_a_new_broker_is_filled_and_a_lost_one_is_drained(tmp_path, monkeypatch, is_unregistered):
    monkeypatch.chdir(tmp_path)
    with KafkaCluster(3, timeout=120) as cluster:
        cluster.client.ask("TOPIC CREATE", "t", assignment=[[11, 12], [12, 11], [11, 12]])
        follow_advice(cluster, 13)
        assert [replicas_on(cluster, one) for one in (11, 12, 13)] == [2, 2, 2]
        cluster.kill(11)
        if is_unregistered:
            assert "yakt reassign plan FILE --drain 11" in cluster.client.ask("BROKER UNREGISTER", 11).warning
        follow_advice(cluster, 11)
        assert [replicas_on(cluster, one) for one in (11, 12, 13)] == [0, 3, 3]
