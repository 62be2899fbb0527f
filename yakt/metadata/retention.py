"""The defaults of a broker that decide which records it keeps, and which of their values keeps the most. Pure.

A leader deletes records by its own retention, and its followers then delete them too. So the broker that keeps the
least decides for every partition that it ever leads.
"""

import math
import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from yakt.metadata.config_keys import JAVA_BLANKS

CLEANUP_POLICY = "log.cleanup.policy"
_INTEGER = re.compile(r"[+-]?[0-9]{1,19}")


class Limit(NamedTuple):
    """A number with which a broker keeps more records the higher it is. A negative one means that there is no limit."""

    key: str
    default: int
    """Kafka's default, which is the same from 3.9 to 4.4."""
    coarser_keys: tuple[tuple[str, int], ...] = ()
    """The properties that count if `key` is not set, in their order, each with its unit."""

    @property
    def keys(self) -> tuple[str, ...]:
        """All properties that set this limit."""
        return (self.key, *(key for key, _ in self.coarser_keys))

    def value_in(self, properties: Mapping[str, str]) -> int | None:
        """The effective value, with -1 for no limit. None if it is not a number, such as a provider's placeholder."""
        for key, unit in ((self.key, 1), *self.coarser_keys):
            if key in properties:
                text = properties[key].strip(JAVA_BLANKS)
                return max(-1, int(text) * unit) if _INTEGER.fullmatch(text) else None
        return self.default


RETENTION_MS = Limit(
    "log.retention.ms", 604_800_000, (("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000))
)
RETENTION_BYTES = Limit("log.retention.bytes", -1)
TOMBSTONE_RETENTION = Limit("log.cleaner.delete.retention.ms", 86_400_000)
COMPACTION_LAG = Limit("log.cleaner.min.compaction.lag.ms", 0)
OFFSETS_RETENTION = Limit("offsets.retention.minutes", 10_080)
LIMITS = (RETENTION_MS, RETENTION_BYTES, TOMBSTONE_RETENTION, COMPACTION_LAG, OFFSETS_RETENTION)


def highest(values: Iterable[int]) -> int:
    """The value of a limit that keeps the most records."""
    return max(values, key=lambda value: math.inf if value < 0 else value)


def parse_policy(text: str) -> frozenset[str]:
    """The ways in which a cleanup policy removes records: `delete`, `compact`, both or none."""
    return frozenset(word.strip(JAVA_BLANKS) for word in text.split(",")) - {""}


def mildest_policy(policies: Iterable[frozenset[str]]) -> frozenset[str] | None:
    """The policy that keeps all that the others keep. None for `delete` and `compact`, which remove other records."""
    distinct = set(policies)
    common = frozenset.intersection(*distinct)
    return common if common in distinct else None
