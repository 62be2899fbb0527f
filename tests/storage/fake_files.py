"""A disk in memory that loses what was not synced, for the real Store: `open_store(FakeFiles(), …)`.

It keeps two versions of each file and directory, the current and the durable one, and the operations between them.
After a power failure, each file and directory has a prefix of these operations, and the last write may be incomplete.
Real file systems are less harsh, because they also keep an order between files.

Errors: `cut_after` raises PowerCut after so many operations, then call `crash`. `fail` may return an OSError for an
operation. `room` is the number of bytes until the disk is full.
"""

import errno
from collections.abc import Callable, Sequence

import attrs

from yakt.storage.disk import FileStatus, Space


class PowerCut(Exception):  # noqa: N818 - an event
    """The power has failed before this operation."""


_Write = tuple[int, bytes]
"""A position and the bytes to write there; without bytes, the file is truncated there."""


@attrs.define(eq=False)
class _Node:
    content: bytearray = attrs.field(factory=bytearray)
    durable: bytearray = attrs.field(factory=bytearray)
    pending: list[_Write] = attrs.field(factory=list)
    is_unreadable: bool = False

    def sync(self) -> None:
        for position, data in self.pending:
            _apply(self.durable, position, data)
        self.pending.clear()


@attrs.define(eq=False)
class _Directory:
    names: dict[str, _Node] = attrs.field(factory=dict)
    durable: dict[str, _Node] = attrs.field(factory=dict)
    pending: list[Callable[[dict[str, _Node]], object]] = attrs.field(factory=list)

    def change(self, operation: Callable[[dict[str, _Node]], object]) -> None:
        operation(self.names)
        self.pending.append(operation)

    def sync(self) -> None:
        for operation in self.pending:
            operation(self.durable)
        self.pending.clear()


