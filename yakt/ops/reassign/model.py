"""What the sources, the planner and the executor pass to one another."""

import posixpath
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from yakt.ops.brokers.model import Broker as Broker
from yakt.ops.brokers.model import LogDir as LogDir
from yakt.ops.brokers.model import PartitionName as PartitionName
from yakt.ops.brokers.model import Replicas as Replicas


class Topic(NamedTuple):
    """A topic, with the replicas of its partitions by number."""

    name: str
    partitions: Mapping[int, Replicas]
    id: str | None = None
    """The topic id in Kafka's base64 form, if the source knows it."""
    moving: frozenset[int] = frozenset()
    """The partitions that are being reassigned."""
    out_of_sync: Mapping[int, Replicas] = {}
    """The replicas that are not in the ISR, for the partitions that have any."""
    leaders: Mapping[int, int] = {}
    """The leader, or -1, of the partitions that are not led by their preferred leader."""


class Retentions(NamedTuple):
    """The settings by which brokers delete records."""

    defaults: Mapping[int, Mapping[str, int | str]] = {}
    unknown: Mapping[int, str] = {}
    """Why a broker has not told its defaults."""
    topics: Mapping[str, Mapping[str, str | None]] = {}
    """The values that topics set themselves. They are read only if the defaults differ."""


class Storage(NamedTuple):
    """What the brokers report about their disks."""

    log_dirs: Mapping[int, Sequence[LogDir]]
    """The directories of the brokers that have answered, with all their replicas. Those on one volume are merged."""
    sizes: Mapping[PartitionName, int]
    """The size of each partition's largest replica. A partition whose brokers are all down is missing."""
    retentions: Retentions = Retentions()


class Assignment(NamedTuple):
    """Where the replicas of a cluster are now."""

    brokers: Sequence[Broker]
    topics: Sequence[Topic]
    cluster_id: str | None = None
    storage: Storage | None = None


class Entry(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """One partition of a plan. Kafka's own files have neither `was` nor `topic_id`."""

    topic: str
    partition: int
    replicas: Replicas
    was: Replicas | None = None
    topic_id: str | None = None
    log_dirs: tuple[str, ...] | None = None
    """A directory or "any" for each replica. Only Kafka's own files have this."""


class Plan(NamedTuple):
    """The partitions that change, and the brokers that are to be empty or to lead nothing afterwards."""

    entries: Sequence[Entry]
    drain: tuple[int, ...] = ()
    cluster_id: str | None = None
    demote: tuple[int, ...] = ()
    demote_topics: tuple[str, ...] = ()
    """The shell patterns to which `demote` is restricted, if it is."""
    max_disk_use: float | None = None
    """The `--max-disk-use` of `plan`, which is the default for `apply`."""


def name_of(entry: Entry) -> PartitionName:
    """The key of an entry."""
    return entry.topic, entry.partition


def new_brokers(entry: Entry) -> Replicas:
    """The brokers that have to copy the partition."""
    return tuple(broker for broker in entry.replicas if broker not in (entry.was or ()))


def named_directory(entry: Entry, broker: int) -> str | None:
    """The log directory that the entry demands for one of its replicas, if any."""
    path = entry.log_dirs[entry.replicas.index(broker)] if entry.log_dirs else "any"
    return None if path == "any" else posixpath.normpath(path)
