"""Builds records that change a partition: its leader, ISR, replicas and directories (PartitionChangeBuilder)."""

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from enum import Enum
from functools import cache
from operator import attrgetter

import msgspec

from yakt.controller import eligible_leaders
from yakt.controller.partition_jobs import LOOKUP_MAX, PIECE_PARTITIONS
from yakt.controller.replaced_disks import emptied_replicas
from yakt.ids import Uuid
from yakt.image.effective_configs import is_unclean_election_allowed
from yakt.image.state import State
from yakt.metadata.directories import LOST, MIGRATING, UNASSIGNED
from yakt.metadata.records import NO_LEADER, NO_LEADER_CHANGE, PartitionChangeRecord
from yakt.metadata.rows import RECOVERING, BrokerRow, PartitionRow
from yakt.metadata.settings import ControllerSettings


class ElectionType(Enum):
    """How a leader is chosen.

    ONLINE keeps the leader if it may lead, or chooses the first replica that may: one in sync or, if the ISR is empty,
    an eligible one. If there is neither, the last leader may come back (KIP-966), as in an unclean election. UNCLEAN
    also considers replicas that are out of sync, if no other can lead. PREFERRED prefers the first replica to the
    present leader.
    """

    ONLINE = "online"
    UNCLEAN = "unclean"
    PREFERRED = "preferred"


class Completion(Enum):
    """Which replicas must be in sync for a reassignment to end. The values are the releases of Kafka with each rule."""

    ADDED = "3.7"
    """The replicas being added. This is the rule up to Kafka 3.7."""
    ALL = "3.8-4.1"
    """All replicas that remain after the reassignment."""
    ADDED_OR_ALL = "4.2"
    """All remaining replicas if the replication factor shrinks, otherwise those being added. YAKt uses this
    rule too.
    """


# An Enum's members are slow to look up, and these are needed for every partition.
_ONLINE, _PREFERRED = ElectionType.ONLINE, ElectionType.PREFERRED


class PartitionTarget(msgspec.Struct, frozen=True, gc=False):
    """What a partition is to become. None leaves a field as it is, and any leader may be elected."""

    isr: tuple[int, ...] | None = None
    replicas: tuple[int, ...] | None = None
    removing: tuple[int, ...] | None = None
    adding: tuple[int, ...] | None = None
    directories: dict[int, Uuid] | None = None
    """New directories by broker."""
    recovery: int | None = None
    leader: int | None = None
    emptied: int | None = None
    """A broker whose replica has lost its disk (see `replaced_disks`). `isr` and `directories` must agree with that."""
    is_requested: bool = False
    """Whether somebody has asked for the election, as opposed to the controller holding it by itself."""


ANY_LEADER = PartitionTarget()
"""Leaves the partition as it is, but for its leader."""


def without(members: tuple[int, ...], broker_id: int) -> tuple[int, ...]:
    """The other members, in their order."""
    others = [*members]
    while broker_id in others:
        others.remove(broker_id)
    return tuple(others)


def default_directory(broker: BrokerRow | None) -> Uuid:
    """The directory of a new replica on the broker: its only one, or the id that stands for a later assignment."""
    if broker is None or not broker.directories:
        return MIGRATING
    return broker.directories[0] if len(broker.directories) == 1 else UNASSIGNED


def choose_unclean(row: PartitionRow, available: Sequence[int], *, is_requested: bool) -> int:
    """The replica that an unclean election chooses among the available ones, of which there must be one; or -1.

    Kafka takes the first. But a reassignment lists its new replicas first, and they are empty if the partition was
    already offline when they were added. So they come last here. If only they are available, an offline partition
    waits for an old replica that has kept its disk, unless somebody requests the election.
    """
    chosen = min(available, key=lambda one: one in row.adding)
    if chosen not in row.adding or is_requested or row.leader != NO_LEADER:
        return chosen
    return NO_LEADER if set(row.replicas).difference(row.adding, emptied_replicas(row)) else chosen


