"""Stores equal lists of replicas and of directories once: in most clusters, a few make up all partitions."""

from typing import TypeVar

from yakt.ids import Uuid

T = TypeVar("T")

SHARED_MAX = 4096
"""More than the combinations of replicas in a small cluster. In a large one, most differ and are not worth sharing."""


class SharedValues(dict[T, T]):
    """`shared[value]` is an equal value that was asked for before, or else the value itself."""

    def __missing__(self, value: T) -> T:
        if len(self) >= SHARED_MAX:
            self.clear()
        self[value] = value
        return value


class SharedDirectories(SharedValues[tuple[Uuid, ...]]):
    """Lists of directories, in which each id is stored once as well."""

    def __init__(self) -> None:
        self._ids = SharedValues[Uuid]()

    def __missing__(self, value: tuple[Uuid, ...]) -> tuple[Uuid, ...]:
        return super().__missing__(tuple(map(self._ids.__getitem__, value)))
