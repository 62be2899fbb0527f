"""The position of a watch, so that it continues at another node without a change missed or repeated. Pure."""

from datetime import datetime
from typing import TypeAlias

from yakt.client.replies import Event, Reply, Result
from yakt.client.requests import find_command, format_command
from yakt.errors import RefusedError

Since: TypeAlias = int | str | datetime | None
"""Where a watch starts: at an offset, at a time, or now."""


class WatchPosition:
    """Builds the WATCH line for a node, and picks the events for the program out of what the node sends."""

    def __init__(self, *, since: Since, kind: str | None, match: str | None, say: bool) -> None:
        self._since = since
        self._filter = {"kind": kind, "match": match, "say": say or None}

    @property
    def line(self) -> str:
        """The WATCH that continues where this watch is."""
        return format_command(find_command("WATCH"), (), {"since": self._since, **self._filter})

    def take(self, received: Result | Event) -> Event | None:
        """Return the event for the program, or None if what was received is not a change.

        Raises RefusedError if the watch cannot continue anywhere, and ConnectionError if another node is to be asked.
        """
        match received:
            case Event(kind="lost"):
                raise ConnectionError("the node no longer has the next changes in its log")
            case Event():
                self._since = received.offset + 1
                return received
            case Reply():  # to WATCH, or to a PING that asks whether the node is still there
                self._since = received.pairs.get("since", self._since)  # type: ignore[assignment]
            case RefusedError() if received.retry or (
                received.details.get("key") == "since" and isinstance(self._since, int)
            ):
                raise ConnectionError("the node has not reached this offset yet, or cannot serve a watch now")
            case _:
                raise received
        return None
