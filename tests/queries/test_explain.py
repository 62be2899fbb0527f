"""EXPLAIN of partitions and brokers: what a person reads, and that what it says to type helps."""

import re

import pytest
from msgspec.structs import asdict

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import FOREVER_MS, A, B, isr_change, partition, register
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.line import grammar
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.metadata.records import NO_LEADER, FeatureLevelRecord, PartitionChangeRecord
from yakt.metadata.request import Request
from yakt.queries import explain
from yakt.queries.explain import ExplainContext, OutsideContext, duration
from yakt.queries.isr_history import IsrHistory


def known(cluster: Cluster, *, leads: bool = True) -> ExplainContext:
    return ExplainContext(
        settings=cluster.settings,
        sessions=cluster.active.sessions if leads else None,
        now=Instant(cluster.now),
        leader="node 2 (h:7102)",
        describe_offset=lambda offset: "at some offset",
        isr_history=isr_history(cluster),
    )


def isr_history(cluster: Cluster) -> IsrHistory | None:
    if cluster.image.topics.get("t") is None:
        return None
    history = IsrHistory(partition(cluster).key)
    for change in cluster.told:
        history.take(change, 0)
    return history


def of_partition(cluster: Cluster, topic: str = "t", number: int = 0) -> list[str]:
    return explain.partition(cluster.image, known(cluster), topic, number)


def of_broker(cluster: Cluster, broker_id: int, *, leads: bool = True) -> list[str]:
    return explain.broker(cluster.image, known(cluster, leads=leads), broker_id)


def type_all(cluster: Cluster, lines: list[str]) -> None:
    """Do what the lines say to type, as far as it writes."""
    for line in lines:
        if line.startswith("Type: "):
            parsed = grammar.parse(line.removeprefix("Type: ").encode())
            assert parsed is not None
            assert isinstance(parsed.request, Request), parsed.request
            if isinstance(parsed.request.command, c.Command.__args__):
                cluster.do(parsed.request.command)


@pytest.fixture
def cluster() -> Cluster:
    made = Cluster()
    for broker_id in (1, 2, 3):
        made.broker(broker_id, session_ms=FOREVER_MS)
    made.topic("t", (1, 2, 3))
    return made


def alter(cluster: Cluster, *isr: int) -> None:
    row = partition(cluster)
    leader = cluster.image.brokers.get(row.leader)
    assert leader is not None
    cluster.do(c.AlterPartitions(row.leader, leader.epoch, (isr_change(row, *isr),)))


def test_a_healthy_partition(cluster: Cluster) -> None:
    assert of_partition(cluster) == [
        "t:0 is led by broker 1, and all its 3 replicas are in sync.",
        "Broker 1 (leader, preferred leader): alive, in sync.",
        "Broker 2: alive, in sync.",
        "Broker 3: alive, in sync.",
        "If broker 1 stops, broker 2 becomes the leader.",
        "It last changed at some offset.",
        "Type: HISTORY t:0 say=true",
    ]


def test_a_fenced_replica_is_named_and_brought_back(cluster: Cluster) -> None:
    cluster.do(c.FenceBroker(3))
    lines = of_partition(cluster)
    assert lines[0] == "t:0 is led by broker 1, but 1 of its 3 replicas is out of sync: it is under-replicated."
    assert "Broker 3: fenced, out of sync." in lines
    at = lines.index("Type: BROKER HEARTBEAT 3")
    assert lines[at - 1] == (
        "Broker 3 is fenced, and was registered with a command. A heartbeat unfences it; then it can catch up with the "
        "leader."
    )
    type_all(cluster, lines)
    lines = of_partition(cluster)
    assert "Broker 3 is alive. The leader, broker 1, adds it to the ISR again after it has caught up." in lines
    type_all(cluster, lines)
    assert partition(cluster).isr == (1, 2, 3)


def test_who_gets_the_leadership_back_and_how(cluster: Cluster) -> None:
    cluster.do(c.FenceBroker(1))
    lines = of_partition(cluster)
    assert "Broker 1 is the preferred leader. It can lead again once it is alive and in sync." in lines
    cluster.do(c.HeartbeatBroker(1))
    alter(cluster, 1, 2, 3)
    lines = of_partition(cluster)
    assert lines[0] == "t:0 is led by broker 2, and all its 3 replicas are in sync."
    assert "Type: PARTITION LEADER t:0" in lines
    type_all(cluster, lines)
    assert partition(cluster).leader == 1


