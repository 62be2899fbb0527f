"""The line port ends TLS with close_notify, also if its last reply has left no room for the alert."""

import socket
import ssl

import pytest
import trio

from tests.line.service import serving
from tests.support.strict_tls import connect_strictly, read_to_close_notify
from yakt.line.port.accept import ClientLimits


def ask_and_half_close(address, certs):
    with connect_strictly(address, ssl.create_default_context(cafile=certs / "ca.pem")) as connection:
        connection.sendall(b"TOPIC LIST limit=5000\n")
        socket.socket.shutdown(connection, socket.SHUT_WR)
        return read_to_close_notify(connection)


def leave_no_room(monkeypatch, attempts):
    """Have so many attempts to send the alert fail as they do when the kernel's buffer is full."""
    unwrap = ssl.SSLSocket.unwrap

    def unwrap_if_there_is_room(self):
        nonlocal attempts
        attempts -= 1
        if attempts >= 0:
            raise ssl.SSLWantWriteError
        return unwrap(self)

    monkeypatch.setattr(ssl.SSLSocket, "unwrap", unwrap_if_there_is_room)


@pytest.mark.parametrize("failed_attempts", [0, 5])
async def test_close_notify_follows_the_last_reply(certs, monkeypatch, failed_attempts):
    leave_no_room(monkeypatch, failed_attempts)
    async with serving(limits=ClientLimits(send_buffer=8192), certs=certs) as server:
        reply = await trio.to_thread.run_sync(ask_and_half_close, server.address, certs)
    assert reply.endswith(b"\nOK count=5000 offset=0\n")


async def test_a_client_that_never_makes_room_for_close_notify_is_disconnected(certs, monkeypatch):
    leave_no_room(monkeypatch, float("inf"))
    async with serving(limits=ClientLimits(stall=0.05), certs=certs) as server:
        assert await server.say("PING\n") == "OK\n"
        assert server.traffic.connections == 0
