"""The list of a running node's damaged files. Reads and the scrubber add to it, and repairs empty it. Pure."""

import errno
import sys
from collections.abc import Callable

import msgspec

DISK_ERRNOS = {
    errno.EIO: "the disk reports an I/O error (EIO)",
    errno.ENODATA: "the disk reports a bad sector (ENODATA)",
    errno.EILSEQ: "the checksum of a sector is wrong (EILSEQ)",
    errno.EBADMSG: "a checksum of the file system is wrong (EBADMSG)",
}
"""The errors of a failing disk. Linux turns ENODATA and EILSEQ into EIO only for reads through the page cache."""
if sys.platform == "linux":
    DISK_ERRNOS[errno.EUCLEAN] = "the file system is corrupt (EUCLEAN)"
DAMAGE_ERRNOS = {**DISK_ERRNOS, errno.ENOENT: "the file is missing"}
"""The errors that show damage. Any other, such as EMFILE or EACCES, says nothing about the file's contents."""
LASTING_ROUNDS = 3
"""An error is lasting once it has occurred in this many rounds in a row."""


def name_error(error: OSError) -> str:
    """The system's text and name for an error, such as `Permission denied (EACCES)`."""
    return f"{error.strerror or error} ({errno.errorcode.get(error.errno or 0, error.errno)})"


def describe_error(error: OSError) -> str:
    """What the error of a read says about the file."""
    return DAMAGE_ERRNOS.get(error.errno or 0) or name_error(error)


class FileDamage(msgspec.Struct, frozen=True):
    """The first damage found in a file. `name` is relative to the data directory, and `position` is in bytes.

    `offset` is the first offset of a segment that could not be read, if it is known.
    """

    name: str
    reason: str
    position: int = 0
    offset: int | None = None


class UnreadableFiles:
    """The files whose reads fail with an error that shows no damage. A repair would give up their history in vain.

    The scrubber repeats such reads in rounds, and a file is forgotten after a round without a failure. A successful
    read is not enough for that, because the scrubber and ordinary reads open a file in different ways.
    """

    def __init__(self) -> None:
        self.failures: dict[str, FileDamage] = {}
        """The last failure of each file."""
        self._rounds: dict[str, int] = {}
        self._failed_in_round: set[str] = set()

    def note(self, failure: FileDamage) -> None:
        """A read has failed."""
        self.failures[failure.name] = failure
        self._failed_in_round.add(failure.name)

    def end_round(self) -> None:
        """Forget the files that have not failed since the last call."""
        self.failures = {name: one for name, one in self.failures.items() if name in self._failed_in_round}
        self._rounds = {name: self._rounds.get(name, 0) + 1 for name in self.failures}
        self._failed_in_round = set()

    def lasting(self) -> list[FileDamage]:
        """The failures that have not gone away by themselves."""
        return [self.failures[name] for name, rounds in self._rounds.items() if rounds >= LASTING_ROUNDS]


class DamageList:
    """A file stays on this list until the node deletes or replaces it, whether as a repair or for another reason."""

    def __init__(self) -> None:
        self.unrepaired: dict[str, FileDamage] = {}
        self.unreadable = UnreadableFiles()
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

    def report_error(self, error: OSError, failure: FileDamage) -> None:
        """Add a file whose read has raised `error`, either as damaged or as unreadable."""
        if error.errno in DAMAGE_ERRNOS:
            self.report(failure)
        elif self.is_in_use(failure.name):
            self.unreadable.note(failure)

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
