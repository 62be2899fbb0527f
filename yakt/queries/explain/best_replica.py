"""EXPLAIN of an offline partition whose replicas were asked: what each has, which is the best, and how to elect it.

People read this during an outage. So the safest step and the cost of the alternative come first, and fit into five
lines of 80 characters with the heading. The commands follow, and then the evidence.

The brokers do not say whether their controllers are YAKt's or Kafka's, so the advice covers both.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime

from yakt.controller.replaced_disks import emptied_replicas, last_in_sync
from yakt.image.image import MetadataImage
from yakt.metadata.rows import PartitionRow
from yakt.queries.explain.advice import Finding, election_tool
from yakt.queries.explain.replicas import is_available, troubles
from yakt.queries.in_words import brokers
from yakt.queries.replica_logs import ReplicaLog, ReplicaLogs, best_replica, lost_offsets
from yakt.quoting import shell_name

_YEAR_10000_MS = 253_402_300_800_000


def compare_replicas(
    state: MetadataImage, row: PartitionRow, answers: ReplicaLogs, warnings: Iterable[Finding] = ()
) -> Iterator[Finding]:
    """The advice, followed by a line for each replica. `warnings` come before any command."""
    logs = {one: answers.known[one] for one in row.replicas if one in answers.known and is_available(state, row, one)}
    unknown = [one for one in row.replicas if one not in logs]
    has_choice = not unknown or any(log.end_offset for log in logs.values())
    best = best_replica(logs) if has_choice else None
    # The best replica's own epoch may be higher than is known, but only that of another could change the choice.
    doubted = [one for one, log in logs.items() if log.epoch_doubt and best not in (None, one)]
    if safest := _reason_to_wait(state, row, unknown, doubted) or _records_to_rescue(row, logs):
        yield Finding(f"Safest: {safest}")
        yield Finding(f"Alternative: {_verdict(logs, best, unknown, doubted)}")
    else:
        yield Finding(
            f"Safest: Broker {best} is the best replica, so elect it. No other has later records, but acknowledged "
            "ones may be missing on all."
        )
        yield Finding("Alternative: Any other replica can lack more. Waiting brings none back.")
    yield from warnings
    if last := _last_resort(row, unknown):
        yield Finding(
            f"If {last} may have lost records or its disk, stop it or leave it stopped until another replica leads. "
            "Otherwise the others can delete what it lacks."
        )
    if doubted:
        yield Finding(
            f"The epoch of {brokers(doubted)} is only a lower bound, because {logs[doubted[0]].epoch_doubt}. If "
            "timestamps have gone backwards, the choice can be wrong."
        )
    if best is not None:
        yield Finding(f"With YAKt's controllers: yakt partition leader {shell_name(row.name)} --to {best} --unclean")
        yield from _with_kafka(state, row, best)
    elif logs:
        yield Finding(
            f"If the data of {brokers(unknown)} is gone for good, accept that with "
            f"`yakt partition leader {shell_name(row.name)} "
            "--to ID --unclean`, or with an unclean election by Kafka's controllers."
        )
    for member in row.replicas:
        if member in logs:
            yield Finding(f"Broker {member} has {_contents(logs[member])}.{_standing(row, member)}")
        else:
            reason = " and ".join(troubles(state, row, member)) or answers.failures.get(member, "it was not asked")
            yield Finding(f"What broker {member} has is unknown: {reason}.{_standing(row, member)}")
    if best is not None:
        yield from _costs(logs, best)


def _reason_to_wait(
    state: MetadataImage, row: PartitionRow, unknown: Sequence[int], doubted: Sequence[int]
) -> str | None:
    for member in (*row.isr, *row.elr):
        if is_available(state, row, member) and member not in emptied_replicas(row):
            return f"Ask again. Broker {member} is available, and the controller is about to elect it."
    if not unknown:
        return "Correct the cause of the doubt below, and ask again before any election." if doubted else None
    return f"{brokers(unknown).capitalize()} may have records that the others lack. {bring_back(row, unknown)}"


def _records_to_rescue(row: PartitionRow, logs: Mapping[int, ReplicaLog]) -> str | None:
    """Where records may be that the best replica lacks, although all replicas have answered."""
    best = best_replica(logs)
    if emptied := [one for one in emptied_replicas(row) if one != best or logs[best].is_empty]:
        return f"An old disk of {brokers(emptied)} may have more records. If you can, put it back, and ask again."
    if diverged := [one for one in logs if one != best and lost_offsets(logs[one], logs[best]) != range(0)]:
        directory = f"{row.topic}-{row.partition}"
        return f"The election can delete records on {brokers(diverged)}, so first back up {directory} in log.dirs."
    return None


def bring_back(row: PartitionRow, absent: Sequence[int]) -> str:
    """The safest step, for replicas that the previous sentence has named."""
    step = "Bring it back" if len(absent) == 1 else "Bring them back"
    if (last := _last_resort(row, absent)) is None:
        return f"{step} with the same disks, and ask again."
    exception = "unless" if last == brokers(absent) else f"but keep {last} stopped if"
    return f"{step}, {exception} its machine crashed or lost power."


def _last_resort(row: PartitionRow, absent: Sequence[int]) -> str | None:
    """The replica that can be elected when the absent ones return, even if it has lost records, in words.

    That may be a last leader which already runs: it leads once all eligible replicas have returned from a crash.
    """
    last = next(iter(row.isr or row.last_known_elr), None)
    if not absent or len(row.replicas) == 1 or (row.isr and last not in absent):
        return None
    return "the last leader" if last is None else f"broker {last}"


def _verdict(logs: Mapping[int, ReplicaLog], best: int | None, unknown: Sequence[int], doubted: Sequence[int]) -> str:
    """What an unclean election would cost now."""
    if not logs:
        return "There is none until a replica answers."
    if best is None:
        return "All replicas that have answered are empty, so an election now would lose all records."
    among = "replica that has answered" if unknown else "replica"
    return (
        f"Broker {best} {'seems to be' if doubted else 'is'} the best {among}. If you elect it, all records that it "
        "lacks are lost for good, even acknowledged ones."
    )


def _standing(row: PartitionRow, member: int) -> str:
    """What the metadata adds about a replica, as a further sentence."""
    facts = []
    if member in last_in_sync(row):
        facts.append("was in sync last")
    if member in emptied_replicas(row):
        facts.append("has a new directory id")
    elif member in row.elr:
        facts = ["may lead (ELR) unless it has crashed"]
    return f" It {', and '.join(facts)}." if facts else ""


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
        f"Kafka's controllers elect the first live replica, so stop {brokers(ahead)} meanwhile. Check that first: "
        f"`yakt whatif down --brokers {','.join(map(str, ahead))} --bootstrap-server BROKER`"
    )
    yield Finding(
        f"With Kafka's controllers, only while {brokers(ahead)} {'is' if len(ahead) == 1 else 'are'} fenced: {election}"
    )
