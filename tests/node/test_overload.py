"""Under any load a dead broker is fenced, and no living one: with a slow disk, a full queue, or after a suspension."""

import pytest

from tests.node.brokers import beat, fenced, finish_flushes, hold_flushes, register
from tests.node.cluster import Cluster, PendingReply, parse
from yakt.errors import RefusedError
from yakt.node.replica import deciding, driver
from yakt.node.replica.request_groups import WriteGroup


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
        assert "OVERLOADED" in leader.write("BROKER HEARTBEAT 1", "TOPIC DELETE t").text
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
    monkeypatch.setattr("yakt.controller.active.PIECE_RECORDS", 10)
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
    monkeypatch.setattr("yakt.controller.background.PIECE_PARTITIONS", 10)
    monkeypatch.setattr(deciding, "TURN_RECORDS", 5)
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


@pytest.mark.slow_variants
@pytest.mark.parametrize("partitions", [1200, 3000])
def test_a_dead_broker_is_fenced_although_new_topics_keep_giving_it_replicas(partitions: int) -> None:
    """Once it is fenced, there is no broker for the other topics. A small write is not held up meanwhile."""
    cluster = Cluster(size=1)
    leader = cluster.elect()
    register(cluster, leader, 1)
    leader.write("TOPIC CREATE old partitions=6000 replication=1")
    cluster.settle()
    cluster.run(1.9)
    cluster.time += 0.2
    leader.holds_flushes = True
    crowd = [leader.write(f"TOPIC CREATE t{number} partitions={partitions} replication=1") for number in range(30)]
    other = leader.write("CONFIG SET client-metrics/a metrics=1")
    finish_flushes(cluster)
    while not fenced(leader)[1]:
        cluster.run(0.01)
    created = [one for one in crowd if one.results is not None and one.text.startswith("OK")]
    assert 0 < len(created) * partitions < 15_000
    small_write = other.answer.pairs["offset"]
    assert small_write < leader.driver.loader.image.brokers.get(1).offset
    assert all(small_write < one.answer.pairs["offset"] for one in created[1:])


def test_small_writes_are_not_held_back_for_a_large_command_of_the_same_turn() -> None:
    cluster = Cluster(size=1)
    leader = cluster.elect()
    register(cluster, leader, 1)
    leader.write("TOPIC CREATE old partitions=9000 replication=1")
    cluster.run(1.9)
    cluster.time += 0.2
    leader.holds_flushes = True
    leader.write("CONFIG SET client-metrics/a metrics=1")
    for number in range(2):
        leader.write(f"TOPIC CREATE t{number} partitions=600 replication=1")
    before = leader.write("CONFIG SET client-metrics/b metrics=1")
    flush = leader.held.pop()
    flush.run()
    leader.driver.flushed(flush)
    after = leader.write("CONFIG SET client-metrics/c metrics=1")
    finish_flushes(cluster)
    cluster.run(0.1)
    assert after.answer.pairs["offset"] - before.answer.pairs["offset"] < 2000, "one slice of fencing comes between"


@pytest.mark.parametrize("obstacle", ["nothing", "a sync", "a large command"])
def test_a_heartbeat_without_permission_does_not_extend_the_session(monkeypatch: pytest.MonkeyPatch, obstacle) -> None:
    monkeypatch.setattr("yakt.controller.active.PIECE_RECORDS", 1)
    monkeypatch.setattr("yakt.controller.record_writer.PIECE_CHANGES", 1)
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1)
    active = leader.driver.loader.active
    if obstacle == "a sync":
        hold_flushes(cluster)
    if obstacle != "nothing":
        leader.write(f"TOPIC CREATE t partitions={1 if obstacle == 'a sync' else 100}")
    cluster.time += 0.2
    left_s = active.sessions.left_s(1, active.delta.brokers.get(1).epoch, leader.now())
    asking, refusal = PendingReply(), RefusedError("FORBIDDEN", "no")
    leader.driver.submit_writes(WriteGroup([parse("BROKER HEARTBEAT 1")], 1e9, asking.take, check=lambda _: refusal))
    leader.driver.end_turn()
    assert active.sessions.left_s(1, active.delta.brokers.get(1).epoch, leader.now()) == left_s
    finish_flushes(cluster)
    cluster.run(1)
    assert asking.results == [refusal]


