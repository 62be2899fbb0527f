"""Divides the commands of a `Batch` into runs that can be decided on the same state.

Each command of a batch must see the records of those before it. But the election in one partition reads nothing that
the election in another one writes. So a run of commands with different subjects is decided with one
`PartitionChangeBuilder`, whose caches stay warm, and its records are replayed together. That halves the time of an
ElectLeaders or an AlterPartitionReassignments.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import attrgetter
from typing import Any

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.metadata import commands as c

RUN_MAX = 500
"""Commands that are decided and replayed before other work gets its turn: some 5 to 10 ms."""


def _topic_of_configs(command: c.AlterConfigs) -> str | None:
    """The defaults of brokers concern all topics, and a new min ISR can change thousands of partitions."""
    keys = [change.key for change in command.changes]
    stands_alone = command.entity.kind != "topic" or command.replace or MIN_INSYNC_REPLICAS in keys
    return None if stands_alone else command.entity.name


_PARTITION = attrgetter("topic", "partition")
SUBJECTS: Mapping[type, Callable[[Any], Hashable | None]] = {
    c.ElectLeader: _PARTITION,
    c.ReassignPartition: _PARTITION,
    c.CancelReassignment: _PARTITION,
    c.AlterQuota: lambda command: frozenset(command.entity),
    c.AlterConfigs: _topic_of_configs,
}
"""The only thing that a command changes, and that others of its class read; None if there is no such thing.

The decision of a command with a subject must be a short list of records that need no workaround (`replay_bugs`).
"""


def independent_runs(commands: Sequence[c.Command]) -> Iterator[Sequence[c.Command]]:
    """The commands in order, in runs of one class with distinct subjects. Any other command is a run by itself."""
    for kind, of_kind in groupby(commands, type):
        same = list(of_kind)
        for start in range(0, len(same), RUN_MAX):
            run = same[start : start + RUN_MAX]
            if len(run) == 1 or _are_independent(kind, run):
                yield run
            else:
                yield from zip(run)


def _are_independent(kind: type, run: Sequence[c.Command]) -> bool:
    subjects = set(map(SUBJECTS[kind], run)) if kind in SUBJECTS else {None}
    return len(subjects) == len(run) and None not in subjects