def test_a_partition_whose_isr_is_empty(cluster: Cluster) -> None:
    """Kafka's controllers leave it empty where they keep eligible leader replicas (KIP-966); EXPLAIN ended the node."""
    row = partition(cluster)
    cluster.write(PartitionChangeRecord(row.partition, row.topic_id, isr=(), leader=NO_LEADER))
    lines = of_partition(cluster)
    assert "No replica is known to be in sync, so none can lead without the risk of losing records." in lines


def test_eligible_leader_replicas(cluster: Cluster) -> None:
    cluster.write(FeatureLevelRecord(METADATA_VERSION, 25), FeatureLevelRecord(ELR_VERSION, 1))
    cluster.do(c.SetConfigs(Entity("topic", "t"), (("min.insync.replicas", "2"),)))
    alter(cluster, 1)
    lines = of_partition(cluster)
    assert "Broker 3: alive, out of sync, but has all committed records, so it is eligible to lead." in lines
    assert (
        "If broker 1 stops, broker 2 becomes the leader. It is eligible (ELR), but the records with acks=1 that were "
        "written since it left the ISR are lost." in lines
    )
    for broker_id in (1, 3, 2):
        cluster.do(c.FenceBroker(broker_id))
    lines = of_partition(cluster)
    assert "Brokers 1, 2 and 3 may lead (ELR): they were the last in sync. None of them is available." in lines
    assert "Broker 3: fenced, eligible to lead unless it has crashed." in lines
    for broker_id in (1, 3):
        cluster.broker(broker_id, alive=False)
    lines = of_partition(cluster)
    assert "Broker 2 may lead (ELR): it was the last in sync. It is not available." in lines
    assert "Type: BROKER HEARTBEAT 2" in lines
    cluster.broker(2, alive=False)
    lines = of_partition(cluster)
    assert (
        "Broker 2 led last. It leads again when it is back, and the other replicas drop the records that it has lost."
        in lines
    )
    cluster.do(c.HeartbeatBroker(3))
    assert partition(cluster).leader == NO_LEADER
    cluster.do(c.HeartbeatBroker(2))
    assert partition(cluster).leader == 2


def test_a_partition_without_a_leader_waits_for_the_last_in_sync(cluster: Cluster) -> None:
    alter(cluster, 1, 3)
    alter(cluster, 1)
    left_at = partition(cluster).offset
    cluster.do(c.FenceBroker(1))
    assert of_partition(cluster) == [
        "t:0 has no leader, so it is offline: clients can neither write to it nor read from it.",
        "Broker 1 (preferred leader): fenced, in sync.",
        "Broker 2: alive, out of sync.",
        "Broker 3: alive, out of sync.",
        "Only a replica that was in sync can lead without losing records. Broker 1 was in sync last, but it is not "
        "available.",
        "Broker 1 is fenced, and was registered with a command. A heartbeat unfences it; then it leads t:0.",
        "Type: BROKER HEARTBEAT 1",
        "Broker 1 is the only replica in sync. If its machine fails, or loses power, it leads again after the restart, "
        "and records that were not on its disk yet are lost.",
        f"Of the live replicas, broker 3 was in sync most recently: it left the ISR at offset {left_at}, 0.0 s ago.",
        "If broker 3 leads, all records that were written since it left the ISR can be lost for good, even "
        "acknowledged ones. To accept this loss instead of waiting:",
        "Type: PARTITION LEADER t:0 to=3 unclean=true",
        "It last changed at some offset.",
        "Type: HISTORY t:0 say=true",
    ]
    cluster.do(c.HeartbeatBroker(1))
    assert partition(cluster).leader == 1


def test_the_unclean_way_out_works_and_is_told_of_afterwards(cluster: Cluster) -> None:
    alter(cluster, 1)
    cluster.do(c.UnregisterBroker(1))
    lines = of_partition(cluster)
    assert "Type: BROKER REGISTER 1 host=b1 port=9092" in lines
    cluster.do(c.ElectLeader("t", 0, unclean=True, to=3))
    assert partition(cluster).leader == 3
    lines = of_partition(cluster)
    assert lines[0] == "t:0 is led by broker 3, but 2 of its 3 replicas are out of sync: it is under-replicated."
    assert any("records may be lost" in line for line in lines)


