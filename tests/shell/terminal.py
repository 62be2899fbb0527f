"""A program at an emulated terminal."""

import os
import sys
from collections.abc import Callable
from pathlib import Path

import pexpect
import pyte

from tests.client.listening_node import HANGS_S

ROOT = Path(__file__).parents[2]
ENVIRONMENT = {key: value for key, value in os.environ.items() if key != "YAKT_SERVER"}
PROMPT = "yakt node 1>"
WHERE_IS_THE_CURSOR = b"\x1b[6n"


class Terminal:
    """A shell in a terminal of 120 by 30 characters, and its screen."""

    def __init__(self, home: Path, *arguments: str) -> None:
        self._screen = pyte.HistoryScreen(120, 30)
        self._stream = pyte.ByteStream(self._screen)
        self._tail = b""
        environment = {**ENVIRONMENT, "HOME": str(home), "XDG_STATE_HOME": "", "TERM": "xterm", "NO_COLOR": "1"}
        self._child = pexpect.spawn(
            sys.executable,
            ["-m", "yakt.shell", *arguments],
            cwd=str(ROOT),
            env=environment,
            dimensions=(30, 120),
            timeout=HANGS_S,
        )

    def see(self, text: str) -> list[str]:
        """Wait until this text is on the screen; the lines of the screen."""
        self._look_until(lambda: text in "\n".join(self._screen.display), text)
        return [line.rstrip() for line in self._screen.display]

    def _look_until(self, is_there: Callable[[], bool], what: str) -> None:
        while not is_there():
            try:
                data = self._child.read_nonblocking(65536, timeout=HANGS_S)
            except (pexpect.TIMEOUT, pexpect.EOF):
                lines = "\n".join(line.rstrip() for line in self._screen.display)
                raise AssertionError(f"{what!r} does not come:\n{lines}") from None
            self._stream.feed(data)
            seen = self._tail + data
            for _ in range(seen.count(WHERE_IS_THE_CURSOR)):
                self._child.send(f"\x1b[{self._screen.cursor.y + 1};{self._screen.cursor.x + 1}R")
            self._tail = seen[1 - len(WHERE_IS_THE_CURSOR) :]

    def type(self, text: str) -> None:
        """Continue a line, or press a key while a command runs."""
        self._child.send(text)

    def type_at_prompt(self, text: str) -> None:
        """Wait for the prompt, then begin a line. Ctrl-D typed before the prompt would not end the shell."""
        prompts = (PROMPT, "yakt>")  # the second without a connection
        self._look_until(lambda: self._screen.display[self._screen.cursor.y].rstrip() in prompts, "the prompt")
        self._child.send(text)

    def end(self) -> int:
        self._child.expect(pexpect.EOF)
        self._child.wait()  # it has closed the terminal, but may not have exited yet
        self._child.close()
        assert self._child.exitstatus is not None
        return self._child.exitstatus
