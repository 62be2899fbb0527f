"""The rounds of `yakt reassign apply`: observe the cluster, let the schedule choose, throttle, start, and elect."""

import contextlib
from collections import Counter
from collections.abc import Collection, Sequence

import trio

from yakt.client.exit_status import DONE, TROUBLE
from yakt.errors import RefusedError, YaktError
from yakt.kafka.error_codes import ErrorCode
from yakt.metadata.answers import Pairs, Row
from yakt.ops.brokers.admin import Admin, Failure, Metadata, Resource
from yakt.ops.reassign.executor import refusals
from yakt.ops.reassign.executor.meter import Meter, partitions_to_measure
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.executor.schedule import Schedule, by_size_change
from yakt.ops.reassign.executor.states import (
    Observation,
    State,
    completed,
    name_of,
    new_brokers,
    obstacle_to_starting,
    state_of,
)
from yakt.ops.reassign.executor.throttler import Throttler
from yakt.ops.reassign.model import Entry
from yakt.ops.reassign.plan_file import LockedPlan

ROUND_S = 1.0
FIRST_PAUSE_S = 0.1
"""The pause after a round that made progress, since small partitions move at once. It doubles up to `ROUND_S`."""


async def observe(admin: Admin, topics: Collection[str]) -> Observation:
    """Read the reassignments first: a move that ends between the two reads is then seen as running, not as changed."""
    return Observation(await admin.list_reassignments(), await admin.metadata(topics))


