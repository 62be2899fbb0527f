"""Answers EXPLAIN for a partition or broker: why it is in its present state, and what to type to change that.

Each line is a sentence or two, or `Type: ` followed by a command.
"""

import heapq
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Protocol

import msgspec

from yakt.ids import Instant
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.effective_configs import (
    MIN_INSYNC_REPLICAS,
    ConfigSource,
    effective_topic_config,
    is_unclean_election_allowed,
)
from yakt.image.image import MetadataImage
from yakt.image.lookups import find_partition
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.directories import is_directory_of_broker
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.permissions import DESCRIBE_CLUSTER, on_topic
from yakt.metadata.printable import as_word
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import RECOVERING, BrokerRow, ClosedBroker, PartitionRow
from yakt.metadata.settings import ControllerSettings
from yakt.queries.in_words import brokers

NAMES_MAX = 5
"""Partitions that are named; others are only counted."""
_READS = tuple(f"Type: {command} " for command in ("EXPLAIN", "HISTORY", "BROKER SHOW", "PARTITION LIST"))
_INVITATION = re.compile(r"(, or at once| To [^.]*):$")
"""The end of a line that leads up to a command which changes something."""


class KnownSession(Protocol):
    """What the leader knows of a broker from its heartbeats."""

    @property
    def applied_offset(self) -> int:
        """The last offset that the broker has applied; -1 if it has not said so."""
        ...


class Sessions(Protocol):
    """The sessions of all brokers, which only the leader has."""

    @property
    def lost_epochs(self) -> Mapping[int, int]:
        """By broker, the epoch of a heartbeat that was later than its registration."""
        ...

    def get(self, broker_id: int, epoch: int) -> KnownSession | None: ...

    def left_s(self, broker_id: int, epoch: int, now: Instant) -> float:
        """Seconds until the broker's session ends; 0 if it has none."""
        ...


_OFFLINE = "its log directory is offline"


class ExplainContext(msgspec.Struct, frozen=True, kw_only=True):
    """What explanations are made from beside the image."""

    settings: ControllerSettings
    sessions: Sessions | None
    """None at nodes that do not lead."""
    now: Instant
    leader: str
    """The node that leads, `node 2 (10.0.0.2:7102)`, or that none is known."""
    describe_offset: Callable[[int], str]
    """When, by whom and why the record at an offset was written."""
    viewer: Viewer = UNRESTRICTED
    """Partitions of hidden topics are only counted. No sentence depends on a config that is hidden."""
    at: int | None = None
    """The end offset of the state, if it is a past one."""

    def repair(self, command: str, tool: str | None = None) -> Iterator[str]:
        """The line that offers a write. `tool` is how Kafka's tools do the same."""
        yield type_(command)

    def session(self, row: BrokerRow) -> Iterator[str]:
        """What is known of the session of a broker."""
        return _session(self, row)

    @property
    def sees_brokers(self) -> bool:
        """Without this, the viewer learns of a broker only whether it is available, as Kafka's clients do."""
        return self.viewer.may(DESCRIBE_CLUSTER)

    def sees_configs(self, topic: str) -> bool:
        """Whether the viewer may know the configs of a topic."""
        return self.viewer.may(on_topic("DESCRIBE_CONFIGS", topic))


class OutsideContext(ExplainContext, frozen=True, kw_only=True):
    """That of somebody who is no part of the quorum, and so knows no sessions and takes no writes."""

    def repair(self, command: str, tool: str | None = None) -> Iterator[str]:
        if tool is not None:
            yield f"With Kafka's tools: {tool}"

    def session(self, row: BrokerRow) -> Iterator[str]:
        return iter(())


def entity(state: MetadataImage, context: ExplainContext, subject: Entity | TopicPartition) -> list[str]:
    """EXPLAIN of a partition or a broker. Raises RefusedError if there is none."""
    if isinstance(subject, TopicPartition):
        return partition(state, context, subject.topic, subject.partition)
    return broker(state, context, int(subject.name))


