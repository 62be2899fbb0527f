"""Stores equal lists of replicas and of directories once: in most clusters, a few make up all partitions."""

from typing import Any

SHARED_MAX = 8192
"""More than the combinations of replicas in a small cluster. In a large one, most differ and are not worth sharing."""


class SharedValues(dict[Any, Any]):
    """`setdefault(value, value)` is an equal value that was given before, or else the value itself.

    `shared[ids]` does the same for a tuple, in which each id is stored once as well; this makes adding a new value
    slower.
    """

    def __missing__(self, ids: tuple[Any, ...]) -> tuple[Any, ...]:
        ids = tuple(map(self.setdefault, ids, ids))
        self[ids] = ids
        return ids

    def trim(self) -> None:
        """Forget all values if they are too many; called before each run of records."""
        if len(self) >= SHARED_MAX:
            self.clear()
