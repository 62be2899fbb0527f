"""Serves all clients of the line port in one task, with a poller of its own. Only TLS handshakes, watches and
logins have tasks.

A pass looks at the clients that the poller reports, and ends with `service.end_turn()`. The bytes of a client become
requests (`RequestReader`), and all that it has asked so far is submitted together (`LineSubmission`). A client has one
submission at a time. What it sends meanwhile waits, up to the limits of the protocol; then nothing more is read from
it.

The service calls back with the results, inside a turn. They are formatted piece by piece and sent without blocking.
What the kernel does not accept stays with the client, and nothing more of the reply is formatted until it is sent.

A client that sends many requests, or does not read its replies, does not slow down the others: a pass keeps to the
budget, and the clients that were not looked at come first in the next one; requests for large lists wait for one
another (`RowBudget`); and what is kept for all clients together is limited (`ClientLimits`).

With a task for each client, a node needs a third more CPU time for 128 clients that wait for each reply, and twice as
much for 1000.
"""

import contextlib
import socket
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from time import monotonic

import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.ids import NEVER, Instant
from yakt.line.port.accept import Acceptor, ClientLimits, ListeningSocket
from yakt.line.port.commands import ConnectionCommands
from yakt.line.port.commands import ServerInfo as ServerInfo
from yakt.line.port.connection import CLOSED, DRAINING, ENDING, OPEN, ClientSocket, LineConnection
from yakt.line.port.handshakes import Handshakes
from yakt.line.port.logins import LineLogins
from yakt.line.port.poller import AGAIN, DUE, READ, WRITE, Poller
from yakt.line.port.row_budget import LARGE, RowBudget
from yakt.line.port.submission import PIECE_SIZE, LineSubmission, Reply, format_few, format_pieces, take_requests
from yakt.line.port.watches import Watches
from yakt.line.port.zookeeper import ClientStatistics
from yakt.line.refusal_log import log_if_refused
from yakt.line.replies import format_end
from yakt.logger import logger
from yakt.metadata.answers import Answer
from yakt.net.credentials import Credentials
from yakt.net.debug_log import log_closed
from yakt.net.log_limiter import KAFKA_CLIENT_AT_WRONG_PORT, LogLimiter
from yakt.node.interface import MetadataService, Traffic