def new_cluster_waits(missing: str) -> str:
    """Why nodes without a log elect no leader. `missing` names the nodes that are away."""
    return (
        f"a new cluster begins when all its nodes have started once, and {missing} cannot be reached; if this cluster "
        "had data before, its disks are lost, and `yakt recover` or `yakt snapshot restore` helps"
    )


def type_(command: str) -> str:
    """The line that offers a command."""
    return f"Type: {command}"


def _in_its_time(context: ExplainContext, lines: Iterable[str]) -> list[str]:
    """The lines as they are for the present. The past cannot be repaired, so there only reads of it are offered."""
    if context.at is None:
        return list(lines)
    kept = [f"This is how it was below offset {context.at}."]
    for line in lines:
        if line.startswith(_READS):
            kept.append(f"{line} at={context.at}")
        elif not line.startswith((type_(""), "With Kafka's tools: ")):
            kept.append(_INVITATION.sub("", line).removesuffix(".") + ".")
    return kept


def duration(seconds: float) -> str:
    """A time for people, rounded down to one unit: `0.4 s`, `12 s`, `3 min`, `5 h`, `4 days`."""
    seconds = max(0.0, seconds)
    if seconds < 10:
        return f"{seconds:.1f} s"
    for size, unit, until in ((1, "s", 120), (60, "min", 7200), (3600, "h", 172_800)):
        if seconds < until:
            return f"{int(seconds // size)} {unit}"
    return f"{int(seconds // 86_400)} days"


# --- partitions -------------------------------------------------------------------------------------------------------


def partition(state: State, context: ExplainContext, topic: str, number: int) -> list[str]:
    """Explain who leads a partition or why nobody does, which replicas are out of sync, and what helps.

    Raises RefusedError if it does not exist.
    """
    row = find_partition(state, topic, number)
    return _in_its_time(context, _partition(state, context, row))


def _partition(state: State, context: ExplainContext, row: PartitionRow) -> Iterator[str]:
    out = [member for member in row.replicas if member not in row.isr]
    count = len(row.replicas)
    if row.leader == NO_LEADER:
        yield f"{row.name} has no leader: clients can neither write to it nor read from it."
    elif out:
        is_are = "is" if len(out) == 1 else "are"
        yield f"{row.name} is led by broker {row.leader}, but {len(out)} of its {count} replicas {is_are} out of sync."
    else:
        all_ = "its only replica is" if count == 1 else f"all its {count} replicas are"
        yield f"{row.name} is led by broker {row.leader}, and {all_} in sync."
    for member in row.replicas:
        yield _replica(state, row, member)
    if row.leader == NO_LEADER:
        yield from _leaderless(state, context, row)
    else:
        yield from _led(state, context, row)
        yield from _out_of_sync(state, context, row, out)
    yield from _reassignment(context, row)
    yield from _guarantees(state, context, row)
    yield f"It last changed {context.describe_offset(row.offset)}."
    yield type_(f"HISTORY {row.name} say=true")


def _replica(state: State, row: PartitionRow, member: int) -> str:
    trouble = _trouble(state, row, member)
    roles = [
        word
        for word, holds in (
            ("leader", member == row.leader),
            ("preferred leader", member == row.replicas[0] and len(row.replicas) > 1),
            ("being added", member in row.adding),
            ("being removed", member in row.removing),
        )
        if holds
    ]
    shown = f" ({', '.join(roles)})" if roles else ""
    sync = "in sync" if member in row.isr else "out of sync"
    if member in row.elr:
        sync += ", may lead without loss"
    return f"Broker {member}{shown}: {trouble or 'alive'}, {sync}."


def _trouble(state: State, row: PartitionRow, member: int) -> str | None:
    """Why the broker could not lead this partition even if its replica were in sync; None if it could."""
    broker = state.brokers.get(member)
    if broker is None:
        return "not registered"
    if broker.fenced:
        return "fenced"
    if broker.shutting_down:
        return "shutting down"
    if member not in row.replicas:
        return "without a replica"
    if not broker.is_online(row.directory_on(member)):
        return f"alive, but {_OFFLINE}"
    return None


