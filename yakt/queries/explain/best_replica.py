"""EXPLAIN of an offline partition whose replicas were asked: what each has, which is the best, and how to elect it.

The brokers do not say whether their controllers are YAKt's or Kafka's, so the advice covers both.
"""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from yakt.controller.replaced_disks import emptied_replicas
from yakt.image.image import MetadataImage
from yakt.metadata.rows import PartitionRow
from yakt.queries.explain.advice import Finding, election_tool
from yakt.queries.explain.replicas import is_available, troubles
from yakt.queries.in_words import brokers
from yakt.queries.replica_logs import ReplicaLog, ReplicaLogs, best_replica, lost_offsets

_YEAR_10000_MS = 253_402_300_800_000


def compare_replicas(state: MetadataImage, row: PartitionRow, answers: ReplicaLogs) -> Iterator[Finding]:
    """A line for each replica, followed by the advice."""
    logs = {}
    for member in row.replicas:
        reason = " and ".join(troubles(state, row, member))
        if member in answers.known and not reason:
            logs[member] = answers.known[member]
            yield Finding(f"Broker {member} has {_contents(logs[member])}.")
        else:
            reason = reason or answers.failures.get(member, "it was not asked")
            yield Finding(f"What broker {member} has is unknown: {reason}.")
    unknown = [one for one in row.replicas if one not in logs]
    if unknown:
        yield Finding(
            f"{brokers(unknown).capitalize()} may have records that no other replica has. If you can, bring "
            f"{'it' if len(unknown) == 1 else 'them'} back with the same disks, and ask again before any election. "
            "But do not start the last leader yet if its machine has crashed or lost power."
        )
    if not logs:
        return
    if unknown and not any(log.end_offset for log in logs.values()):
        yield Finding(
            "All replicas that have answered are empty, so none is suggested: its election would lose all records. If "
            f"the data of {brokers(unknown)} is gone for good, accept that with yakt partition leader {row.name} "
            "--to ID --unclean, or with an unclean election by Kafka's controllers."
        )
        return
    best = best_replica(logs)
    yield from _verdict(logs, best, "replica that has answered" if unknown else "replica")
    yield from _costs(logs, best)
    yield Finding(f"If broker {best} leads, all records that it lacks are lost for good, even acknowledged ones.")
    yield Finding(f"With YAKt's controllers: yakt partition leader {row.name} --to {best} --unclean")
    yield from _with_kafka(state, row, best)


def _contents(log: ReplicaLog) -> str:
    if log.is_empty:
        return f"no records: all below offset {log.end_offset} were deleted" if log.end_offset else "an empty log"
    epoch = f"{max(log.epoch, 0)} or later" if log.epoch_doubt else str(log.epoch)
    text = f"{_offsets(range(log.start_offset, log.end_offset))}; its last record is from leader epoch {epoch}"
    return text if log.newest_ms < 0 else f"{text}, and its newest timestamp is {_timestamp(log.newest_ms)}"


def _timestamp(time_ms: int) -> str:
    if time_ms >= _YEAR_10000_MS:  # Some producers send microseconds or nanoseconds.
        return str(time_ms)
    return f"{datetime.fromtimestamp(time_ms // 1000, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _offsets(offsets: range) -> str:
    return f"offset {offsets[0]}" if len(offsets) == 1 else f"offsets {offsets[0]} to {offsets[-1]}"


def _verdict(logs: Mapping[int, ReplicaLog], best: int, among: str) -> Iterator[Finding]:
    """Name the best replica. Its own epoch may be higher than is known, but only that of another could change this."""
    doubted = [one for one, log in logs.items() if log.epoch_doubt and one != best]
    if doubted:
        yield Finding(
            f"The epoch of {brokers(doubted)} is only a lower bound, because {logs[doubted[0]].epoch_doubt}. If "
            "timestamps have gone backwards, the following choice can be wrong. Correct that cause, and ask again "
            "before any election."
        )
    yield Finding(
        f"Broker {best} {'seems to be' if doubted else 'is'} the best {among}, by the epoch of the last record and "
        "then by the end of the log."
    )


def _costs(logs: Mapping[int, ReplicaLog], best: int) -> Iterator[Finding]:
    """What the other replicas lose if the best one leads, and what the opposite choice loses where it is tempting."""
    chosen = logs[best]
    for member, log in logs.items():
        if log.is_empty and log.end_offset and log.epoch > chosen.epoch:
            yield Finding(
                f"Epoch and length disagree: broker {member} has the later epoch, but no records left. If broker "
                f"{best} leads, consumers can get records that were deleted or never committed. If broker {member} "
                f"leads, the partition is empty and continues at offset {log.end_offset}."
            )
        if member == best or log.is_empty:
            continue
        if log.end_offset > chosen.end_offset:
            yield Finding(
                f"Epoch and length disagree: broker {member} has the longer log, but broker {best} has the later "
                f"epoch. {_loss(logs, best, member)} Records that a later leader lacked were never acknowledged with "
                f"acks=all, unless its election was unclean. {_loss(logs, member, best)} Those may have been "
                "acknowledged with acks=all."
            )
        elif lost_offsets(log, chosen) != range(0):
            yield Finding(_loss(logs, best, member))
        if deleted := range(log.start_offset, min(log.end_offset, chosen.start_offset)):
            yield Finding(
                f"Broker {member} still has {_offsets(deleted)}. Broker {best} has deleted these old records, and "
                "its followers will do the same."
            )


def _loss(logs: Mapping[int, ReplicaLog], leader: int, follower: int) -> str:
    lost = lost_offsets(logs[follower], logs[leader])
    if not lost:
        return f"If broker {leader} leads, broker {follower} loses any records in which the two logs differ."
    return f"If broker {leader} leads, broker {follower} loses its records at {_offsets(lost)}."


def _with_kafka(state: MetadataImage, row: PartitionRow, best: int) -> Iterator[Finding]:
    """Kafka's unclean election takes the first live replica, so the best one has to become that.

    Reordering the replicas would do so too, but kafka-reassign-partitions.sh refuses a list with a fenced broker.
    """
    if best in emptied_replicas(row):
        yield Finding(
            f"Do not use kafka-leader-election.sh: it can pass over broker {best} because of the new directory id."
        )
        return
    ahead = [one for one in row.replicas[: row.replicas.index(best)] if is_available(state, row, one)]
    election = election_tool(row, "unclean")
    if not ahead:
        yield Finding(f"With Kafka's controllers: {election}")
        return
    yield Finding(
        f"Kafka's controllers would elect broker {ahead[0]}, the first replica that is alive. To get broker {best} "
        f"there, stop {brokers(ahead)} until the election is over. That affects other partitions, so check it first "
        f"with yakt whatif down --brokers {','.join(map(str, ahead))} --bootstrap-server BROKER."
    )
    yield Finding(
        f"With Kafka's controllers, only while {brokers(ahead)} {'is' if len(ahead) == 1 else 'are'} fenced: {election}"
    )
