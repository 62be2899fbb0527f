"""Recognizes unclean elections in the changes of partitions, whichever controller has held them."""

import attrs

from yakt.metadata.directories import LOST
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import RECOVERING, PartitionRow

EXAMPLES_MAX = 5


def is_unclean_election(before: PartitionRow, after: PartitionRow) -> bool:
    """Whether a change gives the partition a leader that may lack committed records."""
    has_new_leader = after.leader not in (before.leader, NO_LEADER)
    if not has_new_leader or after.recovery != RECOVERING:
        return False
    if before.recovery != RECOVERING:
        return True

    # The previous leader failed before it had recovered (KIP-704), so even a clean election inherits that state.
    was_candidate = after.leader in before.isr + before.elr and after.leader in before.replicas
    return not was_candidate or before.directory_on(after.leader) == LOST


@attrs.define
class UncleanElections:
    """The unclean elections that an image has replayed since `clear`. They are not a part of its state."""

    count: int = 0
    examples: list[PartitionRow] = attrs.Factory(list)
    """The first few partitions, as they were after their elections."""

    def note_change(self, before: PartitionRow, after: PartitionRow) -> None:
        """Count the change if it is an unclean election."""
        if is_unclean_election(before, after):
            self.count += 1
            if len(self.examples) < EXAMPLES_MAX:
                self.examples.append(after)

    def clear(self) -> None:
        """Start to count anew."""
        self.count = 0
        self.examples = []