def _clause(trouble: str) -> str:
    """What `_trouble` returns, as a clause: `it is fenced`."""
    return _OFFLINE if trouble == f"alive, but {_OFFLINE}" else f"it is {trouble}"


def _leaderless(state: State, context: ExplainContext, row: PartitionRow) -> Iterator[str]:
    if row.isr:
        was_none = "was in sync last, but it is not" if len(row.isr) == 1 else "were in sync last, but none of them is"
        yield (
            "Only a replica that was in sync can lead without losing records. "
            f"{brokers(row.isr).capitalize()} {was_none} available."
        )
    elif row.elr:
        was = (
            "it was the last in sync. It is not" if len(row.elr) == 1 else "they were the last in sync. None of them is"
        )
        yield f"{brokers(row.elr).capitalize()} may lead without loss: {was} available."
    else:
        yield "No replica is known to be in sync, so none can lead without the risk of losing records."
    if not row.isr and not row.elr and row.last_known_elr:
        yield (
            f"Broker {row.last_known_elr[0]} led last. It leads again when it is back, and the other replicas drop the "
            "records that it has lost."
        )
    for member in row.isr or row.elr or row.last_known_elr:
        yield from _recovery(state, context, row, member)
    if len(row.isr) == 1 and len(row.replicas) > 1:
        yield _unflushed(row.isr[0])
    alive = [one for one in row.replicas if one not in row.isr + row.elr and _trouble(state, row, one) is None]
    if context.sees_configs(row.topic) and is_unclean_election_allowed(state, context.settings, row.topic):
        yield (
            "unclean.leader.election.enable is on for this topic: any replica leads as soon as its broker is alive, "
            "even if it lacks records."
        )
    elif alive:
        is_are, it = ("is", "it") if len(alive) == 1 else ("are", "one of them")
        yield (
            f"{brokers(alive).capitalize()} {is_are} alive, but out of sync. If {it} leads, the records that it has "
            "not copied are lost. To accept that instead of waiting:"
        )
        yield from context.repair(f"PARTITION LEADER {row.name} to={alive[0]} unclean=true", _election(row, "unclean"))


def _unflushed(member: int) -> str:
    """What the election of the last replica in sync can lose if no other is eligible (KIP-966)."""
    return (
        f"Broker {member} is the only replica in sync. If its machine fails, or loses power, it leads again after the "
        "restart, and records that were not on its disk yet are lost."
    )


def _recovery(state: State, context: ExplainContext, row: PartitionRow, member: int) -> Iterator[str]:
    """What lets a replica that was in sync lead again."""
    broker = state.brokers.get(member)
    then = f"then it leads {row.name}"
    if broker is None:
        yield f"Broker {member} must register again and send a heartbeat; {then}."
        yield from context.repair(_registration(context, member, state.closed.get(member)))
    elif broker.fenced:
        yield from _unfencing(context, broker, then)
    elif broker.shutting_down:
        yield f"Broker {member} is shutting down. It must start and register again; {then}."
        yield type_(f"EXPLAIN broker/{member}")
    elif member not in row.replicas:
        yield f"Broker {member} no longer has a replica of {row.name}, so it cannot lead it."
    else:
        yield (
            f"The log directory of broker {member} that holds {row.name} is offline. Restart the broker when the "
            f"directory is available again; {then}."
        )
        yield type_(f"EXPLAIN broker/{member}")


