"""Which open connections end when an authority is no longer believed."""

import socket
import ssl
from contextlib import ExitStack, closing, suppress
from pathlib import Path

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
            with pytest.raises(ConnectionAbortedError, match="no longer believed"):
                ended.recv(RECORD_SIZE)
