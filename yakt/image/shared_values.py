"""Stores equal lists of replicas and of directories once: in most clusters, a few make up all partitions."""

from typing import Any

from yakt.ids import Uuid

SHARED_MAX = 8192
"""More than the combinations of replicas in a small cluster. In a large one, most differ and are not worth sharing."""


class SharedValues(dict[Any, Any]):
    """`setdefault(value, value)` is an equal value that was given before, or else the value itself.

    `shared[directories]` does the same for a list of directories, in which each id is stored once as well.
    """

    def __missing__(self, directories: tuple[Uuid, ...]) -> tuple[Uuid, ...]:
        directories = tuple(map(self.setdefault, directories, directories))
        self[directories] = directories
        return directories

    def trim(self) -> None:
        """Forget all values if they are too many; called before each run of records."""
        if len(self) >= SHARED_MAX:
            self.clear()
