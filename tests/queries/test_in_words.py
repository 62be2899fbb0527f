"""Changes in plain English."""

from typing import Any

import pytest

from tests.controller.cluster import Cluster
from yakt.image.describe import describe_event
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.entities import Entity
from yakt.queries.in_words import in_words


@pytest.fixture
def cluster() -> Cluster:
    made = Cluster()
    for broker_id in (1, 2, 3):
        made.broker(broker_id)
    made.topic("orders", [3, 1, 2])
    made.told.clear()
    return made


def said(cluster: Cluster, command: c.Command) -> list[str]:
    cluster.told.clear()
    cluster.do(command)
    return [in_words(change) for change in cluster.told]


TOPIC = Entity("topic", "orders")


@pytest.mark.parametrize(
    ("command", "words"),
    [
        (c.FenceBroker(3), ["orders:0 is now led by broker 1 (broker 3 is fenced)", "broker 3 was fenced"]),
        (c.FenceBroker(2), ["broker 2, fenced, left the in-sync replicas of orders:0", "broker 2 was fenced"]),
        (
            c.HeartbeatBroker(3, shutdown=True),
            ["broker 3 is shutting down", "orders:0 is now led by broker 1 (broker 3 is shutting down)"],
        ),
        (
            c.UnregisterBroker(3),
            ["orders:0 is now led by broker 1 (broker 3 is unregistered)", "broker 3 was unregistered"],
        ),
        (c.RegisterBroker(7, "h", 1), ["broker 7 registered at h:1, and is fenced until its first heartbeat"]),
        (c.ChangeBroker(1, host="x", rack="r"), ["broker 1 is now at x:9092, in rack r"]),
        (c.DeleteTopic("orders"), ["topic orders was deleted"]),
        (
            c.CreateTopic("t", assignment=((1, 2), (2, 3))),
            [
                "topic t was created",
                "t:0 was created on brokers 1 and 2, led by broker 1",
                "t:1 was created on brokers 2 and 3, led by broker 2",
            ],
        ),
        (c.SetConfigs(TOPIC, (("retention.ms", "5"),)), ["retention.ms of topic/orders is now 5"]),
        (c.SetConfigs(Entity("broker", ""), (("log.roll.ms", "5"),)), ["log.roll.ms of all brokers is now 5"]),
    ],
)
def test_commands(cluster: Cluster, command: c.Command, words: list[str]) -> None:
    assert said(cluster, command) == words


def test_the_last_replica_gone_and_back(cluster: Cluster) -> None:
    for broker_id in (1, 2):
        cluster.do(c.FenceBroker(broker_id))
    assert said(cluster, c.FenceBroker(3)) == ["orders:0 has no leader (broker 3 is fenced)", "broker 3 was fenced"]
    assert said(cluster, c.HeartbeatBroker(3)) == ["broker 3 is alive", "orders:0 is now led by broker 3"]


def test_configs_go_back_to_their_default(cluster: Cluster) -> None:
    cluster.do(c.SetConfigs(TOPIC, (("retention.ms", "5"),)))
    assert said(cluster, c.DeleteConfigs(TOPIC, ("retention.ms",))) == [
        "retention.ms of topic/orders has its default value again"
    ]


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (
            {"replicas": (1, 2, 7, 3), "removing_replicas": (3,), "adding_replicas": (7,)},
            "is moving to brokers 1, 2 and 7",
        ),
        ({"leader": 1}, "is now led by broker 1"),
        ({"leader": 3}, "is now at leader epoch 1"),
        ({}, "is now at partition epoch 1, with the same leader and ISR"),
        ({"isr": (2,), "leader": 2}, "is now led by broker 2"),
    ],
)
def test_partition_changes(cluster: Cluster, change: dict[str, Any], words: str) -> None:
    topic = cluster.image.topics.get("orders")
    assert topic is not None
    record = r.PartitionChangeRecord(0, topic.id, **change)
    changes = cluster.image.replay(cluster.image.end_offset, 1, 0, [record])
    (told,) = [change for change in changes if not change.implied]
    assert in_words(told) == f"orders:0 {words}"


def test_a_replica_that_was_moved_away_is_not_described_as_lagging(cluster: Cluster) -> None:
    assert said(cluster, c.ReassignPartition("orders", 0, (3, 1))) == ["orders:0 is now on brokers 3 and 1"]


def test_events_say_where_a_reassignment_starts_and_ends(cluster: Cluster) -> None:
    cluster.broker(4)
    cluster.told.clear()
    cluster.do(c.ReassignPartition("orders", 0, (3, 1, 2, 4)))
    cluster.do(c.FenceBroker(2))
    cluster.do(c.ReassignPartition("orders", 0, (3, 1)))
    changes = [change for change in cluster.told if change.kind == "partition"]
    assert [describe_event(change).get("reassigned") for change in changes] == [True, None, True]


def test_rows_of_events(cluster: Cluster) -> None:
    cluster.do(c.FenceBroker(3))
    partition, broker = cluster.told
    assert describe_event(partition) == {
        "topic": "orders",
        "partition": 0,
        "leader": 1,
        "leader_epoch": 1,
        "partition_epoch": 1,
        "replicas": (3, 1, 2),
        "isr": (1, 2),
        "adding": (),
        "removing": (),
    }
    assert (partition.name, broker.name) == ("orders:0", "3")
    cluster.told.clear()
    cluster.do(c.SetConfigs(TOPIC, (("retention.ms", "5"),)))
    cluster.do(c.DeleteConfigs(TOPIC, ("retention.ms",)))
    topic_id = cluster.do(c.DeleteTopic("orders"))["id"]
    assert [describe_event(change) for change in cluster.told] == [
        {"entity": "topic/orders", "key": "retention.ms", "value": "5"},
        {"entity": "topic/orders", "key": "retention.ms", "deleted": True},
        {"name": "orders", "id": topic_id, "deleted": True},
    ]
    assert [change.name for change in cluster.told] == ["topic/orders", "topic/orders", "orders"]
