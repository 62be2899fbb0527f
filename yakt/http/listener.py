"""The HTTP listener: Hypercorn's Trio server with limits on connections and time, and an orderly stop."""

from collections.abc import Container, Mapping, Sequence
from contextlib import suppress
from functools import partial

import attrs
import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.config import Config
from hypercorn.events import Closed, Event, RawData, Updated
from hypercorn.trio.tcp_server import TCPServer
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import ConnectionState
from starlette.types import Message, Receive, Scope, Send

from yakt import budget
from yakt.http.application import ANY_HOST, Application
from yakt.http.authentication import CERTIFICATE_PRINCIPAL
from yakt.http.metrics import Measurements
from yakt.ids import Instant
from yakt.logger import logger
from yakt.net.accepting import EagerListener, client_address
from yakt.net.credentials import Credentials
from yakt.net.debug_log import logged_connection
from yakt.net.log_limiter import KAFKA_CLIENT_AT_WRONG_PORT, LogLimiter
from yakt.net.tls_socket import TlsStream, accept_tls
from yakt.node.interface import MetadataService, Traffic
from yakt.tasks import ContainFailure

RECEIVE_SIZE = 64 * 1024
HEADERS_SIZE_MAX = 32 * 1024
NEEDS_HTTPS = (
    b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n"
    b"This port speaks HTTPS only: write https:// instead of http://\n"
)
GRACE_S = 2.0
"""How long requests in progress may continue when the node stops."""
_HAS_HUNG_UP = "yakt.has_hung_up"
"""In the state of a connection: a function that tells whether its client has closed it."""
_SMALL_WORK = "yakt.small_work"
"""In the state of a connection: a function that returns the class of work that a small request currently belongs to."""


@attrs.frozen(kw_only=True)
class HttpLimits:
    """Limits on what clients may use. Times are in seconds."""

    connections: int = 1000
    idle: float = 75.0
    """The time between two requests, and for the headers of one to arrive."""
    stall: float = 30.0
    """The time that a client has to read what it is sent."""


async def serve(
    service: MetadataService,
    listeners: Sequence[trio.SocketListener],
    measurements: Measurements,
    host_names: Container[str],
    traffic: Mapping[str, Traffic],
    stopping: trio.Event,
    limits: HttpLimits | None = None,
    tls: Credentials | None = None,
) -> None:
    """Serve clients until cancelled. Once `stopping` is set, accept no more connections and end all event streams.

    `host_names` are the names of this node, in lower case. `traffic` has the counters of all listeners of the node by
    their names; those of "http" are counted here. With `tls`, clients need HTTPS.
    """
    await _Server(service, measurements, host_names, traffic, stopping, limits or HttpLimits(), tls).run(listeners)


