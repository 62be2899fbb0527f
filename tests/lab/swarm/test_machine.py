"""A swarm on the real controller: its brokers start, crash, lag, flap, get other replicas, and leave."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.controller.cluster import Cluster
from tests.lab.swarm.fake import SimulatedSwarm
from yakt.lab.swarm.machine import LeaveOrdered, Stage
from yakt.metadata import commands as c
from yakt.metadata.records import NoOpRecord


def ready(**changes: object) -> SimulatedSwarm:
    swarm = SimulatedSwarm(**changes)  # type: ignore[arg-type]
    swarm.until(Stage.READY)
    return swarm


def test_brokers_and_topics_are_created_and_removed() -> None:
    swarm = ready()
    image = swarm.cluster.image
    assert swarm.fenced() == set()
    assert sorted(row.id for row in image.brokers.rows()) == list(range(1001, 1007))
    assert sorted((row.topic, row.partition) for row in swarm.partitions()) == [
        (topic, partition) for topic in ("t-1", "t-2") for partition in range(4)
    ]
    for row in swarm.partitions():
        racks = [image.brokers.get(replica).rack for replica in row.replicas]  # type: ignore[union-attr]
        assert sorted(racks) == ["r1", "r2", "r3"]
        assert row.isr == row.replicas
    swarm.step(LeaveOrdered())
    swarm.until(Stage.GONE)
    assert swarm.told[-1].text == "all topics and brokers are removed"
    assert list(image.brokers.rows()) == []
    assert swarm.partitions() == []


def test_a_reassignment_whose_event_was_missed_is_completed() -> None:
    swarm = ready()
    row = swarm.partitions()[0]
    added = next(number for number in swarm.machine.brokers if number not in row.replicas)
    swarm.cluster.do(c.ReassignPartition(row.topic, row.partition, (*row.replicas, added)))
    swarm.miss_changes()
    swarm.run(10)
    assert swarm.shrunk() == []


def test_heartbeats_keep_sessions_alive_and_write_nothing() -> None:
    swarm = ready()
    written, since = len(swarm.cluster.committed), swarm.cluster.now
    swarm.run(60)
    assert {type(record) for _, record in swarm.cluster.committed[written:]} <= {NoOpRecord}  # hashes of the image
    assert 6 * 29 <= swarm.reason("BROKER HEARTBEAT", since) <= 6 * 31


def test_a_killed_broker_is_fenced_and_catches_up_after_its_start() -> None:
    swarm = ready()
    swarm.order("kill 3 1005")
    swarm.run(8)
    assert swarm.fenced() == set()  # their sessions have not timed out
    swarm.run(4)
    assert swarm.fenced() == {1003, 1005}
    assert swarm.shrunk()
    epoch = swarm.machine.brokers[1004].epoch
    swarm.order("start 3 5")
    swarm.run(10)
    assert swarm.fenced() == set()
    assert swarm.shrunk() == []
    assert swarm.machine.brokers[1003].epoch > epoch  # another incarnation
    assert swarm.machine.brokers[1004].epoch == epoch


def test_a_broker_started_at_once_waits_until_its_last_session_times_out() -> None:
    swarm = ready()
    swarm.order("kill 3")
    swarm.order("start 3")
    swarm.run(1)
    assert swarm.machine.brokers[1003].state == "registering"
    assert "DUPLICATE_BROKER" in swarm.machine.brokers[1003].reason
    swarm.run(10)
    assert swarm.machine.brokers[1003].state == "running"


def test_a_request_due_while_sessions_time_out_is_sent() -> None:
    """A request that became due in the step of another event was not sent."""
    swarm = ready()
    swarm.order("stop all")
    swarm.order("start all")
    swarm.run(20)
    assert swarm.fenced() == set()


def test_a_lagging_broker_leaves_the_isrs_but_still_leads() -> None:
    swarm = ready()
    led = [row for row in swarm.partitions() if row.leader == 1002]
    assert led
    swarm.order("lag 2")
    swarm.run(5)
    assert swarm.fenced() == set()
    for row in swarm.partitions():
        assert (1002 in row.isr) is (row.leader == 1002), row
    assert [row.key for row in swarm.partitions() if row.leader == 1002] == [row.key for row in led]
    swarm.order("start 2")
    swarm.run(5)
    assert swarm.shrunk() == []


def test_an_order_with_a_duration_ends_by_itself() -> None:
    swarm = ready()
    swarm.order("lag 2 for=6")
    swarm.run(5)
    assert swarm.machine.brokers[1002].state == "lagging"
    swarm.order("kill 4 for=20")
    swarm.run(19)
    assert swarm.fenced() == {1004}
    swarm.run(10)
    assert swarm.fenced() == set()
    assert swarm.shrunk() == []


def test_a_flapping_broker_is_fenced_and_unfenced_repeatedly() -> None:
    swarm = ready()
    epoch = swarm.machine.brokers[1001].epoch
    swarm.order("flap 1")
    swarm.run(120)
    told = [tell.kind for tell in swarm.told if tell.pairs.get("ids") == [1001]]
    assert told[:4] == ["fenced", "unfenced", "fenced", "unfenced"]
    assert swarm.machine.brokers[1001].epoch == epoch  # it was never registered again
    swarm.order("start 1")
    swarm.run(10)
    assert swarm.fenced() == set()
    assert swarm.shrunk() == []


def test_a_stopped_broker_hands_over_its_partitions_first() -> None:
    swarm = ready()
    swarm.order("stop 2")
    swarm.run(2)
    assert swarm.machine.brokers[1002].state == "down"
    assert swarm.fenced() == {1002}
    assert not [row for row in swarm.partitions() if row.leader in (1002, -1)]
    swarm.order("start 2")  # after a controlled shutdown there is no session to time out
    swarm.run(5)
    assert swarm.shrunk() == []


def test_new_replicas_of_a_reassignment_catch_up() -> None:
    swarm = ready(replication=2, racks=1)
    (row, *_) = swarm.partitions()
    others = [number for number in swarm.settings.ids if number not in row.replicas][:2]
    swarm.cluster.do(c.ReassignPartition(row.topic, row.partition, tuple(others)))
    swarm.run(8)
    now = next(found for found in swarm.partitions() if found.key == row.key)
    assert sorted(now.isr) == sorted(now.replicas) == others
    assert (now.adding, now.removing) == ((), ())


def test_a_broker_unregistered_by_somebody_else_is_down() -> None:
    swarm = ready()
    swarm.cluster.do(c.UnregisterBroker(1004))
    swarm.run(3)
    broker = swarm.machine.brokers[1004]
    assert broker.state == "down"
    assert "UNKNOWN_BROKER" in broker.reason
    swarm.order("start 4")
    swarm.run(3)
    assert broker.state == "running"


def test_a_broker_whose_id_another_process_registers_is_down() -> None:
    swarm = ready()
    swarm.order("flap 4")
    while not swarm.machine.brokers[1004].is_silent:
        swarm.run(0.5)
    swarm.cluster.wait(9.5)
    swarm.cluster.broker(1004, incarnation=bytes(range(16)), session_ms=3_600_000)
    swarm.run(20)
    assert "STALE_BROKER_EPOCH" in swarm.machine.brokers[1004].reason
    assert swarm.fenced() == set()


def test_topics_of_an_earlier_swarm_are_taken_over() -> None:
    first = ready()
    first.cluster.wait(30)  # the first swarm was killed: all its brokers are fenced
    second = SimulatedSwarm(cluster=first.cluster)
    second.until(Stage.READY)
    second.run(10)
    assert second.fenced() == set()
    assert second.shrunk() == []
    assert second.machine.topics.failure == ""


def leave(swarm: SimulatedSwarm) -> list[str]:
    """The topics that are left when the swarm is gone."""
    swarm.step(LeaveOrdered())
    swarm.until(Stage.GONE)
    return sorted(row.name for row in swarm.cluster.image.topics.rows())


@pytest.mark.parametrize("partitions", [0, 1, 1000])
@pytest.mark.parametrize("stage", [Stage.STARTING, Stage.READY])
def test_a_swarm_neither_enlarges_nor_deletes_a_topic_of_somebody_else(stage: Stage, partitions: int) -> None:
    cluster = Cluster()
    cluster.broker(11)
    cluster.do(c.CreateTopic("t-2", partitions=partitions))
    swarm = SimulatedSwarm(cluster=cluster, partitions=1003)
    swarm.until(stage)
    if stage is Stage.READY:
        assert "the topic t-2 exists" in swarm.machine.topics.failure
    assert leave(swarm) == ["t-2"]
    assert cluster.image.topics.get("t-2").partitions == partitions  # type: ignore[union-attr]


def test_a_swarm_does_not_delete_a_topic_that_has_replaced_its_own() -> None:
    swarm = ready()
    swarm.cluster.do(c.DeleteTopic("t-1"))
    swarm.cluster.do(c.CreateTopic("t-1", replication=3))
    swarm.run(1)
    assert leave(swarm) == ["t-1"]


def test_a_swarm_deletes_its_topic_although_that_has_moved_to_other_brokers() -> None:
    swarm = ready()
    swarm.cluster.broker(11)
    swarm.cluster.do(c.ReassignPartition("t-1", 0, (11,)))
    assert leave(swarm) == []


def test_a_swarm_deletes_its_topics_although_the_answers_to_their_creation_were_lost() -> None:
    swarm = SimulatedSwarm(loses=lambda request: request.line.startswith("TOPIC CREATE"))
    while not swarm.partitions():
        swarm.run(0.1)
    assert leave(swarm) == []


def test_a_topic_with_more_partitions_than_one_line_holds() -> None:
    swarm = ready(topics=1, partitions=1030)
    assert [row.partition for row in swarm.partitions()] == list(range(1030))
    assert swarm.reason("PARTITION CREATE") == 30


def test_the_same_seed_gives_the_same_run() -> None:
    def lines(seed: str) -> list[tuple[float, str]]:
        swarm = SimulatedSwarm(seed, chaos_s=2.0)
        swarm.until(Stage.READY)
        swarm.run(60)
        return swarm.lines

    assert lines("7") == lines("7")
    assert lines("7") != lines("8")


@pytest.mark.slow
def test_chaos_affects_at_most_a_third_of_the_brokers() -> None:
    swarm = ready(brokers=9, chaos_s=1.0)
    kinds = set()
    for _ in range(300):
        swarm.run(1)
        assert sum(broker.is_in_sync for broker in swarm.machine.brokers.values()) >= 3
        kinds |= {str(tell.pairs["deed"]) for tell in swarm.told if tell.kind == "chaos"}
    assert kinds == {"kill", "lag", "flap"}


@pytest.mark.slow
@settings(max_examples=30)
@given(
    seed=st.integers(0, 999),
    loss=st.sampled_from((0.0, 0.2)),
    orders=st.lists(
        st.tuples(
            st.sampled_from(("kill", "start", "stop", "lag", "flap")),
            st.sampled_from(("1", "2-4", "any=2", "rack=r2", "all")),
            st.sampled_from(("", " for=4", " for=15")),
            st.sampled_from((0.0, 0.7, 3.0, 14.0)),
        ),
        max_size=8,
    ),
)
def test_a_swarm_recovers_from_any_orders_and_lost_results(
    seed: int, loss: float, orders: list[tuple[str, str, str, float]]
) -> None:
    chance = random.Random(seed)
    swarm = SimulatedSwarm(str(seed), loses=lambda _: chance.random() < loss)
    for action, who, for_s, pause in orders:
        swarm.order(f"{action} {who}{for_s}")
        swarm.run(pause)
    swarm.order("start all")
    swarm.until(Stage.READY, 120)
    swarm.order("start all")
    swarm.run(60)
    assert swarm.fenced() == set()
    assert {broker.state for broker in swarm.machine.brokers.values()} == {"running"}
    assert swarm.shrunk() == []
    assert len(swarm.partitions()) == 8
    swarm.step(LeaveOrdered())
    swarm.until(Stage.GONE)
    assert list(swarm.cluster.image.brokers.rows()) == []
    assert swarm.partitions() == []


@pytest.mark.parametrize("who", ["all", "1-2"])
def test_brokers_that_are_down_are_unregistered_too(who: str) -> None:
    swarm = ready()
    swarm.order(f"kill {who}")
    swarm.step(LeaveOrdered())
    swarm.until(Stage.GONE)
    assert list(swarm.cluster.image.brokers.rows()) == []


def test_a_swarm_ends_if_its_cluster_does_not_answer() -> None:
    swarm = ready()
    swarm.loses = lambda _: True
    swarm.cluster = Cluster()  # the swarm does not reach the first cluster any more
    swarm.step(LeaveOrdered())
    swarm.run(16)
    assert swarm.machine.stage is Stage.GONE
    assert swarm.told[-1].kind == "gone"
    assert swarm.told[-1].pairs["ids"]


def test_a_broker_that_is_stopped_for_some_seconds_comes_back() -> None:
    swarm = ready()
    swarm.order("stop 2 for=5")
    swarm.run(4)
    assert swarm.fenced() == {1002}
    swarm.run(6)
    assert swarm.fenced() == set()
