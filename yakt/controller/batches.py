"""Divides the commands of a `Batch` into runs that can be decided on the same state.

Each command of a batch must see the records of those before it. But the election in one partition reads nothing that
the election in another one writes. So a run of commands with different subjects is decided with one
`PartitionChangeBuilder`, whose caches stay warm, and its records are replayed together. That halves the time of an
ElectLeaders or an AlterPartitionReassignments.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any

from yakt.metadata import commands as c

RUN_MAX = 1000
"""Commands that are decided and replayed before other work gets its turn: some 10 ms."""

_PARTITION = attrgetter("topic", "partition")
SUBJECTS: Mapping[type, Callable[[Any], Hashable]] = {
    c.ElectLeader: _PARTITION,
    c.ReassignPartition: _PARTITION,
    c.CancelReassignment: _PARTITION,
    c.AlterQuota: lambda command: frozenset(command.entity),
}
"""For these commands, the only thing that the command changes, and that others of them read.

Their decisions must be short lists of records that need no workaround (`replay_bugs`).
"""


def independent_runs(commands: Sequence[c.Command]) -> Iterator[Sequence[c.Command]]:
    """The commands in order, in runs with distinct subjects. A command without a known subject is a run by itself."""
    start = 0
    subjects: set[Hashable] = set()
    for place, command in enumerate(commands):
        find_subject = SUBJECTS.get(type(command))
        subject = None if find_subject is None else find_subject(command)
        if subjects and (subject is None or subject in subjects or len(subjects) == RUN_MAX):
            yield commands[start:place]
            subjects.clear()
            start = place

        if subject is None:
            yield (command,)
            start = place + 1
        else:
            subjects.add(subject)
    if subjects:
        yield commands[start:]
