"""What the operator asks of a plan."""

from typing import NamedTuple


class Goals(NamedTuple):
    """The goals and restrictions of `yakt reassign plan`, named as its flags are. Brokers are given by id."""

    drain: frozenset[int] = frozenset()
    balance: bool = False
    """Includes `racks` and `leaders`."""
    racks: bool = False
    leaders: bool = False
    replication: int | None = None
    demote: frozenset[int] = frozenset()
    topics: tuple[str, ...] | None = None
    """Shell patterns. Only topics that match one are moved or counted."""
    avoid: frozenset[int] = frozenset()
    ignore_racks: bool = False

    @property
    def is_empty(self) -> bool:
        """Whether there are restrictions only, and nothing to achieve."""
        return not (self.drain or self.balance or self.racks or self.leaders or self.replication or self.demote)
