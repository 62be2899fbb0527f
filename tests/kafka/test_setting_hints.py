"""When a client fails to connect, the hint in the node's log names the setting or the certificate that is at fault."""

import ssl
from contextlib import suppress

import pytest
import trio

from tests.kafka.harness import Client, find_address, running_server
from tests.logs import capture_logs
from tests.node.cluster import CLUSTER_ID
from tests.support.company import DAY_S, new_root
from tests.support.polling import until
from yakt.ids import NodeId
from yakt.kafka import apis, setting_hints
from yakt.kafka.dispatch import DispatcherSettings
from yakt.kafka.listener import KafkaLimits, serve
from yakt.kafka.messages.cluster import DescribeClusterRequest
from yakt.kafka.messages.connections import SaslAuthenticateRequest, SaslHandshakeRequest
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream
from yakt.node.interface import Traffic

HOST = "127.0.0.1"


async def hint_after(talk, credentials=None, **settings):
    """The hint that a node logs after `talk` has used a connection to it."""
    settings = DispatcherSettings(node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address, **settings)
    [listener] = await trio.open_tcp_listeners(0, host=HOST)
    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(serve, server.service, [listener], settings, KafkaLimits(), Traffic(), credentials)
        with capture_logs() as logs:
            async with await trio.open_tcp_stream(*listener.socket.getsockname()) as stream:
                with suppress(trio.BrokenResourceError, EOFError):
                    await talk(stream)
            await until(lambda: any(log["event"].startswith("Kafka client") for log in logs))
        nursery.cancel_scope.cancel()
    [refusal] = [log for log in logs if log["event"].startswith("Kafka client")]
    return refusal.get("hint")


def trusting(root):
    async def talk(plain):
        context = ssl.create_default_context(cafile=root.pem)
        async with TlsStream(plain, context, server_side=False, server_name=HOST) as stream:
            await stream.handshake()
            await stream.receive_some()

    return talk


async def like_java(stream):
    """Answer the node's certificate with the alert certificate_unknown, which does not say what is wrong with it."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # so that the alert is not encrypted
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(incoming, outgoing, server_hostname=HOST).do_handshake()
    await stream.send_all(outgoing.read())
    await stream.receive_some()
    await stream.send_all(bytes.fromhex("1503030002022e"))
    while await stream.receive_some():
        pass


async def ask_without_login(stream):
    await Client(stream).ask(apis.DESCRIBE_CLUSTER, 1, DescribeClusterRequest())


def logging_in(mechanism, token=None):
    async def talk(stream):
        client = Client(stream)
        await client.ask(apis.SASL_HANDSHAKE, 1, SaslHandshakeRequest(mechanism))
        if token is not None:
            await client.ask(apis.SASL_AUTHENTICATE, 2, SaslAuthenticateRequest(token))

    return talk


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    return new_root(tmp_path_factory.mktemp("root"))


@pytest.mark.parametrize(
    ("period", "words"),
    [({"days": -1}, "the certificate of this node has expired"), ({"begins_in_s": DAY_S}, "is not valid before")],
)
async def test_a_node_whose_certificate_is_not_valid_does_not_blame_the_truststore(root, period, words):
    credentials = Credentials(*root.issue(HOST, **period).files())
    hint = await hint_after(like_java, credentials)
    assert words in hint
    assert "truststore" not in hint


async def test_a_certificate_that_merely_expires_soon_is_not_blamed(root):
    credentials = Credentials(*root.issue(HOST, days=5).files())
    assert "expires at" in credentials.trouble()
    assert await hint_after(like_java, credentials) == setting_hints.TRUSTSTORE


async def test_each_failed_handshake_names_its_setting(root, tmp_path):
    credentials = Credentials(*root.issue(HOST).files())
    assert await hint_after(trusting(new_root(tmp_path)), credentials) == setting_hints.TRUSTSTORE
    assert await hint_after(trusting(root), credentials, client_auth="required") == setting_hints.KEYSTORE
    assert await hint_after(ask_without_login, credentials) == setting_hints.PROTOCOL


@pytest.mark.parametrize(
    ("talk", "hint"),
    [
        pytest.param(ask_without_login, setting_hints.PROTOCOL, id="no login"),
        pytest.param(logging_in("OAUTHBEARER"), setting_hints.LOGIN, id="other mechanism"),
        pytest.param(logging_in("PLAIN", b"\0nobody\0secret"), setting_hints.LOGIN, id="unknown user"),
        pytest.param(logging_in("PLAIN", b"nonsense"), setting_hints.LOGIN, id="invalid token"),
    ],
)
async def test_each_failed_login_names_its_setting(talk, hint):
    assert await hint_after(talk, has_sasl=True) == hint
