"""FEATURE LIST names the command for what all brokers support and the cluster does not use yet."""

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.features import OURS, Ranges, controller, kafka_broker
from tests.node.quorum.three_voters import ok, three_voters
from tests.queries.clusters import MIN_ISR, configure
from yakt.metadata import commands as c
from yakt.metadata.features import ELR_VERSION, KRAFT_VERSION, METADATA_VERSION
from yakt.queries.newer_features import upgrade_advice

KAFKA_3_9: Ranges = {METADATA_VERSION: (1, 21), KRAFT_VERSION: (0, 1)}
KAFKA_4_0: Ranges = {METADATA_VERSION: (7, 25), KRAFT_VERSION: (0, 1), "group.version": (0, 1)}
ONE_NODE = attrs.evolve(SETTINGS, controller_ids=frozenset((1,)))


def hint(cluster: Cluster) -> object:
    return upgrade_advice(cluster.image, (1, 2), 1).get("hint")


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


def test_a_controller_that_is_no_longer_a_voter_does_not_count() -> None:
    cluster = Cluster(ONE_NODE)
    kafka_broker(cluster, 11, KAFKA_4_0)
    controller(cluster, 9, KAFKA_3_9)
    assert hint(cluster) == "FEATURE SET group.version=1 metadata.version=25"


@pytest.mark.parametrize(
    ("in_files", "stored", "is_suggested"),
    [
        (None, {}, False),
        (2, {}, True),
        (None, {"broker/": 1}, True),
        (2, {"broker/11": 3}, False),
        (None, {"broker/": 1, "broker/11": 2}, False),
        (None, {"broker/": 2, "broker/11": 2}, True),
    ],
)
def test_elr_is_suggested_only_if_it_lowers_no_minimum(in_files, stored, is_suggested) -> None:
    cluster = Cluster(ONE_NODE)
    kafka_broker(cluster, 11, OURS)
    for entity, value in stored.items():
        configure(cluster, entity, MIN_ISR, value)
    advice = upgrade_advice(cluster.image, (1,), in_files)
    assert (ELR_VERSION in advice["hint"], "warning" in advice) == (is_suggested, not is_suggested)


async def test_a_follower_gives_the_hint(autojump_clock) -> None:
    async with three_voters() as quorum:
        await ok(quorum, 2, "BROKER REGISTER 11 host=h port=9092")
        assert ELR_VERSION in (await ok(quorum, 2, "FEATURE LIST")).pairs["hint"]


def test_the_hint_can_be_typed() -> None:
    cluster = Cluster(ONE_NODE)
    cluster.broker(11)
    command = hint(cluster)
    assert isinstance(command, str)
    changes = [word.split("=") for word in command.split()[2:]]
    cluster.do(c.SetFeatures(tuple(c.FeatureChange(name, int(level)) for name, level in changes)))
    assert hint(cluster) is None
