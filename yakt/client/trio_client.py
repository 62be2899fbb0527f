"""The client for Trio: asks whichever node leads, repeats requests safely, and watches across failovers.

    async with open_client("127.0.0.1:7201,127.0.0.1:7202") as client:
        created = await client.ask("TOPIC CREATE", "orders", partitions=6)
        print(created.value("offset", int))

One connection carries the requests of all tasks, in order; a task of the client's nursery reads the replies. A write
gets a request id, so that it is carried out once however often it is sent. `routing` decides what is sent where. Each
watch has a connection of its own.
"""

import secrets
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from typing import TYPE_CHECKING

import trio

from yakt.client.login import Login, choose_login
from yakt.client.pages import WholeReply
from yakt.client.replies import Event, Reply, ReplyRow, Result
from yakt.client.requests import ClientRequest, check_list, choose_timeout, command_request, hello_line, typed_request
from yakt.client.routing import Attempts
from yakt.client.servers import Routing, choose_servers
from yakt.client.tls import File, find_tls
from yakt.client.trio_connection import TrioConnection
from yakt.client.trio_pipeline import Pipeline
from yakt.client.watching import Since, Watch
from yakt.line.requests import Argument
from yakt.net.address import Address

if TYPE_CHECKING:
    import ssl


@asynccontextmanager
async def open_client(
    servers: str | Sequence[Address] | None = None,
    *,
    name: str = "",
    timeout: float | None = None,
    ca: File = None,
    cert: File = None,
    key: File = None,
    user: str | None = None,
    password: str | None = None,
) -> AsyncIterator["Client"]:
    """A client of the cluster that has these servers: addresses, or a text such as "10.0.0.1:7201,10.0.0.2:7201".

    Without `servers`, they are those of `$YAKT_SERVER`, else 127.0.0.1:7201 to 7203, as on the command line.

    `name` is kept with what this client writes; request ids are unique within it. `timeout` is in seconds, for one
    request including its retries. The default is 10, and longer while a node works on a command such as WHATIF.
    The time that a command is told to wait, as by `wait=` of FETCH, is added.

    Nothing is connected until something is asked. Raises ValueError for a wrong address,
    a file that cannot be used or a user without a password, and RuntimeError outside of Trio.

    `ca` is a file with the trusted CAs, and `cert` and `key` are the client's certificate and key for mTLS; with any of
    them, the connections use TLS. By default they are those of `$YAKT_CA`, `$YAKT_CERT` and `$YAKT_KEY`.

    Each connection logs in as `user`; without one, as `$YAKT_USER` with the password in `$YAKT_PASSWORD`, if there is
    one.
    """
    addresses, login = choose_servers(servers), choose_login(user, password)
    tls = find_tls(ca, cert, key)
    try:
        trio.lowlevel.current_task()
    except RuntimeError:
        raise RuntimeError(
            "yakt.client.open_client runs under Trio; elsewhere use yakt.client.BlockingClient"
        ) from None
    failure: Exception | None = None
    async with trio.open_nursery() as nursery:
        try:
            yield Client(addresses, name, timeout, nursery, tls, login)
        # raised again below, outside the nursery, so that it is not wrapped in an exception group
        except Exception as exc:
            failure = exc
        finally:
            nursery.cancel_scope.cancel()
    if failure is not None:
        raise failure