class PartitionChangeBuilder:
    """Builds the changes that one operation makes, in any number of partitions. The state must not change meanwhile.

    The same operation may change brokers: `also_active` is one that becomes active, `not_active` one that no longer is,
    and `new_registration` replaces the registration of a broker. After an unclean shutdown, the broker that is no
    longer active may lack records. The brokers `fenced_before` count as fenced, whatever the state says.
    """

    def __init__(
        self,
        state: State,
        *,
        also_active: int | None = None,
        not_active: int | None = None,
        new_registration: BrokerRow | None = None,
        is_unclean_shutdown: bool = False,
        fenced_before: Container[int] = (),
        completion: Completion = Completion.ADDED_OR_ALL,
    ) -> None:
        self._state = state
        self._completion = completion
        self._also_active = also_active
        self._not_active = not_active
        self._fenced_before = fenced_before
        self._new_registration = new_registration
        self._failed = not_active if is_unclean_shutdown else None
        self._has_elr = eligible_leaders.is_enabled(state)
        self._may_lead: dict[tuple[int, Uuid], bool] = {}
        """Whether a replica on this broker, in this directory, is available; for those that were looked up."""
        self._least_of, self._least = ("", 0), 0
        """The last topic with its number of replicas, and how many of these must be in sync."""

    def build(self, row: PartitionRow, target: PartitionTarget, election: ElectionType) -> PartitionChangeRecord | None:
        """The record that turns `row` into `target` and elects a leader; None if nothing changes."""
        if row.adding or row.removing or target.adding or target.removing:
            target = _complete_reassignment(row, target, self._completion)
        replicas, directories = row.replicas, row.directories
        if target.replicas is not None or target.directories:
            replicas = row.replicas if target.replicas is None else target.replicas
            directories = _directories(self._state, row, replicas, target.directories or {})
        isr = row.isr if target.isr is None else target.isr
        has_lost_directory = LOST in directories
        if has_lost_directory and target.isr is not None:
            # The ISR of an offline partition proves nothing, because its last member stays in it whatever happens.
            in_sync = {*isr} - {*row.isr} if row.leader == NO_LEADER else {*isr}
            directories = self._unmarked(replicas, directories, in_sync.difference(target.directories or ()))
        has_elr, last_known_elr = self._has_elr, row.last_known_elr
        elr: tuple[int, ...] = ()
        if has_elr:
            if (row.topic, len(replicas)) != self._least_of:
                self._least_of = row.topic, len(replicas)
                self._least = eligible_leaders.min_insync_replicas(self._state, *self._least_of)
            if len(isr) < self._least:
                elr = eligible_leaders.find(row, replicas, isr, self._failed)
        elif not row.isr:
            elr = row.elr  # the feature was turned off while nobody led, and nothing has been written since
        if target.emptied is not None:
            elr, last_known_elr = without(elr, target.emptied), without(last_known_elr, target.emptied)
        last_leader = last_known_elr[0] if (has_elr or not row.isr) and len(last_known_elr) == 1 else NO_LEADER
        leader, is_unclean = self._elect(row, target, replicas, directories, isr or elr, election, last_leader)
        if has_lost_directory and election is ElectionType.UNCLEAN:
            emptied_leader = self._elect_emptied(row, target, replicas)
            if emptied_leader != NO_LEADER:
                leader, is_unclean = emptied_leader, True
                directories = self._unmarked(replicas, directories, (leader,))
        recovery = row.recovery if target.recovery is None else target.recovery
        if is_unclean:
            isr, elr, recovery = (leader,), (), RECOVERING
        elif leader in elr:
            # If the leader may acknowledge writes alone, the other eligible replicas are about to miss some.
            isr, elr = (leader,), without(elr, leader) if has_elr and self._least > 1 else ()
        elif not isr and not has_elr and target.emptied is None:
            isr = row.isr  # the last replica that was in sync stays in the ISR, so that it can lead again
        if leader != NO_LEADER:
            last_known_elr = ()
        elif has_elr and not last_known_elr and row.leader != NO_LEADER:
            last_known_elr = (row.leader,)
        has_new_isr, has_new_replicas = isr != row.isr, replicas != row.replicas
        begins_epoch = leader != row.leader or (has_new_replicas and not set(row.replicas) <= set(replicas))
        has_moved = has_new_replicas or directories != row.directories
        change = PartitionChangeRecord(
            row.partition,
            row.topic_id,
            isr if has_new_isr else None,
            leader if begins_epoch else NO_LEADER_CHANGE,
            replicas if has_new_replicas else None,
            None if target.removing == row.removing else target.removing,
            None if target.adding == row.adding else target.adding,
            -1 if recovery == row.recovery else recovery,
            directories if has_moved else None,
            None if elr == row.elr else elr,
            None if last_known_elr == row.last_known_elr else last_known_elr,
        )
        if begins_epoch or has_moved or has_new_isr or change != PartitionChangeRecord(row.partition, row.topic_id):
            return change
        return None

    def _elect(
        self,
        row: PartitionRow,
        target: PartitionTarget,
        replicas: tuple[int, ...],
        directories: tuple[Uuid, ...],
        candidates: tuple[int, ...],
        election: ElectionType,
        last_leader: int,
    ) -> tuple[int, bool]:
        """The new leader, or -1, and whether the election is unclean: whether the leader may lack records.

        `candidates` have all committed records. If there is no candidate, `last_leader` is elected regardless,
        because it lacks the fewest.
        """
        known, wanted, leader = self._may_lead, target.leader, row.leader
        stays = wanted is None and election is not _PREFERRED and leader in candidates and leader in replicas
        if stays and known.get((leader, directories[replicas.index(leader)])):
            return leader, False
        available = []
        for replica in zip(replicas, directories):  # noqa: B905  # with a keyword the call is much slower
            may_lead = known.get(replica)
            if may_lead is None:
                may_lead = known[replica] = self._is_available(*replica)
            if may_lead:
                available.append(replica[0])
        if wanted is not None and wanted in available and (wanted in candidates or election is ElectionType.UNCLEAN):
            return wanted, wanted not in candidates
        preferred = replicas[0] if replicas and election is _PREFERRED else NO_LEADER
        for broker_id in (preferred, leader, *available):
            if broker_id in candidates and broker_id in available:
                return broker_id, False
        if not candidates and last_leader in available:
            return last_leader, True
        if election is ElectionType.UNCLEAN and available:
            chosen = choose_unclean(row, available, is_requested=target.is_requested)
            return chosen, chosen != NO_LEADER
        return NO_LEADER, False

    def _elect_emptied(self, row: PartitionRow, target: PartitionTarget, replicas: tuple[int, ...]) -> int:
        """The emptied replica that an unclean election chooses, or -1.

        Such a replica is chosen only if the operator names it, or if no replica has kept its disk. The replica that is
        being emptied right now comes last, because the others may have copied some records from it.
        """
        emptied = emptied_replicas(row) + ([] if target.emptied is None else [target.emptied])
        if target.leader is not None:
            emptied = [one for one in emptied if one == target.leader]
        elif not set(replicas) <= set(emptied):
            return NO_LEADER
        return next((one for one in emptied if one in replicas and self._is_available(one, UNASSIGNED)), NO_LEADER)

    def _unmarked(
        self, replicas: tuple[int, ...], directories: tuple[Uuid, ...], in_sync: Container[int]
    ) -> tuple[Uuid, ...]:
        """The directories without the mark LOST on the replicas that are in sync."""
        return tuple(
            default_directory(self._state.brokers.get(member)) if directory == LOST and member in in_sync else directory
            for member, directory in zip(replicas, directories, strict=True)
        )

    def _is_available(self, broker_id: int, directory: Uuid) -> bool:
        if broker_id == self._not_active or broker_id in self._fenced_before:
            return False
        broker = self._state.brokers.get(broker_id)
        if self._new_registration is not None and broker_id == self._new_registration.id:
            broker = self._new_registration
        if broker is None or not (broker.active or broker_id == self._also_active):
            return False
        return broker.is_online(directory)


