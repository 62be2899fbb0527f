"""The list of a running node's damaged files. Reads and the scrubber add to it, and repairs empty it. Pure."""

import errno
from collections.abc import Callable

import msgspec

DAMAGE_ERRNOS = {errno.EIO: "the disk reports an I/O error (EIO)", errno.ENOENT: "the file is missing"}
"""The errors that show damage. Any other, such as EMFILE or EACCES, says nothing about the file's contents."""


class FileDamage(msgspec.Struct, frozen=True):
    """The first damage found in a file. `name` is relative to the data directory, and `position` is in bytes.

    `offset` is the first offset of a segment that could not be read, if it is known.
    """

    name: str
    reason: str
    position: int = 0
    offset: int | None = None


class DamageList:
    """A file stays on this list until the node deletes or replaces it, whether as a repair or for another reason."""

    def __init__(self) -> None:
        self.unrepaired: dict[str, FileDamage] = {}
        self.repairs = 0
        """How many damaged files were replaced or deleted since the process started."""
        self.is_in_use: Callable[[str], bool] = lambda _name: False
        """Whether a file belongs to the open store. A reader may still ask for one that retention has just deleted."""
        self.on_found: Callable[[FileDamage], None] = lambda _damage: None
        self.on_repaired: Callable[[FileDamage], None] = lambda _damage: None
        self._versions: dict[str, object] = {}

    def report(self, damage: FileDamage) -> None:
        """Add a file, unless it is already listed or is not in use."""
        if damage.name not in self.unrepaired and self.is_in_use(damage.name):
            self.unrepaired[damage.name] = damage
            self.on_found(damage)

    def version(self, name: str) -> object:
        """Return a token that stays the same until the node truncates, replaces or deletes the file."""
        return self._versions.setdefault(name, object())

    def note_truncated(self, name: str) -> None:
        """The node has shortened a file. Its damage may be in the part that is left."""
        self._versions.pop(name, None)

    def note_removed(self, name: str) -> None:
        """The node has deleted or replaced a file."""
        self._versions.pop(name, None)
        if (damage := self.unrepaired.pop(name, None)) is not None:
            self.repairs += 1
            self.on_repaired(damage)
