"""Serves all clients of the line port in one task, with an epoll of its own. Only watches have tasks.

A pass looks at the clients that epoll reports, and ends with `service.end_turn()`. The bytes of a client become
requests (`RequestReader`), and all that it has asked so far is submitted together (`LineSubmission`). A client has one
submission at a time. What it sends meanwhile waits, up to the limits of the protocol; then nothing more is read from
it.

The service calls back with the results, inside a turn. They are formatted piece by piece and sent without blocking.
What the kernel does not accept stays with the client, and nothing more of the reply is formatted until it is sent.

A client that sends many requests, or does not read its replies, does not slow down the others: a pass has a time limit,
after which the clients that were not looked at come first in the next one; requests for large lists wait for one
another (`RowBudget`); and what is kept for all clients together is limited (`ClientLimits`).

With a task for each client, a node needs a third more CPU time for 128 clients that wait for each reply, and twice as
much for 1000.
"""

import contextlib
import heapq
import os
import select
import socket
from collections.abc import Sequence
from select import EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT
from time import monotonic

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.image.access import unauthenticated
from yakt.line.connection_commands import Auth, ConnectionCommand, Hello, Quit, Unwatch, Watch, ZooKeeperWord
from yakt.line.port.accept import Acceptor, ClientLimits, ListeningSocket
from yakt.line.port.connection import CLOSED, DRAINING, NEVER, OPEN, ClientSocket, LineConnection
from yakt.line.port.handshakes import Handshakes
from yakt.line.port.logins import LineLogins
from yakt.line.port.row_budget import RowBudget
from yakt.line.port.submission import PIECE_SIZE, LineSubmission, Reply, format_few, format_pieces, take_requests
from yakt.line.port.watches import Watches
from yakt.line.port.zookeeper import ClientStatistics, format_word, requests_for
from yakt.line.replies import ReplyFormat, format_end
from yakt.line.words import LINE_SIZE_MAX
from yakt.logger import logger
from yakt.metadata.answers import Answer, Result
from yakt.metadata.queries import ShowStatus
from yakt.metadata.request import THIS_NODE, Request
from yakt.net.credentials import Credentials
from yakt.net.log_limiter import KAFKA_CLIENT_AT_WRONG_PORT, LogLimiter
from yakt.node.interface import MetadataService, Traffic

EVENTS_AT_ONCE = 512
"""Clients that epoll reports at one time."""
BLOCKING_S = 1.0
"""A client that has not read its reply for this long is disconnected if other clients wait because of it."""


class ServerInfo(msgspec.Struct, frozen=True):
    """What HELLO tells a client, besides what STATUS does. `server` is the name and version, `yakt/0.1.0`."""

    node: int
    cluster: str
    server: str


async def serve(
    service: MetadataService,
    sockets: Sequence[ListeningSocket],
    info: ServerInfo,
    limits: ClientLimits | None = None,
    traffic: Traffic | None = None,
    tls: Credentials | None = None,
) -> None:
    """Serve all clients that connect to these sockets, until cancelled. The sockets are closed then.

    `traffic` is updated with what the clients ask. With `tls`, they need TLS.
    """
    async with trio.open_nursery() as nursery:
        listener = _Listener(service, info, limits or ClientLimits(), nursery, traffic or Traffic(), tls)
        try:
            for sock in sockets:
                listener.acceptor.listen(sock)
            await listener.run()
        finally:
            listener.close()


