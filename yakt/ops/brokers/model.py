"""Brokers, their disks and replica lists as values. Pure code may import this module."""

from collections.abc import Container, Iterable, Mapping
from typing import NamedTuple

PartitionName = tuple[str, int]
"""A topic's name and a partition's number."""
Replicas = tuple[int, ...]
"""The ids of the brokers of a partition. The first one is the preferred leader."""
RATE_KEYS = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
LIST_KEYS = ("leader.replication.throttled.replicas", "follower.replication.throttled.replicas")
"""The broker configs and the topic configs of a replication throttle."""


class Broker(NamedTuple):
    """A registered broker. One that is fenced, or whose log directories are all cordoned, gets no new replicas."""

    id: int
    rack: str | None = None
    is_fenced: bool = False
    is_cordoned: bool = False


class LogDir(NamedTuple):
    """A log directory of a broker, with the bytes of the replicas that were asked for.

    `usable_bytes` and `total_bytes` describe its whole volume. They are None if the broker does not report them.
    """

    path: str
    sizes: Mapping[PartitionName, int]
    usable_bytes: int | None
    is_cordoned: bool
    total_bytes: int | None = None
    is_failed: bool = False

    @property
    def percent_full(self) -> int | None:
        """The share of the volume that the broker cannot fill any more, rounded down. None if it is unknown."""
        if self.is_failed or self.usable_bytes is None or not self.total_bytes:
            return None
        return 100 * (self.total_bytes - self.usable_bytes) // self.total_bytes

    @property
    def takes_replicas(self) -> bool:
        """Whether Kafka can create a replica here."""
        return not (self.is_cordoned or self.is_failed)


def undescribed(directories: Iterable[LogDir], described_topics: Container[str]) -> list[PartitionName]:
    """The stored replicas whose topics Metadata has left out, as it does with those that the user may not describe."""
    return [name for one in directories for name in one.sizes if name[0] not in described_topics]


def format_size(count: int) -> str:
    """A number of bytes for a person, such as `1.5 GiB`."""
    power = min(max(count.bit_length() - 1, 0) // 10, 4)
    return f"{count / 1024**power:.1f} {'KMGT'[power - 1]}iB" if power else f"{count} B"


def some_partitions(names: list[PartitionName]) -> str:
    """The first few of these partitions, for a message."""
    shown = ", ".join(f"{topic}:{partition}" for topic, partition in names[:3])
    return shown if len(names) <= 3 else f"{shown} and {len(names) - 3} more"
