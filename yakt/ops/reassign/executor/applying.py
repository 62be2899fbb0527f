"""The rounds of `yakt reassign apply`: observe the cluster, let the schedule choose, throttle, start, and elect."""

import contextlib
from collections.abc import Collection, Sequence

import trio

from yakt.console.exit_status import DONE, TROUBLE
from yakt.errors import RefusedError, YaktError
from yakt.kafka.error_codes import ErrorCode
from yakt.metadata.answers import Pairs
from yakt.ops.brokers.admin import Admin, Metadata, Resource, not_needed
from yakt.ops.brokers.model import LIST_KEYS
from yakt.ops.reassign.executor import refusals
from yakt.ops.reassign.executor.cancellation import undoing
from yakt.ops.reassign.executor.cancelling import cancel_moves
from yakt.ops.reassign.executor.disks import MORE_SPACE, Disks
from yakt.ops.reassign.executor.handovers import Handovers
from yakt.ops.reassign.executor.meter import LogDirs, Meter, partitions_to_measure
from yakt.ops.reassign.executor.outcome import check_goals, replica_counts
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.executor.rounds import FIRST_PAUSE_S, ROUND_S, observe
from yakt.ops.reassign.executor.schedule import Schedule, Step, by_size_change
from yakt.ops.reassign.executor.stalls import Stalls
from yakt.ops.reassign.executor.states import (
    Observation,
    State,
    completed,
    obstacle_to_starting,
    state_of,
)
from yakt.ops.reassign.executor.throttler import Throttler
from yakt.ops.reassign.model import Entry, name_of, new_brokers
from yakt.ops.reassign.plan_file import LockedPlan
from yakt.ops.reassign.retention import brokers_to_compare, read_retentions, retention_warnings, with_absent_receivers
from yakt.ops.reassign.space import MAX_DISK_USE