def _led(state: State, context: ExplainContext, row: PartitionRow) -> Iterator[str]:
    trouble = _trouble(state, row, row.leader)
    if trouble is not None:
        yield f"Broker {row.leader} leads although {_clause(trouble)}."
        yield type_(f"EXPLAIN broker/{row.leader}")
    successors = [
        one
        for one in row.replicas
        if one != row.leader and one in row.isr and one not in row.removing and _trouble(state, row, one) is None
    ]
    eligible = [one for one in row.replicas if one in row.elr and _trouble(state, row, one) is None]
    if successors:
        yield f"If broker {row.leader} stops, broker {successors[0]} becomes the leader."
    elif eligible:
        yield (
            f"If broker {row.leader} stops, broker {eligible[0]} becomes the leader. It may lead without loss: since "
            "it was in sync, nothing was acknowledged to producers with acks=all."
        )
    else:
        yield f"If broker {row.leader} stops, {row.name} has no leader: no other replica is alive and in sync."
    if row.isr == (row.leader,) and len(row.replicas) > 1 and not row.elr:
        yield _unflushed(row.leader)
    preferred = row.replicas[0]
    if preferred == row.leader:
        return
    interval_s = context.settings.preferred_election_interval_s
    if preferred in successors and interval_s < float("inf"):
        yield f"Broker {preferred} is the preferred leader. It leads again within {duration(interval_s)}, or at once:"
        yield type_(f"PARTITION LEADER {row.name}")
    elif preferred in successors:
        yield f"Broker {preferred} is the preferred leader. To let it lead again:"
        yield from context.repair(f"PARTITION LEADER {row.name}", _election(row, "preferred"))
    else:
        yield f"Broker {preferred} is the preferred leader. It can lead again once it is alive and in sync."


def _out_of_sync(state: State, context: ExplainContext, row: PartitionRow, out: Sequence[int]) -> Iterator[str]:
    for member in out:
        trouble = _trouble(state, row, member)
        broker = state.brokers.get(member)
        if broker is not None and broker.fenced:
            yield from _unfencing(context, broker, "then it can catch up with the leader")
        elif broker is None:
            yield f"Broker {member} is out of sync because it is not registered."
            yield from context.repair(_registration(context, member, state.closed.get(member)))
        elif trouble is not None:
            yield f"Broker {member} is out of sync because {_clause(trouble)}."
            yield type_(f"EXPLAIN broker/{member}")
    ready = [member for member in out if _trouble(state, row, member) is None]
    leader = state.brokers.get(row.leader)
    if not ready or leader is None:
        return
    is_are, it = ("is", "it") if len(ready) == 1 else ("are", "each of them")
    yield (
        f"{brokers(ready).capitalize()} {is_are} alive. The leader, broker {row.leader}, adds {it} to the ISR again "
        "after it has caught up."
    )
    offered: list[str] = []
    if context.sees_brokers and is_simulated(leader, context.settings):
        isr = [member for member in row.replicas if member in row.isr or member in ready]
        offered += context.repair(
            f"PARTITION ISR {row.name} broker={row.leader} epoch={leader.epoch} leader-epoch={row.leader_epoch} "
            f"partition-epoch={row.partition_epoch} isr=[{','.join(map(str, isr))}]"
        )
    yield from offered
    if not offered:
        yield "If that takes long, the log of that broker, or the log of the leader, says why."
        yield type_(f"EXPLAIN broker/{ready[0]}")


def _reassignment(context: ExplainContext, row: PartitionRow) -> Iterator[str]:
    if not row.adding and not row.removing:
        return
    staying = [member for member in row.replicas if member not in row.removing]
    missing = [member for member in row.adding if member not in row.isr]
    yield f"It is being moved to {brokers(staying)}" + (f", and waits for {brokers(missing)}." if missing else ".")
    yield from context.repair(
        f"PARTITION CANCEL {row.name}",
        "kafka-reassign-partitions.sh --bootstrap-server BROKER --cancel --reassignment-json-file FILE",
    )


def _election(row: PartitionRow, kind: str) -> str:
    return (
        f"kafka-leader-election.sh --bootstrap-server BROKER --election-type {kind} --topic {row.topic} "
        f"--partition {row.partition}"
    )