class FakeFiles:
    """The files of one data directory. New directories are durable at once."""

    def __init__(self) -> None:
        self._directories: dict[str, _Directory] = {}
        self._handles: dict[int, _Node] = {}
        self._names: dict[int, str] = {}
        self._next_handle = 3
        self._locked = False
        self.operations = 0
        """The number of operations so far that have changed the disk."""
        self.cut_after: int | None = None
        self.fail: Callable[[str, str], OSError | None] = lambda operation, name: None
        self.room: int | None = None
        self.reported_space = Space(0, 0)

    # --- for the tests ---

    def crash(self, choose: Callable[[int], int]) -> None:
        """The power fails: each file and directory keeps a prefix of the operations that were not synced.

        `choose(n)` returns a number from 0 to n: how many operations are kept, and how many bytes of the next write.
        For its remaining bytes, 0 means that they are missing, and 1 that they are zeros.
        """
        for directory in self._directories.values():
            for operation in directory.pending[: choose(len(directory.pending))]:
                operation(directory.durable)
            directory.pending.clear()
            directory.names = dict(directory.durable)
            for node in dict.fromkeys(directory.names.values()):
                _lose(node, choose)
        self.end_process()

    def end_process(self) -> None:
        """The process is killed: all that was written stays, and the lock is released."""
        self._handles.clear()
        self._names.clear()
        self._locked = False
        self.cut_after = None

    def content(self, name: str) -> bytes:
        """The contents of a file."""
        directory, last = self._at(name)
        return bytes(directory.names[last].content)

    def flip(self, name: str, at: int) -> None:
        """Flip the lowest bit of a byte, which is then also seen by those that have the file open."""
        directory, last = self._at(name)
        node = directory.names[last]
        node.content[at] ^= 1
        if at < len(node.durable):
            node.durable[at] ^= 1

    def put(self, name: str, content: bytes) -> None:
        """Replace the contents of a file, durably, as if another process had done it."""
        directory, last = self._at(name)
        node = _Node(bytearray(content), bytearray(content))
        directory.names[last] = directory.durable[last] = node

    def overwrite(self, name: str, content: bytes) -> None:
        """Change a file in place, durably, so that those who have it open see the change."""
        node = self._node(name)
        node.content, node.durable, node.pending = bytearray(content), bytearray(content), []

    def make_unreadable(self, name: str) -> None:
        """Let every read of this file fail with EIO. A new file of the same name is readable."""
        self._node(name).is_unreadable = True

    def names(self) -> list[str]:
        """The paths of all files."""
        return sorted(
            f"{path}/{name}" if path else name
            for path, directory in self._directories.items()
            for name in directory.names
        )

    # --- storage.disk.FileSystem ---

    def path(self, name: str) -> str:
        return f"/disk/{name}"

    def lock(self, name: str) -> str | None:
        if self._locked:
            return "process 1"
        self._locked = True
        return None

    def on_log_started(self) -> None:
        pass

    def unlock(self) -> None:
        self._locked = False

    def keep_lock(self) -> str | None:
        return None if self._locked else "the directory is not locked"

    def check_not_replaced(self) -> None:
        pass

    def try_new_file(self, data: bytes) -> None:
        pass

    def status(self, name: str) -> FileStatus:
        if (error := self.fail("status", name)) is not None:
            raise error
        node = self._node(name)
        return FileStatus(len(node.content), node)

    def identity(self, handle: int) -> object:
        return self._handles[handle]

    def read_uncached(self, name: str, position: int, count: int) -> bytes:
        handle = self.open(name, False)
        try:
            return self.read(handle, position, count)
        finally:
            self.close(handle)

    def list(self, directory: str) -> Sequence[str]:
        found = self._directories.get(directory)
        return list(found.names) if found else ()

    def make_directory(self, name: str) -> None:
        if name not in self._directories:
            self._count("mkdir", name)
            self._directories[name] = _Directory()

    def sync_directory(self, name: str) -> None:
        self._count("fsync directory", name)
        self._directories[name].sync()

    def open(self, name: str, create: bool) -> int:
        directory, last = self._at(name)
        if create:
            self._count("create", name)
            node = _Node()
            directory.change(lambda names: names.__setitem__(last, node))
        elif last not in directory.names:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory")
        self._next_handle += 1
        self._handles[self._next_handle] = directory.names[last]
        self._names[self._next_handle] = name
        return self._next_handle

    def close(self, handle: int) -> None:
        del self._handles[handle], self._names[handle]

    def size(self, handle: int) -> int:
        return len(self._handles[handle].content)

    def read(self, handle: int, position: int, count: int) -> bytes:
        if (error := self.fail("read", self._names[handle])) is not None:
            raise error
        if self._handles[handle].is_unreadable:
            raise OSError(errno.EIO, "Input/output error")
        return bytes(self._handles[handle].content[position : position + count])

    def write(self, handle: int, position: int, pieces: Sequence[bytes]) -> int:
        self._count("write", self._names[handle])
        data = b"".join(pieces)
        if self.room is not None:
            if self.room == 0:
                raise OSError(errno.ENOSPC, "No space left on device")
            data = data[: self.room]
            self.room -= len(data)
        node = self._handles[handle]
        _apply(node.content, position, data)
        node.pending.append((position, data))
        return len(data)

    def sync(self, handle: int) -> None:
        self._count("sync", self._names[handle])
        self._handles[handle].sync()

    def truncate(self, handle: int, size: int) -> None:
        self._count("truncate", self._names[handle])
        node = self._handles[handle]
        _apply(node.content, size, b"")
        node.pending.append((size, b""))

    def rename(self, old: str, new: str) -> None:
        self._count("rename", old)
        directory, last = self._at(old)
        target = self._at(new)[1]
        node = self._node(old)

        def move(names: dict[str, _Node]) -> None:
            names.pop(last, None)
            names[target] = node

        directory.change(move)

    def link(self, old: str, new: str) -> None:
        self._count("link", old)
        node = self._node(old)
        directory, last = self._at(new)
        directory.change(lambda names: names.__setitem__(last, node))

    def unlink(self, name: str) -> None:
        self._count("unlink", name)
        directory, last = self._at(name)
        if last not in directory.names:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory")
        directory.change(lambda names: names.pop(last, None))

    def restrict(self, name: str, mode: int) -> str | None:
        return None

    def space(self) -> Space:
        return self.reported_space

    def _node(self, name: str) -> _Node:
        directory, last = self._at(name)
        if last not in directory.names:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory")
        return directory.names[last]

    def _at(self, name: str) -> tuple[_Directory, str]:
        directory, _, last = name.rpartition("/")
        if directory not in self._directories:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory")
        return self._directories[directory], last

    def _count(self, operation: str, name: str) -> None:
        if self.cut_after is not None and self.operations >= self.cut_after:
            raise PowerCut
        if (error := self.fail(operation, name)) is not None:
            raise error
        self.operations += 1


def _apply(content: bytearray, position: int, data: bytes) -> None:
    if not data:
        del content[position:]
        return
    if position > len(content):
        content.extend(bytes(position - len(content)))
    content[position : position + len(data)] = data


def _lose(node: _Node, choose: Callable[[int], int]) -> None:
    kept = choose(len(node.pending))
    for position, data in node.pending[:kept]:
        _apply(node.durable, position, data)
    if kept < len(node.pending):
        position, data = node.pending[kept]
        part = choose(len(data))
        if 0 < part < len(data):
            torn = data[:part]
            if choose(1) and position + len(data) > len(node.durable):
                torn += bytes(len(data) - part)
            _apply(node.durable, position, torn)
    node.pending.clear()
    node.content = bytearray(node.durable)
