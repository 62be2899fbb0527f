"""Keeps a server running when the reader of its standard output or error is slow, or has stopped reading.

A write to a full pipe, socket or terminal blocks, and would stop the event loop with its signal handlers. O_NONBLOCK
would also affect the other processes that share the descriptor. `poll` does not work for terminals on macOS, and
another process can fill a pipe between the poll and the write. So `queue_output` replaces `sys.stdout` and `sys.stderr`
with streams that put their lines into a queue, and a thread does the writes that may block. A regular file has no
reader to wait for, and is still written directly.

A full queue drops its oldest lines, because the newest ones say why a process has ended. The thread writes the number
of dropped lines in their place. Lines that are printed under `never_dropped` stay in the queue.
The replies of `yakt dev` are such lines: while too many of them are unread, the next command waits.

A process that is ending waits while the reader keeps reading its remaining lines. If the reader takes nothing for
EXIT_PATIENCE_S, the process exits without those lines, and the last line that it wrote may be incomplete. Another
SIGTERM or Ctrl-C ends the wait.

This module imports little, because every command does.
"""

import atexit
import io
import os
import select
import stat
import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import NamedTuple, TextIO

QUEUE_SIZE_MAX = 4 << 20
"""The bytes of log lines that may wait for one reader. Results have a separate allowance of the same size."""
EXIT_PATIENCE_S = 5.0
"""A process that ends gives up its queued lines when the reader has accepted nothing for this long."""
WAIT_S = 0.02
"""The longest time for which a caller waits until its line is written. This is far below an election timeout."""
WAIT_SHARE = 0.05
"""The share of the time that all those waits together may take."""

_RETRY_S = 0.02
_ATOMIC_SIZE = getattr(select, "PIPE_BUF", 512)
"""A pipe takes a write of this size whole or not at all, so processes that share the pipe do not mix their lines."""
_IS_RESULT = ContextVar("_IS_RESULT", default=False)


class _Line(NamedTuple):
    stream: "QueuedStream"
    data: bytes
    is_result: bool


class LineQueue:
    """The lines that wait for one reader, and the thread that writes them.

    `describe_loss` returns the line, without its newline, that stands for a number of dropped lines.
    """

    def __init__(self, describe_loss: Callable[[int], str]) -> None:
        self._describe_loss = describe_loss
        # The lock is reentrant, because a signal handler or a finalizer may print in the middle of `put`.
        self._changed = threading.Condition(threading.RLock())

        # The thread writes these three in this order.
        self._spared: deque[_Line] = deque()
        """The results from among the dropped lines."""
        self._dropped: Counter[QueuedStream] = Counter()
        self._lines: deque[_Line] = deque()

        self._log_size = 0
        self.result_size = 0
        """The bytes of results that the thread has not taken yet."""
        self._is_idle = True
        self._is_closed = False
        self._written_at = time.monotonic()
        self._waited_at = time.monotonic()
        self._wait_left_s = WAIT_S

    def start(self) -> None:
        """Start the thread. Python does not wait for it at the exit."""
        threading.Thread(target=self._write_until_closed, name="output", daemon=True).start()

    def put(self, stream: "QueuedStream", data: bytes) -> None:
        """Queue these lines. Takes at most WAIT_S."""
        is_result = _IS_RESULT.get()
        with self._changed:
            if is_result:
                self.result_size += len(data)
            else:
                self._log_size += len(data)
            self._lines.extend([_Line(stream, line, is_result) for line in io.BytesIO(data)])
            self._drop_oldest()

            if self._is_idle:
                self._is_idle = False
                self._changed.notify_all()
                self._wait_briefly()

    def close(self, descriptor: int, since: float) -> bool:
        """Wait until all lines are written, and end the thread. `since` is the monotonic time when the exit began.

        Returns False, and leaves the queue open, if the reader accepts nothing for EXIT_PATIENCE_S.
        """
        with self._changed:
            backlog = b""
            while not self._is_idle:
                # The kernel continues a write only when kilobytes are free, so a slow reader would look stopped.
                earlier_backlog = backlog
                backlog = _kernel_backlog(descriptor)
                if earlier_backlog not in (b"", backlog):
                    since = time.monotonic()

                if time.monotonic() - max(since, self._written_at) > EXIT_PATIENCE_S:
                    return False
                self._changed.wait(_RETRY_S)
            self._is_closed = True
            self._changed.notify_all()
        return True

    def _drop_oldest(self) -> None:
        while self._log_size > QUEUE_SIZE_MAX and self._lines:
            line = self._lines.popleft()
            if line.is_result:
                self._spared.append(line)
            else:
                self._log_size -= len(line.data)
                self._dropped[line.stream] += 1

    def _wait_briefly(self) -> None:
        """A reader that keeps up gets a line before the process acts further, so a crash does not lose the line."""
        began = time.monotonic()
        allowed_s = min(self._wait_left_s + (began - self._waited_at) * WAIT_SHARE, WAIT_S)
        self._changed.wait_for(lambda: self._is_idle, allowed_s)
        self._waited_at = time.monotonic()
        self._wait_left_s = max(allowed_s - (self._waited_at - began), 0)

    def _write_until_closed(self) -> None:
        while (taken := self._take()) is not None:
            stream, data = taken
            try:
                _write_all(stream.fileno(), data)
            except OSError as exc:
                stream.failure = exc
            self._written_at = time.monotonic()

    def _take(self) -> "tuple[QueuedStream, bytes] | None":
        """Wait for the data of the next write. Returns None when the queue is closed."""
        with self._changed:
            while not (self._spared or self._dropped or self._lines):
                self._is_idle = True
                self._changed.notify_all()
                if self._is_closed:
                    return None
                self._changed.wait()

            if self._spared:
                return self._take_from(self._spared)
            if self._dropped:
                stream, count = self._dropped.popitem()
                return stream, f"{self._describe_loss(count)}\n".encode()
            return self._take_from(self._lines)

    def _take_from(self, lines: deque[_Line]) -> "tuple[QueuedStream, bytes]":
        """Take the first line, and as many further lines of its stream as fit into an atomic write."""
        stream = lines[0].stream
        data = b""
        while lines and lines[0].stream is stream and (not data or len(data) + len(lines[0].data) <= _ATOMIC_SIZE):
            line = lines.popleft()
            data += line.data
            if line.is_result:
                self.result_size -= len(line.data)
            else:
                self._log_size -= len(line.data)
        return stream, data


