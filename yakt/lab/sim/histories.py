"""Which history each disk really belongs to, whatever its node believes.

A history is a log and all that follows from it. A run begins with one. Another begins with each restore and recovery,
and with each empty disk, which may become a cluster of its own. A node with an empty log moves to the history that it
first takes an epoch or a record from. Each history has its own checker, since Raft promises nothing between them.
"""

from collections import Counter
from collections.abc import Collection

import attrs

from yakt.ids import Epoch, NodeId, OffsetAndEpoch
from yakt.lab.sim.checker import BEGINNING, Checker, WritesOf
from yakt.lab.sim.client_history import ClientHistory
from yakt.lab.sim.disk import StoredSnapshot


@attrs.frozen(eq=False)
class SimulatedHistory:
    """What its nodes have done, and what they have told their clients."""

    checker: Checker
    answers: ClientHistory
    leaders: Counter[Epoch] = attrs.Factory(Counter)
    """How often a leader was elected in each epoch, also after a split."""
    snapshots: dict[tuple[OffsetAndEpoch, bytes], StoredSnapshot] = attrs.Factory(dict)
    """Every snapshot that its nodes have had, by its id and its bytes. A download must be one of them."""

    @property
    def has_twin_records(self) -> bool:
        """Whether a rollback has let one epoch be led twice, so that other records may have the same offset and epoch.

        Raft cannot tell them apart. The hash of the image can, and a node that finds the difference must stop.
        """
        return max(self.leaders.values(), default=0) > 1


class Histories:
    """All histories of a run."""

    def __init__(self, voters: Collection[NodeId], writes_of: WritesOf) -> None:
        self._writes_of = writes_of
        self.main = self.begin(voters)
        """The one that the operator means. Clients write to it, and it must make progress in the end."""

    def begin(
        self, voters: Collection[NodeId], start: OffsetAndEpoch = BEGINNING, log_hash: int = 0
    ) -> SimulatedHistory:
        """A new history without nodes. Its log starts at `start`, and `log_hash` stands for all that is below."""
        checker = Checker(voters, self._writes_of, start, log_hash)
        return SimulatedHistory(checker, ClientHistory(checker))
