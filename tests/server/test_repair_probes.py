"""The HTTP port of a node that is repairing its log."""

from contextlib import closing, suppress

import pytest
import trio
import trio.testing

from tests.support.cluster import HANGS_S
from yakt.net.address import Address
from yakt.server import repair_probes
from yakt.server.listeners import OpenListener

REQUEST = b"GET /livez HTTP/1.1\r\n\r\n"


@pytest.fixture
async def connect(nursery, monkeypatch):
    monkeypatch.setattr(repair_probes, "REQUEST_S", 2 * HANGS_S)
    monkeypatch.setattr(repair_probes, "CONNECTIONS_MAX", 1)
    [socket] = await trio.open_tcp_listeners(0, host="127.0.0.1")
    with closing(OpenListener([socket], Address("127.0.0.1", 0))) as listener:
        nursery.start_soon(repair_probes.answer_probes, listener, None)
        yield lambda: trio.testing.open_stream_to_socket_listener(socket)


async def answer_to(stream, *pieces):
    answer = b""
    with trio.fail_after(HANGS_S), suppress(trio.BrokenResourceError):
        async with stream:
            for piece in pieces:
                await stream.send_all(piece)
                await trio.testing.wait_all_tasks_blocked()
            async for data in stream:
                answer += data
    return answer


@pytest.mark.parametrize(
    ("start", "status", "end"),
    [
        (b"GET /livez?verbose", b"200", b"\r\n\r\nok\n"),
        (b"HEAD /livez", b"200", b"\r\n\r\n"),
        (b"POST /livez", b"503", b"its log\n"),
        (b"GET /livezz", b"503", b"its log\n"),
        (b"GET /readyz", b"503", b"its log\n"),
    ],
)
async def test_only_livez_passes_even_if_the_request_arrives_in_pieces(connect, start, status, end):
    answer = await answer_to(await connect(), start[:6], start[6:], b" HTTP/1.1\r\n\r", b"\n")
    assert (answer.split()[1], answer.endswith(end)) == (status, True)


async def test_too_large_a_request_too_many_connections_and_silence_get_no_answer(connect, monkeypatch):
    assert await answer_to(await connect(), bytes(repair_probes.HEADERS_SIZE_MAX + 1)) == b""
    first = await connect()
    await trio.testing.wait_all_tasks_blocked()
    assert await answer_to(await connect(), REQUEST) == b""
    assert b"200 OK" in await answer_to(first, REQUEST)
    monkeypatch.setattr(repair_probes, "REQUEST_S", 0.01)
    assert await answer_to(await connect()) == b""