class Client:
    """A client of one cluster, for any number of tasks; made by `open_client`."""

    def __init__(
        self,
        servers: Sequence[Address],
        name: str,
        timeout: float | None,
        nursery: trio.Nursery,
        tls: "ssl.SSLContext | None" = None,
        login: Login | None = None,
    ) -> None:
        self._tls = tls
        self._routing = Routing(servers)
        self._hello = hello_line(name)
        self._login = login
        self._timeout_s = timeout
        self._nursery = nursery
        self._pipeline: Pipeline | None = None
        self._connecting = trio.Lock()

    async def ask(self, command: str, *words: Argument, timeout: float | None = None, **keys: Argument) -> Reply:
        """Send a command and wait for its final reply, retrying across node failures and leader changes.

        The reply has all pages of a list, unless `limit=` or `after=` asks for one. `timeout` is in seconds, for all
        attempts to get one page. Raises RefusedError, whose `maybe` is true if the outcome is unknown, and
        NotReachedError if no server took the command.
        """
        return await self._ask_whole(command_request(command, words, keys, _new_request_id), timeout)

    async def ask_line(self, line: str, *, timeout: float | None = None) -> Reply:
        """Send a line as a person types it. It is sent once and as it is, so it gets no request id.

        Joins pages and raises as `ask` does. Raises ValueError for more than one line.
        """
        return await self._ask_whole(typed_request(line), timeout)

    async def pages(
        self, command: str, *words: Argument, timeout: float | None = None, **keys: Argument
    ) -> AsyncGenerator[Reply, None]:
        """Each page of a list, such as TOPIC LIST. `limit=` is the size of a page, and `timeout` applies to each.

        Every page shows the state at its own `offset`. A watch from the first page's offset misses no change.
        Raises as `ask` does, and ValueError for a command that is not a list.
        """
        check_list(command)
        while True:
            reply = await self._ask(command_request(command, words, keys, _new_request_id), timeout)
            keys["after"] = reply.optional("next", str)
            yield reply
            if keys["after"] is None:
                return

    async def all_rows(
        self, command: str, *words: Argument, timeout: float | None = None, **keys: Argument
    ) -> AsyncGenerator[ReplyRow, None]:
        """The rows of all pages of a list. Only one page is in memory at a time; see `pages`."""
        async with aclosing(self.pages(command, *words, timeout=timeout, **keys)) as pages:
            async for page in pages:
                for row in page.rows:
                    yield row

    async def watch(
        self,
        *,
        since: Since = None,
        lineage: str | None = None,
        kind: str | None = None,
        match: str | None = None,
        say: bool = False,
        timeout: float | None = None,
    ) -> AsyncGenerator[Event, None]:
        """Each change from the offset or time `since` on (None: now), in the order of the log, each exactly once.

        Close it with `contextlib.aclosing`. `lineage` is the value that HELLO had when a stored
        `since` was read. Raises RefusedError OFFSET_COMPACTED if the log no longer goes back so far, and then
        `details["oldest"]` is where it starts, or if the log is another one. Raises NotReachedError if no node has
        served the watch for `timeout` seconds.
        """
        timeout_s = choose_timeout(timeout, self._timeout_s)
        watch = Watch(self._routing, timeout_s, since=since, lineage=lineage, kind=kind, match=match, say=say)
        while True:
            for server in self._routing.in_turn():
                try:
                    async with await self._open(server) as connection:
                        await connection.send(*watch.begin(connection.hello))
                        while True:
                            for received in await connection.receive_watched():
                                event = watch.take(received)
                                if event is not None:
                                    yield event
                except OSError as exc:
                    watch.failed(server, exc, trio.current_time())
            await trio.sleep(watch.end_round(trio.current_time()))

    async def _open(self, server: Address) -> TrioConnection:
        return await TrioConnection.open(server, hello=self._hello, tls=self._tls, login=self._login)

    async def _ask_whole(self, request: ClientRequest, timeout_s: float | None) -> Reply:
        whole = WholeReply(request.line)
        page = await self._ask(request, timeout_s)
        while (line := whole.take(page)) is not None:
            page = await self._ask(request.for_later_page(line), timeout_s)
        return whole.joined()

    async def _ask(self, request: ClientRequest, timeout_s: float | None) -> Reply:
        attempts = Attempts(request, self._routing)
        limit_s, grace_s = request.time_limits(timeout_s, self._timeout_s)
        with trio.move_on_after(limit_s) as limit:
            while True:
                await trio.sleep(attempts.pause_s)
                pipeline = await self._connect(attempts)
                if pipeline is None:
                    continue
                attempts.sent(pipeline.address)
                result: Result | None = None
                limit.deadline += grace_s
                with trio.move_on_after(request.answer_s):
                    result = await pipeline.ask(attempts.line)
                limit.deadline -= grace_s
                if result is None:
                    self._leave(pipeline)
                    attempts.lost(pipeline.address)
                elif (reply := attempts.answered(pipeline.address, result)) is not None:
                    return reply
                else:
                    self._leave(pipeline)
        raise attempts.failure()

    async def _connect(self, attempts: Attempts) -> "Pipeline | None":
        """Return the connection that all tasks share, reconnecting if necessary. Returns None if no server is
        reachable.
        """
        async with self._connecting:
            if self._pipeline is not None:
                return self._pipeline
            for server in self._routing.in_turn():
                try:
                    self._pipeline = Pipeline(await self._open(server))
                except OSError as exc:
                    attempts.unreachable(server, exc)
                else:
                    self._nursery.start_soon(self._run, self._pipeline)
                    return self._pipeline
        attempts.none_reachable()
        return None

    async def _run(self, pipeline: "Pipeline") -> None:
        await pipeline.run()
        self._leave(pipeline)

    def _leave(self, pipeline: "Pipeline") -> None:
        """Stop sending over this pipeline. Requests that are already waiting still get their replies."""
        if self._pipeline is pipeline:
            self._pipeline = None
            pipeline.finish()


def _new_request_id() -> str:
    return secrets.token_hex(12)
