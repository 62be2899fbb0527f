"""Programs as child processes: start, kill, suspend and stop them, keep their logs, and notice when they exit.

Each process runs in its own session, so that Ctrl-C at the terminal reaches only `yakt dev`, which then stops them
gracefully. `die_with_parent` kills them if `yakt dev` itself is killed. A program's output comes through a pipe and
goes to its log file. A process counts as serving once it has written the line that says so.
"""

import contextlib
import functools
import os
import signal
import subprocess
import sys
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Literal, TypeAlias

import attrs
import trio

from yakt.errors import YaktError
from yakt.lab.dev import die_with_parent
from yakt.lab.dev.forks import Fork
from yakt.metadata.printable import printable

_POLL_S = 0.005
_LAST_LINES = 12
_LINE_SIZE_MAX = 4096
_STACK_FRAME = "\tat "
"""How a line of a Java stack trace begins; `last_lines` leaves them out."""

State: TypeAlias = Literal["down", "starting", "serving", "paused", "dying"]
Report: TypeAlias = Callable[[str], None]
"""Prints a line for the user."""


class ProcessError(YaktError):
    """A process is not in the state that the command needs, or did not start."""


@attrs.define(eq=False, kw_only=True)
class Process(ABC):
    """A program, and its process while there is one. Subclasses say what to run, and which line means "serving"."""

    id: int
    noun: str
    """`node` or `broker`: the first word of `name`."""
    log_path: Path
    report: Report
    state: State = "down"
    process: "subprocess.Popen[bytes] | Fork | None" = None
    last_lines: deque[str] = attrs.field(factory=lambda: deque(maxlen=_LAST_LINES))
    on_line: Callable[[str], None] = lambda _line: None
    """Called with each line of the program's output."""
    _fork: Fork | None = None
    _end_is_expected: bool = False
    _has_served: bool = False
    _state_changed: trio.Event = attrs.field(factory=trio.Event)

    @abstractmethod
    def command(self) -> Sequence[str]:
        """The command line, whose first word is the path of a program."""

    @abstractmethod
    def is_serving_line(self, line: str) -> bool:
        """Whether this line of the log says that the program now serves. Called for each line while it starts."""

    @property
    def name(self) -> str:
        """The name in messages, such as `node 2`."""
        return f"{self.noun} {self.id}"

    def start(self, nursery: trio.Nursery) -> None:
        """Start or resume the process, with a task in `nursery` that keeps its log. Raises ProcessError if it runs."""
        if self.state == "paused":
            self.resume()
            return
        if self.state != "down":
            raise ProcessError(f"{self.name} runs")
        try:
            command = self.command()
        except OSError as exc:
            raise ProcessError(f"{self.name} cannot be started: {exc.filename}: {exc.strerror}") from None
        if self._fork is not None and self.process is None:
            self._fork.serve(config_path=command[-1])
            self.process = self._fork
        else:  # Call this from the main thread: die_with_parent ends the process with the thread that started it.
            self.process = subprocess.Popen(
                [sys.executable, "-I", "-S", die_with_parent.__file__, *command],
                stdin=_pipe_to_children(),
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                bufsize=0,
            )
        self.last_lines.clear()
        self._end_is_expected = False
        self.become("starting")
        nursery.start_soon(self._attend, self.process)

    async def kill(self) -> None:
        """Send SIGKILL and wait until the process has ended. Raises ProcessError if it does not run."""
        self._end(signal.SIGKILL)
        await self.wait_until("down")

    def terminate(self) -> None:
        """Send SIGTERM; use `wait_until("down")` to wait for the exit. Raises ProcessError if the process is down."""
        self._end(signal.SIGTERM)

    def pause(self) -> None:
        """Suspend the process (SIGSTOP); its connections stay open. Raises ProcessError if it is down or paused."""
        self._check_runs()
        if self.state == "paused":
            raise ProcessError(f"{self.name} is already paused")
        self.signal(signal.SIGSTOP)
        self.become("paused")
        self.report(f"{self.name} is paused (SIGSTOP)")

    def resume(self) -> None:
        """Resume the process (SIGCONT). Raises ProcessError if it is not paused."""
        if self.state != "paused":
            raise ProcessError(f"{self.name} is not paused")
        self.signal(signal.SIGCONT)
        self.become("serving" if self._has_served else "starting")
        self.report(f"{self.name} continues (SIGCONT)")

    def _end(self, number: signal.Signals) -> None:
        self._check_runs()
        self._end_is_expected = True
        self.signal(number)
        self.signal(signal.SIGCONT)
        self.become("dying")

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process, if there is one."""
        if self.process is not None:
            self.process.send_signal(number)

    def become(self, state: State) -> None:
        """Change the state, and wake the tasks that wait for that."""
        self.state = state
        self._has_served = state == "serving" or (self._has_served and state != "starting")
        self._state_changed.set()
        self._state_changed = trio.Event()

    async def wait_until(self, *states: State) -> None:
        """Wait until the process is in one of these states."""
        while self.state not in states:
            await self._state_changed.wait()

    async def wait_while(self, state: State) -> None:
        """Wait until the process has left this state."""
        while self.state == state:
            await self._state_changed.wait()

    async def wait_ended(self) -> None:
        """Wait until the process has exited and its exit status is known."""
        process = self.process
        while process is not None and process.poll() is None:  # noqa: ASYNC110 (only Linux can wait for it: pidfd)
            await trio.sleep(_POLL_S)

    def last_log_lines(self) -> list[str]:
        """The last lines of the process's log, indented."""
        return [f"    {printable(line.expandtabs())}" for line in self.last_lines] or ["    (it wrote nothing)"]

    def _check_runs(self) -> None:
        if self.state == "down":
            raise ProcessError(f"{self.name} is down; `start {self.id}` starts it")

    async def _attend(self, process: "subprocess.Popen[bytes] | Fork") -> None:
        """Keep the log of one process, and report how it ended."""
        assert process.stdout is not None
        # The stream closes the descriptor that it is given, and Popen would close the same one again.
        async with trio.lowlevel.FdStream(os.dup(process.stdout.fileno())) as stream:
            process.stdout.close()
            with contextlib.ExitStack() as closing:
                try:
                    log = closing.enter_context(self.log_path.open("ab", buffering=0))  # so that readers miss nothing
                except OSError as exc:
                    self._report_lost_log(exc)
                    await self._keep_log(stream, None)
                else:
                    await self._keep_log(stream, log.write)
        await self.wait_ended()
        assert process.returncode is not None
        how = describe_end(process.returncode)
        if self._end_is_expected:
            self.report(f"{self.name} {how}")
        else:
            self.report("\n".join([f"{self.name} {how} unexpectedly; its last lines:", *self.last_log_lines()]))
        self.become("down")

    def _report_lost_log(self, exc: OSError) -> None:
        self.report(f"the log of {self.name} is not kept: {self.log_path}: {exc.strerror}")

    async def _keep_log(self, stream: trio.abc.ReceiveStream, write: Callable[[bytes], object] | None) -> None:
        """Copy the process's output to its log, and remember the last lines, until the process closes the pipe."""
        rest = b""
        async for chunk in stream:
            data = bytes(chunk)
            if write is not None:
                try:
                    write(data)
                except OSError as exc:  # a full disk must not end `yakt dev`
                    self._report_lost_log(exc)
                    write = None
            *lines, rest = (rest + data).split(b"\n")
            rest = rest[-_LINE_SIZE_MAX:]
            for line in lines:
                text = line[:_LINE_SIZE_MAX].decode("utf-8", "replace").rstrip()
                self.on_line(text)
                if not text.startswith(_STACK_FRAME):
                    self.last_lines.append(text)
                if self.state == "starting" and self.is_serving_line(text):
                    self.become("serving")
        if rest:
            self.last_lines.append(rest.decode("utf-8", "replace"))


