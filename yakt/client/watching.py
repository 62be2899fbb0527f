"""Decides what a watch does next, so that it continues at another node without a change missed or repeated. Pure.

The clients do the sending and waiting. In each *round*, they try the servers in turn: they connect, send what `begin`
returns, and pass all that arrives to `take`. They call `failed` when the connection ends, and `end_round` after the
last server.

A node that is cut off accepts a WATCH like any other. So a read follows each WATCH, which only a current node can
answer. A watch fails once no node has answered that read, or sent a new event, for the length of its timeout.
"""

from datetime import datetime
from typing import TypeAlias

from yakt.client.replies import Event, Reply, Result
from yakt.client.requests import find_command, format_command
from yakt.client.routing import PAUSE_MAX_S, PAUSE_MIN_S
from yakt.client.servers import Routing
from yakt.errors import NotReachedError, RefusedError
from yakt.net.address import Address

Since: TypeAlias = int | str | datetime | None
"""Where a watch starts: at an offset, at a time, or now."""

CONFIRMING_READ = "FEATURE LIST"
"""A short read that passes the read barrier, and that every user may send."""


class WatchPosition:
    """Where a watch continues: at the record of its last event, without the events that the program already has.

    The position stays at a record even after its last event, because nodes of release 0.16.0 do not send `more`.
    """

    def __init__(self, since: Since) -> None:
        self.since = since
        self._taken = 0
        """How many events of the record at `since` the program has."""
        self._received = 0
        """How many events of that record the current node has sent."""
        self._expects_more = False

    def start(self, since: int) -> None:
        """Record that a node has accepted the watch at this offset."""
        self.since = since
        self._received = 0

    def is_new(self, event: Event) -> bool:
        """Advance to this event, and return whether the program does not have it yet."""
        if event.offset != self.since:
            self._move_to(event.offset)
        self._received += 1
        if self._received <= self._taken:
            return False
        self._taken = self._received
        self._expects_more = event.since == event.offset
        return True

    def skip_to(self, offset: int) -> None:
        """Record that a node has sent all events below this offset."""
        if isinstance(self.since, int) and offset > self.since:
            self._move_to(offset)

    def leave_compacted_record(self, oldest: object) -> bool:
        """Move past the last record if the program has all its events, and a node's log starts just after it."""
        is_record_complete = self._taken > 0 and not self._expects_more
        if is_record_complete and isinstance(self.since, int) and oldest == self.since + 1:
            self._move_to(self.since + 1)
            return True
        return False

    def _move_to(self, offset: int) -> None:
        self.since = offset
        self._taken = 0
        self._received = 0


