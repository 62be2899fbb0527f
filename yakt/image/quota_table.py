"""The table of client quotas, with an index by user, client id and address."""

from collections.abc import Iterable, Iterator

from yakt.image.key_index import KeyIndex
from yakt.image.tables import Change, Journal, RowHash, Table
from yakt.metadata.rows import QuotaEntity, QuotaKey, QuotaRow


class QuotaTable(Table[QuotaKey, QuotaRow]):
    """Quotas by entity and name."""

    __slots__ = ("_by_part",)

    def __init__(self, journal: Journal, hash_of: RowHash) -> None:
        super().__init__("quota", journal, hash_of=hash_of, watched=True)
        self._order = []  # To sort all keys for the first list would stop the node.
        self._by_part = KeyIndex[tuple[str, str]]()

    def apply(self, changes: Iterable[Change]) -> None:
        super().apply(self._indexed(changes))

    def _indexed(self, changes: Iterable[Change]) -> Iterator[Change]:
        """Pass on each change, and update the index once it is carried out."""
        for change in changes:
            yield change
            for part in set(change.key[0]):
                if change.old is not None:
                    self._by_part.remove(part, change.key)
                if change.row is not None:
                    self._by_part.add(part, change.key)

    def candidates(self, parts: QuotaEntity) -> list[QuotaKey]:
        """The keys whose entity has all these parts, and perhaps others. Treat the list like that of `sorted_keys`."""
        if not parts:
            return self.sorted_keys()
        return min((self._by_part.get(part, []) for part in parts), key=len)
