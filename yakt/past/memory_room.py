"""Whether this process can take more memory, as far as Linux says. Elsewhere it always can."""

import re
import resource
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from yakt.errors import RefusedError

RESERVE_MAX = 256 << 20
"""A tenth of each limit stays free for the node's own work, but no more than this."""
ROOT = Path("/")
_CGROUPS = (
    ("", "memory.max", "memory.current", "inactive_file"),
    ("memory", "memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"),
)
"""For versions 2 and 1: the controller, the files with limit and use, and the part of that use which is only cache."""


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
    for controller, limit_file, use_file, cache in _CGROUPS:
        for group in _groups(controller):
            with suppress(OSError, ValueError):  # "max" is no limit
                limit = _number(group / limit_file)
                yield limit, limit - _number(group / use_file) + _number(group / "memory.stat", cache)


def _groups(controller: str) -> list[Path]:
    """The directories of this process's group and of those above it."""
    with suppress(OSError):
        if found := re.search(rf"^[0-9]+:{controller}:/(.*)$", (ROOT / "proc/self/cgroup").read_text(), re.MULTILINE):
            own = Path(found[1])
            return [Path("sys/fs/cgroup", controller, group) for group in (own, *own.parents)]
    return []


def _number(file: Path | str, name: str = "") -> int:
    """The first number in a file that follows `name` at the beginning of a line. Raises OSError and ValueError."""
    found = re.search(rf"^{name}\s*([0-9]+)", (ROOT / file).read_text(), re.MULTILINE)
    if found is None:
        raise ValueError(f"{file} has no {name or 'number'}")
    return int(found[1])
