"""Checks whether this process has memory to spare, as reported by Linux. On other systems the check always passes."""

import re
import resource
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from yakt.errors import RefusedError

RESERVE_MAX = 256 << 20
"""A tenth of each limit stays free for the node's own work, but no more than this."""
ROOT = Path("/")


class _CgroupVersion(NamedTuple):
    """Names from the kernel's Documentation/admin-guide/cgroup-v2.rst and cgroup-v1/memory.rst."""

    controller: str
    limit_files: tuple[str, ...]
    use_file: str
    reclaimable: tuple[str, ...]
    """The keys in memory.stat of what counts as used, but is freed by the kernel before it ends a process. The keys
    `file` and `cache` would be wrong: they include tmpfs and locked pages, which are on neither list of file pages."""


_CGROUPS = (
    # Above memory.high, the kernel throttles the process so much that a leader can lose its leadership.
    _CgroupVersion(
        "", ("memory.max", "memory.high"), "memory.current", ("inactive_file", "active_file", "slab_reclaimable")
    ),
    _CgroupVersion(
        "memory", ("memory.limit_in_bytes",), "memory.usage_in_bytes", ("total_inactive_file", "total_active_file")
    ),
)


def check_room() -> None:
    """Raise RefusedError (OVERLOADED) if the machine, a control group or `ulimit -v` leaves too little."""
    for limit, free in _limits():
        if free < min(limit // 10, RESERVE_MAX):
            raise RefusedError(
                "OVERLOADED",
                f"this node has too little memory for a whole past state: {max(free, 0) >> 20} of {limit >> 20} MiB "
                "are left; ask about one topic, or give the node more memory",
            )


def _limits() -> Iterator[tuple[int, int]]:
    """Each limit in bytes, with what is left of it."""
    with suppress(OSError, ValueError):
        yield _number("proc/meminfo", "MemTotal:") << 10, _number("proc/meminfo", "MemAvailable:") << 10
    if (limit := resource.getrlimit(resource.RLIMIT_AS)[0]) != resource.RLIM_INFINITY:
        with suppress(OSError, ValueError):
            yield limit, limit - (_number("proc/self/status", "VmSize:") << 10)
    for version in _CGROUPS:
        for group in _groups(version.controller):
            for limit in _group_limits(group, version):
                with suppress(OSError, ValueError):
                    yield limit, limit - _number(group / version.use_file) + _reclaimable(group, version)


def _group_limits(group: Path, version: _CgroupVersion) -> Iterator[int]:
    for name in version.limit_files:
        with suppress(OSError, ValueError):  # "max" is no limit
            yield _number(group / name)
    if version.controller:  # Only version 1 tells a container the limits of the groups above it, which it cannot see.
        with suppress(OSError, ValueError):
            yield _number(group / "memory.stat", "hierarchical_memory_limit ")


def _reclaimable(group: Path, version: _CgroupVersion) -> int:
    """Bytes that the kernel can free. Dirty pages are among them, since it writes them to the disk first."""
    total = 0
    for key in version.reclaimable:
        with suppress(OSError, ValueError):  # A kernel that lacks one key still enforces the limit.
            total += _number(group / "memory.stat", f"{key} ")
    return total


def _groups(controller: str) -> list[Path]:
    """The directories of this process's group and of those above it."""
    with suppress(OSError):
        for line in (ROOT / "proc/self/cgroup").read_text().splitlines():
            # In version 1, several controllers can share a hierarchy, as in "4:cpu,memory:/a".
            if (found := re.fullmatch(r"[0-9]+:([^:]*):/(.*)", line)) and controller in found[1].split(","):
                own = Path(found[2])
                return [Path("sys/fs/cgroup", found[1], group) for group in (own, *own.parents)]
    return []


def _number(file: Path | str, name: str = "") -> int:
    """The first number in a file that follows `name` at the start of a line. Raises OSError and ValueError."""
    found = re.search(rf"^{name}\s*([0-9]+)", (ROOT / file).read_text(), re.MULTILINE)
    if found is None:
        raise ValueError(f"{file} has no {name or 'number'}")
    return int(found[1])
