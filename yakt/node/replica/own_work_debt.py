"""Keeps large commands from outrunning the leader's own work.

The leader's *own work* is what no client asks for: it fences a broker whose session has ended, and then moves the
leaderships and ISRs of that broker's partitions, a piece of PIECE_PARTITIONS at a time. The driver does one such piece
in a turn, and none while a large command is being decided.

That rate is not always enough. Clients that create topics with thousands of partitions can place new replicas on a
broker faster than the leader removes the broker from its partitions, and then the fencing would never finish. So a turn
that has written many records leaves a *debt*, counted in pieces of own work. Until the debt is paid, commands of the
kinds that caused it stay in the queue. All other commands continue, so a CONFIG SET does not wait for those topics.

An example, with pieces of 1,000 partitions. Broker 5 has died and leads 20,000 partitions, and a client sends one
TOPIC CREATE after another, each with 1,200 partitions:

    turn 1   a topic's last piece. 1,201 records x 2 / 1,000, and 1 because own work was blocked: the debt is 3 pieces
    turn 2   a piece of own work: the debt is 2. The next TOPIC CREATE waits, and is moved behind other commands
    turn 3   a piece of own work: the debt is 1
    turn 4   a piece of own work: the debt is paid, and the next topic is begun

A debt only exists while own work is due. A leader that has none forgives the debt at once, so in a healthy cluster no
command waits here.
"""

from yakt.controller.partition_jobs import PIECE_PARTITIONS

OWN_WORK_PER_RECORD = 2
"""For each record that a command writes, the leader owes own work on this many partitions. A record puts at most one
more partition on a broker, so with any number above 1, own work removes partitions faster than commands add them."""


def pieces_owed_for(record_count: int, *, was_blocked: bool) -> int:
    """The debt of one turn in which commands wrote `record_count` records. Below 500 records it is 0, because
    the usual piece of own work in each turn covers those.

    `was_blocked`: the turn continued a large command, so own work has missed its usual piece, and is owed that too.
    """
    return OWN_WORK_PER_RECORD * record_count // PIECE_PARTITIONS + was_blocked


class OwnWorkDebt:
    """The pieces of own work that the leader must do before it decides more commands of certain kinds."""

    def __init__(self) -> None:
        self.pieces = 0
        self.kinds: set[type] = set()
        """The types of the commands that have caused any debt since the last `forgive`. Paying does not remove them,
        so they all wait together for as long as own work is due."""

    def incur(self, pieces: int, kind: type) -> None:
        """Add the debt of a turn that commands of this kind made large."""
        self.pieces += pieces
        self.kinds.add(kind)

    def pay_one_piece(self) -> None:
        """Note that the leader has done a piece of its own work."""
        self.pieces = max(self.pieces - 1, 0)

    def forgive(self) -> None:
        """Forget the debt, because no own work is due."""
        self.pieces = 0
        self.kinds.clear()

    def holds_back(self, kind: type) -> bool:
        """Whether commands of this kind must wait for own work."""
        return self.pieces > 0 and kind in self.kinds
