"""`main`, where the first release had it."""

from yakt.shell import main

__all__ = ["main"]
