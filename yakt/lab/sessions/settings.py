"""The settings of a swarm, and the values that its parts exchange. Pure."""

from collections.abc import Callable
from typing import Literal, TypeAlias

import attrs

from yakt.metadata.answers import Pairs, Result

RandomFloat: TypeAlias = Callable[[], float]
"""Returns a number from 0, inclusive, to 1, exclusive."""
RandomByName: TypeAlias = Callable[[str], RandomFloat]
"""Returns a random source for each name, so that no broker affects what another one draws."""


@attrs.frozen(kw_only=True)
class SwarmSettings:
    """One swarm. Broker ids start at `base_id`, hosts end in `.NAME.swarm`, topics are called `NAME-1` and so on."""

    name: str
    brokers: int
    base_id: int
    racks: int
    topics: int
    partitions: int
    """The number of partitions per topic."""
    replication: int
    session_ms: int
    heartbeat_ms: int
    chaos_s: float | None
    """Mean time between random failures; None: there are none."""

    @property
    def ids(self) -> range:
        """The ids of the swarm's brokers."""
        return range(self.base_id, self.base_id + self.brokers)

    @property
    def host_suffix(self) -> str:
        """The end of every broker's host, by which a swarm recognises its own brokers."""
        return f".{self.name}.swarm"

    def topic(self, number: int) -> str:
        """The name of a topic, numbered from 1."""
        return f"{self.name}-{number}"


# What a request is for: this comes back with its result.


@attrs.frozen
class BrokerStep:
    """The next step in the life of a broker. `generation` distinguishes results for its current phase from
    late ones.
    """

    id: int
    generation: int


@attrs.frozen
class WantedIsr:
    """The leader of a partition changes the ISR."""

    topic: str
    partition: int


@attrs.frozen
class PartitionListing:
    """Partitions that may need an ISR change. `options` are those of PARTITION LIST: `broker=1003`."""

    options: str


@attrs.frozen
class TopicChange:
    """A request about one of the swarm's topics, which creates or deletes so many partitions.

    The step `inspect` finds out whose an existing topic is.
    """

    topic: str
    step: Literal["create", "inspect", "enlarge", "delete"]
    partitions: int
    is_removal: bool = False
    """Whether the swarm was leaving when it made the request."""


Purpose: TypeAlias = BrokerStep | WantedIsr | PartitionListing | TopicChange


@attrs.frozen
class SwarmRequest:
    """A line for the cluster. Heartbeats have their own connection, so that they never wait for large requests."""

    line: str
    purpose: Purpose
    connection: Literal["heartbeats", "work"] = "work"


@attrs.frozen
class Completed:
    """The result of a request; None if the connection was lost, so that nobody knows whether it was carried out."""

    request: SwarmRequest
    result: Result | None


@attrs.frozen
class Notice:
    """Something that happened: `text` for people, and the same for programs in `pairs`."""

    kind: str
    text: str
    pairs: Pairs = attrs.Factory(dict)


def rack_of(settings: SwarmSettings, broker_id: int) -> str:
    """The rack of a broker: by ids, r1, r2, r3, r1 and so on."""
    return f"r{(broker_id - settings.base_id) % settings.racks + 1}"
