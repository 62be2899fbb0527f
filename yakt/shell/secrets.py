"""Decides which lines stay out of the shell's history. They need not be valid commands."""

import re

from yakt.line.declarations import COMMANDS
from yakt.line.grammar import usage_fault
from yakt.line.secrets import decoy_of
from yakt.metadata.secret_text import SECRET_WORD, without_certain_secrets

_HAS_SECRET_KEY = re.compile(rf"{SECRET_WORD}[\w.-]{{0,100}}\s*=|-password")
_WITHOUT_PASSWORD = (("SCRAM", "LIST"), ("SCRAM", "DELETE"))
_OTHER_FIRST_WORDS = ("?", "CLUSTER", "YAKT", "-H", "--HELP")


def holds_secret(text: str) -> bool:
    """Whether a line, or one of several pasted ones, may have a password or a sensitive value."""
    return any(_line_holds_secret(line) for line in text.splitlines() if line.strip())


def _line_holds_secret(line: str) -> bool:
    if _HAS_SECRET_KEY.search(line) or without_certain_secrets(line) != line:
        return True

    command = re.sub(r"^[\s#]*(@\S+\s+)?", "", line)
    words = tuple(command.upper().split()[:2])
    if words in _WITHOUT_PASSWORD and command.isascii() and usage_fault(command) is None:
        return False
    if not words or not _resembles_command(words):
        return True  # It may be a password that was typed at the wrong prompt.

    command = command.replace("--config=", "")
    return decoy_of(command) != command


def _resembles_command(words: tuple[str, ...]) -> bool:
    return bool(words[0] in _OTHER_FIRST_WORDS or COMMANDS.find_meant(words[:1]) or COMMANDS.find_meant(words))
