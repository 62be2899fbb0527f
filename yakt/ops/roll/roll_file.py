"""The file in which a roll records its progress, and whose lock excludes a second run of the same roll.

The file has one JSON object per line. The first names the format and the cluster. Each other line gives the new state
of a server:

    {"yakt_roll":1,"cluster":"2RzU5CPhSIOjfQU-PhU-1w"}
    {"id":11,"state":"pending"}
    {"id":11,"state":"pending","retentions":{"effective":{"retention.ms":"604800000"},"stored":{}}}
    {"id":11,"state":"started","is_reachable":true}
    {"id":11,"state":"restarted","is_reachable":true}
    {"id":11,"state":"done","is_reachable":true}
    {"id":11,"state":"done","is_reachable":true,"canary":"passed"}
    {"id":2,"state":"done","kept_running":true}

A release ignores the fields that it does not know, as 0.15.0 does with `retentions`.

Lines are only appended, and the file is never replaced, because running restart commands hold the lock on its inode.
A last line without its line feed was not synced, so nothing has depended on it, and it is ignored.
"""

import fcntl
import os
import stat
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Literal, TypeAlias

import msgspec
from msgspec.structs import replace

from yakt.errors import YaktError
from yakt.metadata.retention import PROPERTIES_OF
from yakt.ops.brokers.model import PartitionName
from yakt.ops.roll.log_ends import LogEnds
from yakt.storage.files import sync_file, sync_path

SIZE_MAX = 16 << 20
State: TypeAlias = Literal["pending", "started", "restarted", "done"]


class RollFileError(YaktError):
    """The file cannot be read, written or locked, or belongs to something else."""


class _Header(msgspec.Struct):
    yakt_roll: Literal[1]
    cluster: str


class Before(msgspec.Struct, frozen=True, omit_defaults=True):
    """A broker's partitions before its restart: those that were offline, and the ends of those that only it had."""

    offline: list[PartitionName] = []
    log_ends: LogEnds = {}