def _guarantees(state: State, context: ExplainContext, row: PartitionRow) -> Iterator[str]:
    found = effective_topic_config(state, context.settings.node_id, row.topic, MIN_INSYNC_REPLICAS)
    least = found.value.strip()
    is_known = found.source is not ConfigSource.DEFAULT and context.sees_configs(row.topic)
    if is_known and least.isdecimal() and len(row.isr) < int(least):
        yield (
            f"Producers with acks=all are refused: {MIN_INSYNC_REPLICAS} is {int(least)}, but only {len(row.isr)} "
            f"replica{'s'[: len(row.isr) != 1]} {'is' if len(row.isr) == 1 else 'are'} in sync."
        )
    if row.recovery == RECOVERING:
        yield "Its leader was elected while it was out of sync, and has not finished its recovery: records may be lost."


# --- brokers ----------------------------------------------------------------------------------------------------------


def is_simulated(broker: BrokerRow, settings: ControllerSettings) -> bool:
    """Whether the broker was registered with BROKER REGISTER, so that its heartbeats are commands too."""
    return is_directory_of_broker(settings.cluster_id, broker.id, broker.directories)


def _registration(context: ExplainContext, broker_id: int, closed: ClosedBroker | None) -> str:
    if closed is None or not closed.host or not context.sees_brokers:
        return f"BROKER REGISTER {broker_id} host=HOST port=PORT"
    return f"BROKER REGISTER {broker_id} host={as_word(closed.host)} port={closed.port}"


def broker(state: MetadataImage, context: ExplainContext, broker_id: int) -> list[str]:
    """Explain whether a broker is alive, since when and why; its session, and the partitions that it holds.

    Raises RefusedError for a broker that was never registered.
    """
    row = state.brokers.get(broker_id)
    if row is not None:
        return _in_its_time(context, _broker(state, context, row))
    closed = state.closed.get(broker_id)
    if closed is None:
        raise errors.unknown_broker(broker_id, state.end_offset, state.broker_ids())
    lines = [
        f"Broker {broker_id} is not registered: it was unregistered {context.describe_offset(closed.offset)}.",
        *_replicas(state, context, broker_id),
        *context.repair(_registration(context, broker_id, closed)),
    ]
    return _in_its_time(context, lines)


def _broker(state: MetadataImage, context: ExplainContext, row: BrokerRow) -> Iterator[str]:
    point = row.end_points[0] if row.end_points else None
    address = f"{point.host}:{point.port}" if point is not None else "no address"
    rack = f", rack {row.rack}" if row.rack is not None else ""
    changed = context.describe_offset(row.offset)
    if row.fenced:
        yield f"Broker {row.id} ({address}{rack}) is fenced: it leads no partition."
        if row.offset == row.registered_offset:
            yield f"It registered {changed}, and no heartbeat has unfenced it since."
        else:
            yield f"It was fenced {changed}."
        yield from _unfencing(context, row, None)
    elif row.shutting_down:
        yield f"Broker {row.id} ({address}{rack}) is shutting down: it may stop once it leads no partition."
        yield f"That began {changed}."
    else:
        yield f"Broker {row.id} ({address}{rack}) is alive: it can lead partitions and be in sync."
        yield f"It last changed {changed}."
    if row.is_cordoned:
        yield "It gets no new replicas: all its log directories are cordoned (cordoned.log.dirs)."
    yield from context.session(row)
    yield from _replicas(state, context, row.id)
    if not row.fenced:
        yield type_(f"PARTITION LIST broker={row.id}")
    yield type_(f"HISTORY broker/{row.id} say=true")


