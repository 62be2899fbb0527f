"""What a task does to a cluster's directory. `changes.derive` fills this in, and `later_steps` reads it."""

from collections.abc import Sequence
from pathlib import Path

import attrs

from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.layout import Layout, Server
from yakt.ops.directory.templates import Files
from yakt.ops.init.tasks import Task


@attrs.define
class Change:
    """The effect of a task on a directory. `disk` has the files before it, and `files` those after it."""

    task: Task
    before: Layout
    after: Layout
    disk: Files
    derived: Files
    """The settings files without the user's edits: the base of the next merge."""
    files: Files = attrs.Factory(dict)
    settings: dict[Path, set[str]] = attrs.Factory(dict)
    """The keys that have changed in each settings file."""
    hand_edits: list[str] = attrs.Factory(list)
    warnings: list[str] = attrs.Factory(list)
    moves: Sequence[Move] = ()
    """The brokers that change their hosts. Both layouts have the new ones."""

    @property
    def changed(self) -> list[Path]:
        return sorted(path for path in self.disk.keys() | self.files.keys() if self.has_changed(path))

    @property
    def added_nodes(self) -> list[Server]:
        return [node for node in self.after.nodes if node not in self.before.nodes]

    @property
    def removed_nodes(self) -> list[Server]:
        return [node for node in self.before.nodes if node not in self.after.nodes]

    @property
    def added_brokers(self) -> list[Server]:
        return [broker for broker in self.after.brokers if broker not in self.before.brokers]

    def has_changed(self, path: Path) -> bool:
        return self.disk.get(path) != self.files.get(path)
