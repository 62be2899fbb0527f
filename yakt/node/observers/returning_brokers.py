"""Keeps a broker that returns after a long absence from acting on old metadata. Pure.

A broker limits the high watermark to the end of its own log, so it takes each response for all that is committed. It
acts on that state, and first deletes expired records 30 s later, perhaps by a retention that has been raised since.
Kafka's controllers keep a short log, and send such a broker a snapshot. A node may have a year of log.

But a broker that has kept running must not get a snapshot needlessly, because it then goes on leading replicas that it
has lost. A fetch does not say whether its process is new, and comes before that process's registration. So a broker
first gets the log without a high watermark, which it stores, but does not replay. Its next step decides the rest:

- A new process registers. It then gets the newest snapshot, if that is smaller than the log that it lacks.
- An old process sends a heartbeat, and is unfenced. It then gets the high watermark.

The image has both facts, so a failover changes nothing. Whoever does neither gets the high watermark near the end.
"""

from enum import Enum, auto

from yakt.metadata.rows import BrokerRow
from yakt.raft.log import RaftLog
from yakt.wire import no_ops

OUTDATED_RECORDS = 10_000
"""A broker's metadata counts as old if it ends more records than this before the newest snapshot."""


class Offer(Enum):
    """What a broker that is behind gets."""

    LOG = auto()
    LOG_WITHOUT_HIGH_WATERMARK = auto()
    SNAPSHOT = auto()


def choose_offer(broker: BrokerRow | None, fetch_offset: int, log: RaftLog) -> Offer:
    """For a broker whose log is a prefix of this one. `broker` is its registration, if it has one."""
    newest = log.newest_snapshot
    if newest is None or newest.offset - fetch_offset <= OUTDATED_RECORDS:
        return Offer.LOG
    if broker is None:
        return Offer.LOG_WITHOUT_HIGH_WATERMARK
    if not broker.fenced:
        return Offer.LOG

    # A process is unfenced only after it has replayed its registration, so one that lacks that record has never served.
    is_starting = fetch_offset <= min(broker.epoch, broker.registered_offset)
    is_snapshot_smaller = log.snapshots[newest] < (newest.offset - fetch_offset) * no_ops.SIZE
    if is_starting and is_snapshot_smaller:
        return Offer.SNAPSHOT
    return Offer.LOG_WITHOUT_HIGH_WATERMARK
