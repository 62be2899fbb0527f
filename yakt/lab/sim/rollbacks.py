"""Tracks the promises that a rolled-back disk has forgotten, and where it has broken them.

Such a disk forgets votes and records that others rely on. No Raft can then keep it from helping to elect a second
leader of an epoch, or one that lacks committed records. A violation is excused only if such a disk took part in it: it
has broken a promise, and no later leader has shown since that the cluster is whole.
"""

from enum import StrEnum

import attrs

from yakt.ids import Epoch, NodeId, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.lab.sim.disk import SimulatedDisk


class Breach(StrEnum):
    """The way in which a rolled-back disk has broken a forgotten promise."""

    VOTED_AGAIN = "voted in an epoch that it had been in"
    VOTED_FOR_LESS = "voted for a log without records that it had stored"
    FORGOT_DISKS = "voted without knowing the disks that it had known"
    FORGOT_VOTERS = "voted without knowing the voters that it had stored"
    FOLLOWED_OLD_LEADER = "followed the leader of an epoch that it had left"


@attrs.frozen
class _Forgotten:
    epoch: Epoch
    end: OffsetAndEpoch
    directories: dict[NodeId, Uuid]
    voters: frozenset[NodeId]


class Rollbacks:
    """The rollbacks of one lineage."""

    def __init__(self) -> None:
        self._forgotten: dict[ReplicaKey, _Forgotten] = {}
        self.lost: list[tuple[ReplicaKey, SimulatedDisk]] = []
        """The disks as they were before each rollback. What they have acknowledged still counts for a commit."""
        self._breaches: dict[Breach, Epoch] = {}
        """The highest epoch that each kind of breach concerns."""

    def __contains__(self, key: ReplicaKey) -> bool:
        return key in self._forgotten

    def rolled_back(self, key: ReplicaKey, lost: SimulatedDisk) -> None:
        """Record a rollback. `lost` is the disk as it was before the copy was put back."""
        self.lost.append((key, lost))
        now = _Forgotten(lost.quorum_state.epoch, _end(lost), lost.directories, frozenset(lost.voters))
        before = self._forgotten.get(key, now)
        known = before.directories | now.directories
        voters = before.voters | now.voters
        self._forgotten[key] = _Forgotten(max(before.epoch, now.epoch), max(before.end, now.end), known, voters)

    def voted(self, key: ReplicaKey, disk: SimulatedDisk, epoch: Epoch, candidate: SimulatedDisk) -> None:
        """A node is about to store a vote, perhaps for itself."""
        if (forgotten := self._forgotten.get(key)) is None:
            return
        if epoch <= forgotten.epoch:
            self._note(Breach.VOTED_AGAIN, forgotten.epoch)
        elif _end(candidate) < forgotten.end:
            self._note(Breach.VOTED_FOR_LESS, epoch)
        elif (
            disk.voters_below(disk.end_offset) is None and not forgotten.directories.items() <= disk.directories.items()
        ):
            self._note(Breach.FORGOT_DISKS, epoch)
        elif disk.voters_below(disk.end_offset) is None and not forgotten.voters <= set(disk.voters):
            self._note(Breach.FORGOT_VOTERS, epoch)

    def fetched(self, key: ReplicaKey, epoch: Epoch) -> None:
        """A node fetches from one that still leads this epoch."""
        if (forgotten := self._forgotten.get(key)) is not None and epoch < forgotten.epoch:
            self._note(Breach.FOLLOWED_OLD_LEADER, forgotten.epoch)

    def _note(self, breach: Breach, epoch: Epoch) -> None:
        self._breaches[breach] = max(epoch, self._breaches.pop(breach, epoch))

    def breach_since(self, epoch: Epoch) -> Breach | None:
        """The last breach that concerns this epoch or a later one."""
        return next((breach for breach, last in reversed(self._breaches.items()) if last >= epoch), None)


def _end(disk: SimulatedDisk) -> OffsetAndEpoch:
    return OffsetAndEpoch(disk.last_epoch, disk.end_offset)
