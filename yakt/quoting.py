"""Quotes the words of every shell command that YAKt prints, so that a user can paste the command. Pure.

The result is one line without control characters, from which a POSIX shell reads the same words back. Only NUL is lost,
because no argument of a program can hold it. Commands of the line protocol use `yakt.metadata.printable.as_word`.
"""

import re
import shlex
from collections.abc import Iterable

UNPRINTABLE = (
    "\x00-\x1f\x7f-\x9f"  # control characters: they end lines, move cursors and start escape sequences
    "\u00ad\u061c\u180e\u200b\u200e\u200f"  # invisible characters, and marks that turn the writing direction
    "\u2028-\u202e\u2060-\u206f"  # line and paragraph separators, embeddings, overrides and isolates
    "\ufeff\ufff0-\uffff\ud800-\udfff\U000e0000-\U000e0fff"  # byte order marks, halves of pairs, invisible tags
)
"""The characters that must not reach a terminal, as the inside of a character class."""

_NEWLINE = '"${IFS#??}"'
"""A shell starts with a space, a tab and a newline in IFS. The shorter $'\\n' is unknown to Debian 12's `sh`."""
_NAMED_ESCAPES = {"\t": r"\t", "\n": r"\n", "\r": r"\r"}


def shell_word(value: object) -> str:
    """The text of a value as one word for a shell: unchanged if it is plain, and otherwise in quotes.

    Quotes cannot keep a program from taking a leading `-` for an option. If a value may start with it, use
    `shell_path`, `shell_name` or `shell_option`.
    """
    text = str(value)
    if not text.isprintable() and re.search(f"[{UNPRINTABLE}]", text):
        return _through_printf(text)
    quoted = shlex.quote(text)
    return f"'{text}'" if quoted.startswith("=") else quoted  # zsh replaces =name with the path of that program.


def shell_path(path: object) -> str:
    """A file's name as one word for a shell, which no program takes for an option."""
    text = str(path)
    return shell_word(f"./{text}" if text.startswith("-") else text)


def shell_name(name: str) -> str:
    """The name of a topic or a partition as an argument of `yakt`, which takes no JSON string for an option."""
    return shell_word(f'"{name}"' if name.startswith("-") else name)


def shell_option(option: str, value: str) -> str:
    """A long option with its value, which no program takes for another option."""
    return f"{option}{'=' if value.startswith('-') else ' '}{shell_word(value)}"


def shell_words(values: Iterable[object]) -> str:
    """A command, or a part of one, with each value as one word."""
    return " ".join(map(shell_word, values))


def _through_printf(text: str) -> str:
    """A word such as "$(printf 'alice\\r')". The shell would drop the newlines at the end of printf's output."""
    start = text.rstrip("\n")
    # The other characters mean something to printf, to the quotes, to bash's history, or in a message around the word.
    escaped = re.sub(f"[{UNPRINTABLE}%\\\\'\"`!]|^-", lambda found: _escape(found[0]), start)
    return f"\"$(printf '{escaped}')\"" + _NEWLINE * (len(text) - len(start))


def _escape(character: str) -> str:
    if character in _NAMED_ESCAPES:
        return _NAMED_ESCAPES[character]
    is_undecodable_byte = "\udc80" <= character <= "\udcff"
    data = character.encode(errors="surrogateescape" if is_undecodable_byte else "surrogatepass")
    return "".join(f"\\{byte:03o}" for byte in data)
