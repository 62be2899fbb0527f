"""Compares the logs that the replicas of an offline partition have reported.

The longest log need not be the best one. A leader that is cut off from its followers goes on appending records, which
are never committed. Its successor writes other records at the same offsets, in a later leader epoch, and those may be
acknowledged with acks=all. So logs are compared as in a Raft election: first by the epoch of their last records, and
then by their end offsets. Their sizes in bytes say even less, because each replica deletes and compacts on its own.
"""

from collections.abc import Mapping

import msgspec


class ReplicaLog(msgspec.Struct, frozen=True, kw_only=True):
    """A replica has the offsets `[start_offset, end_offset)`, including those above the high watermark."""

    start_offset: int
    end_offset: int
    epoch: int
    """The leader epoch of the last record, or -1. It is only a lower bound if there is an `epoch_doubt`."""
    epoch_doubt: str = ""
    """Why the exact epoch is unknown, as a clause."""
    epoch_ends: Mapping[int, int] = {}
    """The end offsets of the log's latest epochs, as far as they are known."""
    newest_ms: int = -1
    """The highest timestamp of any record, or -1."""

    @property
    def is_empty(self) -> bool:
        return self.end_offset <= self.start_offset


class ReplicaLogs(msgspec.Struct, frozen=True):
    """The logs by broker, and for each broker that was asked in vain, the reason."""

    known: Mapping[int, ReplicaLog]
    failures: Mapping[int, str]


NOT_ASKED = ReplicaLogs({}, {})


def best_replica(logs: Mapping[int, ReplicaLog]) -> int:
    """The broker with the most recent log; the first among equals. There must be a log.

    A log whose records have all been deleted competes only if no other log goes beyond its end. The records of the
    others are then deleted ones too, and electing one of those would use offsets again that consumers have passed.
    """
    highest_end = max(log.end_offset for log in logs.values())
    candidates = [one for one, log in logs.items() if not log.is_empty or log.end_offset == highest_end]
    return max(candidates, key=lambda one: (logs[one].epoch, logs[one].end_offset, -logs[one].start_offset))


def lost_offsets(log: ReplicaLog, leader: ReplicaLog) -> range | None:
    """The offsets that a replica truncates from the end of its log to follow `leader`; None if that is unknown.

    Only one broker writes in an epoch, so two logs agree as far as both have their latest common epoch (KIP-101).
    """
    if log.is_empty or log.end_offset <= leader.start_offset:
        return range(0)
    if leader.is_empty:
        agreed_end = leader.end_offset
    elif common := log.epoch_ends.keys() & leader.epoch_ends.keys():
        epoch = max(common)
        agreed_end = min(log.epoch_ends[epoch], leader.epoch_ends[epoch])
    else:
        return None
    return range(max(agreed_end, log.start_offset), log.end_offset)