def test_a_heartbeat_that_is_only_checked_does_not_extend_the_session() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1)
    for _ in range(3):
        asking = leader.write("BROKER HEARTBEAT 1 check=true")
        cluster.run(0.8)
        assert "check=true" in asking.text
    assert fenced(leader) == {1: True}


def test_a_write_does_not_wait_for_a_crowd_of_commands_of_another_kind(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1)
    monkeypatch.setattr(deciding, "TURN_RECORDS", 10)
    leader.holds_flushes = True
    crowd = [leader.write(f"TOPIC CREATE t{number} partitions=10") for number in range(100)]
    other, heartbeat = leader.write("CONFIG SET client-metrics/a metrics=1"), beat(leader, 1)
    cluster.settle()
    assert heartbeat.text.startswith("OK")
    finish_flushes(cluster)
    cluster.run(1)
    offsets = [one.answer.pairs["offset"] for one in crowd]
    assert offsets == sorted(offsets)
    assert other.answer.pairs["offset"] < offsets[3]


def test_commands_without_time_in_this_turn_are_decided_in_a_later_one() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    leader.driver.has_time_for_commands = lambda: False
    asking = leader.write("CONFIG SET client-metrics/a metrics=1")
    cluster.settle()
    assert asking.results is None
    assert leader.driver.deadline <= cluster.time
    leader.driver.has_time_for_commands = lambda: True
    cluster.run(0.01)
    assert asking.text.startswith("OK")


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("line", [None, "BROKER FENCE 1", "BROKER UNREGISTER 1", "BROKER HEARTBEAT 1 shutdown=true"])
@pytest.mark.parametrize("partitions", [200, 1500])
def test_a_broker_leaves_all_isrs_even_if_the_changes_exceed_one_batch(monkeypatch, line, partitions):
    cluster = Cluster()
    leader = cluster.elect()
    register(cluster, leader, 1)
    leader.write(*[f"BROKER REGISTER {number} host=h port=1 session=60000 alive=true" for number in (2, 3)])
    created = leader.write(f"TOPIC CREATE t partitions={partitions} replication=3")
    cluster.run(1, until=lambda: created.results is not None)
    monkeypatch.setattr("yakt.controller.record_writer.OPERATION_SIZE_MAX", 4000)
    monkeypatch.setattr("yakt.controller.record_writer.PART_SIZE_MAX", 2000)
    asking = None if line is None else leader.write(line)
    cluster.run(3)
    assert asking is None or asking.text.startswith("OK")
    assert not leader.driver.faults.count
    for node in cluster.up():
        assert not any(1 in row.isr for row in node.driver.loader.image.partitions.rows())
    assert len({node.driver.loader.image.hash for node in cluster.up()}) == 1


def test_commands_that_have_waited_long_are_not_decided_for_a_client_that_has_given_up() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    hold_flushes(cluster)
    leader.write("CONFIG SET client-metrics/first metrics=1")
    asked = {}
    for name, is_gone, wait_s in (("gone", True, 0), ("patient", False, 1.1), ("recent", True, 0)):
        asked[name], requests = PendingReply(), [parse(f"CONFIG SET client-metrics/{name} metrics=1")]
        leader.driver.submit_writes(WriteGroup(requests, 1e9, asked[name].take, has_given_up=lambda one=is_gone: one))
        cluster.run(wait_s)
    finish_flushes(cluster)
    cluster.run(0.1)
    assert [one.text[:3] for one in asked.values()] == ["ERR", "OK ", "OK "]
    assert "metrics" not in leader.read("CONFIG GET client-metrics/gone", confirm=False).text
