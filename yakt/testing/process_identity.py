"""Watches a process that is neither a child nor the parent of this one, through Linux's /proc."""

from typing import NamedTuple, Self

# The places of fields in /proc/PID/stat, after the name of the program; see proc_pid_stat(5).
_STATE = 0
_PARENT = 1
_START_TIME = 19


class ProcessIdentity(NamedTuple):
    """The start time tells a process from a later one that has the same id."""

    pid: int
    start_time: int

    @classmethod
    def of(cls, pid: int) -> Self:
        """The process that has this id now. Raises OSError if there is none."""
        return cls(pid, int(_read_fields(pid)[_START_TIME]))

    def is_alive(self, *, reaper: int | None = None) -> bool:
        """Whether the process has not ended. A zombie counts as alive only if its parent is `reaper`."""
        try:
            fields = _read_fields(self.pid)
        except (FileNotFoundError, ProcessLookupError):
            return False
        except OSError:  # A lack of file descriptors, for example, says nothing about the other process.
            return True
        if int(fields[_START_TIME]) != self.start_time:
            return False
        return fields[_STATE] != b"Z" or int(fields[_PARENT]) == reaper


def _read_fields(pid: int) -> list[bytes]:
    with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
        return file.read().rpartition(b")")[2].split()
