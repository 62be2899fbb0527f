"""EXPLAIN of a partition whose followers are alive, but may be unable to reach their leader."""

import pytest

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import A, B, D, isr_change, partition, register
from yakt.ids import Instant
from yakt.image.access import AccessRules
from yakt.metadata import commands as c
from yakt.queries import explain
from yakt.queries.explain import ExplainContext


def lines_of(cluster, **viewer):
    context = ExplainContext(
        settings=cluster.settings,
        sessions=cluster.active.sessions,
        now=Instant(cluster.now),
        leader="node 2 (h:7102)",
        describe_offset=lambda offset: "at some offset",
        **viewer,
    )
    return "\n".join(explain.partition(cluster.image, context, "t", 0))


def shrink_isr(cluster):
    epoch = cluster.image.brokers.get(1).epoch
    cluster.do(c.AlterPartitions(1, epoch, (isr_change(partition(cluster), 1),)))


@pytest.fixture
def cluster():
    made = Cluster()
    for broker_id, directory in enumerate((A, B, D), 1):
        register(made, broker_id, (directory,))
    made.topic("t", (1, 2, 3))
    return made


@pytest.mark.parametrize("are_in_sync_elsewhere", [False, True])
def test_followers_that_do_not_catch_up_lead_to_the_leaders_listeners(cluster, are_in_sync_elsewhere):
    if are_in_sync_elsewhere:
        cluster.topic("other", (2, 3))
    assert "inter.broker.listener.name" not in lines_of(cluster)

    shrink_isr(cluster)
    lines = lines_of(cluster)
    assert ("may be cut off" in lines) == are_in_sync_elsewhere
    assert "The leader advertises PLAINTEXT://h:9092,TLS://h:9093." in lines
    assert "inter.broker.listener.name" in lines
    assert "advertised.listeners in the file of broker 1," in lines


def test_followers_that_are_fenced_are_no_reason_to_doubt_the_leaders_listeners(cluster):
    for follower in 2, 3:
        cluster.do(c.FenceBroker(follower))
    assert "inter.broker.listener.name" not in lines_of(cluster)


def test_a_viewer_who_may_not_see_brokers_is_not_shown_their_listeners(cluster):
    shrink_isr(cluster)
    viewer = AccessRules(frozenset()).viewer(lambda: cluster.image, "User:ann", "127.0.0.1:1")
    lines = lines_of(cluster, viewer=viewer)
    assert "after it has caught up" in lines
    assert "h:9093" not in lines
