"""Under any load a dead broker is fenced, and no living one: with a slow disk, a full queue, or after a suspension."""

import pytest

from tests.node.cluster import Cluster, Node, PendingReply
from yakt.node.replica import driver


def register(cluster: Cluster, leader: Node, *broker_ids: int) -> None:
    """Register live brokers with sessions of two seconds."""
    for broker_id in broker_ids:
        leader.write(f"BROKER REGISTER {broker_id} host=h port=9092 session=2000")
        leader.write(f"BROKER HEARTBEAT {broker_id}")
    cluster.settle()
    assert fenced(leader) == dict.fromkeys(broker_ids, False)


def beat(leader: Node, broker_id: int) -> PendingReply:
    return leader.write(f"BROKER HEARTBEAT {broker_id}")


def fenced(node: Node) -> dict[int, bool]:
    assert node.driver.loader.active is not None
    return {row.id: row.fenced for row in node.driver.loader.active.delta.brokers.rows()}


def hold_flushes(cluster: Cluster) -> None:
    """At all nodes: a leader whose disk alone is slow gives way."""
    for node in cluster.up():
        node.holds_flushes = True


def finish_flushes(cluster: Cluster) -> None:
    for node in cluster.up():
        node.holds_flushes = False
        for flush in node.held:
            flush.run()
            node.driver.flushed(flush)
        node.held.clear()


def test_brokers_that_send_heartbeats_are_not_fenced_while_the_disk_is_slow() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1, 2)
    hold_flushes(cluster)
    leader.write("CONFIG SET client-metrics/a metrics=1")
    asked = []
    for _ in range(10):
        cluster.run(1)
        assert leader.held, "the flush is still running, so nothing is decided"
        asked.append(beat(leader, 1))
    finish_flushes(cluster)
    cluster.run(0.5)
    assert asked[-1].text.startswith("OK")  # the first of them have timed out by now
    assert not fenced(leader)[1]
    cluster.run(1)  # now it is noticed that broker 2 was silent all that time
    assert fenced(leader) == {1: False, 2: True}


def test_a_heartbeat_that_is_refused_because_the_queue_is_full_extends_the_session(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1)
    hold_flushes(cluster)
    leader.write("CONFIG SET client-metrics/a metrics=1")
    monkeypatch.setattr(driver, "QUEUE_MAX", 3)
    for number in range(3):
        leader.write(f"CONFIG SET client-metrics/b{number} metrics=1")
    for _ in range(4):
        cluster.run(1)
        assert "OVERLOADED" in beat(leader, 1).text
    finish_flushes(cluster)
    cluster.run(1.5)
    assert fenced(leader) == {1: False}
    cluster.run(1)
    assert fenced(leader) == {1: True}


@pytest.mark.parametrize("stood_still_s", [3.0, 60.0])
def test_a_node_that_was_suspended_reads_heartbeats_before_it_fences_brokers(stood_still_s: float) -> None:
    cluster = Cluster(size=1)
    leader = cluster.elect()
    register(cluster, leader, 1, 2)
    cluster.run(1.0)
    cluster.time += stood_still_s  # SIGSTOP, swapping, or one long turn
    leader.driver.on_time()  # its timer is the first to run
    assert fenced(leader) == {1: False, 2: False}
    beat(leader, 1)  # then the sockets are read
    cluster.run(1.5)
    assert fenced(leader) == {1: False, 2: True}
    cluster.run(1.0)
    assert fenced(leader) == {1: True, 2: True}


def test_a_dead_broker_is_fenced_while_a_write_waits_behind_every_sync() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1, 2)
    leader.holds_flushes = True
    for number in range(220):
        leader.write(f"CONFIG SET client-metrics/a metrics={number}")
        beat(leader, 1)
        cluster.run(0.01)
        flush = leader.held.pop()
        flush.run()
        leader.driver.flushed(flush)
    assert fenced(leader) == {1: False, 2: True}


def test_a_dead_broker_is_fenced_between_large_commands(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.controller.active.SLICE_RECORDS", 10)
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1, 2)
    lines = ["TOPIC CREATE t partitions=30 replication=1", "TOPIC DELETE t"] * 100
    asking = leader.write(*lines, timeout=600)
    for _ in range(25):
        beat(leader, 1)
        cluster.time += 0.1
        for node in cluster.up():
            node.driver.on_time()
        cluster.settle()
    assert asking.results is None
    assert fenced(leader) == {1: False, 2: True}


def test_commands_are_decided_while_many_partitions_of_a_dead_broker_are_moved(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1)
    leader.write("TOPIC CREATE t partitions=500 replication=1")
    cluster.settle()
    monkeypatch.setattr("yakt.controller.background.SLICE", 10)
    monkeypatch.setattr(driver, "TURN_RECORDS", 5)
    assert leader.driver.loader.active is not None
    partitions = leader.driver.loader.image.partitions
    cluster.time += 1.99
    while all(row.leader == 1 for row in partitions.rows()):
        cluster.time += 0.01
        for node in cluster.up():
            node.driver.on_time()
        cluster.deliver()
    asking = leader.write("CONFIG SET client-metrics/a metrics=1")
    while asking.results is None:
        cluster.deliver()
    assert asking.text.startswith("OK")
    assert any(row.leader == 1 for row in partitions.rows())
