"""Kafka's releases, and the feature levels that `kafka-storage.sh format --release-version` gives a new cluster.

A release version stands for a level of metadata.version, and that level selects the levels of the other features
(KIP-1022). The exception is kraft.version, which depends on how the voters are configured, and is left out here.
"""

import re
from typing import NamedTuple

from yakt.metadata.features import ELR_VERSION, METADATA_VERSION, RELEASES, kafka_release
from yakt.metadata.printable import printable

METADATA_VERSION_NAMES = {
    19: "3.7-IV4",
    20: "3.8-IV0",
    21: "3.9-IV0",
    22: "4.0-IV0",
    23: "4.0-IV1",
    24: "4.0-IV2",
    25: "4.0-IV3",
    26: "4.1-IV0",
    27: "4.1-IV1",
    28: "4.2-IV0",
    29: "4.2-IV1",
    30: "4.3-IV0",
    31: "4.4-IV0",
    32: "4.4-IV1",
    33: "4.4-IV2",
}
"""Kafka's name for each level of metadata.version that YAKt supports."""
_NEW_DEFAULTS = {
    22: {"group.version": 1},
    24: {"transaction.version": 2},
    26: {ELR_VERSION: 1},
    28: {"share.version": 1},
    29: {"streams.version": 1},
    31: {"share.version": 2},
}
"""The levels that a new cluster has from each metadata.version on, in ascending order."""
_LEVEL_BY_NAME = {name: level for names in (RELEASES, METADATA_VERSION_NAMES) for level, name in names.items()}

NEWEST_RELEASE = RELEASES[max(RELEASES)]
RELEASE_PATTERN = r"({releases})(\.[0-9]+)?|{versions}".format(
    releases="|".join(RELEASES.values()).replace(".", r"\."),
    versions="|".join(METADATA_VERSION_NAMES.values()).replace(".", r"\."),
)
"""A regular expression for all that `parse_release` accepts."""
RELEASE_WORDS = (
    f"a Kafka release from {RELEASES[min(RELEASES)]} to {NEWEST_RELEASE}, "
    f'such as "{NEWEST_RELEASE}", "{NEWEST_RELEASE}.0" or "4.1-IV1"'
)


class KafkaRelease(NamedTuple):
    """A release version, identified by its level of metadata.version."""

    metadata_version: int

    @property
    def name(self) -> str:
        """The oldest release whose brokers support these levels, such as `4.1`."""
        return kafka_release(self.metadata_version)

    @property
    def levels(self) -> dict[str, int]:
        """The features that are on in a new cluster, with their levels. metadata.version comes first."""
        levels = {METADATA_VERSION: self.metadata_version}
        for since, defaults in _NEW_DEFAULTS.items():
            if since <= self.metadata_version:
                levels |= defaults
        return levels


def is_after_newest(text: str) -> bool:
    """Whether this is the version of a release that is newer than all that YAKt knows, such as `9.0.1`."""
    numbers = re.match(r"([0-9]{1,4})\.([0-9]{1,4})", text)
    if numbers is None:
        return False
    major, minor = NEWEST_RELEASE.split(".")
    return (int(numbers[1]), int(numbers[2])) > (int(major), int(minor))


def parse_release(text: str) -> KafkaRelease:
    """Read a value of `--release-version`. Raises ValueError, with a message for the user."""
    if not re.fullmatch(RELEASE_PATTERN, text):
        raise ValueError(f'"{printable(text[:40])}" is not a supported release version: choose {RELEASE_WORDS}')

    # Bug-fix releases add no levels, so Kafka ignores the third number.
    name = ".".join(text.split(".")[:2])
    return KafkaRelease(_LEVEL_BY_NAME[name])
