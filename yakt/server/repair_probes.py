"""The HTTP port of a node that is repairing its log: `/livez` passes, and everything else gets status 503.

The node has no metadata yet, so it cannot check a login, and tells nobody more than that it is not ready.
"""

from contextlib import suppress

import trio

from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream, accept_tls
from yakt.server.listeners import OpenListener, borrow_sockets
from yakt.tasks import ContainFailure

CONNECTIONS_MAX = 100
REQUEST_S = 5.0
HEADERS_SIZE_MAX = 32 * 1024


async def answer_probes(listener: OpenListener, tls: Credentials | None) -> None:
    """Answer one request on each connection, until cancelled."""
    slots = trio.CapacityLimiter(CONNECTIONS_MAX)

    async def serve(stream: trio.SocketStream) -> None:
        with ContainFailure("HTTP connection"), suppress(trio.BrokenResourceError), trio.move_on_after(REQUEST_S):
            if slots.available_tokens:
                async with slots:
                    await _answer(await accept_tls(stream, lambda: tls.for_clients, TlsStream) if tls else stream)

    with borrow_sockets(listener) as borrowed:
        await trio.serve_listeners(serve, borrowed.sockets)


async def _answer(stream: trio.abc.Stream) -> None:
    async with stream:
        received = b""
        while b"\r\n\r\n" not in received:
            data = await stream.receive_some(HEADERS_SIZE_MAX)
            received += data
            if not data or len(received) > HEADERS_SIZE_MAX:
                return
        method, _, target = received.partition(b" ")
        status, body = b"503 Service Unavailable", b"not ready: this node is repairing its log\n"
        if method in (b"GET", b"HEAD") and target.startswith((b"/livez ", b"/livez?")):
            status, body = b"200 OK", b"ok\n"
        head = b"HTTP/1.1 %b\r\ncontent-type: text/plain\r\ncontent-length: %d\r\nconnection: close\r\n\r\n"
        await stream.send_all(head % (status, len(body)) + (b"" if method == b"HEAD" else body))
