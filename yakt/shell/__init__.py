"""The interactive shell for the line protocol: `yakt-shell` and `python -m yakt.shell`."""

from yakt.shell.command import main

__all__ = ["main"]
