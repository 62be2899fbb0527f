"""Whether a broker's metadata log is of this cluster's lineage, judged by the offset and epoch at which it ends.

YAKt gives brokers committed records only. So in a cluster that YAKt has bootstrapped and led, a broker's log is a
prefix of the committed log. Any other log is **foreign**: it comes from another cluster with the same id, usually the
real one, while the nodes run on empty disks or on old copies of their directories. If such a broker followed this
cluster, it would set aside or delete the partitions that it does not find in the metadata.

A Fetch names no lineage and no mark, so these foreign logs cannot be recognized. The first three are still refused if
some node saw the broker earlier, while its log did not fit (`yakt.raft.foreign_logs`).

- A log that ends at an offset which this log has in the same epoch.
- A log that ends before the start of this trimmed log, in an epoch that is not above the first one here.
- The log of a broker whose id is registered here, if its last epoch is below every epoch of this trimmed log.
- An empty log, even if the broker still has partitions, unless some node saw a foreign log on the same disk.
- Any log, if `applies` is false. The exception is a restore of an empty cluster: see `judge_in_restored_empty_cluster`.

A broker epoch that this cluster does not know proves nothing either, in a heartbeat or as the previous epoch of a
registration: a broker that was unregistered sends the same.
"""

from enum import Enum, auto

from yakt.ids import FOUNDED, ZERO_UUID, Epoch, Offset, OffsetAndEpoch
from yakt.raft.log import RaftLog
from yakt.raft.quorum import Quorum


class Verdict(Enum):
    """What a node knows about a broker's log."""

    FITS = auto()  # Nothing shows that the log is foreign.
    FOREIGN = auto()
    UNKNOWN = auto()  # The broker has records that this node lacks, but the quorum may have committed them.


def applies(quorum: Quorum) -> bool:
    """Whether a log that does not fit is foreign. A node without a log assumes so.

    After a restore or a recovery, brokers are meant to change their lineage. And Kafka's leaders, whose epochs have no
    mark, also serve uncommitted records, which a broker may have to truncate.
    """
    log = quorum.log
    if not log.end_offset:
        return True
    lineage_id = quorum.trust.lineage_id
    is_first_lineage = lineage_id == ZERO_UUID or lineage_id.startswith(FOUNDED)
    return is_first_lineage and all(log.marks.get(point.epoch) for point in (*log.snapshots, *log.epochs))


def judge(quorum: Quorum, end: OffsetAndEpoch, *, is_confirmed: bool, is_registered: bool) -> Verdict:
    """Judge a broker whose log ends at `end`.

    `is_confirmed`: this node's high watermark covers all that the broker can have received from this cluster.
    `is_registered`: the metadata has a broker with that id.
    """
    if end.offset == 0:
        return Verdict.FITS
    verdict = _compare(quorum.log, quorum.high_watermark, end, is_confirmed=is_confirmed)
    if verdict is Verdict.FITS or not applies(quorum):
        return Verdict.FITS

    # A trimmed log no longer shows who led its early epochs. But if Kafka did, this cluster knows the broker.
    may_be_from_kafka = is_registered and end.epoch < _last_epoch_below(quorum.log, quorum.log.start_offset)
    return Verdict.FITS if may_be_from_kafka else verdict


def judge_in_restored_empty_cluster(quorum: Quorum, end: OffsetAndEpoch, *, is_confirmed: bool) -> Verdict:
    """Judge a broker that is not registered, after a restore or a recovery whose metadata had no topics.

    The source was probably the empty cluster that the nodes had started on empty
    disks, and a broker that changed to this lineage would delete all of its partitions. So only a log that the broker
    has fetched since then fits. The restored log starts above all earlier offsets and epochs.
    """
    if end.offset == 0:
        return Verdict.FITS

    log = quorum.log
    is_from_before = end.offset < log.start_offset and end.epoch < _last_epoch_below(log, log.start_offset)
    if is_from_before:
        return Verdict.FOREIGN
    return _compare(log, quorum.high_watermark, end, is_confirmed=is_confirmed)


def _compare(log: RaftLog, committed: Offset, end: OffsetAndEpoch, *, is_confirmed: bool) -> Verdict:
    # Epochs never decrease along a log, which is all that is known about the trimmed part.
    oldest = log.oldest_snapshot
    starts_at_snapshot = oldest is not None and oldest.offset == log.start_offset
    if end.offset < log.start_offset or (end.offset == log.start_offset and not starts_at_snapshot):
        return Verdict.FOREIGN if end.epoch > _last_epoch_below(log, log.start_offset) else Verdict.FITS

    is_in_log = end.offset <= log.end_offset and _last_epoch_below(log, end.offset) == end.epoch
    if end.offset <= committed:
        return Verdict.FITS if is_in_log else Verdict.FOREIGN

    if is_confirmed or end.epoch < _last_epoch_below(log, committed):
        return Verdict.FOREIGN
    # Followers often learn of a commit after the brokers, and must name a new leader to them without delay.
    return Verdict.FITS if is_in_log else Verdict.UNKNOWN


def _last_epoch_below(log: RaftLog, offset: Offset) -> Epoch:
    """The epoch of the record before `offset`, which lies between the log's start and end. 0 if there is none.

    If no snapshot ends at the start of a trimmed log, the result for that offset is only an upper bound.
    """
    if (epoch := log.epoch_at(Offset(offset - 1))) is not None:
        return epoch
    oldest = log.oldest_snapshot
    return Epoch(0) if oldest is None or offset == 0 else oldest.epoch
