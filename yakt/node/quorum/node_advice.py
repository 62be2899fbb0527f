"""Advice for a command that must be sent to one particular node. Pure.

A command in the syntax of the protocol names no server, so a terminal completes it with the user's own `--server`.
That would ask the advising node again. This advice is therefore a command line that already has that option. A
terminal adds only the other connection options (`yakt.console.dialect`).
"""

from collections.abc import Callable

from yakt.ids import NodeId
from yakt.quoting import shell_word

ServerOf = Callable[[NodeId], str | None]
"""Returns the value of `--server` that reaches a node, or None if that is not known."""


def command_for(words: str, server: str | None) -> str:
    """The command line that sends these words to one node. Without a server, the user has to fill in the address."""
    return f"`yakt {words} --server {shell_word(server or 'HOST:PORT')}`"
