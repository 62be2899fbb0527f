"""FEATURE LIST names the command for what all brokers support and the cluster does not use yet."""

import attrs

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.features import Ranges, controller, kafka_broker
from yakt.metadata import commands as c
from yakt.metadata.features import KRAFT_VERSION, METADATA_VERSION
from yakt.metadata.queries import ListFeatures
from yakt.queries.answer import answer

KAFKA_3_9: Ranges = {METADATA_VERSION: (1, 21), KRAFT_VERSION: (0, 1)}
KAFKA_4_0: Ranges = {METADATA_VERSION: (7, 25), KRAFT_VERSION: (0, 1), "group.version": (0, 1)}
ONE_NODE = attrs.evolve(SETTINGS, controller_ids=frozenset((1,)))


def hint(cluster: Cluster) -> object:
    return answer(cluster.image, ListFeatures()).pairs.get("hint")


def test_what_all_brokers_support() -> None:
    cluster = Cluster(ONE_NODE)
    assert hint(cluster) is None  # nobody knows yet which brokers will come
    kafka_broker(cluster, 11, KAFKA_4_0)
    assert hint(cluster) == "FEATURE SET group.version=1 metadata.version=25"
    cluster.do(c.SetFeatures((c.FeatureChange("group.version", 1),)))
    assert hint(cluster) == "FEATURE SET metadata.version=25"
    cluster.do(c.SetFeatures((c.FeatureChange("group.version", 0, "safe"),)))
    kafka_broker(cluster, 12, KAFKA_3_9)
    assert hint(cluster) is None


def test_a_node_of_an_earlier_release_counts_too() -> None:
    cluster = Cluster(ONE_NODE)
    kafka_broker(cluster, 11, KAFKA_4_0)
    controller(cluster, 2, KAFKA_3_9)
    assert hint(cluster) is None


def test_the_hint_can_be_typed() -> None:
    cluster = Cluster(ONE_NODE)
    cluster.broker(11)
    command = hint(cluster)
    assert isinstance(command, str)
    changes = [word.split("=") for word in command.split()[2:]]
    cluster.do(c.SetFeatures(tuple(c.FeatureChange(name, int(level)) for name, level in changes)))
    assert hint(cluster) is None
