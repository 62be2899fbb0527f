"""The table of SCRAM credentials, with what logins need to notice their changes."""

from collections.abc import Iterable

from yakt.image.tables import Change, Journal, RowHash, Table
from yakt.metadata.rows import ScramRow


class ScramTable(Table[tuple[str, int], ScramRow]):
    """Credentials by user and mechanism. `changes` is a counter by which a caller can tell that any has changed."""

    __slots__ = ("_identities", "changes")

    def __init__(self, journal: Journal, hash_of: RowHash) -> None:
        super().__init__("scram", journal, hash_of=hash_of, watched=True)
        self._order = []  # To sort all keys for the first list would stop the node.
        self.changes = 0
        self._identities: dict[tuple[str, int], object] = {}

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            super().apply((change,))
            if change.row is None:
                self._identities.pop(change.key, None)
        self.changes += 1

    def identity(self, key: tuple[str, int]) -> object | None:
        """An object that stays the same while the credential exists, also with a new password; None if there is none.

        A credential that is deleted and set again gets another one, even if both happen in the same batch.
        """
        return self._identities.setdefault(key, object()) if key in self.items else None