class RetentionsBefore(msgspec.Struct, frozen=True, omit_defaults=True):
    """A broker's effective and stored retentions before its restart, by the names of the topic configs."""

    effective: dict[str, str]
    stored: dict[str, str]
    shortened: dict[str, str] = {}
    """In words, each retention that was shorter when the restarted broker last answered."""

    def __post_init__(self) -> None:
        if not self.shortened.keys() <= PROPERTIES_OF.keys():
            raise ValueError("unknown retention")


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state of one server. `is_reachable` says whether its listener accepted a connection before the restart."""

    id: int
    state: State
    is_reachable: bool = False
    before: Before | None = None
    """Only the first line with the state `started` has this."""
    canary: Literal["passed", "void"] | None = None
    """`passed` if the broker was watched as a leader, and kept its followers. `void` if it proves nothing about the
    restart command, because the roll has since found damage, which the operator may have repaired by hand. A
    broker that was watched only for its tiered storage is `void` too, because it has not led.
    """
    kept_running: bool | None = None
    """True if a voter has passed its watch. False if any server went down after it was back. Such a server never passes
    as a canary, for the same reason as a `void` one.
    """
    retentions: RetentionsBefore | None = None
    """Only a line that changes them has this. They stay valid through the later states."""


class RollFile:
    """The progress of a roll, as `open_roll_file` provides it. The methods raise RollFileError."""

    def __init__(self, path: Path, descriptor: int, text: bytes) -> None:
        self.path = path
        self.descriptor = descriptor
        """The locked file. The lock lasts until every process that has inherited this descriptor has closed it."""
        self.entries: dict[int, Entry] = {}
        self.before: defaultdict[int, Before] = defaultdict(Before)
        self.retentions: dict[int, RetentionsBefore] = {}
        self._cluster_id: str | None = None
        self._size = text.rfind(b"\n") + 1
        if not text:
            return
        try:
            header, *lines = text[: self._size].splitlines() if len(text) <= SIZE_MAX else []
            self._cluster_id = msgspec.json.decode(header, type=_Header).cluster
            self._take(msgspec.json.decode(line, type=Entry) for line in lines)
        except (ValueError, RecursionError, msgspec.DecodeError):
            raise RollFileError(
                f"{path} is not the file of a roll, or is damaged, and was left unchanged: name a new file"
            ) from None

    def having(self, *states: State) -> set[int]:
        """The ids of the servers that are in one of these states."""
        return {entry.id for entry in self.entries.values() if entry.state in states}

    def change(self, ids: Iterable[int], **fields: str | bool) -> None:
        """Record new values for some fields of these servers, unless they have those values already."""
        old = [replace(self.entries[one], before=None, retentions=None) for one in sorted(ids)]
        if changed := [new for entry in old if (new := replace(entry, **fields)) != entry]:
            self.record(*changed)

    def record_retentions(self, broker_id: int, retentions: RetentionsBefore) -> None:
        """Record what a broker is compared with after its restart, unless the file has that already."""
        if self.retentions.get(broker_id) != retentions:
            self.record(replace(self.entries[broker_id], before=None, retentions=retentions))

    def is_of_cluster(self, cluster_id: str) -> bool:
        """Whether the file is new, or records a roll of this cluster."""
        return self._cluster_id in (None, cluster_id)

    def check_cluster(self, cluster_id: str) -> None:
        """Refuse the file of another cluster."""
        if not self.is_of_cluster(cluster_id):
            raise RollFileError(
                f"{self.path} records a roll of cluster {self._cluster_id}, but the brokers belong to cluster "
                f"{cluster_id}: name the brokers of that cluster, or a new file"
            )

    def begin(self, cluster_id: str, selected: Iterable[int]) -> None:
        """Record the cluster, and those of the selected servers that no earlier run has recorded."""
        if self._cluster_id is None:
            self._append([_Header(1, cluster_id)])
            self._cluster_id = cluster_id
        self.record(*(Entry(one, "pending") for one in sorted(selected) if one not in self.entries))
        with _explained(self.path, "written"):
            sync_path(self.path.resolve().parent)

    def record(self, *entries: Entry) -> None:
        """Record new states. They are durable when this returns."""
        self._append(entries)
        self._take(entries)

    def _take(self, entries: Iterable[Entry]) -> None:
        for entry in entries:
            self.entries[entry.id] = entry
            if entry.before is not None:
                self.before[entry.id] = entry.before
            if entry.retentions is not None:
                self.retentions[entry.id] = entry.retentions

    def remove(self) -> None:
        """Remove the file of a finished roll, so that the next roll starts from the beginning."""
        with _explained(self.path, "removed"):
            target = self.path.resolve()
            if _has_name(self.descriptor, target):
                target.unlink()
                sync_path(target.parent)

    def _append(self, lines: Iterable[msgspec.Struct]) -> None:
        text, written = b"".join(msgspec.json.encode(line) + b"\n" for line in lines), 0
        with _explained(self.path, "written"), ExitStack() as on_failure:
            os.ftruncate(self.descriptor, self._size)
            on_failure.callback(os.ftruncate, self.descriptor, self._size)
            while written < len(text):
                written += os.pwrite(self.descriptor, text[written:], self._size + written)
            sync_file(self.descriptor)
            on_failure.pop_all()
        self._size += written


@contextmanager
def open_roll_file(path: Path, *, is_dry_run: bool = False) -> Iterator[RollFile]:
    """Open or create the file, and lock it. A dry run only reads it, if it exists. Raises RollFileError.

    A file that this call has created is removed again if nothing was recorded in it.
    """
    with ExitStack() as closing:
        with _explained(path, "opened"):
            is_new, descriptor, text = not path.exists(), -1, b""
            if not is_new and not stat.S_ISREG(path.stat().st_mode):
                raise RollFileError(
                    f"{path} is not a regular file: name a new file, in which the roll records its progress"
                )
            if not (is_dry_run and is_new):
                descriptor = os.open(path, os.O_RDONLY if is_dry_run else os.O_RDWR | os.O_CREAT, 0o666)
                closing.callback(os.close, descriptor)
                if not is_dry_run:
                    _lock(path, descriptor)
                text = os.pread(descriptor, SIZE_MAX + 1, 0)
        file = RollFile(path, descriptor, text)
        try:
            yield file
        finally:
            if is_new and not is_dry_run and not os.fstat(descriptor).st_size:
                with suppress(RollFileError):
                    file.remove()


def _lock(path: Path, descriptor: int) -> None:
    with suppress(BlockingIOError):
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if _has_name(descriptor, path):  # Otherwise another roll has finished and removed the file just now.
            return
    raise RollFileError(
        f"{path} is locked by another yakt roll, or by a restart command that is still running: wait until that has "
        "ended, and try again"
    )


def _has_name(descriptor: int, path: Path) -> bool:
    return path.exists() and os.path.samestat(os.fstat(descriptor), path.stat())


@contextmanager
def _explained(path: Path, verb: str) -> Iterator[None]:
    try:
        yield
    except OSError as exc:
        raise RollFileError(f"{path} cannot be {verb}: {exc.strerror}") from None
