"""Clusters of six brokers, new or after random changes."""

import contextlib
import random

import attrs

from tests.controller.cluster import SETTINGS, Cluster
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_LEVEL, ELR_VERSION, METADATA_VERSION
from yakt.metadata.lowered_min_isr import is_lowered
from yakt.metadata.rows import TOPIC_CONFIG, PartitionRow

BROKERS = (11, 12, 13, 14, 15, 16)
MIN_ISR, UNCLEAN = "min.insync.replicas", "unclean.leader.election.enable"


def new_cluster(*, has_elr: bool = False) -> Cluster:
    """Six brokers in three racks: 11 and 14 in r2, 12 and 15 in r0, 13 and 16 in r1."""
    cluster = Cluster(attrs.evolve(SETTINGS, controller_ids=frozenset((SETTINGS.node_id,))))
    if has_elr:
        cluster.do(c.SetFeatures((c.FeatureChange(METADATA_VERSION, ELR_LEVEL), c.FeatureChange(ELR_VERSION, 1))))
    for broker_id in BROKERS:
        cluster.broker(broker_id, rack=f"r{broker_id % 3}")
    return cluster


def configure(cluster: Cluster, entity: str, key: str, value: object) -> None:
    cluster.do(c.SetConfigs(Entity(*entity.split("/")), ((key, str(value)),)))


def isr_change(cluster: Cluster, row: PartitionRow, isr: tuple[int, ...]) -> c.AlterIsr:
    leader = cluster.image.brokers.get(row.leader)
    return c.AlterIsr(row.topic, row.partition, row.leader, leader.epoch if leader else -1, row.leader_epoch, isr)


def random_cluster(chance: random.Random, least: dict[str, int]) -> Cluster:
    """A cluster after a rough day. `least` gets the min.insync.replicas that are set, by entity."""
    has_elr = chance.random() < 0.5
    cluster = new_cluster(has_elr=has_elr)
    if has_elr:
        least["broker/"] = SETTINGS.min_insync_replicas
    topics = ["a", "b", "c", "d"]
    for name in topics:
        count = chance.randint(1, 4)
        cluster.topic(name, *(chance.sample(BROKERS, count) for _ in range(4)))
    for entity in ("broker/", *(f"topic/{name}" for name in topics)):
        if chance.random() < 0.5:
            least[entity] = chance.randint(1, 4)
            configure(cluster, entity, MIN_ISR, least[entity])
        if chance.random() < 0.4:
            configure(cluster, entity, UNCLEAN, chance.choice(["true", "true", "false"]))
    for entity in (f"broker/{broker_id}" for broker_id in BROKERS if not has_elr and chance.random() < 0.3):
        least[entity] = chance.randint(1, 4)
        configure(cluster, entity, MIN_ISR, least[entity])
    for _ in range(chance.randint(0, 25)):
        row, broker_id = chance.choice(list(cluster.image.partitions.rows())), chance.choice(BROKERS)
        isr = tuple(member for member in row.replicas if member == row.leader or chance.random() < 0.6)
        commands = {
            isr_change(cluster, row, isr): 8,
            c.ReassignPartition(row.topic, row.partition, tuple(chance.sample(BROKERS, chance.randint(1, 4)))): 4,
            c.FenceBroker(broker_id): 1,
            c.HeartbeatBroker(broker_id): 3,
            c.HeartbeatBroker(broker_id, shutdown=True): 0.5,
        }
        with contextlib.suppress(RefusedError):  # such as an ISR with a fenced broker
            cluster.do(chance.choices(list(commands), list(commands.values()))[0])
    for name in topics:
        if is_lowered(for_move := cluster.image.config(TOPIC_CONFIG, name, MIN_ISR)):
            least[f"topic/{name}"] = int(for_move)
    return cluster
