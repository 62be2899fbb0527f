"""`yakt reassign cancel`: end our running moves, restore the order of their replicas, and remove our throttles."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import trio

from yakt.console.exit_status import DONE, TROUBLE
from yakt.kafka.error_codes import ErrorCode
from yakt.ops.brokers.admin import Admin, Failure, PartitionName
from yakt.ops.reassign.executor.cancellation import Undoing, undoing, vital_brokers
from yakt.ops.reassign.executor.refusals import check_cluster
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.executor.rounds import FIRST_PAUSE_S, ROUND_S, observe
from yakt.ops.reassign.executor.schedule import SETTLE_S
from yakt.ops.reassign.executor.states import completed, row_about
from yakt.ops.reassign.executor.throttler import Throttler
from yakt.ops.reassign.model import Entry, name_of
from yakt.ops.reassign.plan_file import LockedPlan

_UNSAFE = (
    "the move continues, because none of its old replicas is in sync, and cancelling it would lose records: run "
    "cancel again when one is, or when the move has finished"
)


class Cancellation(NamedTuple):
    """The moves that were cancelled, Kafka's reasons for its refusals, and the state of the entries afterwards."""

    cancelled: set[PartitionName]
    refused: dict[PartitionName, str]
    left: Undoing


async def cancel(admin: Admin, file: LockedPlan, report: Report) -> int:
    """Cancel the plan, and return the exit status. It is safe to kill this and run it again. Raises YaktError."""
    check_cluster(file.plan, admin.cluster_id)
    topics = {entry.topic for entry in file.plan.entries}
    seen = await observe(admin, topics)
    entries = completed(file.plan, seen).entries
    # The throttles of a move stay recorded until its order has been restored, so this survives an interruption.
    started = {(record.topic, record.partition) for record in file.throttles.lists}
    cancelled, refused, todo = await cancel_moves(admin, entries, started)
    rows = [row_about("skipped", entry, _UNSAFE) for entry in todo.unsafe]
    for what, failed in ("the move was not cancelled", todo.cancel), ("the order was not restored", todo.reorder):
        rows += [row_about("skipped", one, f"{what}: {refused.get(name_of(one), 'timed out')}") for one in failed]
    skipped = len(rows)
    # A move that continues would copy at full speed without its throttle, so then all of ours are left for the next
    # run.
    if not todo.unsafe and not todo.cancel:
        throttler = Throttler(admin, file, None)
        rows += await throttler.remove_all()
        report.rows(throttler.warnings())
    report.rows(rows)
    report.end({"cancelled": len(cancelled), "done": todo.done, "skipped": skipped})
    return TROUBLE if rows else DONE


async def cancel_moves(
    admin: Admin, entries: Sequence[Entry], started_earlier: Iterable[PartitionName]
) -> Cancellation:
    """Cancel the running moves among these entries where that loses no records, and restore their replicas' order."""
    topics, started = {entry.topic for entry in entries}, set(started_earlier)
    seen = await observe(admin, topics)
    cancelled: set[PartitionName] = set()
    refused: dict[PartitionName, str] = {}

    async def sort_entries() -> Undoing:
        answers = await admin.describe_log_dirs(dict.fromkeys(vital_brokers(entries, seen), ()))
        silent = {broker for broker, answer in answers.items() if isinstance(answer, Failure) and answer.is_transient}
        return undoing(entries, seen, started, silent)

    pause, deadline = FIRST_PAUSE_S, trio.current_time() + SETTLE_S
    while True:
        todo = await sort_entries()
        targets = {name_of(entry): None for entry in todo.cancel} | {name_of(one): one.was for one in todo.reorder}
        targets = {name: target for name, target in targets.items() if name not in refused}
        started.update(targets)
        failures = await admin.alter_reassignments(targets)
        cancelled.update(name for name, target in targets.items() if target is None and name not in failures)
        for name, failure in failures.items():
            if not failure.is_transient and failure.code != ErrorCode.NO_REASSIGNMENT_IN_PROGRESS:
                refused[name] = str(failure)
        if not (targets or todo.settling):
            break
        is_late = trio.current_time() >= deadline
        await trio.sleep(pause)
        pause, seen = min(pause * 2, ROUND_S), await observe(admin, topics)
        if is_late:
            todo = await sort_entries()
            break
    return Cancellation(cancelled, refused, todo)
