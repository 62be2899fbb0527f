"""Measures how much of a JVM's CPU time goes to its compiler. While it compiles, a JVM is not yet at full speed."""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, Self

WARM_SHARE = 0.05
"""A JVM counts as warm when its compiler threads use less than this share of its CPU time."""


class CpuTicks(NamedTuple):
    """The CPU time that some processes have used so far, on Linux."""

    compiler: int
    total: int

    @classmethod
    def of(cls, pids: Iterable[int]) -> Self:
        compiler = total = 0
        for pid in pids:
            total += _ticks(Path(f"/proc/{pid}/stat").read_text())
            for thread in Path(f"/proc/{pid}/task").iterdir():
                with suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
                    stat = (thread / "stat").read_text()
                    compiler += _ticks(stat) if " CompilerThre" in stat else 0
        return cls(compiler, total)

    def compiler_share_since(self, earlier: Self) -> float:
        return (self.compiler - earlier.compiler) / max(self.total - earlier.total, 1)


def _ticks(stat: str) -> int:
    user, system = stat.rpartition(")")[2].split()[11:13]
    return int(user) + int(system)