def test_a_move_that_is_not_done(cluster: Cluster) -> None:
    cluster.broker(4, session_ms=FOREVER_MS)
    cluster.do(c.ReassignPartition("t", 0, (2, 4)))
    assert of_partition(cluster)[0].endswith("is out of sync."), "a replica that is being added is not missing"
    lines = of_partition(cluster)
    assert "It is being reassigned to brokers 2 and 4, and waits for broker 4." in lines
    assert "Broker 4 (being added): alive, out of sync." in lines
    assert "Type: PARTITION CANCEL t:0" in lines


def test_a_directory_that_has_failed() -> None:
    cluster = Cluster()
    register(cluster, 1, (A,))
    cluster.broker(2, session_ms=FOREVER_MS)
    cluster.topic("t", (1, 2))
    b = type(A)(b"b" * 16)
    cluster.do(c.RegisterKafkaBroker(
        id=1, cluster_id=cluster.settings.cluster_id, incarnation=type(A)(bytes([1]) * 16), end_points=(),
        features=cluster.image.brokers.get(1).features, rack=None, log_dirs=(b,),  # type: ignore[union-attr]
    ))  # fmt: skip
    lines = of_partition(cluster)
    assert "Broker 1 (leader, preferred leader): alive, but its log directory is offline, in sync." in lines
    assert "Broker 1 leads although its log directory is offline." in lines


def test_producers_that_are_refused(cluster: Cluster) -> None:
    cluster.do(c.SetConfigs(Entity("topic", "t"), (("min.insync.replicas", "2"),)))
    alter(cluster, 1)
    assert (
        "Producers with acks=all are refused (under min ISR): min.insync.replicas is 2, but only 1 replica is in sync."
        in of_partition(cluster)
    )


def test_a_broker_alive_fenced_and_gone(cluster: Cluster) -> None:
    assert of_broker(cluster, 1) == [
        "Broker 1 (b1:9092) is alive: it can lead partitions and be in sync.",
        "Its registration last changed at some offset.",
        "Its session lasts 7 days from each heartbeat, and ends in 7 days if no other heartbeat arrives.",
        "It holds 1 replica, of which 1 leads and 1 is in sync.",
        "Type: PARTITION LIST broker=1",
        "Type: HISTORY broker/1 say=true",
    ]
    cluster.do(c.FenceBroker(1))
    lines = of_broker(cluster, 1)
    assert lines[:2] == [
        "Broker 1 (b1:9092) is fenced: it leads no partition.",
        "It was fenced at some offset.",
    ]
    assert "It has no session: no heartbeat has arrived within the last 7 days." in lines
    assert "Its replicas of these partitions are out of sync: t:0." in lines
    assert lines[-2:] == ["Type: EXPLAIN t:0", "Type: HISTORY broker/1 say=true"]
    type_all(cluster, lines)
    row = cluster.image.brokers.get(1)
    assert row is not None
    assert not row.fenced
    cluster.do(c.UnregisterBroker(1))
    lines = of_broker(cluster, 1)
    assert lines[0] == "Broker 1 is not registered: it was unregistered at some offset."
    type_all(cluster, lines)
    assert of_broker(cluster, 1)[1] == "It registered at some offset, and no heartbeat has unfenced it since."
    with pytest.raises(RefusedError, match="broker 9 is not registered"):
        of_broker(cluster, 9)


def test_a_broker_that_has_not_caught_up(cluster: Cluster) -> None:
    cluster.do(c.RegisterBroker(5, "b5", 9092))
    cluster.do(c.HeartbeatBroker(5, at=1))
    [line] = [line for line in of_broker(cluster, 5) if "has applied the log" in line]
    assert re.fullmatch(
        r"Broker 5 sends heartbeats, but stays fenced .*at offset \d+\. So far .* up to offset 1\.", line
    )


def test_only_the_leader_knows_of_sessions(cluster: Cluster) -> None:
    assert (
        "Its session lasts 7 days from each heartbeat. Only the active controller knows when it ends: node 2 (h:7102)."
        in of_broker(cluster, 1, leads=False)
    )


def test_a_broker_with_many_replicas_names_a_few(cluster: Cluster) -> None:
    cluster.topic("many", *[(3,)] * 8)
    cluster.do(c.FenceBroker(3))
    lines = of_broker(cluster, 3)
    assert "It holds 9 replicas, of which 0 lead and 8 are in sync." in lines
    assert "Offline until this broker leads them: many:0, many:1, many:2, many:3, many:4 and 3 more." in lines