class Application:
    """One run of `apply`. It may be cancelled or killed at any point."""

    def __init__(
        self,
        admin: Admin,
        file: LockedPlan,
        report: Report,
        rate: int | None,
        per_broker: int,
        max_disk_use: float | None = None,
    ) -> None:
        self._admin = admin
        self._file = file
        self._report = report
        self._per_broker = per_broker
        self._meter = Meter()
        self._disks = Disks(self._meter, max_disk_use or file.plan.max_disk_use or MAX_DISK_USE)
        self._stalls = Stalls(self._meter, self._disks, rate)
        self._throttler = Throttler(admin, file, rate)
        self._handovers = Handovers(admin, report)
        self._observed_at = 0.0

    async def run(self) -> int:
        """Carry out the plan, and return the exit status. Raises YaktError."""
        seen = await self._begin()
        schedule = Schedule(self._file.plan.entries, self._per_broker, self._meter, self._disks)
        try:
            await self._run_rounds(schedule, seen)
        except RefusedError:
            await self._withdraw(schedule)
            raise
        remaining_throttles = await self._throttler.remove_all()
        self._report.rows([*remaining_throttles, *self._throttler.warnings()])
        are_goals_met = await check_goals(self._admin, self._file.plan, self._report, self._handovers)
        is_reached = are_goals_met and not schedule.failed_elections
        self._report.end({"done": schedule.done, "skipped": schedule.skipped, "remaining": schedule.remaining})
        return DONE if is_reached and not schedule.skipped and not remaining_throttles else TROUBLE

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
        # An entry that only names other directories looks as if it were done.
        unstarted = waiting + [entry for entry, state in states if state is State.DONE and not new_brokers(entry)]
        if named := refusals.named_replicas(unstarted):
            self._report.warnings(refusals.check_directories(unstarted, await admin.describe_log_dirs(named)))
        await self._check_space(moving, waiting, seen)
        await self._compare_retentions(moving + waiting, seen)
        await self._handovers.begin(moving + waiting, seen)
        if self._throttler.ledger.rate is not None and any(map(new_brokers, moving + waiting)):
            lists = await admin.describe_configs(map(Resource.topic, (await admin.metadata()).topics), LIST_KEYS)
            self._report.warnings(self._stalls.note_lists(lists, self._file.throttles.lists))
        # A plan in which no entry matches was probably given to the wrong cluster, and must not be tied to it.
        if plan != self._file.plan and any(isinstance(state, State) for _, state in states):
            self._file.amend(plan)
        # If a cancellation was interrupted, only its recorded throttles show that, and those are about to be removed.
        started = {(record.topic, record.partition) for record in self._file.throttles.lists}
        if half_cancelled := undoing(waiting, seen, started, ()).reorder:
            await cancel_moves(admin, half_cancelled, started)
        await self._throttler.prepare(moving, [entry for entry in waiting if new_brokers(entry)], seen.metadata.brokers)
        return seen

    async def _compare_retentions(self, entries: list[Entry], seen: Observation) -> None:
        if brokers := brokers_to_compare(entries):
            live = sorted(brokers.intersection(seen.metadata.brokers))
            retentions = await read_retentions(self._admin, live, {entry.topic for entry in entries})
            self._report.warnings(retention_warnings(entries, with_absent_receivers(retentions, entries)))

    async def _check_space(self, moving: list[Entry], waiting: list[Entry], seen: Observation) -> None:
        log_dirs = await self._measure(moving + waiting, seen, with_old=True)
        self._report.warnings(refusals.check_targets(waiting, log_dirs))
        forecast = self._disks.book(moving + waiting)
        if not forecast.stuck:
            self._report.warnings(forecast.warnings())
        elif moving or self._file.throttles:
            # A refusal would leave the copies of the interrupted run unwatched, and its throttles set.
            self._report.warnings([f"{forecast.shortage()}; moves that find no room will be skipped"])
        else:
            raise YaktError(f"{forecast.shortage()}; {MORE_SPACE}")

    async def _measure(self, entries: Collection[Entry], seen: Observation, *, with_old: bool = False) -> LogDirs:
        wanted = partitions_to_measure(entries, seen, with_old=with_old)
        complete = self._disks.needing_all_sizes(entries, wanted)
        log_dirs = await self._admin.describe_log_dirs({**wanted, **dict.fromkeys(complete)}, with_failed=True)
        self._meter.measure(entries, seen, log_dirs, trio.current_time())
        self._report.warnings(self._disks.measure(log_dirs, complete))
        return log_dirs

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
            known.update(replica_counts(await self._admin.metadata()))
        return known

    async def _run_rounds(self, schedule: Schedule, seen: Observation) -> None:
        pause = FIRST_PAUSE_S
        while True:
            remaining = schedule.remaining
            step = schedule.step(seen, trio.current_time())
            self._report.rows(schedule.take_rows())
            if schedule.is_finished:
                return
            await self._put_off_unsafe_moves(schedule, step, seen)
            await self._throttler.look_for_erased(schedule.running.values(), seen.metadata.brokers)
            await self._throttler.throttle_only(schedule.running.values(), seen.metadata.brokers)
            await self._measure([*schedule.running.values(), *step.without_disk], seen)
            for stall in self._stalls.find(step.copying, seen, trio.current_time()):
                schedule.explain(*stall)
            await self._cancel_harmful(schedule, step.copying, seen)
            await self._start(schedule, await self._choose_disks(schedule, step, seen), seen)
            await self._elect(schedule, step.elect, seen)
            with contextlib.suppress(RefusedError):  # A topic outside the plan must not stop the run.
                await self._stalls.others.measure(self._admin, step.copying, seen)
            self._report.rows(schedule.take_rows())
            self._report.progress(self._progress(schedule), trio.current_time())
            pause = FIRST_PAUSE_S if schedule.remaining < remaining else min(pause * 2, ROUND_S)
            await trio.sleep(pause)
            seen = await self._observe(schedule.topics())

    async def _put_off_unsafe_moves(self, schedule: Schedule, step: Step, seen: Observation) -> None:
        """Take the moves that would delete records out of `step.start`, before they get a throttle."""
        reasons = await self._handovers.check_moves(step.start, seen)
        for entry in step.start:
            if (reason := reasons.get(name_of(entry))) is None:
                continue
            if self._handovers.is_stuck(entry, seen):
                advice = "try again once that is resolved, or accept the loss with kafka-reassign-partitions.sh"
                schedule.skip(entry, f"{reason}; {advice}")
            else:
                schedule.put_off(entry, reason)
        step.start = [entry for entry in step.start if name_of(entry) not in reasons]

    async def _elect(self, schedule: Schedule, entries: Sequence[Entry], seen: Observation) -> None:
        """Elect the preferred leaders that have caught up."""
        partitions = {name_of(entry): seen.partition(entry) for entry in entries}
        reasons = await self._handovers.check_elections(partitions)
        schedule.prolong_elections(self._handovers.election_progress_at)
        for entry in entries:
            schedule.explain(entry, reasons.get(name_of(entry)))
        failures = await self._admin.elect_preferred(name for name in partitions if name not in reasons)
        # The next round sees whether the other elections have worked.
        schedule.accept_leaders(not_needed(failures))

    async def _cancel_harmful(self, schedule: Schedule, copying: Sequence[Entry], seen: Observation) -> None:
        """Cancel copies to disks that have failed or would become too full, and moves that would delete records."""
        reasons = await self._handovers.find_endangered(copying, seen) | self._disks.endangered(copying, seen)
        if not reasons:
            return
        result = await cancel_moves(self._admin, list(reasons), ())
        for entry, reason in reasons.items():
            if name_of(entry) in result.cancelled:
                order = "; the order of its replicas could not be restored" * (entry in result.left.reorder)
                schedule.skip(entry, f"the move was cancelled, because {reason}{order}")
            elif entry in result.left.unsafe or entry in result.left.cancel:
                why = result.refused.get(name_of(entry), "none of its old replicas is known to be in sync")
                schedule.explain(entry, f"the move cannot be cancelled ({why}), although {reason}")

    async def _choose_disks(self, schedule: Schedule, step: Step, seen: Observation) -> list[Entry]:
        """Check the moves to start against the newest measurement, and tell their brokers which directories to use.

        Returns the moves that may start. The next round finds that the others are still waiting.
        """
        self._disks.keep_only(step.copying)
        ready = {name_of(one): one for one in step.start if not self._disks.reserve(one, seen.partition(one).leader)}
        choices = self._disks.choices(ready.values())
        for broker, failures in (await self._admin.choose_log_dirs(choices)).items():
            for name, failure in failures.items():
                if (entry := ready.pop(name, None)) is not None:
                    reason = f"broker {broker} has not accepted log directory {choices[broker][name]}: {failure}"
                    if failure.name.endswith("AUTHORIZATION_FAILED"):
                        raise RefusedError(failure.name, f"{reason}; apply needs the permission Alter on the cluster")
                    may_pass = failure.is_transient or failure.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                    if may_pass:
                        schedule.explain(entry, reason)
                    else:
                        schedule.skip(entry, f"{reason}; create a new plan with --avoid {broker}")
        return list(ready.values())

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