@functools.cache
def _pipe_to_children() -> int:
    """The reading end of a pipe that stays open, and empty, for as long as this process lives."""
    return os.pipe()[0]


async def wait_serving(processes: Sequence[Process], limit_s: float) -> None:
    """Wait until all these processes serve. Raises ProcessError if one exits or takes too long."""
    with trio.move_on_after(limit_s) as limit:
        for process in processes:
            await process.wait_until("serving", "dying", "down")
    for process in processes:
        if limit.cancelled_caught and process.state == "starting":
            words = process.last_log_lines()
            raise ProcessError(
                "\n".join([f"{process.name} did not start within {limit_s:g} s; its last lines:", *words])
            )
        if process.state != "serving":
            raise ProcessError(f"{process.name} ended before it served")


async def stop(processes: Iterable[Process], limit_s: float, report: Report) -> None:
    """Send SIGTERM to all, and SIGKILL to those that have not ended in time. Must not be cancelled."""
    alive = [process for process in processes if process.state != "down"]
    for process in alive:
        process._end_is_expected = True
        process.signal(signal.SIGCONT)
        process.signal(signal.SIGTERM)
    with trio.move_on_after(limit_s) as limit:
        for process in alive:
            await process.wait_ended()
    if limit.cancelled_caught:
        late = [process for process in alive if process.process is not None and process.process.poll() is None]
        ids = ", ".join(str(process.id) for process in late)
        report(f"killed, because it did not stop within {limit_s:g} s: {alive[0].noun} {ids}")
        kill_all(late)
        for process in late:
            await process.wait_ended()


def kill_all(processes: Iterable[Process]) -> None:
    """Send SIGKILL to those of these processes that are still running."""
    for process in processes:
        process._end_is_expected = True
        process.signal(signal.SIGKILL)


def describe_end(status: int) -> str:
    """The exit status of a process, as Popen gives it, in words."""
    if status == 0:
        return "stopped"
    # A JVM that has shut down in order, or a node that was still starting.
    if status in (128 + signal.SIGTERM, -signal.SIGTERM):
        return "stopped (SIGTERM)"
    if status > 0:
        return f"ended with exit status {status}"
    with contextlib.suppress(ValueError):
        return f"was killed ({signal.Signals(-status).name})"
    return f"was killed (signal {-status})"


def first_exception(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """The first exception in a group, however deeply nurseries have nested it."""
    first = group.exceptions[0]
    return first_exception(first) if isinstance(first, BaseExceptionGroup) else first
