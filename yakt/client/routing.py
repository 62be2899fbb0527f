"""The retry logic of the clients: decides what to do after each outcome of a request, until the answer is final. Pure.

The clients do the sending and waiting: they connect to the first of `Routing.in_turn()` that takes a connection, send
`Attempts.line`, and report how it went. Writes are sent with `forward=false`: a node that does not lead then names the
leader, which is asked next, and all later requests go there at once. Where the leader cannot be reached from here,
for instance because its address is one of a private network, the other nodes forward the writes.
"""

from yakt.client.replies import Reply, Result
from yakt.client.requests import ClientRequest
from yakt.client.servers import Routing
from yakt.errors import NotLeaderError, NotReachedError, RefusedError, YaktError
from yakt.net.address import Address

PAUSE_MIN_S, PAUSE_MAX_S = 0.05, 1.0
"""The first and the longest pause before a retry. The pause doubles with each attempt."""
_ENDS_BY_ITSELF = frozenset({"STORAGE_ERROR", "NO_LEADER", "NOT_LEADER", "TIMEOUT", "OVERLOADED"})
"""Refusals after which the same request may well be accepted a little later."""


class Attempts:
    """The attempts to send one request, until its answer is final. `pause_s` is the wait before the next attempt."""

    def __init__(self, request: ClientRequest, routing: Routing) -> None:
        self._request = request
        self._routing = routing
        self._must_forward = False
        """Set if the leader is unknown or unreachable. A node that is allowed to forward waits for the next leader."""
        self._refusal: RefusedError | None = None
        self._is_in_doubt = self._was_in_doubt = False
        """Whether something may have been written: including the current attempt, and before it."""
        self._problems = dict.fromkeys(routing.servers, "no connection yet")
        self._next_pause_s = PAUSE_MIN_S
        self.pause_s = 0.0

    @property
    def line(self) -> str:
        """What to send in this attempt."""
        if self._request.is_for_leader and self._routing.is_leader_reachable and not self._must_forward:
            return f"{self._request.line} forward=false"
        return self._request.line

    def unreachable(self, address: Address, error: OSError) -> None:
        """Record that this server could not be reached, so that the next one is tried."""
        self._problems[address] = error.strerror or str(error)
        self._must_forward |= address == self._routing.leader
        self._routing.failed(address)

    def none_reachable(self) -> None:
        """Record that no server could be reached."""
        self._wait()

    def sent(self, address: Address) -> None:
        """Record that the line, or part of it, was sent."""
        self._problems = {address: "connected, but received no reply"}
        self._was_in_doubt = self._is_in_doubt
        self._is_in_doubt |= self._request.is_write
        self.pause_s = 0.0

    def lost(self, address: Address) -> None:
        """The connection ended before the reply did, or the server was silent for too long.

        Raises RefusedError if the request must not be sent again.
        """
        self._problems[address] = "connection lost before the reply"
        self._routing.failed(address)
        # A silent server has used up much of the timeout. On a long link, the rest may not suffice to be redirected and
        # to log in a second time.
        self._must_forward = True
        if not self._request.is_repeatable:
            raise self.failure()

    def answered(self, address: Address, result: Result) -> Reply | None:
        """Return the reply if it is final, or None if the request must be sent again. Raises RefusedError if that is
        final.
        """
        if isinstance(result, Reply):
            return result
        self._refusal = result
        self._is_in_doubt = self._was_in_doubt or result.maybe
        if not self._request.is_repeatable:
            raise result
        if isinstance(result, NotLeaderError):
            leader = _address(result.address)
            if leader is not None and leader != address:
                self._routing.leads(leader)
                return None
            self._must_forward = True
        elif not result.retry or result.code not in _ENDS_BY_ITSELF:
            result.maybe |= self._was_in_doubt and self._request.has_several_changes
            raise result
        self._routing.failed(address)
        self._wait()
        return None

    def failure(self) -> YaktError:
        """Return the exception to raise once the timeout has expired.

        A refusal that says `applied=no` speaks only for its own attempt, and an earlier one may have been lost.
        """
        if self._refusal is not None and (self._refusal.maybe or not self._is_in_doubt):
            return self._refusal
        problems = "; ".join(f"{server}: {problem}" for server, problem in self._problems.items())
        if self._is_in_doubt:
            return RefusedError(
                "TIMEOUT",
                f"the outcome of this command is unknown: {problems}",
                retry=True,
                maybe=True,
                hint="repeat it with the same request=" if self._request.is_repeatable else None,
            )
        return NotReachedError(f"no server answers; {problems}")

    def _wait(self) -> None:
        self.pause_s = self._next_pause_s
        self._next_pause_s = min(self._next_pause_s * 2, PAUSE_MAX_S)


def _address(text: str | None) -> Address | None:
    try:
        return None if text is None else Address.parse(text)
    except ValueError:
        return None
