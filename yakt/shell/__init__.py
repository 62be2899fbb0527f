"""The entry point of `yakt-shell` and `python -m yakt.shell`. The shell itself is in `yakt.client.shell`."""

from yakt.client.shell.command import main

__all__ = ["main"]
