"""When each replica of one partition was last in sync, from the changes of that partition."""

import msgspec

from yakt.image.tables import Change
from yakt.metadata.directories import MIGRATING, UNASSIGNED
from yakt.metadata.rows import PartitionKey, PartitionRow


class Departure(msgspec.Struct, frozen=True):
    """The record with which a replica left the ISR, and its time."""

    offset: int
    time_ms: int


class IsrHistory:
    """`departures` has the replicas that have left the ISR, and that still have the data which they had then."""

    def __init__(self, key: PartitionKey) -> None:
        self._key = key
        self.departures: dict[int, Departure] = {}

    def take(self, change: Change, time_ms: int) -> None:
        """Take the next change of the log. Changes of anything but this partition are ignored."""
        if change.kind != "partition" or change.key != self._key or change.old is None or change.row is None:
            return
        old: PartitionRow = change.old
        row: PartitionRow = change.row
        for member in set(old.isr) - set(row.isr):
            self.departures[member] = Departure(change.offset, time_ms)
        for member in list(self.departures):
            if member in row.isr or _starts_empty(old, row, member):
                del self.departures[member]


def _starts_empty(old: PartitionRow, row: PartitionRow, member: int) -> bool:
    """Whether a replica may have lost its data in this change: it was removed, or it is on another disk now."""
    if member not in row.replicas or member not in old.replicas:
        return True
    before = old.directory_on(member)
    return before not in (UNASSIGNED, MIGRATING) and before != row.directory_on(member)
