"""A connection to the cluster that is re-established whenever it is lost, for any number of requests at a time."""

from collections.abc import Callable, Sequence
from functools import partial

import trio

from yakt.client.login import choose_login
from yakt.client.replies import Reply, Result
from yakt.client.requests import hello_line
from yakt.client.servers import Routing
from yakt.client.tls import find_tls
from yakt.client.trio_connection import TrioConnection
from yakt.client.trio_pipeline import Pipeline
from yakt.lab.sessions.settings import Completed, SwarmRequest
from yakt.net.address import Address

RECONNECT_S = 0.2


class ClusterConnection:
    """Sends requests in order, to the leader if it can be found: any node would do, but would have to forward them.

    `complete` gets each request with its result. `on_reachable` is called with False when no server answers any more,
    and with True when one does again.
    """

    def __init__(
        self,
        servers: Sequence[Address],
        name: str,
        silence_s: float,
        complete: Callable[[Completed], None],
        on_reachable: Callable[[bool], None] = lambda _is_reachable: None,
    ) -> None:
        self._tls = find_tls()
        self._routing = Routing(servers)
        self._hello = hello_line(name)
        self._login = choose_login(None, None)
        self._silence_s = silence_s
        """A node that does not reply for this long is assumed to hang, and its connection is closed."""
        self._complete = complete
        self._on_reachable = on_reachable
        self._pipeline: Pipeline | None = None
        self._waiting: list[SwarmRequest] = []
        """The requests that wait for a connection."""
        self.is_reachable = True

    def send(self, request: SwarmRequest) -> None:
        """Send the request now, or as soon as there is a connection."""
        if self._pipeline is None or self._pipeline.is_lost:
            self._waiting.append(request)
        else:
            self._pipeline.submit(request.line, partial(self._take, request))

    def _take(self, request: SwarmRequest, result: Result | None) -> None:
        self._complete(Completed(request, result))

    async def run(self) -> None:
        """Keep a connection until cancelled."""
        while True:
            connection = await self._connect()
            if self.is_reachable != (connection is not None):
                self.is_reachable = connection is not None
                self._on_reachable(self.is_reachable)
            if connection is not None:
                self._pipeline = Pipeline(connection, self._silence_s)
                waiting, self._waiting = self._waiting, []
                for request in waiting:
                    self.send(request)
                await self._pipeline.run()
                self._routing.failed(connection.address)
            await trio.sleep(RECONNECT_S)

    async def _connect(self) -> TrioConnection | None:
        """A connection to the leader, else to the first server that answers, if any does."""
        found: TrioConnection | None = None
        for server in self._routing.in_turn():
            try:
                connection = await TrioConnection.open(server, hello=self._hello, tls=self._tls, login=self._login)
            except OSError:
                self._routing.failed(server)
                continue
            hello = connection.hello
            if isinstance(hello, Reply) and hello.pairs.get("leader") == hello.pairs.get("node"):
                if found is not None:
                    await found.aclose()
                return connection
            if found is None:
                found = connection
            else:
                await connection.aclose()
        return found
