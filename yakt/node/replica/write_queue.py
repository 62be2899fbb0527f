"""The queue of the groups of writes that have not been decided yet.

Groups are decided in order of arrival, as long as each turn has room for all of them. Otherwise the kinds of commands
take turns, so that one client's write does not wait for the ISR changes of a thousand brokers. Reordering is safe
because a connection has only one group in the queue at a time.
"""

from collections import deque
from collections.abc import Callable, Container, Sequence

from yakt.metadata.commands import Batch
from yakt.node.replica.request_groups import WriteGroup


class WriteQueue:
    """The queue. Callers may read `groups` but not change it; it is a plain attribute because every turn reads it."""

    def __init__(self) -> None:
        self.groups: deque[WriteGroup] = deque()
        self.command_count = 0
        """The number of commands in all queued groups."""
        self.has_new = False
        """Whether there may be something to do that was not tried yet: a new group, or another leader to send to."""

    def append(self, group: WriteGroup) -> None:
        """Add a group at the end."""
        self.command_count += len(group.requests)
        self.groups.append(group)
        self.has_new = True

    def pop(self) -> WriteGroup:
        """Take the first group out."""
        group = self.groups.popleft()
        self.command_count -= len(group.requests)
        return group

    def take(self, is_taken: Callable[[WriteGroup], bool]) -> list[WriteGroup]:
        """Remove and return the groups for which `is_taken` is true."""
        waiting, taken = list(self.groups), list[WriteGroup]()
        self.groups.clear()
        for group in waiting:
            (taken if is_taken(group) else self.groups).append(group)
        self.command_count -= sum(len(group.requests) for group in taken)
        return taken

    def put_last(self, kinds: Container[type]) -> None:
        """Move the groups of these kinds behind all others, without changing the order otherwise."""
        ordered = sorted(self.groups, key=lambda group: kind_of(group) in kinds)
        self.groups.clear()
        self.groups += ordered

    def put_back(self, groups: Sequence[WriteGroup]) -> None:
        """Put groups that could not be handled back at the head of the queue, in the given order."""
        self.command_count += sum(len(group.requests) for group in groups)
        self.groups.extendleft(reversed(groups))


def kind_of(group: WriteGroup) -> type:
    """The type of the group's first command. For a batch, this is the type of the first command in the batch."""
    command = group.requests[0].command if group.requests else None
    return type(command.commands[0] if isinstance(command, Batch) and command.commands else command)
