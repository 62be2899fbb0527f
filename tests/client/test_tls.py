"""Both kinds of client connections take the certificates that nodes take, with every Python."""

import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio
import trio.testing

from tests.client.either_client import each_client
from tests.line.service import FakeService
from tests.logs import capture_logs
from tests.support.company import Issued, new_root
from yakt.client.blocking_connection import BlockingConnection
from yakt.client.tls import find_tls
from yakt.client.trio_connection import TrioConnection
from yakt.errors import NotReachedError
from yakt.line.port.listener import ServerInfo, serve
from yakt.net.address import Address
from yakt.net.credentials import Credentials
from yakt.node.interface import Traffic

HOST = "n0.yakt.example"


@pytest.fixture(scope="module")
def issuing(tmp_path_factory: pytest.TempPathFactory) -> Issued:
    return new_root(tmp_path_factory.mktemp("company")).authority("issuing")


@pytest.fixture(autouse=True)
def _all_names_are_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    look_up = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _host, *more, **options: look_up("127.0.0.1", *more, **options))


@asynccontextmanager
async def listening(node: Issued) -> AsyncIterator[int]:
    sock = socket.create_server(("127.0.0.1", 0))
    info = ServerInfo(node=1, cluster="test", server="yakt/0")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve, FakeService(), [sock], info, None, Traffic(), Credentials(*node.files()))
        yield sock.getsockname()[1]
        nursery.cancel_scope.cancel()


async def refusals(address: Address, ca: Path) -> list[str]:
    tls, found = find_tls(ca), []
    try:
        await (await TrioConnection.open(address, hello="PING", tls=tls)).aclose()
    except ConnectionError as exc:
        found.append(str(exc))
    try:
        await trio.to_thread.run_sync(lambda: BlockingConnection(address, tls=tls).close())
    except ConnectionError as exc:
        found.append(str(exc))
    return found


@pytest.mark.parametrize("name", [HOST, "*.yakt.example", f"{HOST}."])
async def test_a_final_dot_does_not_count(issuing: Issued, name: str) -> None:
    async with listening(issuing.issue(name)) as port:
        assert await refusals(Address(f"{HOST}.", port), issuing.root.pem) == []
        wrong = await refusals(Address("n0.other.example.", port), issuing.root.pem)
    assert ["not valid for 'n0.other.example" in why for why in wrong] == [True, True]


async def test_an_intermediate_alone_is_believed_and_a_root_needs_no_key_usage(issuing: Issued) -> None:
    async with listening(issuing.issue(HOST)) as port:
        assert await refusals(Address(HOST, port), issuing.pem) == []
        assert await refusals(Address(HOST, port), issuing.root.pem) == []
        assert len(await refusals(Address(HOST, port), issuing.root.authority("other").pem)) == 2


def test_the_authorities_of_the_system_are_used_by_the_same_rule(issuing: Issued) -> None:
    alice = issuing.issue()
    context = find_tls(None, alice.chain, alice.key)
    assert context is not None
    assert context.verify_flags == ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN
    with pytest.raises(ValueError, match=r"has no private key in PEM form, only: CERTIFICATE; name the key with --key"):
        find_tls(None, alice.chain)


async def test_a_client_whose_certificate_is_signed_with_sha_1_is_not_let_in(issuing):
    """With OpenSSL 3.0, the client refuses to load the certificate. With 3.6, the node refuses it, and logs why."""
    weak = issuing.issue(HOST, digest="sha1").files()
    with capture_logs() as logs:
        async with listening(issuing.issue(HOST)) as port:
            with pytest.raises((ValueError, ConnectionError)) as refused:
                await TrioConnection.open(
                    Address(HOST, port), hello="HELLO 1", tls=find_tls(weak.authorities, weak.certificate, weak.key)
                )
            await trio.testing.wait_all_tasks_blocked()
    assert "is signed with SHA-1" in f"{refused.value} {logs}"


@each_client
async def test_a_watch_fails_at_a_node_whose_certificate_is_not_trusted(issuing: Issued, client_of) -> None:
    async with listening(issuing.issue(HOST)) as port:
        client = client_of(f"{HOST}:{port}", ca=issuing.root.authority("other").pem, timeout=0.1)
        with pytest.raises(NotReachedError, match="certificate"):
            await trio.to_thread.run_sync(client.watch, bool)
