"""What a task does to a cluster's directory. `changes.derive` fills this in, and `later_steps` reads it."""

from collections.abc import Sequence
from pathlib import Path

import attrs

from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.layout import Layout, Server
from yakt.ops.directory.paths import Files
from yakt.ops.directory.reading import ClusterDirectory
from yakt.ops.init.tasks import Task

DEFAULT_REPLICATION = "controller.default_replication"


@attrs.define
class Change:
    """The effect of a task on a directory. `disk` has the files before it, and `files` those after it."""

    task: Task
    directory: ClusterDirectory
    after: Layout
    derived: dict[Path, str] = attrs.Factory(lambda self: dict(self.directory.unedited), takes_self=True)
    """The settings files without the user's edits: the base of the next merge."""
    files: dict[Path, str] = attrs.Factory(dict)
    settings: dict[Path, set[str]] = attrs.Factory(dict)
    """The keys that have changed in each settings file."""
    hand_edits: list[str] = attrs.Factory(list)
    warnings: list[str] = attrs.Factory(list)

    @property
    def before(self) -> Layout:
        """A node that the user has typed into `init.toml` counts as added, if the task changes all nodes' files."""
        layout = self.directory.layout
        running = tuple(node for node in layout.nodes if node not in self.directory.typed_nodes)
        return layout if self.task.option == "--add" or running == layout.nodes else attrs.evolve(layout, nodes=running)

    @property
    def disk(self) -> Files:
        return self.directory.files

    @property
    def moves(self) -> Sequence[Move]:
        return self.directory.moves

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

    @property
    def raises_factor(self) -> bool:
        """Whether the nodes' replication factor changes, which `--add-brokers` only ever raises."""
        return any(DEFAULT_REPLICATION in keys for keys in self.settings.values())

    def has_changed(self, path: Path) -> bool:
        return self.disk.get(path) != self.files.get(path)
