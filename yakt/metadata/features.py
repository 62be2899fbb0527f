"""The features that YAKt supports, with their levels (KIP-584).

The level of metadata.version decides which fields records have. Most other features concern brokers only: the
controller has to know them, so that they can be turned on.
"""

from collections.abc import Iterable
from typing import NamedTuple

from yakt.metadata.records import BrokerFeature, ControllerFeature

METADATA_VERSION = "metadata.version"
KRAFT_VERSION = "kraft.version"
ELR_VERSION = "eligible.leader.replicas.version"
TRANSACTION_VERSION = "transaction.version"
METADATA_LEVEL = 21
"""The metadata.version of a new cluster: the highest that Kafka 3.9 supports."""
CONTROLLED_SHUTDOWN_LEVEL, MIGRATION_LEVEL, DIRECTORIES_LEVEL = 7, 8, 17
"""Each of these levels adds a field to broker records. The last also adds one to partition records."""
KAFKA_3_9_LEVEL = 21
"""The first metadata.version that no release before Kafka 3.9 supports."""
ELR_LEVEL = 23
"""From this metadata.version on, the records of partitions have eligible leader replicas (KIP-966)."""
KAFKA_4_2_LEVEL = 28
"""The first metadata.version that no release before Kafka 4.2 supports."""
CORDONED_LEVEL = 30
"""From this metadata.version on, the records of brokers have cordoned log directories (KIP-1066)."""
KAFKA_4_4_LEVEL = 31
"""The first metadata.version of Kafka 4.4, whose controllers refuse assignments that name a cordoned broker."""
ADDRESS_RANGE_LEVEL = 32
"""From this metadata.version on, the host of an ACL may be a range of addresses (KIP-1276)."""
UNREGISTER_CONTROLLER_LEVEL = 33
"""From this metadata.version on, a record can remove the registration of a controller."""
RECORD_CHANGES = (ELR_LEVEL, CORDONED_LEVEL, ADDRESS_RANGE_LEVEL, UNREGISTER_CONTROLLER_LEVEL)
"""The levels of metadata.version that cannot be downgraded, because lower levels cannot express their records."""
RELEASES = {19: "3.7", 20: "3.8", 21: "3.9", 25: "4.0", 27: "4.1", 29: "4.2", 30: "4.3", 33: "4.4"}
"""Releases of Kafka by the highest metadata.version that each supports."""


class Levels(NamedTuple):
    """A range of levels, both ends included. Level 0 means that a feature is off."""

    least: int
    most: int

    def __contains__(self, level: object) -> bool:
        return isinstance(level, int) and self.least <= level <= self.most


OFF = Levels(0, 0)
SUPPORTED: dict[str, Levels] = {
    ELR_VERSION: Levels(0, 1),
    "group.version": Levels(0, 1),
    KRAFT_VERSION: Levels(0, 1),
    METADATA_VERSION: Levels(19, 33),
    "share.version": Levels(0, 2),
    "streams.version": Levels(0, 1),
    "transaction.version": Levels(0, 2),
}
"""By name, in alphabetical order."""
DEPENDENCIES: dict[tuple[str, int], tuple[str, int]] = {(ELR_VERSION, 1): (METADATA_VERSION, ELR_LEVEL)}
"""For a feature at a level: another feature, and the lowest level that it must have."""


def supported_levels(features: Iterable[BrokerFeature | ControllerFeature], name: str) -> Levels:
    """The levels of one feature that a broker or controller supports, by its registration."""
    for feature in features:
        if feature.name == name:
            return Levels(feature.min_supported_version, feature.max_supported_version)
    return OFF


def kafka_release(level: int) -> str:
    """The first release of Kafka that supports this metadata.version: `4.3`, or `after 4.4` if it is not known."""
    known = [release for most, release in RELEASES.items() if level <= most]
    return known[0] if known else f"after {RELEASES[max(RELEASES)]}"


def is_way_back(level: int, lower: int) -> bool:
    """Whether metadata.version can be lowered from `level` to `lower`."""
    return not any(lower < change <= level for change in RECORD_CHANGES)
