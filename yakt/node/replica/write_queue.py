"""The groups of writes that nobody has decided yet, in the order in which they came."""

from collections import deque
from collections.abc import Callable, Sequence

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

    def take_waiting(self, is_taken: Callable[[WriteGroup], bool]) -> list[WriteGroup]:
        """Take out those that wait behind the first group and meet a condition."""
        first, *others = self.groups
        self.groups.clear()
        self.groups.append(first)
        taken: list[WriteGroup] = []
        for group in others:
            (taken if is_taken(group) else self.groups).append(group)
        self.command_count -= sum(len(group.requests) for group in taken)
        return taken

    def put_back(self, groups: Sequence[WriteGroup]) -> None:
        """Return groups, taken out in this order, with which nothing could be done."""
        self.command_count += sum(len(group.requests) for group in groups)
        self.groups.extendleft(reversed(groups))
