"""A secondary index of a table."""

from bisect import bisect_left, insort
from typing import Any, TypeVar

V = TypeVar("V")


class KeyIndex(dict[V, list[Any]]):
    """For each value that some rows have, their keys in order. No list is empty.

    Sorted lists need less memory than sets, and a page can start anywhere in them.
    """

    def add(self, value: V, key: Any) -> None:
        keys = self.get(value)
        if keys is None:
            self[value] = [key]
        elif keys[-1] < key:  # A snapshot has its keys in order.
            keys.append(key)
        else:
            insort(keys, key)

    def remove(self, value: V, key: Any) -> None:
        """The key must have been added with this value."""
        keys = self[value]
        del keys[bisect_left(keys, key)]
        if not keys:
            del self[value]