class QueuedStream(io.TextIOBase):
    """A replacement for a text stream, whose writes go through a queue.

    With `raises`, the error of a failed write, such as that of a closed pipe, is raised by the next `flush`.
    """

    def __init__(self, original: TextIO, queue: LineQueue, *, raises: bool = False) -> None:
        self.original = original
        self.queue = queue
        self.failure: OSError | None = None
        self._descriptor = original.fileno()
        self._raises = raises
        self._unfinished_line = ""

    @property
    def encoding(self) -> str:  # type: ignore[override]
        """The encoding of the original stream."""
        return self.original.encoding

    def fileno(self) -> int:
        """The descriptor of the original stream."""
        return self._descriptor

    def isatty(self) -> bool:
        """Whether the stream leads to a terminal."""
        return os.isatty(self._descriptor)

    def write(self, text: str) -> int:
        """Queue the lines that this text completes."""
        lines, newline, self._unfinished_line = (self._unfinished_line + text).rpartition("\n")
        self._put(lines + newline)
        return len(text)

    def flush(self) -> None:
        """Queue an unfinished line too, such as the progress on a terminal. This does not wait for the reader."""
        text = self._unfinished_line
        self._unfinished_line = ""
        self._put(text)

        if self._raises and (failure := self.failure) is not None:
            self.failure = None
            raise failure

    def _put(self, text: str) -> None:
        if text:
            self.queue.put(self, text.encode(self.encoding, "backslashreplace"))


_streams: dict[str, QueuedStream] = {}
"""The streams that `queue_output` has installed, by their names in `sys`."""


def describe_loss(count: int) -> str:
    """The line that stands for dropped lines in output that is plain text."""
    return f"yakt: output was not read in time, so lines were dropped here: {count}"


def queue_output(describe_loss: Callable[[int], str] = describe_loss) -> None:
    """From now on, no write to `sys.stdout` or `sys.stderr` blocks. This starts threads, so fork before you call it."""
    queues: dict[tuple[int, int], LineQueue] = {}
    for name in ("stdout", "stderr"):
        original = getattr(sys, name)
        try:
            status = os.fstat(original.fileno())
        except (AttributeError, OSError, ValueError):  # The stream is closed, or in memory.
            continue
        if stat.S_ISREG(status.st_mode) or name in _streams:
            continue
        original.flush()

        # Two streams with the same reader share a queue, which keeps their lines in order.
        reader = (status.st_dev, status.st_ino)
        if reader not in queues:
            queues[reader] = LineQueue(describe_loss)
            queues[reader].start()
        _streams[name] = QueuedStream(original, queues[reader], raises=name == "stdout")
        setattr(sys, name, _streams[name])


@atexit.register  # Python prints the traceback of an uncaught exception before it calls this.
def finish_output() -> None:
    """Wait for the queued lines while their readers read, and undo `queue_output`. Call this before `os._exit`.

    The stream of a reader that has stopped stays replaced, so that later writes cannot block the exit.
    """
    streams = _streams.copy()
    _streams.clear()
    for stream in streams.values():
        with suppress(OSError):
            stream.flush()

    since = time.monotonic()
    with suppress(KeyboardInterrupt):  # Ctrl-C ends the wait.
        for name, stream in streams.items():
            if stream.queue.close(stream.fileno(), since):
                setattr(sys, name, stream.original)


@contextmanager
def never_dropped() -> Iterator[None]:
    """Treat what the block prints as the result of a command. `has_unread_results` bounds the memory for results."""
    token = _IS_RESULT.set(True)
    try:
        yield
    finally:
        _IS_RESULT.reset(token)


def has_unread_results() -> bool:
    """Whether so many results wait for their reader that no further command should start."""
    return any(stream.queue.result_size > QUEUE_SIZE_MAX for stream in _streams.values())


def write_lines(descriptor: int, data: bytes) -> None:
    """Write complete lines, through the descriptor's queue if it has one. Lines that cannot be written are lost."""
    for stream in reversed(_streams.values()):  # If both streams have this descriptor, the lines are standard error's.
        if stream.fileno() == descriptor:
            stream.queue.put(stream, data)
            return
    with suppress(OSError):
        _write_all(descriptor, data)


def _kernel_backlog(descriptor: int) -> bytes:
    """A value that changes when the reader takes data from the kernel's buffer. Empty if the system does not tell."""
    import fcntl  # Windows has neither module.
    import termios

    sizes = b""
    for request in (termios.FIONREAD, termios.TIOCOUTQ):  # The first is for pipes, and the second for sockets.
        with suppress(OSError):
            sizes += fcntl.ioctl(descriptor, request, bytes(4))
    return sizes


def _write_all(descriptor: int, data: bytes) -> None:
    while data:
        try:
            data = data[os.write(descriptor, data) :]
        except BlockingIOError:  # Another process has set O_NONBLOCK on the shared descriptor.
            time.sleep(_RETRY_S)
