"""What `yakt dev --secure` says of a reply when the node closes without close_notify, as nodes up to 0.3.0 do."""

from contextlib import closing, nullcontext
from types import SimpleNamespace

import pytest
import trio

from yakt.lab.dev.processes import ProcessError
from yakt.lab.dev.run import DevRun
from yakt.net.address import Address
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream, accept_tls


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("line", "reply", "is_complete"),
    [
        ("topic list", b"- topic name=a\nOK count=1\n", True),
        ("topic lost", b"ERR UNKNOWN_COMMAND\n", True),
        ("# a comment", b"", True),
        ("srvr", b"Mode: leader\n", True),
        ("topic list", b"- topic name=a\nOK count=1", False),
        ("topic list", b"- topic name=a\n", False),
        ("topic list", b"", False),
    ],
)
async def test_only_its_end_line_makes_a_reply_complete(certs, monkeypatch, line, reply, is_complete):
    monkeypatch.setenv("YAKT_CA", str(certs / "ca.pem"))
    credentials = Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem")
    [listener] = await trio.open_tcp_listeners(0, host="127.0.0.1")

    async def answer():
        stream = await accept_tls(await listener.accept(), lambda: credentials.for_clients, TlsStream)
        with closing(stream.socket):
            while await stream.receive_some():
                pass
            await stream.send_all(reply)

    said = []
    node = SimpleNamespace(id=1, line_address=Address(*listener.socket.getsockname()))
    run = SimpleNamespace(say=said.append, feed=SimpleNamespace(best_node=lambda: node))
    async with listener, trio.open_nursery() as nursery:
        nursery.start_soon(answer)
        with nullcontext() if is_complete else pytest.raises(ProcessError, match="the reply is not complete"):
            await DevRun._ask_cluster(run, line)
    assert said == reply.decode().split("\n")[:-1]
