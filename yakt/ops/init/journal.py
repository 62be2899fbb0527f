"""Changes many files of a cluster's directory so that a later run can finish an interrupted one.

The journal has all new texts, and is durable before the first file changes. Each file is replaced by a rename.
"""

from pathlib import Path

import msgspec

from yakt.ops.directory import disk
from yakt.ops.directory.layout import refusal
from yakt.ops.init.tasks import Task


class Record(msgspec.Struct):
    """What the last run has derived and printed."""

    derived: dict[str, str] = {}
    task: Task | None = None
    steps: str = ""


class Journal(msgspec.Struct):
    """A committed run. `writes` has the old and the new text of each path; None means no file."""

    task: Task
    steps: str
    warnings: list[str]
    writes: dict[str, tuple[str | None, str | None]]


def apply(directory: Path, journal: Journal) -> None:
    """Write the files, of which some may be written already. Raises ConfigError if the user has edited one since."""
    for name, texts in journal.writes.items():
        if disk.read(directory / name) not in (None, *texts):
            advice = "move it away, repeat the command, and then make your edit again"
            raise refusal(f"{directory / name} was edited during an unfinished run: {advice}")

    for name, (_, text) in journal.writes.items():
        if text is None:
            disk.remove(directory / name)
        else:
            disk.replace(directory / name, text)
