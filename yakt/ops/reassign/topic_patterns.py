"""Matches topics against the shell patterns of `--topics`. Pure."""

from collections.abc import Collection, Iterable
from fnmatch import fnmatchcase


def matching_names(names: Collection[str], patterns: Iterable[str]) -> set[str]:
    """The names that match any pattern. `names` should be a set or a dict.

    A plain name is looked up, because scripts pass thousands: matching 2,500 against 5,000 topics takes 10 s.
    """
    found: set[str] = set()
    for pattern in patterns:
        if any(character in pattern for character in "*?["):
            found.update(name for name in names if fnmatchcase(name, pattern))
        elif pattern in names:
            found.add(pattern)
    return found