def build(
    state: State, row: PartitionRow, target: PartitionTarget, election: ElectionType
) -> PartitionChangeRecord | None:
    """The change of a single partition; see PartitionChangeBuilder."""
    return PartitionChangeBuilder(state).build(row, target, election)


def _complete_reassignment(row: PartitionRow, target: PartitionTarget, completion: Completion) -> PartitionTarget:
    """End a reassignment that the target ISR completes (Kafka's PartitionReassignmentReplicas)."""
    adding = row.adding if target.adding is None else target.adding
    removing = row.removing if target.removing is None else target.removing
    if not adding and not removing:
        return target
    replicas = row.replicas if target.replicas is None else target.replicas
    isr = row.isr if target.isr is None else target.isr
    staying = tuple(broker_id for broker_id in replicas if broker_id not in removing)
    isr_staying = tuple(broker_id for broker_id in isr if broker_id not in removing)
    needs_all = completion is Completion.ALL or (completion is Completion.ADDED_OR_ALL and len(adding) < len(removing))
    needed = staying if needs_all else adding
    if not isr_staying or not set(needed) <= set(isr_staying):
        return target
    return msgspec.structs.replace(target, replicas=staying, isr=isr_staying, removing=(), adding=())


def _directories(
    state: State, row: PartitionRow, replicas: tuple[int, ...], given: dict[int, Uuid]
) -> tuple[Uuid, ...]:
    if replicas == row.replicas and not given:
        return row.directories
    known = dict(zip(row.replicas, row.directories, strict=True)) | given
    return tuple(
        known[broker_id] if broker_id in known else default_directory(state.brokers.get(broker_id))
        for broker_id in replicas
    )


# --- all partitions of a broker ---------------------------------------------------------------------------------------


def in_sync_on(state: State, broker_id: int) -> list[PartitionRow]:
    """The partitions that have the broker in their ISR, by topic and number."""
    return _sorted(row for row in state.partitions.of_broker(broker_id) if broker_id in row.isr)


def leaderless_on(state: State, broker_id: int) -> list[PartitionRow]:
    """The partitions without a leader that have a replica on the broker, by topic and number."""
    return _sorted(row for row in state.partitions.of_broker(broker_id) if row.leader == NO_LEADER)


def _sorted(rows: Iterable[PartitionRow]) -> list[PartitionRow]:
    # The same decision must give the same records in every run, so that a simulated failure can be replayed.
    return sorted(rows, key=attrgetter("topic", "partition"))


