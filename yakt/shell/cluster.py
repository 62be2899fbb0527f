"""The shell's connection to a cluster: to the first server that answers, and to the next one when that is lost."""

import re
from collections.abc import Callable, Sequence
from typing import Literal

import trio

from yakt.client.login import Login
from yakt.client.replies import Reply, parse_line
from yakt.client.requests import ANSWER_S, hello_line
from yakt.client.servers import Routing, advise_on_defaults
from yakt.client.tls import find_tls
from yakt.client.trio_connection import WATCH_PING_S, TrioConnection
from yakt.console.every_voter import Verdict, ask_every_voter
from yakt.console.output import describe_lost_watch, printable_line
from yakt.console.wrong_port import diagnose_port
from yakt.errors import NotReachedError, RefusedError, RemoteProtocolError
from yakt.line.replies import ReplyLine
from yakt.net.address import Address

CLIENT_NAME = "yakt-shell"
_AUTH = r"(?i)\s*(@\S+\s+)?auth\s"
_UNWATCH = r"(?i)\s*(@\S+\s+)?unwatch\b"
_QUIT = r"(?i)\s*(@\S+\s+)?(quit|exit)\b"


class _AwaitedReply:
    """The reply to the line sent last. `end` is its last line, and stays None if the connection is lost before that."""

    def __init__(self, line: str = "") -> None:
        self.line = line
        self.end: ReplyLine | None = None
        self.is_over = trio.Event()


class ShellConnection:
    """Sends one line at a time; shows the lines of replies and events as they come, also while nothing is asked.

    `show` gets each line as it was sent, and what it says. `on_lost` is called when a server closes the connection.
    `on_watch_lost` gets a message when a watch ends without UNWATCH. `server` and `node` are known once connected.
    """

    def __init__(
        self,
        servers: Sequence[Address],
        form: Literal["kv", "json"],
        show: Callable[[str, ReplyLine], None],
        on_lost: Callable[[], None] = lambda: None,
        login: Login | None = None,
        on_watch_lost: Callable[[str], None] = lambda _message: None,
    ) -> None:
        self._on_watch_lost = on_watch_lost
        self._watch_count = 0
        self._ping_count = 0
        """How many of the next replies answer the shell's own PINGs, and are not shown."""
        self._sending = trio.Lock()
        self._login = login
        self._auth_line = None if login is None else login.line
        """The last login that a server has accepted. A script can change it with AUTH."""
        self._routing = Routing(servers)
        self._tls = find_tls()
        self._form = form
        self._show = show
        self._on_lost = on_lost
        self._connection: TrioConnection | None = None
        self._awaited = _AwaitedReply()
        self.server: Address | None = None
        self.node: int | None = None

    @property
    def is_connected(self) -> bool:
        """Whether there is a connection, as far as is known."""
        return self._connection is not None

    async def connect(self, nursery: trio.Nursery) -> None:
        """Connect to the first server that answers; one that was lost, or given up, is asked last.

        Raises NotReachedError, also if the user or the password is wrong.
        """
        problems = []
        for server in self._routing.in_turn():
            try:
                connection = await TrioConnection.open(
                    server,
                    hello=hello_line(CLIENT_NAME, self._form),
                    tls=self._tls,
                    login=self._login,
                )
            except RefusedError as exc:
                raise NotReachedError(f"{server} refuses the login: {exc}") from None
            except OSError as exc:
                problems.append(f"{server}: {exc.strerror or exc}")
                self._routing.failed(server)
                continue
            self.server = server
            self.node = connection.hello.optional("node", int) if isinstance(connection.hello, Reply) else None
            self._connection = connection
            self._watch_count = 0
            self._ping_count = 0
            nursery.start_soon(self._receive, connection)
            return
        advice = advise_on_defaults(self._routing.servers)
        for server in self._routing.servers:
            if wrong := await trio.to_thread.run_sync(diagnose_port, server, self._tls, abandon_on_cancel=True):
                advice += f". {wrong.text}"
        raise NotReachedError(f"no server answers ({'; '.join(problems)}){advice}")

    async def ask(self, line: str) -> ReplyLine:
        """Send a line that is neither blank nor a comment; the last line of its reply.

        Raises ConnectionError if the connection is lost before that: the command may have been carried out or not.
        """
        connection = self._connection
        assert connection is not None
        awaited = self._awaited = _AwaitedReply(line)
        async with self._sending:
            await connection.send(line)
        await awaited.is_over.wait()
        if awaited.end is None:
            raise ConnectionError("the connection was lost before the reply: the command may have been carried out")
        if awaited.end.kind == "ok" and re.match(_AUTH, line):
            self._auth_line = line
        return awaited.end

    async def ask_every_voter(self, line: str) -> Verdict:
        """Send a line with HEALTH to all servers, each over a connection of its own."""
        return await trio.to_thread.run_sync(
            ask_every_voter, line, self._routing.servers, self._tls, self._auth_line, self._form, abandon_on_cancel=True
        )

    async def close(self) -> None:
        """Close the connection, if there is one."""
        if self._connection is not None:
            connection, self._connection = self._connection, None
            self._routing.failed(connection.address)
            await connection.aclose()

    async def _receive(self, connection: TrioConnection) -> None:
        """Show what comes over this connection until it ends."""
        try:
            while lines := await self._receive_lines(connection):
                for text in lines:
                    line = parse_line(text)
                    if line.is_end and self._ping_count:
                        self._ping_count -= 1
                        continue
                    self._show(printable_line(text), line)
                    self._count_watches(line)
                    if line.is_end:
                        self._awaited.end = line
                        self._awaited.is_over.set()
        except (OSError, RemoteProtocolError):
            pass
        if self._connection is connection:
            await self.close()
            self._on_lost()
            if self._watch_count:
                self._on_watch_lost(f"the watch has ended, because the connection to {connection.address} was lost")
        self._awaited.is_over.set()

    async def _receive_lines(self, connection: TrioConnection) -> list[bytes]:
        """The next lines. While only watches are running, a node that hangs counts as a lost connection."""
        only_watches = False
        while not only_watches:
            with trio.move_on_after(WATCH_PING_S):
                return await connection.receive_lines()
            only_watches = self._watch_count > 0 and self._awaited.is_over.is_set()

        with trio.move_on_after(ANSWER_S):
            async with self._sending:
                self._ping_count += 1
                await connection.send("PING")
            return await connection.receive_lines()
        raise TimeoutError("the node has stopped responding")

    def _count_watches(self, line: ReplyLine) -> None:
        """Keep track of how many watches run, so that none ends unnoticed."""
        if line.kind == "event" and line.name == "lost":
            self._watch_count -= 1
            self._on_watch_lost(describe_lost_watch(line.pairs))
        elif line.kind == "ok" and line.pairs.get("watching"):
            self._watch_count += 1
        elif line.kind == "ok" and re.match(_UNWATCH, self._awaited.line):
            self._watch_count -= int(str(line.pairs.get("count", 0)))
        elif line.kind == "ok" and re.match(_QUIT, self._awaited.line):
            self._watch_count = 0
