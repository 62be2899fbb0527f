"""Unusual ways to commit and to read the offsets of groups."""

import pytest

from tests.lab.broker.wire import WAIT_S, Wire
from yakt.ids import ZERO_UUID
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker import apis
from yakt.lab.broker.messages import offsets
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture(scope="module")
def cluster():
    with KafkaCluster(1, topics=["orders"], timeout=WAIT_S) as cluster:
        yield cluster


@pytest.fixture
def wire(cluster):
    with Wire(cluster.address(cluster.coordinator("g"))) as wire:
        yield wire


@pytest.mark.parametrize(("version", "error"), [(9, E.UNKNOWN_TOPIC_OR_PARTITION), (10, E.UNKNOWN_TOPIC_ID)])
def test_a_commit_that_names_no_topic_gets_the_error_of_its_version(wire, version, error):
    topic = offsets.OffsetCommitRequestTopic("", ZERO_UUID, (offsets.OffsetCommitRequestPartition(0, 1, -1, ""),))
    response = wire.ask(apis.OFFSET_COMMIT, offsets.OffsetCommitRequest("g", -1, "", topics=(topic,)), version)
    assert response.topics[0].partitions[0].error_code == error


def test_the_brokers_log_once_that_a_reader_of_the_offsets_topic_gets_no_commits(cluster, wire):
    assert wire.commit("g", "orders", 1) == wire.fetch("orders").error_code == 0
    assert "a client reads" not in cluster.logs()
    for _ in range(2):
        assert wire.values("__consumer_offsets") == []
    assert cluster.logs().count("a client reads __consumer_offsets") == 1