def remove_broker(
    state: State,
    settings: ControllerSettings,
    broker_id: int,
    rows: Iterable[PartitionRow],
    *,
    is_unclean_shutdown: bool = False,
) -> list[PartitionChangeRecord]:
    """Remove a broker that is about to become inactive from the ISRs of these partitions, and move its leaderships.

    After an unclean shutdown it is not eligible to lead them either.
    """
    remove = broker_removal(state, settings, broker_id, is_unclean_shutdown=is_unclean_shutdown)
    return [change for change in map(remove, rows) if change is not None]


def remove_broker_everywhere(
    state: State,
    settings: ControllerSettings,
    broker_id: int,
    *,
    also_where_eligible: bool = False,
    is_unclean_shutdown: bool = False,
) -> Iterator[list[PartitionChangeRecord]]:
    """`remove_broker` for all partitions that have the broker in their ISR, by topic and number, a piece at a time.

    An empty piece comes between two, and between two pieces of a long search for these partitions. The state must not
    change until the last piece has been taken.
    """
    keys = list(state.partitions.keys_of(broker_id))
    rows: list[PartitionRow] = []
    for start in range(0, len(keys), LOOKUP_MAX):
        if start:
            yield []
        for row in map(state.partitions.get, keys[start : start + LOOKUP_MAX]):
            if row is None or broker_id not in row.replicas:
                continue
            if broker_id in row.isr or (also_where_eligible and broker_id in row.elr):
                rows.append(row)
    rows = _sorted(rows)
    remove = broker_removal(state, settings, broker_id, is_unclean_shutdown=is_unclean_shutdown)
    for start in range(0, len(rows), PIECE_PARTITIONS):
        if start:
            yield []
        if changes := [change for change in map(remove, rows[start : start + PIECE_PARTITIONS]) if change is not None]:
            yield changes


def broker_removal(
    state: State,
    settings: ControllerSettings,
    broker_id: int,
    *,
    is_unclean_shutdown: bool = False,
    fenced_before: Container[int] = (),
    completion: Completion = Completion.ADDED_OR_ALL,
) -> Callable[[PartitionRow], PartitionChangeRecord | None]:
    """`remove_broker` as a function of one partition; for the other arguments see PartitionChangeBuilder."""
    election_for = _election_types(state, settings)
    build = PartitionChangeBuilder(
        state,
        not_active=broker_id,
        is_unclean_shutdown=is_unclean_shutdown,
        fenced_before=fenced_before,
        completion=completion,
    ).build

    def remove(row: PartitionRow) -> PartitionChangeRecord | None:
        target = PartitionTarget(without(row.isr, broker_id))
        change = build(row, target, _ONLINE)
        leader = row.leader if change is None or change.leader == NO_LEADER_CHANGE else change.leader
        # An unclean election has the same result whenever this one finds a leader. So the topic's configs are looked up
        # only if it finds none, which saves a tenth of the active controller's time.
        if leader == NO_LEADER and election_for(row.topic) is not _ONLINE:
            return build(row, target, ElectionType.UNCLEAN)
        return change

    return remove


def lead_leaderless(
    state: State,
    settings: ControllerSettings,
    rows: Iterable[PartitionRow],
    *,
    also_active: int | None = None,
    new_registration: BrokerRow | None = None,
) -> list[PartitionChangeRecord]:
    """Elect leaders for these partitions where that is possible; for the other arguments see PartitionChangeBuilder."""
    changes = []
    election_for = _election_types(state, settings)
    build = PartitionChangeBuilder(state, also_active=also_active, new_registration=new_registration).build
    for row in rows:
        change = build(row, ANY_LEADER, election_for(row.topic))
        if change is not None:
            changes.append(change)
    return changes


def unmark_in_sync(state: State, rows: Iterable[PartitionRow]) -> list[PartitionChangeRecord]:
    """Remove the mark LOST from the replicas that are in the ISR of a partition with a leader; see `replaced_disks`."""
    build = PartitionChangeBuilder(state).build
    led = (row for row in rows if row.leader != NO_LEADER)
    marked = (row for row in led if any(row.directory_on(one) == LOST for one in row.replicas if one in row.isr))
    return [change for row in marked if (change := build(row, PartitionTarget(row.isr), ElectionType.ONLINE))]


def election_type(state: State, settings: ControllerSettings, topic: str) -> ElectionType:
    """UNCLEAN if the topic allows it, else ONLINE."""
    return ElectionType.UNCLEAN if is_unclean_election_allowed(state, settings, topic) else ElectionType.ONLINE


def _election_types(state: State, settings: ControllerSettings) -> Callable[[str], ElectionType]:
    """`election_type` by topic, looked up once for each."""
    return cache(lambda topic: election_type(state, settings, topic))