class Application:
    """One run of `apply`. It may be cancelled or killed at any point."""

    def __init__(self, admin: Admin, file: LockedPlan, report: Report, rate: int | None, per_broker: int) -> None:
        self._admin = admin
        self._file = file
        self._report = report
        self._per_broker = per_broker
        self._meter = Meter()
        self._throttler = Throttler(admin, file, rate)
        self._observed_at = 0.0

    async def run(self) -> int:
        """Carry out the plan, and return the exit status. Raises YaktError."""
        seen = await self._begin()
        schedule = Schedule(self._file.plan.entries, self._per_broker, self._meter)
        try:
            await self._run_rounds(schedule, seen)
        except RefusedError:
            await self._withdraw(schedule)
            raise
        remaining_throttles = await self._throttler.remove_all()
        self._report.rows([*remaining_throttles, *self._throttler.warnings()])
        is_drained = await self._check_drained()
        self._report.end({"done": schedule.done, "skipped": schedule.skipped, "remaining": schedule.remaining})
        return DONE if is_drained and not schedule.skipped and not remaining_throttles else TROUBLE

    def leave(self) -> None:
        """Tidy the plan file after `run` was cancelled."""
        self._throttler.close()

    async def _observe(self, topics: Collection[str]) -> Observation:
        self._observed_at = trio.current_time()
        return await observe(self._admin, topics)

    async def _begin(self) -> Observation:
        """Look at all entries, refuse what must not start, and complete the plan file."""
        admin, plan = self._admin, self._file.plan
        refusals.check_cluster(plan, admin.cluster_id)
        seen = await self._observe({entry.topic for entry in plan.entries})
        plan = completed(plan, seen)
        states = [(entry, state_of(entry, seen)) for entry in plan.entries]
        moving = [entry for entry, state in states if state is State.MOVING]
        waiting = [entry for entry, state in states if state is State.WAITING]
        if waiting:
            refusals.check_other_reassignments(seen, moving)
            refusals.check_brokers(waiting, await self._known_brokers(waiting, seen.metadata))
            shrinking = {Resource.topic(entry.topic) for entry in refusals.shrinking(waiting)}
            refusals.check_min_isr(waiting, await admin.describe_configs(shrinking, (refusals.MIN_ISR,)))
        log_dirs = await admin.describe_log_dirs(partitions_to_measure(moving + waiting, seen))
        self._meter.measure(moving + waiting, seen, log_dirs)
        self._report.rows(
            [Row("warning", {"msg": one}) for one in refusals.check_targets(waiting, log_dirs, self._meter)]
        )
        # A plan in which no entry matches was probably given to the wrong cluster, and must not be tied to it.
        if plan != self._file.plan and any(isinstance(state, State) for _, state in states):
            self._file.amend(plan)
        await self._throttler.prepare(moving, [entry for entry in waiting if new_brokers(entry)], seen.metadata.brokers)
        return seen

    async def _known_brokers(self, waiting: Sequence[Entry], metadata: Metadata) -> set[int]:
        """The ids of all known brokers. Before Kafka 4.0, a fenced broker is not listed, and can be recognised only by
        its replicas or our record.
        """
        known = set(metadata.brokers)
        needed = {broker for entry in waiting for broker in new_brokers(entry)}
        if needed <= known:
            return known
        known.update(await self._admin.registered_brokers())
        if self._admin.has_listed_fenced:
            return known
        known.update(record.broker for record in self._file.throttles.rates)
        if not needed <= known:
            known.update(_replica_counts(await self._admin.metadata()))
        return known

    async def _run_rounds(self, schedule: Schedule, seen: Observation) -> None:
        pause, measured_at = FIRST_PAUSE_S, trio.current_time()
        while True:
            remaining = schedule.remaining
            step = schedule.step(seen, trio.current_time())
            self._report.rows(schedule.take_rows())
            if schedule.is_finished:
                return
            await self._throttler.look_for_erased(schedule.running.values(), seen.metadata.brokers)
            await self._throttler.throttle_only(schedule.running.values(), seen.metadata.brokers)
            await self._start(schedule, step.start, seen)
            await self._admin.elect_preferred(map(name_of, step.elect))  # The next round sees whether it worked.
            if trio.current_time() - measured_at >= ROUND_S:
                measured_at, running = trio.current_time(), schedule.running.values()
                wanted = partitions_to_measure(running, seen, schedule.short_of_space)
                self._meter.measure(running, seen, await self._admin.describe_log_dirs(wanted))
            self._report.rows(schedule.take_rows())
            self._report.progress(self._progress(schedule), trio.current_time())
            pause = FIRST_PAUSE_S if schedule.remaining < remaining else min(pause * 2, ROUND_S)
            await trio.sleep(pause)
            seen = await self._observe(schedule.topics())

    async def _start(self, schedule: Schedule, entries: Sequence[Entry], seen: Observation) -> None:
        """Start those of the entries whose throttles are in place."""
        ledger, ready = self._throttler.ledger, []
        for entry in entries:
            leader = seen.partition(entry).leader
            if ledger.is_throttled(entry, leader):
                ready.append(entry)
                continue
            for resource in (*map(Resource.broker, (leader, *new_brokers(entry))), Resource.topic(entry.topic)):
                if (failure := ledger.failures.get(resource)) is None:
                    continue
                if not failure.is_transient and failure.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    kind = "topic" if resource == Resource.topic(entry.topic) else "broker"
                    raise RefusedError(
                        failure.name,
                        f"Kafka has refused the throttle of {kind} {resource.name}: {failure}; a throttle needs the "
                        "permissions DescribeConfigs and AlterConfigs on the cluster and on the topics",
                    )
                schedule.explain(entry, f"its throttle could not be set yet: {failure.name}")
                break
        if ready and trio.current_time() - self._observed_at >= ROUND_S:
            # The checks or the throttles took long, and somebody may have changed the partitions meanwhile.
            seen = await observe(self._admin, {entry.topic for entry in ready})
            ready = [
                one for one in ready if state_of(one, seen) is State.WAITING and not obstacle_to_starting(one, seen)
            ]
        for changes_size, targets in by_size_change(ready).items():
            schedule.refused(
                await self._admin.alter_reassignments(targets, allow_replication_factor_change=changes_size)
            )

    async def _withdraw(self, schedule: Schedule) -> None:
        """After Kafka has refused a whole request, keep only the throttles of moves that are really running."""
        with contextlib.suppress(YaktError):  # The first refusal is the one to show.
            seen = await observe(self._admin, ())
            if running := [entry for name, entry in schedule.running.items() if name in seen.reassignments]:
                await self._throttler.throttle_only(running, seen.metadata.brokers)
                self.leave()
            else:
                await self._throttler.remove_all()

    def _progress(self, schedule: Schedule) -> Pairs:
        return {
            "done": schedule.done,
            "moving": schedule.moving,
            "waiting": schedule.remaining - schedule.moving,
            "bytes": self._meter.bytes_left,
            "left_s": self._meter.seconds_left(schedule.remaining, trio.current_time()),
        }

    async def _check_drained(self) -> bool:
        """Count the replicas of the drained brokers in all topics, including those that are newer than the plan.

        Metadata silently leaves out the topics that the user may not describe, so the brokers' disks are asked too.
        """
        if not (drain := self._file.plan.drain):
            return True
        stored = await self._admin.describe_log_dirs(dict.fromkeys(drain))
        metadata = await self._admin.metadata()
        counts = _replica_counts(metadata)
        for broker in drain:
            message = f"broker {broker} is empty, and can be stopped and unregistered"
            if isinstance(directories := stored[broker], Failure):
                hidden = 0
                message += ", provided that this user may describe all topics: its disks could not be asked"
            else:
                hidden = sum(topic not in metadata.topics for one in directories for topic, _ in one.sizes)
            counts[broker] += hidden
            if hidden:
                message = (
                    f"broker {broker} is not empty: it stores topics that the cluster does not describe; unless they "
                    "were just deleted, create another plan as a user who may describe all topics"
                )
            elif counts[broker]:
                message = (
                    f"broker {broker} is not empty: entries were skipped, the plan left topics out, or new partitions "
                    "were placed there; set its cordoned.log.dirs to * to keep new ones away, and create another plan"
                )
            self._report.rows([Row("drained", {"id": broker, "replicas": counts[broker], "msg": message})])
        return not any(counts[broker] for broker in drain)


def _replica_counts(metadata: Metadata) -> Counter[int]:
    partitions = (partition for topic in metadata.topics.values() for partition in topic.partitions.values())
    return Counter(broker for partition in partitions for broker in partition.replicas)
