"""The real `ports.Progress`: prints the steps, and what a wait is for."""

import math
import time
from collections.abc import Callable
from typing import TypeVar

from yakt.console.output import Output, complain
from yakt.metadata.printable import printable
from yakt.ops.apply.goal import Server
from yakt.ops.apply.ports import NotYetError, StoppedError

PAUSE_MIN_S = 0.1
PAUSE_MAX_S = 1.0
QUIET_S = 2.0
REPEAT_S = 30.0
_T = TypeVar("_T")


class PrintedProgress:
    """The run goes on if its output is closed."""

    def __init__(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._output = Output()

    def say(self, text: str) -> None:
        self._output.write(f"{printable(text)}\n")

    def warn(self, text: str) -> None:
        complain(f"yakt: warning: {printable(text)}")

    def wait(self, what: str, attempt: Callable[[], _T], server: Server | None = None) -> _T:
        waiting = f"Waiting for {what}" if server is None else f"{server}: waiting for {what}"
        began = time.monotonic()
        said_at_s = -math.inf
        pause_s = PAUSE_MIN_S
        while True:
            try:
                return attempt()
            except NotYetError as exc:
                waited_s = time.monotonic() - began
                if waited_s >= self._timeout_s:
                    raise StoppedError(f"{waiting} has timed out after {self._timeout_s:g} s: {exc}", server) from None
                if waited_s >= max(QUIET_S, said_at_s + REPEAT_S):
                    self.say(f"{waiting}: {exc}")
                    said_at_s = waited_s
            time.sleep(pause_s)
            pause_s = min(1.5 * pause_s, PAUSE_MAX_S)

    def poll(self, seconds: float, is_done: Callable[[], bool]) -> None:
        ends = time.monotonic() + seconds
        while not is_done() and time.monotonic() < ends:
            time.sleep(PAUSE_MAX_S)

    def watch(self, seconds: float, check: Callable[[], None]) -> None:
        ends = time.monotonic() + seconds
        while time.monotonic() < ends:
            check()
            time.sleep(PAUSE_MAX_S)
        check()
