"""Changes of many partitions that are needed when a broker joins or leaves, as jobs that are done a piece at a time.

A broker may lead ten thousand partitions. Moving them all at once takes a tenth of a second, in which no other client
is answered. So what exceeds a piece is queued here, and `background` does it in pieces between other commands; Kafka's
controller splits the same operations into several batches. The queue is not replicated. Nothing is lost when the leader
changes: the next leader finds the broker still silent, or asked again to let it shut down, or partitions without a
leader, and starts over.
"""

from collections import deque
from collections.abc import Iterator
from enum import Enum

import attrs

from yakt.metadata.rows import PartitionKey

PIECE_PARTITIONS = 1000
"""Partitions changed in one piece, which takes some 10 ms."""
DECIDED_TOGETHER = 500
"""Partitions of one command that are decided before other work gets its turn: some 3 ms."""
LOOKUP_MAX = 5000
"""If a broker has more partitions, even the search for those in which it is in sync is done in pieces."""
UNKNOWN_OFFSET = 2**63
"""A shutdown offset that no broker has applied: the broker's leaderships are still being moved."""


class JobKind(Enum):
    """What a job does. The value is the reason that its records are written with."""

    FENCE = "the session of broker {} ended"
    FENCE_CRASHED = "the process of broker {} ended"
    SHUT_DOWN = "broker {} shuts down"
    LEAD = "broker {} may lead again"
    DEMOTE = "broker {} was demoted"
    KEEP_DEMOTED = "broker {} is still demoted"
    LEAD_ALL = "partitions were left without a leader by the previous controller"
    UNMARK = "replicas on new disks caught up under the previous controller"


@attrs.define(eq=False)
class PartitionJob:
    """A job for one broker, or for all if `broker_id` is -1. Once the broker has another epoch, the job is obsolete."""

    kind: JobKind
    broker_id: int = -1
    epoch: int = -1
    keys: list[PartitionKey] | None = None
    """The partitions still to look at, in reverse order; None if they have not been looked up yet."""
    is_repeated: bool = False
    """Whether all partitions were processed once, and the job now handles those that were added in the meantime."""
    due_at: float | None = None
    """When the controller first found it to be due."""

    @property
    def reason(self) -> str:
        """The reason to write its records with."""
        return self.kind.value.format(self.broker_id)


class PartitionJobs:
    """Jobs in the order in which they were added. The first one is in progress."""

    def __init__(self) -> None:
        self._jobs: deque[PartitionJob] = deque()

    def __iter__(self) -> Iterator[PartitionJob]:
        return iter(self._jobs)

    def __bool__(self) -> bool:
        return bool(self._jobs)

    @property
    def first(self) -> PartitionJob:
        """The job that is in progress; there must be one."""
        return self._jobs[0]

    def add(self, kind: JobKind, broker_id: int = -1, epoch: int = -1, keys: list[PartitionKey] | None = None) -> None:
        """Queue a job; `keys` are the partitions in the order in which to change them, if they are known."""
        self._jobs.append(PartitionJob(kind, broker_id, epoch, None if keys is None else keys[::-1]))

    def note_time(self, now: float) -> None:
        """The jobs that were added since the last call are due since now."""
        for job in reversed(self._jobs):
            if job.due_at is not None:
                break
            job.due_at = now

    def repeat(self, job: PartitionJob) -> None:
        """Start a job again, for all partitions of its broker."""
        self._jobs.append(PartitionJob(job.kind, job.broker_id, job.epoch, due_at=job.due_at))

    def drop_first(self) -> None:
        """Remove the first job, which is done or obsolete."""
        self._jobs.popleft()
