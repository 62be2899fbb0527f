"""Eligible leader replicas (KIP-966): who may lead without loss, and when nobody may any more."""

from typing import Any

import pytest

from tests.controller.building import build
from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import WITH_ELR, partition, register
from tests.controller.partition_changes import DIRS, ONLINE, PREFERRED, UNCLEAN, change, image_of, partition_of
from yakt.controller.leader_election import ElectionType, PartitionTarget
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION
from yakt.metadata.records import PartitionChangeRecord

TOPIC_TYPE, BROKER_TYPE = 2, 4


@pytest.mark.parametrize(
    ("row", "fenced", "target", "election", "record"),
    [
        # As long as enough replicas are in sync, who leaves the ISR may miss writes.
        ({}, (), PartitionTarget(isr=(1, 2)), ONLINE, change(isr=(1, 2))),
        # With fewer, nothing is acknowledged any more.
        ({"isr": (1, 2)}, (), PartitionTarget(isr=(1,)), ONLINE, change(isr=(1,), eligible_leader_replicas=(2,))),
        ({}, (), PartitionTarget(isr=(1,)), ONLINE, change(isr=(1,), eligible_leader_replicas=(2, 3))),
        (
            {"isr": (1,), "elr": (2,)},
            (1, 2),
            PartitionTarget(isr=()),
            ONLINE,
            change(isr=(), leader=-1, eligible_leader_replicas=(1, 2), last_known_elr=(1,)),
        ),
        # The ISR grows.
        (
            {"isr": (1,), "elr": (2,)},
            (),
            PartitionTarget(isr=(1, 3)),
            ONLINE,
            change(isr=(1, 3), eligible_leader_replicas=()),
        ),
        # The ISR is empty: an eligible replica leads, and is in sync with itself.
        (
            {"isr": (), "elr": (1, 2), "leader": -1, "last_known_elr": (1,)},
            (1,),
            PartitionTarget(),
            ONLINE,
            change(isr=(2,), leader=2, eligible_leader_replicas=(1,), last_known_elr=()),
        ),
        (
            {"isr": (1,), "elr": (2,)},
            (1,),
            PartitionTarget(isr=()),
            ONLINE,
            change(isr=(2,), leader=2, eligible_leader_replicas=(1,)),
        ),
        # An eligible replica does not lead while another one is in sync.
        ({"isr": (2,), "elr": (1,), "leader": 2}, (), PartitionTarget(), PREFERRED, None),
        ({"isr": (), "elr": (1,), "leader": -1, "last_known_elr": (1,)}, (1,), PartitionTarget(), ONLINE, None),
        # Nobody is eligible: the last leader comes back, and may have lost records.
        (
            {"isr": (), "leader": -1, "last_known_elr": (3,)},
            (),
            PartitionTarget(),
            ONLINE,
            change(isr=(3,), leader=3, last_known_elr=(), leader_recovery_state=1),
        ),
        # An unclean election makes the others' records worthless.
        (
            {"isr": (), "elr": (1,), "leader": -1, "last_known_elr": (1,)},
            (1,),
            PartitionTarget(),
            UNCLEAN,
            change(isr=(2,), leader=2, eligible_leader_replicas=(), last_known_elr=(), leader_recovery_state=1),
        ),
        # A removed replica loses its log.
        (
            {"isr": (1,), "elr": (2,)},
            (),
            PartitionTarget(replicas=(1, 3), isr=(1,)),
            ONLINE,
            change(replicas=(1, 3), leader=1, directories=(DIRS[1], DIRS[3]), eligible_leader_replicas=()),
        ),
        # A log of Kafka's may name brokers that have no replica: one that is added now has no records.
        (
            {"replicas": (1, 2), "isr": (1,), "elr": (2, 3)},
            (),
            PartitionTarget(replicas=(1, 2, 3), adding=(3,)),
            ONLINE,
            change(
                replicas=(1, 2, 3),
                adding_replicas=(3,),
                directories=(DIRS[1], DIRS[2], DIRS[3]),
                eligible_leader_replicas=(2,),
            ),
        ),
    ],
)
def test_rules(
    row: dict[str, Any],
    fenced: tuple[int, ...],
    target: PartitionTarget,
    election: ElectionType,
    record: PartitionChangeRecord | None,
) -> None:
    """With min.insync.replicas=2."""
    image = image_of(fenced=fenced)
    image.replay(
        image.end_offset,
        1,
        0,
        [r.FeatureLevelRecord(ELR_VERSION, 1), r.ConfigRecord(BROKER_TYPE, "", "min.insync.replicas", "2")],
    )
    assert build(image, partition_of(**row), target, election) == record


@pytest.mark.parametrize(
    ("configs", "replicas", "eligible"),
    [
        ({}, (1, 2, 3), False),
        ({BROKER_TYPE: "2"}, (1, 2, 3), True),
        ({BROKER_TYPE: "2", TOPIC_TYPE: "1"}, (1, 2, 3), False),
        ({TOPIC_TYPE: " 3 "}, (1, 2, 3), True),
        ({TOPIC_TYPE: "3"}, (1,), False),
        ({BROKER_TYPE: "many"}, (1, 2, 3), False),
    ],
)
def test_min_insync_replicas_of_the_topic_or_the_cluster_counts(
    configs: dict[int, str], replicas: tuple[int, ...], eligible: bool
) -> None:
    image = image_of()
    names = {BROKER_TYPE: "", TOPIC_TYPE: "t"}
    image.replay(
        image.end_offset,
        1,
        0,
        [
            r.FeatureLevelRecord(ELR_VERSION, 1),
            *(r.ConfigRecord(kind, names[kind], "min.insync.replicas", value) for kind, value in configs.items()),
        ],
    )
    record = build(image, partition_of(replicas=replicas, isr=replicas), PartitionTarget(isr=(1,)), ONLINE)
    assert (record is not None and bool(record.eligible_leader_replicas)) is eligible


