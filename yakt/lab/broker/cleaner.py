"""Decides when retention and compaction run: at their intervals, on request, and when the memory is full.

The leader's log is cleaned, and the followers that copy take over the result. A lagging follower cleans its own log.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator

import trio

from yakt.lab.broker.compaction import Round, cleanable_end_offset, is_due
from yakt.lab.broker.config import COMPACTION_INTERVAL, RETENTION_INTERVAL, BrokerConfig
from yakt.lab.broker.log import Log
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.replicas import Replicas
from yakt.lab.broker.segments import expired_end_offset, roll

PAUSE_MIN_S = 0.01
"""Between two runs of a job, however short its interval is."""
NOTICE_INTERVAL_S = 1.0
"""How often brokers without retention look for records that Kafka would delete."""
FULL_MEMORY_GOAL = 7 / 8
"""The share of a full memory that may stay in use. The rest is freed, so that not every write starts the jobs."""
SPARED_SHARE = 1 / 2
"""The share of a full memory that the smallest topics may keep. Compacted topics may keep as much."""


class Cleaner:
    """Cleans the logs of all brokers. `report_once` takes a line, and the kind of line that is printed only once."""

    def __init__(
        self,
        replicas: Replicas,
        config: BrokerConfig,
        wall_ms: Callable[[], int],
        report_once: Callable[[str, str], None],
    ) -> None:
        self._replicas = replicas
        self._config = config
        self._wall_ms = wall_ms
        self._report_once = report_once
        self._compacting = trio.Lock()
        self._is_freeing = False

    async def run_retention(self) -> None:
        """Apply retention at its interval, or if it is off, report what it would delete. Runs until cancelled."""
        while not self._config.has_retention:
            await trio.sleep(NOTICE_INTERVAL_S)
            for partition in self._replicas.partitions.values():
                self._report_expired(partition)
        interval_s = self._seconds(RETENTION_INTERVAL)
        await trio.sleep(min(interval_s, self._seconds("log.initial.task.delay.ms")))
        while True:
            self._delete_expired()
            await trio.sleep(interval_s)

    async def run_compaction(self) -> None:
        """If compaction is on, compact the logs that are due at its interval, until this is cancelled."""
        while self._config.has_compaction:
            await trio.sleep(self._seconds(COMPACTION_INTERVAL))
            await self._compact_logs(only_if_due=True)

    async def clean_logs(self) -> None:
        """Roll the active segments, apply retention, and compact each compacted log, however few changes it has."""
        for partition, log in self._logs():
            roll(log.segments)
            partition.take_cleaning()
        self._delete_expired()
        if self._config.has_cleaner:
            await self._compact_logs(only_if_due=False)

    async def make_room(self) -> None:
        """If the memory is full, compact the largest topics if that job is on, and then delete their oldest records."""
        if not self._replicas.memory.is_full and not self._is_freeing:
            return
        async with self._compacting:
            self._is_freeing = True  # all producers wait now, or some could keep this one waiting for ever
            try:
                await self._free_memory()
            finally:
                self._is_freeing = False

    def report_differences(self, partition: Partition) -> None:
        """A client has written to this partition. Say what Kafka would do with it, if that job is off here."""
        if not self._config.has_retention:
            self._report_expired(partition)
        if partition.policy.is_compacted and self._config.has_cleaner and not self._config.has_compaction:
            self._report_difference(
                "compaction", f"Kafka would compact {partition.row.topic} and leave gaps in its offsets"
            )

    def _report_expired(self, partition: Partition) -> None:
        if partition.is_served and partition.log.segments and self._expired_end_offset(partition, partition.log):
            what = f"Kafka would delete records of {partition.row.topic} that are past retention.ms or retention.bytes"
            self._report_difference("retention", what)

    def _report_difference(self, job: str, what: str) -> None:
        self._report_once(f"{what}; here, {job} needs strict=True (--strict) or clean_logs()", job)

    def _seconds(self, setting: str) -> float:
        return max(self._config.number(setting) / 1000, PAUSE_MIN_S)

    def _logs(self, *, with_stopped: bool = False) -> Iterator[tuple[Partition, Log]]:
        for partition in list(self._replicas.partitions.values()):
            for log in partition.independent_logs(with_stopped=with_stopped):
                if log.batches:
                    yield partition, log

    def _compacted_logs(self, *, with_stopped: bool = False) -> Iterator[tuple[Partition, Log]]:
        return (one for one in self._logs(with_stopped=with_stopped) if one[0].policy.is_compacted)

    def _expired_end_offset(self, partition: Partition, log: Log) -> int:
        return expired_end_offset(log.segments, log.high_watermark, partition.policy, self._wall_ms())

    def _delete_expired(self) -> None:
        for partition, log in self._logs():
            if end_offset := self._expired_end_offset(partition, log):
                newest = log.segments[0].max_timestamp
                is_old = 0 <= partition.policy.retention_ms < self._wall_ms() - newest
                limit = "retention.ms" if is_old else "retention.bytes"
                what = f"{limit} has deleted records of {partition.row.topic}, such as one with the timestamp {newest}"
                self._report_once(f"{what}; further deletions are not logged", limit)
                log.trim(end_offset)
                partition.take_cleaning()

    async def _compact_logs(self, *, only_if_due: bool) -> None:
        async with self._compacting:
            for partition, log in self._compacted_logs():
                end_offset = cleanable_end_offset(log, partition.policy, self._wall_ms())
                if not only_if_due or is_due(log, end_offset, partition.policy, self._wall_ms()):
                    await self._compact(partition, log, end_offset, is_urgent=False)

    async def _compact(self, partition: Partition, log: Log, end_offset: int, *, is_urgent: bool) -> None:
        """Run one round. That can take seconds, so a thread does it while the brokers serve and send heartbeats."""
        truncations = log.truncations
        work = Round(log, end_offset, partition.policy, self._wall_ms(), is_urgent=is_urgent)
        replacements = await trio.to_thread.run_sync(work.run, abandon_on_cancel=True)
        if log.truncations == truncations:
            log.replace(replacements, end_offset, partition.policy)
            partition.take_cleaning()

    async def _free_memory(self) -> None:
        """Stopped brokers' logs are cleaned too, because they hold on to batches that the others have dropped."""
        memory = self._replicas.memory
        goal = int(memory.limit * FULL_MEMORY_GOAL)
        while memory.is_full:
            if not await self._compact_urgently(goal):
                self._delete_oldest(goal)

    def _logs_of_small_topics(self) -> set[Log]:
        """The logs of the smallest topics, which together use at most half of the memory.

        A full memory spares these, so that a test with many records does not take those of the other tests. Without
        the bound, the small topics of finished tests would leave no room for a larger one.
        """
        memory = self._replicas.memory
        logs_by_topic: dict[str, list[Log]] = defaultdict(list)
        for partition in self._replicas.partitions.values():
            logs_by_topic[partition.row.topic] += partition.logs.values()
        sizes = {topic: memory.used_by(logs) for topic, logs in logs_by_topic.items()}

        small: set[Log] = set()
        used = 0
        for topic in sorted(sizes, key=sizes.__getitem__):
            used += sizes[topic]
            if used > memory.limit * SPARED_SHARE:
                break
            small.update(logs_by_topic[topic])
        return small

    def _logs_to_compact_urgently(self) -> list[tuple[Partition, Log]]:
        logs = self._compacted_logs(with_stopped=True) if self._config.has_compaction else ()
        return sorted(logs, key=lambda one: one[1].size, reverse=True)

    async def _compact_urgently(self, goal: int) -> bool:
        """Give each log one round, until only `goal` bytes are in use. Returns whether any log needed one."""
        logs = self._logs_to_compact_urgently()
        memory = self._replicas.memory

        # Beyond their share, compacted topics would lose current values. Then even the small ones are compacted early.
        fits = memory.used_by(log for _, log in logs) <= memory.limit * SPARED_SHARE
        spared = self._logs_of_small_topics() if logs and fits else set()
        has_worked = False
        for partition, log in logs:
            if self._replicas.memory.used <= goal:
                break
            end_offset = cleanable_end_offset(log, partition.policy, self._wall_ms(), is_urgent=True)
            if log not in spared and end_offset > log.clean_offset:
                await self._compact(partition, log, end_offset, is_urgent=True)
                has_worked = True
        return has_worked

    def _delete_oldest(self, goal: int) -> None:
        """The oldest records of a compacted topic are still current, so other topics go first while they have more."""
        memory = self._replicas.memory
        spared = self._logs_of_small_topics()
        compacted = {log for partition, _ in self._logs_to_compact_urgently() for log in partition.logs.values()}
        if memory.used_by(compacted) <= memory.limit * SPARED_SHARE:
            spared |= compacted

        # Both shares together can exceed the goal.
        memory.make_room(max(goal, memory.used_by(spared)), spared)

        what = f"the records have filled their {memory.limit / 2**20:g} MiB of memory"
        advice = "to keep them, raise memory= (--simulated-memory)"
        self._report_once(f"{what}; from now on, in the largest topics, the oldest are deleted; {advice}", "full")
