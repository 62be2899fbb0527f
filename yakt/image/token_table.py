"""The table of delegation tokens, with what an index outside the image needs to follow it."""

from collections.abc import Iterable

from yakt.image.tables import Change, Journal, RowHash, Table
from yakt.metadata.rows import TokenRow


class TokenTable(Table[str, TokenRow]):
    """Delegation tokens by id. The index of their HMACs needs the key, so it is in `yakt.kafka.token_index`."""

    __slots__ = ("differing",)

    def __init__(self, journal: Journal, hash_of: RowHash) -> None:
        super().__init__("token", journal, hash_of=hash_of, watched=True)
        self.differing: set[str] | None = None
        """The ids that are either here or in the index, but not in both. None until an index follows this table."""

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            existed = change.key in self.items
            super().apply((change,))
            if self.differing is not None and existed != (change.row is not None):
                # A token that comes and goes before the index looks leaves nothing behind, so the set is bounded.
                self.differing ^= {change.key}