def test_when_it_is_turned_off_a_partition_without_leader_keeps_its_eligible_replicas() -> None:
    """Nothing was written meanwhile. Where there is a leader, writes go on, and they are forgotten."""
    row = partition_of(isr=(), elr=(2,), leader=-1, last_known_elr=(1,))
    assert build(image_of(fenced=(2,)), row, PartitionTarget(), ONLINE) is None
    assert build(image_of(), row, PartitionTarget(), ONLINE) == change(
        isr=(2,), leader=2, eligible_leader_replicas=(), last_known_elr=()
    )
    led = partition_of(isr=(1,), elr=(2,))
    assert build(image_of(fenced=(1,)), led, PartitionTarget(isr=()), ONLINE) == change(
        leader=-1, eligible_leader_replicas=()
    )


def cluster_with_topics(**minimums: int | None) -> Cluster:
    """The cluster needs three replicas in sync, and a topic as many as given. Each has a partition on three brokers."""
    cluster = Cluster()
    cluster.write(r.FeatureLevelRecord("metadata.version", 25), r.FeatureLevelRecord(ELR_VERSION, 1))
    cluster.write(r.ConfigRecord(BROKER_TYPE, "", "min.insync.replicas", "3"))
    for broker in (1, 2, 3):
        cluster.broker(broker)
    for name, minimum in minimums.items():
        cluster.topic(name, (1, 2, 3))
        if minimum is not None:
            cluster.do(c.SetConfigs(Entity("topic", name), (("min.insync.replicas", str(minimum)),)))
    return cluster


def eligible_of(cluster: Cluster) -> dict[str, tuple[int, ...]]:
    return {row.topic: row.elr for row in cluster.image.partitions.rows()}


def test_nobody_stays_eligible_when_the_minimum_of_the_cluster_is_lowered() -> None:
    """Writes are acknowledged again, without the replica that has left."""
    cluster = cluster_with_topics(t=None)
    cluster.do(c.FenceBroker(3))
    assert eligible_of(cluster) == {"t": (3,)}
    cluster.do(c.SetConfigs(Entity("broker", ""), (("min.insync.replicas", "2"),)))
    assert eligible_of(cluster) == {"t": ()}


def test_a_fenced_broker_is_eligible_by_the_minimum_of_each_topic() -> None:
    cluster = cluster_with_topics(strict=3, lenient=2)
    cluster.do(c.FenceBroker(3))
    assert eligible_of(cluster) == {"strict": (3,), "lenient": ()}


def test_a_crashed_broker_that_registers_as_alive_is_no_longer_eligible() -> None:
    cluster = cluster_with_topics(t=2)
    for broker in (3, 2):
        cluster.do(c.FenceBroker(broker))
    assert eligible_of(cluster) == {"t": (2,)}
    cluster.do(c.RegisterBroker(2, "b2", 9092, alive=True))
    assert eligible_of(cluster) == {"t": ()}
    cluster.do(c.FenceBroker(1))
    cluster.wait(1)
    assert [row.leader for row in cluster.image.partitions.rows()] == [-1]


@pytest.mark.parametrize(("broker", "leader", "recovery"), [(2, -1, 0), (1, 1, 1)])
def test_a_crashed_broker_that_registers_as_alive_is_no_clean_leader_where_nobody_leads(broker, leader, recovery):
    """The last leader is elected once nobody is eligible, but as one that may have lost records."""
    cluster = cluster_with_topics(t=2)
    for one in (3, 2, 1):
        cluster.do(c.FenceBroker(one))
    if broker == 1:
        cluster.broker(2, alive=False)
    cluster.do(c.RegisterBroker(broker, "h", 9092, alive=True))
    cluster.wait(1)
    assert [(row.leader, row.recovery) for row in cluster.image.partitions.rows()] == [(leader, recovery)]


@pytest.mark.parametrize("replicas", [(1,), (1, 2, 3)])
@pytest.mark.parametrize("between", ["nothing", "failover", "min ISR changes"])
@pytest.mark.parametrize("disk", ["same", "new"])
def test_a_leader_that_crashed_before_the_feature_was_enabled_returns_unless_its_disk_is_new(replicas, between, disk):
    cluster = Cluster()
    cluster.write(r.FeatureLevelRecord("metadata.version", 25))
    for broker in (1, 2, 3):
        register(cluster, broker, (DIRS[broker],), features=WITH_ELR)
    topic_id = cluster.topic("t", replicas)
    for broker in (3, 2, 1):
        cluster.do(c.FenceBroker(broker))
    cluster.write(r.FeatureLevelRecord(ELR_VERSION, 1), r.ConfigRecord(BROKER_TYPE, "", "min.insync.replicas", "2"))
    if between == "failover":
        cluster.lead()
        cluster.wait(1)
    elif between == "min ISR changes":
        cluster.do(c.SetConfigs(Entity("broker", ""), (("min.insync.replicas", "1"),)))

    directory = DIRS[1 if disk == "same" else 7]
    epoch = register(cluster, 1, (directory,), incarnation=DIRS[6], features=WITH_ELR)
    cluster.do(c.AssignDirectories(1, epoch, ((directory, topic_id, 0),)))
    has_other_copies = disk == "new" and len(replicas) > 1
    assert partition(cluster).leader == (-1 if has_other_copies else 1)
