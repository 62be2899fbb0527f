"""OpenSSL verifies some certificates that Python cannot decode. Each place that reads one says so, and what to do."""

import ssl
from contextlib import closing, suppress

import pytest
import trio

from tests.kafka.harness import Client, find_address, running_server
from tests.kafka.live_quorum import registration
from tests.logs import capture_logs
from tests.node.cluster import CLUSTER_ID
from tests.peer.nodes import Node, identity
from tests.support.company import new_root
from tests.support.polling import until
from yakt.ids import NodeId
from yakt.kafka import apis
from yakt.kafka.client import ClientSettings, Connection, KafkaRefusalError
from yakt.kafka.dispatch import DispatcherSettings
from yakt.kafka.listener import KafkaLimits, serve
from yakt.net.address import Address
from yakt.net.credentials import Credentials, CredentialsError
from yakt.node.interface import Traffic
from yakt.peer.connection import send_hello
from yakt.peer.dial import dial_tcp
from yakt.peer.security import PeerSecurity

HOST = "127.0.0.1"
LATIN_1 = b"http://ca.example/M\xfcller.crl"
ADVICE = "percent-encoded"
FOLLOWING_THE_ADVICE = b"http://ca.example/M%C3%BCller.crl"


def with_url(issuer, url, extension=f"subjectAltName = IP:{HOST}"):
    for tag in (0x86, 0xA0, 0xA0, 0x30, 0x30):  # from the URI outwards, as in RFC 5280, section 4.2.1.13
        url = bytes([tag, len(url)]) + url
    return issuer._issue("odd", f"{extension}\ncrlDistributionPoints = DER:{url.hex()}", days=50)


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return new_root(tmp_path_factory.mktemp("company"))


@pytest.fixture(scope="module")
def odd_ca(root):
    return with_url(root, LATIN_1, "basicConstraints = critical, CA:TRUE")


@pytest.fixture(scope="module")
def issued(root, odd_ca):
    return {
        "own": with_url(root, LATIN_1),
        "of its CA": odd_ca.issue(HOST),
        "reissued": with_url(root, FOLLOWING_THE_ADVICE),
    }


@pytest.fixture(scope="module")
def credentials(issued):
    return Credentials(*issued["reissued"].files())


def context_of(certificate, purpose=ssl.Purpose.SERVER_AUTH):
    context = ssl.create_default_context(purpose, cafile=certificate.root.pem)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(certificate.chain, certificate.key)
    return context


@pytest.mark.parametrize("which", ["own", "of its CA", "reissued"])
async def test_a_broker_is_served_with_one_warning_however_often_it_connects(issued, credentials, which):
    listeners = await trio.open_tcp_listeners(0, host=HOST)
    settings = DispatcherSettings(node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address)
    context = context_of(issued[which])
    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(serve, server.service, listeners, settings, KafkaLimits(), Traffic(), credentials)
        with capture_logs() as lines:
            for _ in range(2):
                stream = await trio.open_ssl_over_tcp_stream(*listeners[0].socket.getsockname(), ssl_context=context)
                async with stream:
                    assert not (await Client(stream).ask(apis.BROKER_REGISTRATION, 4, registration(11))).error_code
        nursery.cancel_scope.cancel()

    warnings = [line for line in lines if "before its certificate expires" in line["event"]]
    assert [ADVICE in line["reason"] for line in warnings] == ([] if which == "reissued" else [True])


@pytest.mark.parametrize("which", ["own", "of its CA"])
async def test_a_client_says_that_it_does_not_know_when_the_certificate_expires(issued, which):
    ours, theirs = trio.socket.socketpair()
    server = trio.SSLStream(
        trio.SocketStream(theirs), context_of(issued[which], ssl.Purpose.CLIENT_AUTH), server_side=True
    )
    settings = ClientSettings(tls=context_of(issued["reissued"]))
    with theirs, closing(Connection(trio.SocketStream(ours), Address(HOST, 9092), settings)) as connection:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(server.do_handshake)
            nursery.start_soon(connection._stream.do_handshake)
        with pytest.raises(KafkaRefusalError, match=f"{HOST}:9092 .*{ADVICE}"):
            connection.certificate_validity()


def test_a_node_names_the_file_that_it_cannot_decode(root, odd_ca, issued):
    cases = [
        ("certificate", issued["own"].files()),
        ("certificate", issued["of its CA"].files()),
        ("authorities", issued["reissued"].files(root, odd_ca)),
    ]
    for part, files in cases:
        with pytest.raises(CredentialsError, match=ADVICE) as caught:
            files.read()
        assert caught.value.part == part
        assert str(getattr(files, part)) in str(caught.value)


@pytest.mark.parametrize("is_dialled", [False, True])
async def test_a_peer_is_refused_with_the_reason(issued, credentials, is_dialled):
    async def act_as_node_2():
        if is_dialled:
            context = context_of(issued["own"], ssl.Purpose.CLIENT_AUTH)
            stream = trio.SSLStream(await listener.accept(), context, server_side=True)
        else:
            address = own_listener.socket.getsockname()
            stream = await trio.open_ssl_over_tcp_stream(*address, ssl_context=context_of(issued["own"]))
        with suppress(trio.BrokenResourceError):
            async with stream:
                await send_hello(stream, identity(2))
                assert not await stream.receive_some()

    [listener] = await trio.open_tcp_listeners(0, host=HOST)
    port = listener.socket.getsockname()[1]
    [own_listener] = await trio.open_tcp_listeners(0, host=HOST)
    security = PeerSecurity(credentials, "c", {NodeId(2): HOST})
    node = Node(identity(1), {2: dial_tcp(HOST, port)} if is_dialled else {}, security)
    with listener.socket, capture_logs() as lines:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.links.run, [own_listener])
            await act_as_node_2()
            await until(lambda: lines)
            nursery.cancel_scope.cancel()
    assert ADVICE in lines[0]["reason"]