class _Listener:
    def __init__(
        self,
        service: MetadataService,
        info: ServerInfo,
        limits: ClientLimits,
        nursery: trio.Nursery,
        traffic: Traffic,
        tls: Credentials | None,
    ) -> None:
        self._service = service
        self._info = info
        self._limits = limits
        self._traffic = traffic
        self._statistics = ClientStatistics()
        self._watches = Watches(service, nursery, self._send_event)
        self._logins = LineLogins(service, nursery, self._watches)
        self._log_limiter = LogLimiter()
        self._epoll = select.epoll()
        self._wakeup = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._epoll.register(self._wakeup, EPOLLIN)
        self.acceptor = Acceptor(self._epoll, limits, self._welcome)
        self._handshakes: Handshakes | None = None
        if tls is not None:
            self._handshakes = Handshakes(self._epoll, tls, self._welcome, self.acceptor.left)
            self.acceptor.welcome = self._handshakes.begin
            nursery.start_soon(self._handshakes.disconnect_stalled)
        self._connections: dict[int, LineConnection] = {}
        """By file descriptor."""
        self._events: list[tuple[int, int]] = []
        """What epoll has reported and no pass had time for."""
        self._ready: dict[LineConnection, None] = {}
        """Clients with work to do that epoll does not report, in the order in which they have their turn."""
        self._in_pass = False
        self._now = trio.current_time()
        """When the present pass began."""
        self._deadlines: list[tuple[float, int, LineConnection]] = []
        """A heap of times at which a connection's deadlines have to be looked at."""
        self._serial = 0
        self._row_budget: RowBudget[LineSubmission[LineConnection]] = RowBudget(limits.rows_at_once, limits.held_rows)
        self._held_size = 0
        """Bytes of input that are kept for all clients."""

    def close(self) -> None:
        for connection in list(self._connections.values()):
            self._drop(connection)
        if self._handshakes is not None:
            self._handshakes.close()
        self.acceptor.close()
        os.close(self._wakeup)
        self._epoll.close()

    # --- passes -------------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        while True:
            if self._ready or self._events or self._row_budget.has_next:
                await trio.lowlevel.checkpoint()
            else:
                deadline = min(self._deadlines[0][0] if self._deadlines else NEVER, self.acceptor.reopen_at)
                if self._row_budget.is_blocked_by_replies:
                    deadline = min(deadline, trio.current_time() + BLOCKING_S)
                if deadline < NEVER:
                    with trio.move_on_at(deadline):
                        await trio.lowlevel.wait_readable(self._epoll.fileno())
                else:
                    await trio.lowlevel.wait_readable(self._epoll.fileno())
            self._in_pass = True
            try:
                self._pass()
            finally:
                self._in_pass = False

    def _pass(self) -> None:
        """Look at clients until the time of a pass is over, then let the service decide what was submitted."""
        self._now = now = trio.current_time()
        if self._deadlines and self._deadlines[0][0] <= now:
            self._expire(now)
        if self.acceptor.reopen_at <= now:
            self.acceptor.reopen()
        if self._row_budget.has_waiting:
            self._start_large_requests(now)
        half = monotonic() + self._limits.pass_time / 2
        for _ in range(len(self._ready)):
            connection = next(iter(self._ready))
            del self._ready[connection]
            try:
                self._on_ready(connection)
            except Exception as exc:
                self._drop_failed(connection, exc)
            if monotonic() >= half:
                break
        events = self._events or self._epoll.poll(0, EVENTS_AT_ONCE)
        self._events = []
        end = half + self._limits.pass_time / 2
        for place, (fd, mask) in enumerate(events, 1):
            known = self._connections.get(fd)
            if known is not None:
                try:
                    self._on_event(known, mask)
                except Exception as exc:
                    self._drop_failed(known, exc)
                if monotonic() >= end:
                    self._events = events[place:]
                    break
            elif fd == self._wakeup:
                os.eventfd_read(self._wakeup)
            elif self._handshakes is not None and self._handshakes.go_on(fd):
                if monotonic() >= end:
                    self._events = events[place:]
                    break
            else:
                self.acceptor.accept(fd)
        self._service.end_turn()

    def _drop_failed(self, connection: LineConnection, exc: Exception) -> None:
        """The connection has failed, or its input could not be handled. That concerns only this client."""
        if not isinstance(exc, OSError):
            address = connection.reader.origin.address
            logger.error("a client's input could not be handled", address=address, exc_info=exc)
        self._drop(connection)

    def _look_again(self, connection: LineConnection) -> None:
        """Have the next pass look at a connection, and begin one if there is none."""
        if not self._ready:
            self._wake()
        self._ready[connection] = None

    def _wake(self) -> None:
        """Have another pass begin soon."""
        if not self._in_pass:
            os.eventfd_write(self._wakeup, 1)

    def _welcome(self, sock: ClientSocket, host: str, address: str, principal: str = "") -> None:
        """Take in a client that was accepted, and has completed its handshake if this port uses TLS."""
        connection = LineConnection(sock, host, address)
        if principal:
            connection.reader.log_in(principal)
        self._connections[connection.fd] = connection
        self._traffic.connections = self._statistics.connections = len(self._connections)
        connection.mask = EPOLLIN
        self._epoll.register(connection.fd, connection.mask)

    # --- from the client ----------------------------------------------------------------------------------------------

    def _on_ready(self, connection: LineConnection) -> None:
        if connection.events:
            self._send(connection, connection.take_events())
        elif connection.reply is not None:
            self._send_reply(connection)
        self._go_on(connection)

    def _on_event(self, connection: LineConnection, mask: int) -> None:
        if mask & EPOLLOUT and connection.outbox:
            if connection.flush():
                connection.deadline = self._now + self._limits.stall
            if not connection.outbox:
                self._send_reply(connection)
        if connection.phase is CLOSED:
            return
        if mask & EPOLLIN:
            self._read(connection)
        elif mask & (EPOLLHUP | EPOLLERR):
            self._drop(connection)
            return
        self._go_on(connection)

    def _read(self, connection: LineConnection) -> None:
        data = connection.receive()
        if data is None:
            return
        if connection.phase is DRAINING:
            connection.discarded += len(data)
            if not data or connection.discarded > self._limits.linger_size:
                self._drop(connection)
            return
        reader = connection.reader
        if not data:
            reader.end()
            return
        if reader.feed(data):
            connection.line_deadline = NEVER
            return
        self._count_input(connection)
        if connection.line_deadline == NEVER or b"\n" in data:
            connection.line_deadline = self._now + self._limits.line_time
            self._watch_deadline(connection)

    def _go_on(self, connection: LineConnection) -> None:
        """Look at requests of the client until something has to be waited for, or other clients have their turn."""
        reader = connection.reader
        if connection.held_size or connection.submission is not None:
            self._count_input(connection)
        if not reader.lines and not connection.is_busy:
            reader.go_on()
        while reader.lines and connection.phase is OPEN and not connection.is_busy:
            submission = LineSubmission(connection, self._done)
            command, size = take_requests(submission, reader.lines)
            reader.take(len(submission.tags), size)
            self._statistics.received += len(submission.tags)
            if command is not None:
                self._carry_out(connection, submission, command)
            elif submission.requests:
                self._submit(connection, submission)
            else:
                submission.answer(())
        if connection.phase is not OPEN:
            return
        if reader.wants_input:  # so nothing is left to parse
            if connection.mask != EPOLLIN or connection.outbox:
                self._listen_to(connection)
            return
        if reader.is_over and not reader.lines and not connection.is_busy:
            if reader.is_kafka:
                now, address = Instant(self._now), reader.origin.address
                self._log_limiter.log(
                    logger.warning, connection.host, now, KAFKA_CLIENT_AT_WRONG_PORT, client=address, port="line"
                )
            self._shut(connection)
            return
        self._listen_to(connection)
        if reader.has_unparsed and not connection.is_busy:
            self._look_again(connection)

    def _count_input(self, connection: LineConnection) -> None:
        """Keep the total of all input within its limit: beyond it, those with the most input are disconnected."""
        size = connection.reader.held_size
        if size != connection.held_size:
            self._held_size += size - connection.held_size
            connection.held_size = size
            if self._held_size > self._limits.held_size:
                greedy = sorted(self._connections.values(), key=lambda one: one.held_size, reverse=True)
                for one in greedy:
                    if self._held_size <= self._limits.held_size * 3 // 4:
                        break
                    self._turn_out(one, "this node keeps too much input of clients, and most of it was yours")

    def _submit(self, connection: LineConnection, submission: LineSubmission[LineConnection]) -> None:
        connection.submission = submission
        submission.started_at = monotonic()
        if not submission.rows or self._row_budget.start(submission, submission.rows):
            self._service.submit_nowait(submission)

    def _start_large_requests(self, now: float) -> None:
        """Submit the requests for many rows whose turn it is."""
        while (submission := self._row_budget.next()) is not None:
            if submission.owner.phase is CLOSED:
                self._row_budget.answered(submission.rows, 0)
            else:
                self._service.submit_nowait(submission)
        if self._row_budget.is_blocked_by_replies:
            for one in [one for one in self._connections.values() if one.reply_rows]:
                if one.deadline - self._limits.stall + BLOCKING_S <= now:
                    self._turn_out(one, "you have not read your replies, and others wait because of that")

    def _carry_out(
        self, connection: LineConnection, submission: LineSubmission[LineConnection], command: ConnectionCommand
    ) -> None:
        """Carry out a command about the connection."""

        def reply(result: Result) -> None:
            connection.awaits_task = False
            submission.answer_here(0, result)
            submission.answer(())

        match command:
            case Hello(format=wanted):
                if wanted is not None:
                    submission.reply_format = "json" if wanted == "json" else "kv"
                reply_format = submission.reply_format or connection.reply_format
                submission.combine = lambda results: self._greeting(results[0], reply_format)
                submission.requests.append(Request(ShowStatus(), THIS_NODE))  # HELLO is for everybody
                self._submit(connection, submission)
            case ZooKeeperWord(word=word):
                submission.closes = True
                submission.combine = lambda results: self._zookeeper_reply(word, results)
                submission.requests += requests_for(word, connection.reader.origin)
                self._submit(connection, submission)
            case Quit():
                submission.closes = True
                reply(Answer({}))
            case Watch():
                connection.awaits_task = True
                self._watches.start(connection, submission.tags[0], command, reply)
            case Unwatch():
                is_known = connection.reader.origin.principal or not self._service.requires_login
                reply(self._watches.stop(connection, command) if is_known else unauthenticated())
            case Auth():
                connection.awaits_task = True
                self._logins.start(connection, command, reply)
            case _:
                raise AssertionError(command)

    def _zookeeper_reply(self, word: str, results: Sequence[Result]) -> Reply:
        statistics, connections = self._statistics, self._connections.values()
        statistics.outstanding = sum(len(one.submission.tags) for one in connections if one.submission is not None)
        statistics.watches = sum(len(one.watches) for one in connections)
        return format_word(word, results, self._info.server, statistics)

    def _greeting(self, status: Result, reply_format: ReplyFormat) -> Reply:
        if isinstance(status, RefusedError):
            return status
        return Answer(
            {
                "version": 1,
                "node": self._info.node,
                "cluster": self._info.cluster,
                "server": self._info.server,
                "leader": status.pairs.get("leader"),
                "epoch": status.pairs.get("epoch"),
                "format": reply_format,
                "max_line": LINE_SIZE_MAX,
            }
        )

    # --- to the client ------------------------------------------------------------------------------------------------

    def _done(self, submission: LineSubmission[LineConnection], replies: Sequence[Reply]) -> None:
        """Send the replies to a submission. Called in a pass, or in the turn that brought the results."""
        connection = submission.owner
        rows = 0
        if connection.submission is submission:
            connection.submission = None
            self._count_answers(submission, replies)
            if submission.rows:
                if connection.phase is not CLOSED:
                    rows = sum(len(reply.rows) for reply in replies if isinstance(reply, Answer))
                self._row_budget.answered(submission.rows, rows)
                if self._row_budget.has_waiting:
                    self._wake()
        if connection.phase is CLOSED:
            return
        reader = connection.reader
        reader.take(0, 0)
        self._statistics.sent += len(submission.tags)
        if submission.reply_format is not None:
            connection.reply_format = submission.reply_format
        if submission.closes:
            reader.lines.clear()
        if connection.events:
            self._send(connection, connection.take_events())
        text = format_few(submission.tags, replies, connection.reply_format)
        if text is None:
            connection.reply = format_pieces(submission.tags, replies, connection.reply_format)
            connection.reply_rows = rows
            try:
                self._send_reply(connection)
            except OSError:
                self._drop(connection)
        else:
            if rows:
                self._row_budget.sent(rows)
            self._send(connection, text)
        if reader.needs_attention:
            self._look_again(connection)

    def _count_answers(self, submission: LineSubmission[LineConnection], replies: Sequence[Reply]) -> None:
        """Update the counters, in one call for a submission of a thousand requests."""
        self._statistics.answer(monotonic() - submission.started_at)
        here = submission.answered_here
        if submission.combine is not None and type(replies[0]) is not Answer:
            return
        if here is not None:
            replies = [reply for place, reply in enumerate(replies) if place not in here]
        done, requests = self._traffic.done, submission.requests
        for place, reply in enumerate(replies):
            kind = type(requests[place].command)
            if type(reply) is Answer:
                done[kind] = done.get(kind, 0) + 1
            else:
                self._traffic.requests[kind, getattr(reply, "code", "OK")] += 1

    def _send(self, connection: LineConnection, text: bytes) -> None:
        """Send text after all that was sent before."""
        try:
            connection.send(text)
        except OSError:
            self._drop(connection)
            return
        if connection.outbox or connection.mask != EPOLLIN:
            self._listen_to(connection)
        if connection.room is not None:
            self._announce_room(connection)

    def _send_reply(self, connection: LineConnection) -> None:
        """Format and send the next piece of a long reply. The rest has to wait for a later pass. Raises OSError."""
        while connection.reply is not None and not connection.outbox:
            piece = next(connection.reply, None)
            if piece is None:
                connection.reply = None
                self._row_budget.sent(connection.reply_rows)
                connection.reply_rows = 0
                break
            connection.send(piece)
            if len(piece) >= PIECE_SIZE:
                if not connection.outbox:
                    self._look_again(connection)
                break
        self._listen_to(connection)
        self._announce_room(connection)

    def _announce_room(self, connection: LineConnection) -> None:
        """Wake the watches that wait for room."""
        if connection.room is not None and connection.has_room:
            connection.room.set()
            connection.room = None

    async def _send_event(self, connection: LineConnection, text: str) -> None:
        """Send an event between two replies, once the client has read most of what was sent before."""
        while connection.phase is not CLOSED and not connection.has_room:
            if connection.room is None:
                connection.room = trio.Event()
            await connection.room.wait()
        if connection.phase is OPEN:
            connection.add_event(text.encode())
            self._look_again(connection)

    def _listen_to(self, connection: LineConnection) -> None:
        """Have epoll report what is needed of a connection now, and set the deadline for reading replies."""
        if connection.phase is CLOSED:
            return
        mask = 0
        if connection.outbox:
            mask |= EPOLLOUT
            if connection.deadline == NEVER:
                connection.deadline = trio.current_time() + self._limits.stall
                self._watch_deadline(connection)
        elif connection.phase is OPEN:
            connection.deadline = NEVER
        if connection.phase is DRAINING or connection.reader.wants_input:
            mask |= EPOLLIN
        if mask != connection.mask:
            connection.mask = mask
            self._epoll.modify(connection.fd, mask)

    # --- the end of a connection --------------------------------------------------------------------------------------

    def _shut(self, connection: LineConnection) -> None:
        """Everything was sent. Close the connection if the client has ended too, or else give it time to read."""
        if connection.reader.has_ended:
            self._drop(connection)
            return
        connection.socket.shutdown(socket.SHUT_WR)
        connection.phase = DRAINING
        connection.line_deadline = NEVER
        connection.deadline = self._now + self._limits.linger
        self._watch_deadline(connection)
        self._listen_to(connection)

    def _watch_deadline(self, connection: LineConnection) -> None:
        """Have `_expire` look at this connection at its next deadline, or earlier."""
        at = min(connection.deadline, connection.line_deadline)
        if at < connection.woken_at:
            connection.woken_at = at
            self._serial += 1
            heapq.heappush(self._deadlines, (at, self._serial, connection))

    def _expire(self, now: float) -> None:
        """Disconnect the clients whose time is over."""
        while self._deadlines and self._deadlines[0][0] <= now:
            at, _, connection = heapq.heappop(self._deadlines)
            if connection.phase is CLOSED or at != connection.woken_at:
                continue
            connection.woken_at = NEVER
            if connection.deadline <= now:
                if connection.phase is OPEN:
                    logger.info("a client does not read its replies: closed", address=connection.reader.origin.address)
                self._drop(connection)
            elif connection.line_deadline <= now:
                connection.line_deadline = NEVER
                connection.reader.time_out()
                self._look_again(connection)
            else:
                self._watch_deadline(connection)

    def _turn_out(self, connection: LineConnection, why: str) -> None:
        """Disconnect a client that uses more than its share."""
        logger.warning("a client uses too much memory: closed", address=connection.reader.origin.address, reason=why)
        refusal = RefusedError("OVERLOADED", why, retry=True)
        if not connection.is_busy:  # otherwise the outcome of its requests is unknown
            with contextlib.suppress(OSError):
                connection.send(format_end(refusal, form=connection.reply_format).encode())
        self._drop(connection)

    def _drop(self, connection: LineConnection) -> None:
        if connection.phase is CLOSED:
            return
        del self._connections[connection.fd]
        self._traffic.connections = self._statistics.connections = len(self._connections)
        self._ready.pop(connection, None)
        self._held_size -= connection.held_size
        self._row_budget.sent(connection.reply_rows)
        self._epoll.unregister(connection.fd)
        connection.close()
        self.acceptor.left(connection.host)
