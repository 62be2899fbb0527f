"""The passphrase of the CA's key, which a user may have added with `openssl`.

At a terminal, a run asks for it once, instead of letting `openssl` ask for each certificate. The passphrase is kept
only in memory, and reaches `openssl` on its standard input.
"""

import getpass
import sys
from collections.abc import Callable

from yakt.console.output import complain

_ATTEMPTS = 3


def ask(prompt: str, is_right: Callable[[str], bool]) -> str | None:
    """The passphrase; None if there is no terminal, or if the user does not know it."""
    if sys.stdin is None or not sys.stdin.isatty():
        return None
    for _ in range(_ATTEMPTS):
        try:
            typed = getpass.getpass(prompt)
        except EOFError:
            return None
        if not typed:
            return None
        if is_right(typed):
            return typed
        complain("That passphrase is wrong.")
    return None
