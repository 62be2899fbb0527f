"""What the operator asks of a plan."""

from typing import NamedTuple

from yakt.ops.reassign.space import MAX_DISK_USE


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
    balance_bytes: bool = False
    max_disk_use: float | None = None

    @property
    def disk_limit(self) -> float:
        """`max_disk_use`, or its default."""
        return self.max_disk_use or MAX_DISK_USE

    @property
    def is_empty(self) -> bool:
        """Whether there are restrictions only, and nothing to achieve."""
        moves_replicas = self.drain or self.balance or self.balance_bytes or self.racks or self.replication
        return not (moves_replicas or self.leaders or self.demote)
