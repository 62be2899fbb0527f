"""When EXPLAIN suggests `yakt reassign`, and when it does not."""

import re

import pytest
from msgspec.structs import asdict, replace

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import register
from yakt.ids import Instant, Uuid
from yakt.metadata import commands as c
from yakt.metadata.features import CORDONED_LEVEL, METADATA_VERSION
from yakt.metadata.records import FeatureLevelRecord
from yakt.queries import explain

DRAIN = ["reassign plan drain.json --drain 1", "reassign apply drain.json --throttle 50MiB"]


def directory(broker_id):
    return Uuid(bytes([100 + broker_id]) * 16)


@pytest.fixture
def cluster():
    """Broker 3 is empty."""
    cluster = Cluster()
    for broker_id in (1, 2, 3):
        register(cluster, broker_id, (directory(broker_id),))
    cluster.topic("t", (1, 2), (2, 1), (1, 2))
    return cluster


def known(cluster):
    return explain.ExplainContext(
        settings=cluster.settings, sessions=None, now=Instant(cluster.now), leader="node 2", describe_offset=str
    )


def suggested(lines):
    return re.findall("`yakt ([^`]+)`", " ".join(lines))


def of_broker(cluster, broker_id, context=None):
    return explain.broker(cluster.image, context or known(cluster), broker_id)


@pytest.mark.parametrize("loss", [c.FenceBroker(1), c.UnregisterBroker(1)])
def test_a_broker_that_is_gone_and_has_replicas_can_be_drained(cluster, loss):
    assert not suggested(of_broker(cluster, 1))
    cluster.do(loss)
    assert suggested(of_broker(cluster, 1)) == DRAIN
    assert "disks" not in " ".join(of_broker(cluster, 1))
    cluster.do(c.FenceBroker(2))
    assert "cannot be copied, so keep the broker's disks" in " ".join(of_broker(cluster, 1))


def test_a_partition_of_an_unregistered_broker_leads_to_the_drain(cluster):
    cluster.do(c.UnregisterBroker(1))
    assert suggested(explain.partition(cluster.image, known(cluster), "t", 0)) == DRAIN


def test_a_cordoned_broker_can_be_drained_and_is_not_to_be_filled(cluster):
    cluster.write(FeatureLevelRecord(METADATA_VERSION, CORDONED_LEVEL))
    for broker_id in (1, 3):
        cluster.do(c.HeartbeatBroker(broker_id, cordoned=(directory(broker_id),)))
    assert suggested(of_broker(cluster, 1)) == DRAIN
    assert not suggested(of_broker(cluster, 3))


def test_an_empty_broker_can_be_filled_if_it_is_alive_and_there_is_enough_to_move(cluster):
    assert suggested(of_broker(cluster, 3))[0] == "reassign plan balance.json --balance"
    cluster.do(c.FenceBroker(3))
    assert not suggested(of_broker(cluster, 3))
    cluster.do(c.HeartbeatBroker(3))
    cluster.do(c.DeletePartition("t", 2))
    assert not suggested(of_broker(cluster, 3))


def test_the_past_is_not_repaired_and_a_reader_names_the_brokers(cluster):
    cluster.do(c.FenceBroker(1))
    assert not suggested(of_broker(cluster, 1, replace(known(cluster), at=cluster.image.end_offset)))
    outside = explain.OutsideContext(**asdict(known(cluster)))
    assert suggested(of_broker(cluster, 1, outside)) == [f"{line} --bootstrap-server BROKER" for line in DRAIN]


def test_brokers_without_a_process_are_not_drained():
    """`yakt reassign apply` talks to brokers, and nothing listens for one that was registered by hand."""
    cluster = Cluster()
    cluster.broker(1)
    cluster.topic("t", (1,))
    cluster.do(c.FenceBroker(1))
    assert not suggested(of_broker(cluster, 1))
