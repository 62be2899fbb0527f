"""The groups of writes that nobody has decided yet.

They are decided in the order in which they came, as long as each turn has room for all. Otherwise the kinds of commands
take turns, so that a client's one write does not wait for the ISR changes of a thousand brokers. That is safe because a
connection has one group at a time here.
"""

from collections import deque
from collections.abc import Callable, Container, Sequence

from yakt.metadata.commands import Batch
from yakt.node.replica.request_groups import WriteGroup


class WriteQueue:
    """`groups` is only read from outside. It is an attribute, as it is looked at in every turn."""

    def __init__(self) -> None:
        self.groups: deque[WriteGroup] = deque()
        self.command_count = 0
        """Commands in all groups."""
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
        """Take out those that meet a condition."""
        waiting, taken = list(self.groups), list[WriteGroup]()
        self.groups.clear()
        for group in waiting:
            (taken if is_taken(group) else self.groups).append(group)
        self.command_count -= sum(len(group.requests) for group in taken)
        return taken

    def put_last(self, kinds: Container[type]) -> None:
        """These kinds have had their turn: all others now come first."""
        ordered = sorted(self.groups, key=lambda group: kind_of(group) in kinds)
        self.groups.clear()
        self.groups += ordered

    def put_back(self, groups: Sequence[WriteGroup]) -> None:
        """Return groups, taken out in this order, with which nothing could be done."""
        self.command_count += sum(len(group.requests) for group in groups)
        self.groups.extendleft(reversed(groups))


def kind_of(group: WriteGroup) -> type:
    """The type of its first command."""
    command = group.requests[0].command if group.requests else None
    return type(command.commands[0] if isinstance(command, Batch) and command.commands else command)