def _unfencing(context: ExplainContext, row: BrokerRow, then: str | None) -> Iterator[str]:
    """What unfences a broker, and what happens then."""
    session = None if context.sessions is None else context.sessions.get(row.id, row.epoch)
    after = f"; {then}" if then is not None else ""
    if not context.sees_brokers:
        yield f"Broker {row.id} is fenced. A heartbeat unfences it{after}."
        yield type_(f"EXPLAIN broker/{row.id}")
    elif session is not None and -1 < session.applied_offset < row.registered_offset:
        yield (
            f"Broker {row.id} sends heartbeats, but stays fenced until it has applied its own registration, at offset "
            f"{row.registered_offset}{after}. So far it has applied the log up to offset {session.applied_offset}."
        )
        yield type_("STATUS")
    elif is_simulated(row, context.settings):
        yield f"Broker {row.id} is fenced, and was registered with a command. A heartbeat unfences it{after}."
        yield from context.repair(f"BROKER HEARTBEAT {row.id}")
    elif (lost := _lost_epoch(context, row)) is not None:
        yield (
            f"Broker {row.id} sends heartbeats with epoch {lost}, but is registered with epoch {row.epoch}: its last "
            f"registration was lost in a restore or a recovery. Restart the broker, so that it registers again{after}."
        )
        yield type_(f"BROKER SHOW {row.id}")
    else:
        yield (
            f"Broker {row.id} is fenced. It is a Kafka process, and unfences itself with a heartbeat once it runs and "
            f"reaches the controller{after}. If it does not, its own log says why. If that is STALE_BROKER_EPOCH, as "
            "after a restore, restart it."
        )
        yield type_(f"BROKER SHOW {row.id}")


def _lost_epoch(context: ExplainContext, row: BrokerRow) -> int | None:
    """The epoch with which a Kafka process sends heartbeats, if it is later than that of its registration."""
    if is_simulated(row, context.settings):
        return None
    epoch = None if context.sessions is None else context.sessions.lost_epochs.get(row.id)
    return epoch if epoch is not None and epoch > row.epoch else None


def _session(context: ExplainContext, row: BrokerRow) -> Iterator[str]:
    if context.at is not None:
        return  # sessions are not in the log
    default_ms = context.settings.broker_session_timeout_ms
    length = duration((default_ms if row.session_ms is None else row.session_ms) / 1000)
    if context.sessions is None:
        yield (f"Its session lasts {length} from each heartbeat. Only the leader knows when it ends: {context.leader}.")
        return
    left_s = context.sessions.left_s(row.id, row.epoch, context.now)
    if left_s <= 0 and _lost_epoch(context, row) is not None:
        yield "It has no session: its heartbeats are refused."
    elif left_s <= 0:
        yield f"It has no session: no heartbeat has arrived within the last {length}."
    else:
        yield f"Its session lasts {length} from each heartbeat, and ends in {duration(left_s)} if no other arrives."


def _replicas(state: MetadataImage, context: ExplainContext, broker_id: int) -> Iterator[str]:
    """How many replicas the broker has, and those that have a problem."""
    counts, held = state.partition_table.counts, state.partition_table.count_of(broker_id)
    if not held:
        yield "It holds no replica."
        return
    short = (row for rows in counts.under_replicated.values() for row in rows.values())
    behind = [row for row in short if broker_id in row.replicas and broker_id not in row.isr]
    waiting = [row for rows in counts.leaderless.values() for row in rows.values() if broker_id in row.isr]
    leads, in_sync = counts.led[broker_id], held - len(behind)
    yield (
        f"It holds {held} replica{'s'[: held != 1]}, of which {leads} lead{'s'[: leads == 1]} and "
        f"{in_sync} {'is' if in_sync == 1 else 'are'} in sync."
    )
    if waiting:
        yield f"Without a leader until this broker leads: {_names(context, waiting)}."
    if behind:
        yield f"Its replicas of these partitions are out of sync: {_names(context, behind)}."
    if worst := _first_names(context, waiting) or _first_names(context, behind):
        yield type_(f"EXPLAIN {worst[0]}")


def _first_names(context: ExplainContext, rows: Sequence[PartitionRow]) -> list[str]:
    seen = ((row.topic, row.partition) for row in rows if context.viewer.sees_topic(row.topic))
    return [f"{topic}:{number}" for topic, number in heapq.nsmallest(NAMES_MAX, seen)]


def _names(context: ExplainContext, rows: Sequence[PartitionRow]) -> str:
    names = _first_names(context, rows)
    left = len(rows) - len(names)
    if not names:
        return f"{left} partition{'s'[: left != 1]} of topics that you may not see"
    return f"{', '.join(names)}{f' and {left} more' if left else ''}"
