"""The context needed to describe a change in words: the state of the brokers at its offset, however long ago
that was.
"""

from bisect import bisect_right
from collections import defaultdict, deque

from yakt.metadata.rows import BrokerRow

ZK_MIGRATION = "ZK Migration"
"""The name of the transaction in which Kafka's controllers copy the metadata from ZooKeeper."""


class ChangeCircumstances:
    """The context of the changes that one image has applied."""

    def __init__(self) -> None:
        self.brokers: dict[int, BrokerRow] = {}
        """The current registrations."""
        self.transaction_name: str | None = None
        self.migration_offset: int | None = None
        """Where the metadata from ZooKeeper took effect."""
        self._before: defaultdict[int, list[tuple[int, int, BrokerRow | None]]] = defaultdict(list)
        """By broker, for each of its changes: the offset, that of its batch, and the row before."""
        self._in_order: deque[int] = deque()
        """The broker of each of those changes, oldest first."""

    def note_broker(self, broker_id: int, offset: int, batch_offset: int, old: BrokerRow | None, oldest: int) -> None:
        """Record a change of a broker. Offsets below `oldest` will no longer be queried."""
        self.forget_below(oldest)
        self._before[broker_id].append((offset, batch_offset, old))
        self._in_order.append(broker_id)

    def forget_below(self, oldest: int) -> None:
        """Forget the changes below an offset, and each broker that has no later ones."""
        while self._in_order:
            broker_id = self._in_order[0]
            changes = self._before[broker_id]
            offset, _, _ = changes[0]
            if offset >= oldest:
                return
            self._in_order.popleft()
            del changes[0]
            if not changes:
                del self._before[broker_id]

    def broker_at(self, broker_id: int, offset: int) -> list[BrokerRow | None]:
        """The broker as it was at an offset, and after each of its later changes in the same batch.

        Kafka writes the fencing of a broker after the changes of partitions that it causes.
        """
        changes = self._before.get(broker_id, [])
        rows: list[BrokerRow | None] = []
        for place in range(bisect_right(changes, offset, key=lambda change: change[0]), len(changes)):
            _, batch_offset, old = changes[place]
            rows.append(old)
            if batch_offset > offset:
                return rows
        return [*rows, self.brokers.get(broker_id)]
