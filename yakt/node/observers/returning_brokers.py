"""Keeps a broker that returns after a long absence from acting on old metadata. Pure.

A broker limits the high watermark to the end of its own log, so it takes each response for all that is committed. It
acts on that state, and first deletes expired records 30 s later, perhaps by a retention that has been raised since.
Kafka's controllers keep a short log, and send such a broker a snapshot. A node may have a year of log.

But a broker that has begun to replay must not get a snapshot needlessly. It would go on leading replicas that it has
lost, and its own next snapshot could lack SCRAM users. So the offer depends on what is known about the process:

- It has begun to replay. It is too late to hold it back, so it gets the log with the high watermark.
- It has replayed nothing. Once it has registered, it gets the newest snapshot, if that saves it much log.
- Otherwise, and while neither is known, it gets the log without a high watermark, which it stores, but does not replay.
  That ends when its log is near the end of the leader's, or has its own registration and is near the newest snapshot.

From Kafka 4.1 on, each fetch says whether the broker knows a high watermark. Of an older broker, a leader knows only
what it has sent on the present connection. A heartbeat that is later than the start of that connection tells the rest,
because it has the offset that the broker has applied. Whether the broker is fenced tells nothing: a new process may
start while the previous one still has a session.

Two cases remain for such an older broker. It reports no offset until it has loaded its first state. If that state is
much older than both its registration and the newest snapshot, and it reconnects during the load, it gets that snapshot
too. And while another process with its id still sends heartbeats, those are taken for its own.
"""

from enum import Enum, auto
from typing import NamedTuple

from yakt.metadata.rows import BrokerRow
from yakt.raft.log import RaftLog
from yakt.wire import no_ops

OUTDATED_RECORDS = 10_000
"""A broker's metadata counts as old if it ends more records than this before the newest snapshot."""


class Offer(Enum):
    """What a broker that is far behind gets."""

    LOG = auto()
    LOG_WITHOUT_HIGH_WATERMARK = auto()
    SNAPSHOT = auto()


class Progress(NamedTuple):
    """What a leader knows about the process that fetches. For both of the last fields, None means unknown."""

    fetch_offset: int
    high_watermark: int | None
    """The high watermark that the broker knows; -1 if it says that it knows none."""
    applied_offset: int | None
    """The offset in its last heartbeat, if that is later than its connection; -1 if it has applied nothing."""


def choose_offer(broker: BrokerRow | None, progress: Progress, log: RaftLog) -> Offer:
    """For a broker that is far behind, and whose log is a prefix of this one. `broker` is its registration, if any."""
    # The fetch counts first, because the heartbeat may be that of an earlier process that has not ended yet.
    replayed_offset = progress.applied_offset if progress.high_watermark is None else progress.high_watermark
    if replayed_offset is not None and replayed_offset > 0:
        return Offer.LOG
    if broker is None or replayed_offset is None:
        return Offer.LOG_WITHOUT_HIGH_WATERMARK

    # The broker has replayed nothing. Unless a heartbeat says so too, the registration may be an earlier process's.
    newest = log.newest_snapshot
    missing_records = 0 if newest is None else newest.offset - progress.fetch_offset
    if newest is None or missing_records <= OUTDATED_RECORDS:
        has_own_registration = progress.applied_offset == -1 and progress.fetch_offset > broker.registered_offset
        return Offer.LOG if has_own_registration else Offer.LOG_WITHOUT_HIGH_WATERMARK

    # A broker that has come near its registration may have got a high watermark, and be loading its first state.
    is_starting = min(broker.epoch, broker.registered_offset) - progress.fetch_offset > OUTDATED_RECORDS
    is_snapshot_smaller = log.snapshots[newest] < missing_records * no_ops.SIZE
    if is_starting and is_snapshot_smaller:
        return Offer.SNAPSHOT
    return Offer.LOG_WITHOUT_HIGH_WATERMARK