class Watch:
    """One watch, over all its connections. Times are in seconds, on any monotonic clock."""

    def __init__(
        self,
        routing: Routing,
        timeout_s: float,
        *,
        since: Since,
        lineage: str | None,
        kind: str | None,
        match: str | None,
        say: bool,
    ) -> None:
        self._routing = routing
        self._timeout_s = timeout_s
        self._position = WatchPosition(since)
        self._filter = {"kind": kind, "match": match, "say": say or None}
        self._log_names: dict[str, object] = {"cluster": None, "lineage": lineage}
        """The values of HELLO that identify the log to which the position belongs. None stands for unknown."""
        self._hello = Reply({})
        self._reply_count = 0
        """How many replies the current node has sent: the first is to WATCH, and the second to CONFIRMING_READ."""
        self._unserved_since: float | None = None
        self._was_served_in_round = False
        self._problems: dict[Address, str] = {}
        self._refusal: RefusedError | None = None
        """Why a node of this round can never continue at the position."""
        self._pause_s = PAUSE_MIN_S

    def begin(self, hello: Result | None) -> tuple[str, str]:
        """Return the lines for a node that has answered HELLO in this way. Raises ConnectionError if it cannot help."""
        assert isinstance(hello, Reply)
        has_empty_log = "lineage" in hello.pairs and hello.pairs["lineage"] is None
        if has_empty_log:
            raise ConnectionError("the node has not joined a cluster yet")
        for key, known in self._log_names.items():
            found = hello.pairs.get(key)
            if known is not None and found is not None and found != known:
                raise self._refuse(_other_log(key, known, found))

        self._hello = hello
        self._reply_count = 0
        options = {"since": self._position.since, **self._filter}
        return format_command(find_command("WATCH"), (), options), CONFIRMING_READ

    def take(self, received: Result | Event) -> Event | None:
        """Return the event for the program, or None if what was received is not a new change.

        Raises RefusedError if the watch cannot continue anywhere, and ConnectionError if another node is to be asked.
        """
        if isinstance(received, Event):
            return self._take_event(received)
        self._reply_count += 1
        if isinstance(received, RefusedError):
            raise self._judge(received)
        if self._reply_count == 1:
            self._note_accepted(received)
        elif self._reply_count == 2:
            self._note_served()
        return None

    def failed(self, server: Address, error: OSError, now: float) -> None:
        """Record that this server could not be reached, or has stopped serving the watch."""
        self._problems[server] = error.strerror or str(error)
        self._routing.failed(server)
        if self._unserved_since is None:
            self._unserved_since = now

    def end_round(self, now: float) -> float:
        """Return the pause before the next round. Raises RefusedError or NotReachedError if the watch has failed."""
        refusal = self._refusal
        was_served = self._was_served_in_round
        self._refusal = None
        self._was_served_in_round = False

        if not was_served:
            if refusal is not None:
                raise refusal
            assert self._unserved_since is not None
            if now - self._unserved_since >= self._timeout_s:
                problems = "; ".join(f"{server}: {problem}" for server, problem in self._problems.items())
                raise NotReachedError(f"no server can serve the watch; {problems}")

        pause_s = self._pause_s
        self._pause_s = min(pause_s * 2, PAUSE_MAX_S)
        return pause_s

    def _take_event(self, event: Event) -> Event | None:
        if event.kind == "lost":
            self._position.skip_to(event.offset)
            raise ConnectionError(f"the node ended the watch: {event.optional('reason', str)}")
        if not self._position.is_new(event):
            return None
        self._note_served()
        self._pause_s = PAUSE_MIN_S
        return event

    def _note_accepted(self, reply: Reply) -> None:
        self._position.start(reply.value("since", int))
        for key, known in self._log_names.items():
            self._log_names[key] = known or self._hello.pairs.get(key)

    def _note_served(self) -> None:
        self._unserved_since = None
        self._was_served_in_round = True

    def _judge(self, refusal: RefusedError) -> Exception:
        """Return the exception for a node's refusal: itself if every node would answer the same."""
        if refusal.retry:
            return ConnectionError(refusal.message)
        is_compacted = refusal.code == "OFFSET_COMPACTED"
        if is_compacted and self._position.leave_compacted_record(refusal.details.get("oldest")):
            self._was_served_in_round = True  # The new position gets a round of its own.
            return ConnectionError(refusal.message)
        is_past_the_end = refusal.details.get("key") == "since" and isinstance(self._position.since, int)
        if is_compacted or is_past_the_end:
            return self._refuse(refusal)
        return refusal

    def _refuse(self, refusal: RefusedError) -> ConnectionError:
        """Keep a refusal for the end of the round, because the log of another node may still have the position."""
        self._refusal = self._refusal or refusal
        return ConnectionError(refusal.message)


def _other_log(key: str, known: object, found: object) -> RefusedError:
    """The refusal of a position in another log. It has the code after which programs load the present state anyway."""
    return RefusedError(
        "OFFSET_COMPACTED",
        f"the offset of this watch belongs to the {key} {known}, but the server has the {key} {found}: the cluster "
        "was restored or created anew, or the address is that of another cluster",
        hint="load the present state with FETCH, and watch from its next=",
        details={key: found},
    )
