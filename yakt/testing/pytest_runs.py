"""The runs of pytest in this process, each of which may keep a fork server. Imports little, as every run loads it."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from os import getpid  # This name is bound when the plugin loads, before a test can mock it.
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from yakt.testing.fork_client import ForkServer


class PytestRun:
    """Has no lock, because gevent may patch `threading` later, and a real lock would then block all greenlets."""

    def __init__(self) -> None:
        self.pid = getpid()
        self.servers: list[ForkServer] = []

    def keep(self, server: "ForkServer") -> None:
        """Keep this server for later clusters, and end the previous one."""
        self.servers.append(server)
        self.end_servers(spare=1)

    def end_servers(self, *, spare: int = 0) -> None:
        """End all servers but the newest `spare` ones. Their clusters keep running."""
        with suppress(IndexError):  # another thread was faster
            while len(self.servers) > spare:
                self.servers.pop(0).close()


_runs: list[PytestRun] = []
"""There are several if a test runs pytest itself."""


@contextmanager
def open_run() -> Iterator[None]:
    """Let the clusters that this process opens during the block share a fork server."""
    run = PytestRun()
    _runs.append(run)
    try:
        yield
    finally:
        _runs.remove(run)
        if run.pid == getpid():
            run.end_servers()


def current_run() -> PytestRun | None:
    """The outermost run. A fork of pytest's process has none, since nothing would end its server."""
    return next((run for run in _runs if run.pid == getpid()), None)
