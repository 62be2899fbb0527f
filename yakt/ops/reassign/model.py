"""What the sources, the planner and the executor pass to one another."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from yakt.ops.brokers.model import Broker as Broker
from yakt.ops.brokers.model import Replicas as Replicas


class Topic(NamedTuple):
    """A topic, with the replicas of its partitions by number."""

    name: str
    partitions: Mapping[int, Replicas]
    id: str | None = None
    """The topic id in Kafka's base64 form, if the source knows it."""
    moving: frozenset[int] = frozenset()
    """The partitions that are being reassigned."""


class Assignment(NamedTuple):
    """Where the replicas of a cluster are now."""

    brokers: Sequence[Broker]
    topics: Sequence[Topic]
    cluster_id: str | None = None


class Entry(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """One partition of a plan. Kafka's own files have neither `was` nor `topic_id`."""

    topic: str
    partition: int
    replicas: Replicas
    was: Replicas | None = None
    topic_id: str | None = None


class Plan(NamedTuple):
    """The partitions that change, and the brokers that are to be empty afterwards."""

    entries: Sequence[Entry]
    drain: tuple[int, ...] = ()
    cluster_id: str | None = None
