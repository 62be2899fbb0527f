"""Counts what lives in a process, and tells which of those counts grow."""

import gc
import sys
from array import array
from collections import Counter, deque
from functools import lru_cache
from types import ModuleType

from yakt.image.tables import Table

BLOCKS, FILES, DISK, DISK_FILES, MEMORY = "allocated blocks", "open files", "disk KiB", "files on disk", "memory MiB"
ALLOWED = {BLOCKS: 800, FILES: 1, DISK: 12, DISK_FILES: 3, MEMORY: 1}
"""By how much these totals may rise in a sixth of the run. New voter ids add to the metadata itself."""
ALLOWED_OBJECTS = 5
"""The same for the instances of one class, and the entries of one attribute. One for each new voter id is more."""
_CONTAINERS = (dict, list, set, frozenset, tuple, deque, array)


def take():
    """The allocated blocks, the instances of each class, and the entries of each container of YAKt's objects."""
    gc.unfreeze()
    _clear_bounded_caches()
    gc.collect()
    getattr(sys, "_clear_internal_caches", sys._clear_type_cache)()
    counts = Counter({BLOCKS: sys.getallocatedblocks()})
    objects = gc.get_objects()
    instances = Counter(map(type, objects))
    for kind, count in instances.items():
        if kind.__module__ != "builtins":  # The collector tracks only some tuples and dicts. They count as blocks.
            counts[f"instances of {kind.__module__}.{kind.__qualname__}"] += count

    own_classes = {kind for kind in instances if str(kind.__module__).startswith("yakt.")}
    own_modules = [module for name, module in sys.modules.items() if name.startswith("yakt.")]
    for owner in [*own_modules, *(found for found in objects if type(found) in own_classes)]:
        owner_name = _name_of(owner)
        for name, value in _attributes(owner):
            if isinstance(value, _CONTAINERS):
                counts[f"entries of {owner_name}.{name}"] += len(value)
            elif hasattr(type(value), "cache_info"):
                counts[f"entries of {owner_name}.{name}"] += value.cache_info().currsize
    return counts


def _clear_bounded_caches():
    cache_type = type(lru_cache(print))
    for found in gc.get_objects():
        if type(found) is cache_type and found.cache_info().maxsize is not None:
            found.cache_clear()


def _name_of(owner):
    if isinstance(owner, ModuleType):
        return owner.__name__
    is_table = Table in type(owner).__mro__  # For an abstract class, isinstance would fill caches.
    return f"Table({owner.noun})" if is_table else type(owner).__qualname__


def _attributes(owner):
    yield from getattr(owner, "__dict__", {}).items()
    for kind in type(owner).__mro__:
        for name in vars(kind).get("__slots__", ()):
            yield name, getattr(owner, name, None)


def thirds_of_second_half(samples, name):
    """The values of a count in the run's second half, in three parts."""
    values = [sample.get(name, 0) for sample in samples]
    size = len(values) // 6
    assert size, "too few samples"
    return values[-3 * size : -2 * size], values[-2 * size : -size], values[-size:]


def growth(samples, expected=()):
    """A sentence for each count that grows in the second half, unless its name starts with one of `expected`.

    Caches fill up and are emptied in turn, and code that first runs late causes a single step. So a count grows if its
    lowest value rises from each third to the next, and ends above all values of the first third.
    """
    found = []
    for name in sorted({name for sample in samples for name in sample if not name.startswith(expected)}):
        early, middle, late = thirds_of_second_half(samples, name)
        smaller_rise = min(min(middle) - min(early), min(late) - min(middle))
        if smaller_rise > ALLOWED.get(name, ALLOWED_OBJECTS) and min(late) > max(early):
            found.append(f"{name}: {early}, {middle}, {late}")
    return found
