"""How connections end: with close_notify, without it, or because an authority is no longer trusted."""

import socket
import ssl
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from unittest import mock

import pytest

from tests.support.company import new_root
from yakt.client.tls import find_tls
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import RECORD_SIZE, TlsSocket


def test_connections_in_every_state_when_their_authority_is_removed(tmp_path: Path) -> None:
    ours, theirs = new_root(tmp_path), new_root(tmp_path, "former")
    own, user = ours.issue("127.0.0.1"), theirs.issue()
    credentials, client = Credentials(*own.files(ours, theirs)), find_tls(ours.pem, user.chain, user.key)
    assert client is not None
    with ExitStack() as stack:
        listening = stack.enter_context(socket.create_server(("127.0.0.1", 0)))

        def connect() -> tuple[TlsSocket, TlsSocket]:
            plain = socket.create_connection(listening.getsockname())
            return (
                stack.enter_context(closing(TlsSocket(plain, client, server_side=False, server_name="127.0.0.1"))),
                stack.enter_context(
                    closing(TlsSocket(listening.accept()[0], credentials.for_clients, server_side=True))
                ),
            )

        (_, greeting), *pairs = (connect() for _ in range(4))
        for pair in pairs:
            unfinished = list(pair)
            while unfinished:
                for end in list(unfinished):
                    with suppress(ssl.SSLWantReadError):
                        end.shake_hands()
                        unfinished.remove(end)
        (sender, served), (_, leaving), (_, closed) = pairs
        sender.send(b"sent before, and not read yet")
        leaving.shutdown(socket.SHUT_WR)
        closed.close()

        assert credentials.replace(own.files(ours, theirs).read()) == 0
        assert credentials.replace(own.files(ours).read()) == 2
        for ended in (served, greeting):
            with pytest.raises(ConnectionAbortedError, match="no longer trusted"):
                ended.recv(RECORD_SIZE)


@contextmanager
def connected(certs):
    """A client and a server after their handshake. A pair of Unix sockets always holds the same number of records."""
    credentials = Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem")
    one, other = socket.socketpair()
    with (
        closing(TlsSocket(one, find_tls(certs / "ca.pem"), server_side=False, server_name="127.0.0.1")) as client,
        closing(TlsSocket(other, credentials.for_clients, server_side=True)) as server,
    ):
        for end in (client, server, client, server):
            with suppress(ssl.SSLWantReadError), mock.patch.object(ssl.SSLSocket, "setsockopt"):  # options of TCP
                end.shake_hands()
        yield client, server


def test_close_notify_does_not_wait_for_a_peer_that_does_not_read(certs):
    room = 0
    with connected(certs) as (_, server), suppress(BlockingIOError):
        while server.send(b"x"):
            room += 1
    with connected(certs) as (client, server):
        for _ in range(room):
            server.send(b"x")
        assert not server.send_close_notify()
        assert [client.recv(RECORD_SIZE) for _ in range(room)] == [b"x"] * room
        with pytest.raises(BlockingIOError):
            client.recv(RECORD_SIZE)
        assert server.send_close_notify()
        assert client.recv(RECORD_SIZE) == b""  # The socket is still open, so this is the alert.


def test_an_end_without_close_notify_is_no_error_after_a_half_close(certs):
    with connected(certs) as (client, server):
        client.end_writing()
        server.send(b"OK\n")
        server.close()
        assert [client.recv(RECORD_SIZE), client.recv(RECORD_SIZE)] == [b"OK\n", b""]
