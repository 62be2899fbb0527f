"""The numbers that a node keeps about itself, for /metrics."""

import shutil
from collections.abc import Callable
from pathlib import Path

import attrs

from yakt.controller.crashes import CrashDetector
from yakt.node.flusher import Flusher
from yakt.node.histogram import Histogram
from yakt.node.log_view import LogView


@attrs.frozen
class NodeFigures:
    """The metrics of one node. Each property returns the current value."""

    _view: LogView
    _flusher: Flusher | None
    _data: Path
    _certificate_expires_at: Callable[[], float | None] = lambda: None

    @property
    def elections(self) -> int:
        """How many times this node saw a new leader."""
        return self._view.elections

    @property
    def commit_seconds(self) -> Histogram:
        """The time from proposal to commit, for the batches that this node proposed as the leader."""
        return self._view.commit_seconds

    @property
    def fsync_seconds(self) -> Histogram | None:
        """How long each sync of the log took; None if this node writes no log."""
        return None if self._flusher is None else self._flusher.seconds

    @property
    def certificate_expires_at(self) -> float | None:
        """When the certificate of this node expires, in seconds since 1970; None without TLS."""
        return self._certificate_expires_at()

    @property
    def crashes(self) -> CrashDetector | None:
        """The crash detection, if it is enabled and this node is the active controller."""
        return self._view.crashes

    @property
    def last_fetch_seconds(self) -> float | None:
        """The time since Kafka's leader answered a fetch of `yakt follow`; None at any other node."""
        return self._view.seconds_since_fetch()

    @property
    def disk_bytes(self) -> tuple[int, int] | None:
        """The size of the file system with the data directory, and what is free for this node; None if unknown."""
        return disk_bytes(self._data)


def disk_bytes(path: Path) -> tuple[int, int] | None:
    """The size of the file system with `path`, and what is free for this user; None if unknown."""
    try:
        usage = shutil.disk_usage(path)
    except OSError:
        return None
    return usage.total, usage.free