UNCOUNTED_SIZE = 2048
"""A client's buffered data counts towards the memory limit only once it reaches this many bytes."""
BLOCKING_S = 1.0
"""A client that has not read its reply for this long is disconnected if other clients wait because of it."""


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
        self._limits = limits
        self._nursery = nursery
        self._traffic = traffic
        self._statistics = ClientStatistics()
        self._log_limiter = LogLimiter()
        self._poller = Poller()
        self._connections: set[LineConnection] = set()
        watches = Watches(service, self._start_task, self._send_event)
        logins = LineLogins(service, self._start_task, watches)
        self._commands = ConnectionCommands(service, info, watches, logins, self._statistics, self._connections)
        self.acceptor = Acceptor(self._poller, limits, self._welcome, traffic.limits_reached)
        if tls is not None:
            self.acceptor.welcome = Handshakes(nursery, tls, self._welcome, self.acceptor.left).begin
        self._row_budget: RowBudget[LineSubmission[LineConnection]] = RowBudget(limits.rows_at_once, limits.held_rows)
        self._held_size = 0
        """The memory that requests and unsent replies of all clients take, in bytes, without rows."""

    def close(self) -> None:
        for connection in list(self._connections):
            self._drop(connection)
        self.acceptor.close()
        self._poller.close()

    async def run(self) -> None:
        poller, rows = self._poller, self._row_budget
        while True:
            if not rows.has_waiting:
                await poller.wait()
            else:
                await poller.wait(poller.now if rows.has_next else poller.now + BLOCKING_S)
            await budget.wait(budget.REQUESTS)
            if rows.has_waiting:
                self._start_large_requests()
            poller.run_pass()
            self._service.end_turn()

    def _start_task(self, connection: LineConnection, work: Callable[[], Awaitable[None]]) -> None:
        """Run something for one client in a task. If it fails, only that client is disconnected."""

        async def run() -> None:
            try:
                await work()
            except Exception as exc:
                self._drop_failed(connection, exc)

        self._nursery.start_soon(run)

    def _drop_failed(self, connection: LineConnection, exc: Exception) -> None:
        """Drop a connection that has failed, or whose input could not be handled. Other clients are not affected."""
        if not isinstance(exc, OSError):
            address = connection.reader.origin.address
            logger.error("a client's input could not be handled", address=address, exc_info=exc)
        self._drop(connection)

    def _welcome(self, sock: ClientSocket, host: str, address: str, principal: str = "") -> None:
        """Register a client that was accepted, and that has completed its handshake if this port uses TLS."""
        connection = LineConnection(sock, host, address)
        if principal:
            connection.reader.log_in(principal)
        connection.mask = READ
        self._poller.add(connection.fd, READ, partial(self._take_turn, connection))  # This can fail, so it comes first.
        self._connections.add(connection)
        self._traffic.connections = len(self._connections)

    # --- from the client ----------------------------------------------------------------------------------------------

    def _take_turn(self, connection: LineConnection, reason: int) -> None:
        """Serve one client. `reason` has the events of its socket, or is AGAIN or DUE (see `Poller`)."""
        try:
            # Send first: the client's next requests wait until its replies are out.
            if reason & WRITE and connection.outbox:
                if connection.flush():
                    # The client is reading, so it has not stalled.
                    connection.deadline = self._poller.now + self._limits.stall
                if not connection.outbox:
                    self._send_reply(connection)
            elif reason & WRITE and connection.phase is ENDING:
                self._shut(connection)  # There is room for TLS's close_notify now.
                return

            if reason & READ:
                self._read(connection)
            elif reason == AGAIN:
                if connection.events:
                    self._send(connection, connection.take_events())
                elif connection.reply is not None:
                    self._send_reply(connection)
            elif reason == DUE:
                self._expire(connection)
            elif reason != WRITE:
                self._drop(connection)  # its socket has failed

            if connection.phase is OPEN:
                self._go_on(connection)
        except Exception as exc:
            self._drop_failed(connection, exc)

    def _read(self, connection: LineConnection) -> None:
        is_crowded = self._held_size > self._limits.held_size // 2
        data = connection.receive(is_crowded)
        if data is None:
            return

        # Closing a socket with unread input would reset it, and the client could lose its last replies.
        if connection.phase is DRAINING:
            connection.discarded += len(data)
            if not data or connection.discarded > self._limits.linger_size:
                self._drop(connection)
            return

        reader = connection.reader
        if not data:
            reader.end()
            return

        # Each line must be completed in time. More bytes of the same line do not extend its deadline.
        reader.is_crowded = is_crowded
        ends_with_whole_line = reader.feed(data)
        if ends_with_whole_line:
            connection.line_deadline = NEVER
        elif connection.line_deadline == NEVER or b"\n" in data:
            connection.line_deadline = self._poller.now + self._limits.line_time
            self._watch_deadline(connection)

    def _go_on(self, connection: LineConnection) -> None:
        """Process the client's requests until it has to wait for something, or until it is the turn of other
        clients.
        """
        reader = connection.reader

        # Parse lines that had to wait for room. This is not in the loop, so that one client's turn stays short.
        if not reader.lines and not connection.is_busy:
            reader.go_on()

        # A client has one submission at a time, which keeps its replies in order. So the loop only repeats while
        # submissions are answered at once.
        while reader.lines and connection.phase is OPEN and not connection.is_busy:
            submission = LineSubmission(connection, self._done)
            connection_command, size = take_requests(submission, reader.lines)
            line_count = len(submission.tags)
            reader.take(line_count, size)
            self._statistics.received += line_count

            if connection_command is not None:
                # A command such as AUTH or HELLO answers the submission itself, or adds requests for the service.
                self._commands.start(submission, connection_command)
            if submission.requests:
                self._submit(connection, submission)
            elif connection_command is None:
                submission.answer(())  # Each line has its reply already, such as a syntax error.

        # Most clients hold too little memory to be counted. One that was counted is counted again, to release it.
        if connection.held_size or connection.outbox or reader.held_size > UNCOUNTED_SIZE:
            self._count_memory(connection)
        if connection.phase is not OPEN:
            return  # A failed send or the memory limit has closed the connection.

        # Arrange the client's next turn.
        if reader.wants_input:
            # Nothing is left to parse. Usually the poller waits for input already, and there is nothing to send.
            if connection.mask != READ or connection.outbox:
                self._listen_to(connection)
        elif reader.is_over and not reader.lines and not connection.is_busy:
            # No more requests will come, and all replies are sent.
            if reader.is_kafka:
                self._warn_of_kafka_client(connection)
            self._shut(connection)
        else:
            # Stop reading until the waiting requests are answered. A busy client gets its turn from its reply. Any
            # other must ask for one, because the socket does not report lines that were read already.
            self._listen_to(connection)
            if reader.has_unparsed and not connection.is_busy:
                self._poller.call_again(connection.fd)

    def _warn_of_kafka_client(self, connection: LineConnection) -> None:
        """A client of Kafka's protocol gets no reply, so only the log can say that it has the wrong port."""
        now = Instant(self._poller.now)
        address = connection.reader.origin.address
        self._log_limiter.log(
            logger.warning, connection.host, now, KAFKA_CLIENT_AT_WRONG_PORT, client=address, port="line"
        )

    def _count_memory(self, connection: LineConnection) -> None:
        """Enforce the memory limit for all clients together, by disconnecting the clients that use the most."""
        if connection.phase is CLOSED:
            return
        size = connection.reader.held_size + connection.reply_size + len(connection.outbox)
        self._held_size += size - connection.held_size
        connection.held_size = size
        if self._held_size > self._limits.held_size:
            for one in sorted(self._connections, key=lambda one: one.held_size, reverse=True):
                if self._held_size <= self._limits.held_size * 3 // 4:
                    break
                self._turn_out(
                    one,
                    "this node is buffering too many requests and replies, and most of them belong to this connection",
                )

    def _submit(self, connection: LineConnection, submission: LineSubmission[LineConnection]) -> None:
        connection.submission = submission
        submission.started_at = monotonic()
        if not submission.rows:
            self._service.submit_nowait(submission)
        elif self._row_budget.start(submission, submission.rows):
            self._submit_large(submission)
        else:
            connection.rows_deadline = self._poller.now + max(submission.timeout_s, BLOCKING_S)
            self._watch_deadline(connection)

    def _submit_large(self, submission: LineSubmission[LineConnection]) -> None:
        """Submit a request for many rows, now that the row budget has room for it.

        The submission holds its share of the budget only while it is being worked on, not while it waits, whether
        on purpose or for a leader.
        """
        connection = submission.owner
        if submission.requests[0].may_idle(self._service.applied_end_offset):
            self._give_rows_back(submission)
        elif submission.rows > LARGE:
            connection.rows_deadline = self._poller.now + self._limits.rows_time
            self._watch_deadline(connection)
        self._service.submit_nowait(submission)

    def _give_rows_back(self, submission: LineSubmission[LineConnection]) -> bool:
        """Remove a submission from the row budget. Returns False if it was still queued, and so was never submitted."""
        was_queued = self._row_budget.withdraw(submission)
        if not was_queued:
            self._row_budget.answered(submission.rows)
        submission.rows, submission.owner.rows_deadline = 0, NEVER
        if self._row_budget.has_waiting:
            self._poller.wake()
        return not was_queued

    def _start_large_requests(self) -> None:
        """Submit the requests for many rows whose turn it is."""
        while (submission := self._row_budget.next()) is not None:
            submission.count_wait(monotonic() - submission.started_at)
            self._submit_large(submission)
        if self._row_budget.is_blocked_by_replies:
            for one in [one for one in self._connections if one.reply_rows]:
                if one.deadline - self._limits.stall + BLOCKING_S <= trio.current_time():
                    self._turn_out(one, "this connection has not read its replies, which delays other clients")

    # --- to the client ------------------------------------------------------------------------------------------------

    def _done(self, submission: LineSubmission[LineConnection], replies: Sequence[Reply]) -> None:
        """Send the replies to a submission. Called in a pass, or in the turn that brought the results."""
        connection = submission.owner
        if logger.is_debugging:
            for request, result in zip(submission.asked(), replies, strict=False):
                log_if_refused("line", connection.reader.origin, request, result)

        # Only a submission with requests for the service was stored in the connection, and has started its clock.
        if connection.submission is submission:
            connection.submission = None
            self._count_answers(submission, replies)
            if submission.rows:
                self._give_rows_back(submission)

        # Events of watches that are older than these replies go first.
        if connection.events:
            self._send(connection, connection.take_events())
        if connection.phase is CLOSED:
            return

        # The answered requests make room for more input. HELLO and QUIT also change what follows them.
        reader = connection.reader
        size = reader.taken_size
        reader.take(0, 0)
        self._statistics.sent += len(submission.tags)
        if submission.reply_format is not None:
            connection.reply_format = submission.reply_format
        if submission.closes:
            reader.lines.clear()

        # Short replies are sent in one piece. Long ones are formatted only as fast as the client reads them.
        text = format_few(submission.tags, replies, connection.reply_format)
        if text is None:
            connection.reply = format_pieces(submission.tags, replies, connection.reply_format)
            connection.reply_size = size  # a reply repeats no more than its request has, apart from its rows
            connection.reply_rows = sum(len(reply.rows) for reply in replies if isinstance(reply, Answer))
            self._row_budget.hold(connection.reply_rows)
            try:
                self._send_reply(connection)
            except OSError:
                self._drop(connection)
        else:
            self._send(connection, text)

        # The socket may have nothing new to report, so ask for a turn if there is work left or memory to count.
        if connection.phase is not CLOSED and (reader.needs_attention or connection.held_size or connection.outbox):
            self._poller.call_again(connection.fd)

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
        if connection.outbox or connection.mask != READ:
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
                connection.reply_rows = connection.reply_size = 0
                break
            connection.send(piece)
            if len(piece) >= PIECE_SIZE:
                if not connection.outbox:
                    self._poller.call_again(connection.fd)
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
            self._poller.call_again(connection.fd)

    def _listen_to(self, connection: LineConnection) -> None:
        """Tell the poller which events this connection needs now, and set the client's deadline for reading its
        replies.
        """
        if connection.phase is CLOSED:
            return
        mask = 0
        if connection.outbox or connection.phase is ENDING:
            mask |= WRITE
            if connection.deadline == NEVER:
                connection.deadline = trio.current_time() + self._limits.stall
                self._watch_deadline(connection)
        elif connection.phase is OPEN:
            connection.deadline = NEVER
        if connection.phase is DRAINING or connection.reader.wants_input:
            mask |= READ
        if mask != connection.mask:
            connection.mask = mask
            self._poller.modify(connection.fd, mask)

    # --- the end of a connection --------------------------------------------------------------------------------------

    def _shut(self, connection: LineConnection) -> None:
        """Everything was sent. Close the connection if the client has ended too, or else give it time to read."""
        if not connection.send_close_notify():
            connection.phase = ENDING
            connection.deadline = min(connection.deadline, self._poller.now + self._limits.stall)
        elif connection.reader.has_ended:
            self._drop(connection)
            return
        else:
            connection.socket.shutdown(socket.SHUT_WR)
            connection.phase = DRAINING
            connection.deadline = self._poller.now + self._limits.linger
        connection.line_deadline = NEVER
        self._watch_deadline(connection)
        self._listen_to(connection)

    def _watch_deadline(self, connection: LineConnection) -> None:
        """Have `_expire` look at this connection at its next deadline, or earlier."""
        self._poller.call_at(
            connection.fd, min(connection.deadline, connection.line_deadline, connection.rows_deadline)
        )

    def _expire(self, connection: LineConnection) -> None:
        """Handle the deadlines of this connection that have passed."""
        now = self._poller.now
        if connection.deadline <= now:
            if connection.phase is OPEN:
                logger.info(
                    "closed the connection of a client that does not read its replies",
                    address=connection.reader.origin.address,
                )
            self._drop(connection)
            return
        if connection.line_deadline <= now:
            if connection.reader.wants_input:
                connection.line_deadline = NEVER
                connection.reader.time_out()
            else:  # the rest of the line may be there, and is not being read
                connection.line_deadline = now + self._limits.line_time
        submission = connection.submission
        if connection.rows_deadline <= now and submission is not None and not self._give_rows_back(submission):
            message = "timed out behind other requests for many rows; nothing was applied"
            submission.answer([RefusedError("TIMEOUT", message, retry=True)] * len(submission.requests))
        if connection.phase is not CLOSED:
            self._watch_deadline(connection)

    def _turn_out(self, connection: LineConnection, why: str) -> None:
        """Disconnect a client that uses more than its share."""
        logger.warning(
            "closed the connection of a client that uses too much memory",
            address=connection.reader.origin.address,
            reason=why,
        )
        refusal = RefusedError("OVERLOADED", why, retry=True)
        if not connection.is_busy:  # otherwise the outcome of its requests is unknown
            with contextlib.suppress(OSError):
                connection.send(format_end(refusal, form=connection.reply_format).encode())
        self._drop(connection)

    def _drop(self, connection: LineConnection) -> None:
        if connection.phase is CLOSED:
            return
        self._connections.remove(connection)
        self._traffic.connections = len(self._connections)
        self._held_size -= connection.held_size
        if connection.submission is not None:
            self._give_rows_back(connection.submission)
        self._row_budget.sent(connection.reply_rows)
        self._poller.remove(connection.fd)
        log_closed("line", connection.reader.origin.address)
        connection.close()
        self.acceptor.left(connection.host)
