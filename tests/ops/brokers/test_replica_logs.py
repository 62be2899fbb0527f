"""EXPLAIN asks simulated brokers for their logs. tests/kafka/real/test_best_replica.py has real ones."""

from functools import partial

import pytest

from tests.lab.broker.wire import WAIT_S
from tests.ops.reassign.clusters import node_of
from tests.support.diverged_logs import AUTHORIZER, DivergedLogs, elect_with_yakt
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]


@pytest.fixture
def cluster():
    with KafkaCluster(timeout=WAIT_S, config={**AUTHORIZER, "broker.session.timeout.ms": 600_000}) as cluster:
        yield cluster


@pytest.fixture
def logs(cluster):
    logs = DivergedLogs({one: cluster.address(one) for one in cluster.broker_ids}, cluster.kill, cluster.start)
    logs.create()
    return logs


def test_the_advised_election_keeps_the_acknowledged_records(cluster, logs):
    logs.check_permissions()
    logs.follow_advice(partial(elect_with_yakt, node_of(cluster)))
    assert "has offsets" not in logs.explain("diverged")


def test_a_replica_that_fails_or_hangs_is_unknown_and_not_empty(cluster, logs):
    cluster.fail(12, api="ListOffsets", error="KAFKA_STORAGE_ERROR")
    assert "What broker 12 has is unknown: ListOffsets has failed with KAFKA_STORAGE_ERROR" in logs.explain("diverged")
    cluster.pause(12)
    text = logs.explain("diverged")
    assert f"What broker 12 has is unknown: {cluster.address(12)} has not answered" in text
    assert text.index("12 and 13 may have records that the others lack") < text.index("--unclean")
