"""The prompt: reads a line from a person, with history and completion, in a thread of its own."""

import os
import time
import weakref
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from prompt_toolkit import PromptSession
from prompt_toolkit.auto_suggest import AutoSuggestFromHistory
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.history import FileHistory, History, InMemoryHistory
from prompt_toolkit.input import Input
from prompt_toolkit.patch_stdout import StdoutProxy

from yakt.client.blocking_client import BlockingClient
from yakt.client.login import Login
from yakt.console.completion import NAMES_TIMEOUT_S, complete_line
from yakt.errors import YaktError
from yakt.metadata.answers import Row
from yakt.net.address import Address
from yakt.shell.cluster import CLIENT_NAME
from yakt.shell.secrets import holds_secret

NAMES_AGE_S = 2.0
"""How long looked-up names are cached."""


class OutputAbovePrompt(StdoutProxy):
    """A replacement for standard output, whose thread writes events above the line that the user is typing."""

    def __init__(self) -> None:
        super().__init__(raw=True)

    def drain(self) -> None:
        """Wait until all text is on the screen.

        The thread first looks for a prompt, and then writes. A prompt that appeared in between would get the text.
        """
        self.flush()
        self.close()  # This is the only way to wait for the thread, so a new one has to start.
        super().__init__(raw=True)


class NameLookup:
    """Asks the cluster for names, for completion. Without an answer in time, there are none."""

    def __init__(self, servers: Sequence[Address], login: Login | None = None) -> None:
        user, password = ("", "") if login is None else login
        self._client = BlockingClient(servers, name=CLIENT_NAME, timeout=NAMES_TIMEOUT_S, user=user, password=password)
        self._answers: dict[str, tuple[float, Sequence[Row]]] = {}
        weakref.finalize(self, self._client.close)

    def ask(self, line: str) -> Sequence[Row]:
        """The rows of the reply, which may be NAMES_AGE_S old."""
        now = time.monotonic()
        self._answers = {key: answer for key, answer in self._answers.items() if now - answer[0] < NAMES_AGE_S}
        if line not in self._answers:
            try:
                rows: Sequence[Row] = self._client.ask_line(f"{line} read=local").rows
            except YaktError:
                rows = ()
            self._answers[line] = time.monotonic(), rows
        return self._answers[line][1]


class _LineCompleter(Completer):
    """Gives prompt_toolkit what `completion` finds."""

    def __init__(self, names: NameLookup) -> None:
        self._names = names

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterable[Completion]:
        """Called by prompt_toolkit when Tab is pressed."""
        for candidate in complete_line(document.text_before_cursor, self._names.ask):
            yield Completion(candidate.text, start_position=-candidate.replaces, display_meta=candidate.hint)


def history_path() -> Path:
    """The history file, in the directory for state of the XDG Base Directory Specification."""
    state = os.environ.get("XDG_STATE_HOME") or os.path.join(os.path.expanduser("~"), ".local", "state")
    return Path(state) / "yakt" / "history"


class _HistoryWithoutSecrets(FileHistory):
    """Does not store lines that may hold a secret."""

    def append_string(self, string: str) -> None:
        """Called by prompt_toolkit for each line."""
        if not holds_secret(string):
            super().append_string(string)

    def load_history_strings(self) -> Iterable[str]:
        """Earlier releases have stored some of those lines, and the prompt must not suggest them."""
        return (string for string in super().load_history_strings() if not holds_secret(string))


def _open_history() -> History:
    path = history_path()
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.touch(mode=0o600)
    except OSError:
        return InMemoryHistory()  # the home directory may be read-only
    return _HistoryWithoutSecrets(str(path))


def make_prompt(
    servers: Sequence[Address], login: Login | None = None, terminal: Input | None = None
) -> Callable[[str], str]:
    """A function that shows its argument and reads a line from `terminal`, or else standard input. Call it in a thread.

    It raises EOFError at the end of input (Ctrl-D), and KeyboardInterrupt when the line is abandoned (Ctrl-C).
    """
    session: PromptSession[str] = PromptSession(
        input=terminal,
        history=_open_history(),
        completer=_LineCompleter(NameLookup(servers, login)),
        complete_in_thread=True,
        complete_while_typing=False,
        auto_suggest=AutoSuggestFromHistory(),
        enable_history_search=True,
    )
    return lambda message: session.prompt(message, handle_sigint=False)
