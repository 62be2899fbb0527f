"""The terminal from which the prompt reads keys, which has to stay usable if a signal ends the shell."""

import signal
import termios
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from typing import TextIO

from prompt_toolkit.input.vt100 import Vt100Input

ENDING_SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)


class TerminalInput(Vt100Input):
    """The prompt's input. The prompt turns off echo and line editing, and a killed process would leave them off.

    A signal's handler runs in the main thread, while the prompt's thread keeps running. That thread could turn echo off
    again just before the process ends. Once the terminal has been restored, its mode therefore no longer changes.
    """

    def __init__(self, stdin: TextIO) -> None:
        super().__init__(stdin)
        self._original_mode = termios.tcgetattr(stdin)
        self._is_restored = False
        self._changing_mode = threading.RLock()  # A second signal may interrupt the handler of the first.

    def restore_when_killed(self) -> None:
        """Make the signals that end the process restore the terminal first. Call this in the main thread."""
        for number in ENDING_SIGNALS:
            signal.signal(number, self._restore_and_end)

    def restore(self) -> None:
        """Give the terminal its original mode, and ignore the prompt's changes from now on."""
        with self._changing_mode, suppress(termios.error, OSError):  # The terminal may have been closed.
            self._is_restored = True
            termios.tcsetattr(self.stdin, termios.TCSANOW, self._original_mode)

    def raw_mode(self) -> AbstractContextManager[None]:
        """Called by prompt_toolkit for the time in which it reads a line."""
        return self._unless_restored(super().raw_mode())

    def cooked_mode(self) -> AbstractContextManager[None]:
        """Called by prompt_toolkit for the time in which it prints above the prompt. Raw mode returns afterwards."""
        return self._unless_restored(super().cooked_mode())

    @contextmanager
    def _unless_restored(self, mode: AbstractContextManager[None]) -> Iterator[None]:
        entered = ExitStack()
        with self._changing_mode:
            if not self._is_restored:
                entered.enter_context(mode)
        try:
            yield
        finally:
            with self._changing_mode:
                if not self._is_restored:
                    entered.close()

    def _restore_and_end(self, number: int, _frame: object) -> None:
        self.restore()
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)