@pytest.mark.parametrize(
    ("seconds", "said"),
    [(-1, "0.0 s"), (0.42, "0.4 s"), (12.9, "12 s"), (180, "3 min"), (7200, "2 h"), (400_000, "4 days")],
)
def test_durations(seconds: float, said: str) -> None:
    assert duration(seconds) == said


def test_a_broker_whose_registration_a_restore_has_lost_is_to_be_restarted() -> None:
    cluster = Cluster()
    epoch = register(cluster, 11, (A,))
    cluster.do(c.FenceBroker(11))
    with pytest.raises(RefusedError):
        cluster.do(c.HeartbeatBroker(11, epoch=epoch + 1000))
    told = " ".join(of_broker(cluster, 11))
    assert f"sends heartbeats with epoch {epoch + 1000}, but is registered with epoch {epoch}" in told
    assert "Restart the broker" in told
    assert "no heartbeat has arrived" not in told
    assert "If that is STALE_BROKER_EPOCH" in " ".join(of_broker(cluster, 11, leads=False))


@pytest.mark.parametrize("last", [2, 3])
def test_kafkas_unclean_election_is_offered_only_if_it_would_choose_the_best_replica(
    cluster: Cluster, last: int
) -> None:
    alter(cluster, 1, last)
    alter(cluster, 1)
    cluster.do(c.FenceBroker(1))
    told = " ".join(explain.partition(cluster.image, OutsideContext(**asdict(known(cluster))), "t", 0))
    assert ("--election-type unclean" in told) == (last == 2)
    assert ("To get broker 3, stop broker 2 first" in told) == (last == 3)


def test_a_replica_that_is_down_but_has_more_records_is_named(cluster: Cluster) -> None:
    alter(cluster, 1, 3)
    for broker_id in (3, 1):
        cluster.do(c.FenceBroker(broker_id))
    assert "Broker 3 is not available, but left the ISR later" in " ".join(of_partition(cluster))


def test_a_replica_that_was_removed_and_added_again_is_not_taken_for_the_most_recent(cluster: Cluster) -> None:
    alter(cluster, 1, 3)
    cluster.do(c.ReassignPartition("t", 0, (1,)))
    cluster.do(c.ReassignPartition("t", 0, (1, 3)))
    cluster.do(c.FenceBroker(1))
    lines = of_partition(cluster)
    assert "no replica is suggested" in " ".join(lines)
    assert not [line for line in lines if line.startswith(("Type: PARTITION LEADER", "Type: PARTITION CANCEL"))]


def test_the_election_is_still_suggested_after_unclean_elections_were_turned_on(cluster: Cluster) -> None:
    alter(cluster, 1, 3)
    alter(cluster, 1)
    cluster.do(c.FenceBroker(1))
    cluster.do(c.SetConfigs(Entity("topic", "t"), (("unclean.leader.election.enable", "true"),)))
    lines = of_partition(cluster)
    assert "Type: PARTITION LEADER t:0 to=3 unclean=true" in lines
    assert "only every 5 min. It will then elect broker 2," in " ".join(lines)
    cluster.wait(301)
    assert partition(cluster).leader == 2


def test_a_broker_that_was_registered_by_hand_in_place_of_a_real_one_gets_no_heartbeat() -> None:
    cluster = Cluster()
    for broker_id, directory in ((1, A), (2, B)):
        register(cluster, broker_id, (directory,))
    cluster.topic("t", (1, 2))
    cluster.do(c.UnregisterBroker(2))
    cluster.broker(2, alive=False)
    told = " ".join(of_partition(cluster) + of_broker(cluster, 2))
    assert "shares partitions with real brokers" in told
    assert "BROKER HEARTBEAT" not in told


def test_a_throttle_is_named_only_if_the_replica_is_listed_and_has_a_rate(cluster: Cluster) -> None:
    alter(cluster, 1, 2)
    cluster.do(c.SetConfigs(Entity("broker", "3"), (("follower.replication.throttled.rate", "1000"),)))
    assert "throttled" not in " ".join(of_partition(cluster))
    cluster.do(c.SetConfigs(Entity("topic", "t"), (("follower.replication.throttled.replicas", "0:3"),)))
    assert "throttled at broker 3: follower.replication.throttled.rate is 1000" in " ".join(of_partition(cluster))