class _Server:
    def __init__(
        self,
        service: MetadataService,
        measurements: Measurements,
        host_names: Container[str],
        traffic: Mapping[str, Traffic],
        stopping: trio.Event,
        limits: HttpLimits,
        tls: Credentials | None,
    ) -> None:
        self._limits = limits
        self._tls = tls
        self._stopping = stopping
        self._traffic = traffic["http"]
        self._application = Application(service, measurements, host_names, traffic, stopping)
        self._app = ASGIWrapper(self._run_application)  # type: ignore[arg-type]  # Starlette and Hypercorn have their own types for ASGI
        self._context = WorkerContext(None)
        self._config = _config(limits)
        self._log_limiter = LogLimiter()

    async def _run_application(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Run the application. A fault in it ends this response alone.

        The application is not told that the connection closes because its response is complete.

        Hypercorn reports this as a disconnect while it still sends the end of a response over HTTP/1.0. Starlette would
        cancel the response then, and the connection would stay open.
        """
        is_complete = False
        work = _work_of(scope)

        async def watched_send(message: Message) -> None:
            nonlocal is_complete
            is_complete = message["type"] == "http.response.body" and not message.get("more_body", False)
            # Only the start of a stream has priority over other work.
            await budget.wait(work, is_begun=not message.get("more_body", False))
            await send(message)

        async def watched_receive() -> Message:
            message = await receive()
            if is_complete and message["type"] == "http.disconnect":
                await trio.sleep_forever()
            return message

        waited_s = await budget.wait(work, is_begun=work is budget.CONNECTIONS)
        if waited_s >= budget.LATE_S and scope.get("method") == "GET" and scope["state"][_HAS_HUNG_UP]():
            return
        try:
            await self._application(scope, watched_receive, watched_send)
        except Exception:  # Hypercorn would end the response without a word in the log
            logger.exception("An HTTP response could not be completed", path=scope.get("path"))

    async def run(self, listeners: Sequence[trio.SocketListener]) -> None:
        async with trio.open_nursery() as connections:
            async with trio.open_nursery() as accepting:
                accepting.start_soon(
                    partial(
                        trio.serve_listeners,
                        self._serve_contained,
                        [*map(EagerListener, listeners)],
                        handler_nursery=connections,
                    )
                )
                await self._stopping.wait()
                accepting.cancel_scope.cancel()
            await self._context.terminated.set()  # closes idle connections, and the others after their response
            connections.cancel_scope.deadline = trio.current_time() + GRACE_S

    async def _serve_contained(self, stream: trio.SocketStream) -> None:
        with logged_connection("http", client_address(stream)), ContainFailure("HTTP connection"):
            await self._serve(stream)

    async def _serve(self, stream: trio.SocketStream) -> None:
        if self._traffic.connections >= self._limits.connections:
            self._traffic.limits_reached["http_connections"] += 1
            event = "HTTP client rejected: too many connections; see http_connections in [limits]"
            now = Instant(trio.current_time())
            self._log_limiter.log(logger.warning, "", now, event, limit=self._limits.connections)
            await trio.aclose_forcefully(stream)
            return
        self._traffic.connections += 1
        try:
            secured = stream if self._tls is None else await self._secure(stream, self._tls)
            if secured is None:
                return
            await budget.wait(budget.CONNECTIONS, is_begun=secured is not stream)
            state = ConnectionState({})
            if self._tls is not None and isinstance(secured, TlsStream):
                state[CERTIFICATE_PRINCIPAL] = self._tls.principal_of(secured.socket)
            connection = _HttpConnection(self._app, self._config, self._context, state, secured, self._limits.stall)
            await connection.run()
            host = connection.kafka_host
            # The connection's parts refer back to it, and a busy node seldom collects garbage.
            vars(connection).clear()
            if host is not None:
                now = Instant(trio.current_time())
                self._log_limiter.log(logger.warning, host, now, KAFKA_CLIENT_AT_WRONG_PORT, client=host, port="http")
        except* (trio.BrokenResourceError, trio.ClosedResourceError):
            pass  # the client closed the connection
        finally:
            self._traffic.connections -= 1

    async def _secure(self, stream: trio.SocketStream, tls: Credentials) -> "_HttpsStream | None":
        """The stream with TLS; None if the client was refused."""
        host = "unknown"
        try:
            host = str(stream.socket.getpeername()[0])
            return await accept_tls(stream, lambda: tls.for_clients, _HttpsStream, _answer_in_the_clear)
        except (OSError, trio.BrokenResourceError) as exc:
            why = str(exc)
        await trio.aclose_forcefully(stream)
        now = Instant(trio.current_time())
        self._log_limiter.log(logger.warning, host, now, "HTTP client refused", client=host, reason=why)
        return None


def _work_of(scope: Scope) -> budget.Work:
    """Classify a request for the budget. Any GET other than a probe may be a long list."""
    if scope.get("method") != "GET" or scope["path"] in ANY_HOST:
        small: budget.Work = scope["state"][_SMALL_WORK]()
        return small
    return budget.WATCHES if scope["path"] == "/v1/watch" else budget.BULK


def _answer_in_the_clear(received: bytes) -> bytes:
    return NEEDS_HTTPS if received[:1].isalpha() else b""  # a Kafka client gets no reply


class _HttpsStream(TlsStream):
    """A TLS stream with the methods that Hypercorn expects of a `trio.SSLStream`."""

    async def do_handshake(self) -> None:
        """Do nothing, because the handshake is already complete."""

    async def send_eof(self) -> None:
        """Do nothing. Hypercorn calls this just before `aclose`, which needs the sending half for close_notify.

        This is no checkpoint, so that a connection that is cancelled at a stop still gets to `aclose`.
        """

    def selected_alpn_protocol(self) -> str:
        return "http/1.1"

    @property
    def transport_stream(self) -> "_HttpsStream":
        return self


class _HttpConnection(TCPServer):
    """A connection of Hypercorn's with four additions.

    The connection keeps to the budget. It is closed if the client reads nothing for `stall` seconds, so that no
    such client delays a stop. It ends when the client has left, whereas Hypercorn would wait for its idle timeout.
    And a client of Kafka's protocol gets no answer: it would take the first four letters of "HTTP" for a size, and
    allocate a gigabyte.
    """

    def __init__(
        self,
        app: ASGIWrapper,
        config: Config,
        context: WorkerContext,
        state: ConnectionState,
        stream: trio.SocketStream | TlsStream,
        stall: float,
    ) -> None:
        super().__init__(app, config, context, state, stream)  # type: ignore[arg-type]  # Hypercorn's own worker passes the same
        self._stall = stall
        self._has_tls = isinstance(stream, TlsStream)
        self._is_read_to_end = False
        self._reads = 0
        state[_HAS_HUNG_UP] = lambda: self._is_read_to_end
        state[_SMALL_WORK] = self._small_work
        self.kafka_host: str | None = None
        """The client's host, if it speaks Kafka's protocol."""

    def _small_work(self) -> budget.Work:
        """Count a first request as part of connecting, so that a flood of new clients does not delay existing ones."""
        return budget.REQUESTS if self._reads > 1 else budget.CONNECTIONS

    async def _read_data(self) -> None:
        if not self._has_tls:
            await self._look_for_kafka()
        if self.kafka_host is None:
            with suppress(trio.ClosedResourceError, trio.BrokenResourceError):
                while data := await self.stream.receive_some(RECEIVE_SIZE):
                    self._reads += 1
                    await budget.wait(self._small_work(), is_begun=self._reads == 1)
                    await self.protocol.handle(RawData(bytes(data)))
                await self.protocol.handle(RawData(b""))
            await self.protocol.handle(Closed())
        self._is_read_to_end = True
        await self.idle_task.stop()

    async def _look_for_kafka(self) -> None:
        socket = self.stream.socket
        try:
            if await socket.recv(1, trio.socket.MSG_PEEK) == b"\0":
                self.kafka_host = str(socket.getpeername()[0])
        except (OSError, trio.ClosedResourceError):
            pass  # the next read fails in the same way

    async def protocol_send(self, event: Event) -> None:
        if isinstance(event, Updated) and self._is_read_to_end:
            return
        if not isinstance(event, RawData):
            await super().protocol_send(event)
            return
        async with self.send_lock:
            taken = False
            try:
                with trio.move_on_after(self._stall):
                    await self.stream.send_all(event.data)
                    taken = True
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                pass
        if not taken:
            await trio.aclose_forcefully(self.stream)
            await self.protocol.handle(Closed())


def _config(limits: HttpLimits) -> Config:
    config = Config()
    config.accesslog = None
    config.errorlog = None
    config.include_server_header = False
    config.h11_max_incomplete_size = HEADERS_SIZE_MAX
    config.h2_max_header_list_size = HEADERS_SIZE_MAX
    config.keep_alive_timeout = limits.idle
    config.websocket_max_message_size = 0
    return config
