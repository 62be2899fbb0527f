"""Clients that many people use log in over real sockets, with TLS and without: kafka-python and librdkafka."""

import logging
import queue
import ssl
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from typing import Any, TypeAlias

import pytest
import trio

from tests.kafka.harness import Client, find_address, running_server
from tests.logs import capture_logs
from tests.node.cluster import CLUSTER_ID, parse
from tests.support.company import new_root
from tests.support.polling import until
from yakt.ids import NodeId
from yakt.image.access import AccessRules
from yakt.kafka import apis
from yakt.kafka.authorization import Authorizer
from yakt.kafka.dispatch import DispatcherSettings
from yakt.kafka.listener import KafkaLimits, serve
from yakt.kafka.messages.cluster import DescribeClusterRequest
from yakt.kafka.messages.connections import ApiVersionsRequest
from yakt.metadata.answers import Answer
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream
from yakt.node.interface import Traffic
from yakt.ops.certs import make_authority, make_certificates

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")  # in kafka-python

HOST = "127.0.0.1"
USER, PASSWORD = "alice", "corr=ct, h0rse"
HANGS_S = 60
LogIn: TypeAlias = Callable[[int, Path | None, str, str], str]


@pytest.fixture(scope="module")
def certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certs")
    make_authority(directory)
    make_certificates(directory, {1: [HOST]}, ["alice", "bob"], cluster_id=CLUSTER_ID)
    return directory


@asynccontextmanager
async def listening(certs: Path | None, *, has_sasl: bool = True) -> AsyncIterator[int]:
    """The port of a node that serves known users only. USER has PASSWORD, and may do everything; so may the holder of
    the certificate alice.pem."""
    credentials = None if certs is None else Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem")
    sockets = await trio.open_tcp_listeners(0, host=HOST)
    settings = DispatcherSettings(
        node_id=NodeId(1),
        cluster_id=CLUSTER_ID,
        find_address=find_address,
        authorizer=Authorizer(AccessRules(frozenset({f"User:{USER}", "User:CN=alice"})), is_required=True),
        has_sasl=has_sasl,
    )
    async with running_server() as server, trio.open_nursery() as nursery:
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
            line = f'SCRAM SET "{USER}" password="{PASSWORD}" mechanism={mechanism}'
            assert isinstance(await server.service.submit(parse(line)), Answer)
        nursery.start_soon(serve, server.service, sockets, settings, KafkaLimits(), Traffic(), credentials)
        yield int(sockets[0].socket.getsockname()[1])
        nursery.cancel_scope.cancel()


def with_librdkafka(port: int, certs: Path | None, mechanism: str, password: str) -> str:
    """Log in. Returns what the library says at the end: that the broker is up, or why not."""
    from confluent_kafka.admin import AdminClient

    said: queue.SimpleQueue[str] = queue.SimpleQueue()

    class Handler(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            said.put(record.getMessage())

    logger = logging.Logger("librdkafka", logging.DEBUG)  # noqa: LOG001  # of this client alone
    logger.addHandler(Handler())
    settings = {
        "bootstrap.servers": f"{HOST}:{port}",
        "security.protocol": "SASL_PLAINTEXT" if certs is None else "SASL_SSL",
        "sasl.mechanism": mechanism,
        "sasl.username": USER,
        "sasl.password": password,
        "debug": "broker",
    }
    if certs is not None:
        settings["ssl.ca.location"] = str(certs / "ca.pem")
    client = AdminClient(settings, logger=logger)
    until = time.monotonic() + HANGS_S
    while time.monotonic() < until:
        client.poll(0.05)  # hands over what was logged
        while not said.empty():
            text = said.get()
            if "-> UP" in text or "Authentication failed" in text:
                return text
    raise TimeoutError


def with_kafka_python(port: int, certs: Path | None, mechanism: str, password: str) -> str:
    """Log in, and ask what needs a permission. Returns the cluster's id, or why the login failed."""
    from kafka.errors import SaslAuthenticationFailedError
    from kafka.net import KafkaConnectionManager, NetworkSelector
    from kafka.protocol.admin.cluster import DescribeClusterRequest as Request

    selector = NetworkSelector()
    manager = KafkaConnectionManager(
        selector,
        bootstrap_servers=f"{HOST}:{port}",
        security_protocol="SASL_PLAINTEXT" if certs is None else "SASL_SSL",
        ssl_cafile=None if certs is None else str(certs / "ca.pem"),
        sasl_mechanism=mechanism,
        sasl_plain_username=USER,
        sasl_plain_password=password,
    )

    async def ask() -> Any:
        [node] = manager.cluster.bootstrap_brokers()
        connection = manager.get_connection(node.node_id)
        await connection
        return await connection.send_request(Request(endpoint_type=2, version=1))

    try:
        answer = manager.run(ask)
        assert answer.error_code == 0
        return str(answer.cluster_id)
    except SaslAuthenticationFailedError as exc:
        return str(exc)
    finally:
        manager.close()
        selector.close()


@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("mechanism", ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"])
@pytest.mark.parametrize(("log_in", "welcome"), [(with_librdkafka, "AUTH_REQ -> UP"), (with_kafka_python, CLUSTER_ID)])
@pytest.mark.slow
async def test_a_client_logs_in(certs: Path, log_in: LogIn, welcome: str, mechanism: str, has_tls: bool) -> None:
    async with listening(certs if has_tls else None) as port:
        for password, expected in ((PASSWORD, welcome), ("wrong", "Authentication failed")):
            found = await trio.to_thread.run_sync(log_in, port, certs if has_tls else None, mechanism, password)
            assert expected in found


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    ("name", "has_sasl", "error"), [("alice", False, 0), ("bob", False, 31), ("alice", True, None)]
)
async def test_a_certificate_says_who_a_client_is_unless_it_has_to_log_in(
    certs: Path, name: str, has_sasl: bool, error: int | None
) -> None:
    context = ssl.create_default_context(cafile=certs / "ca.pem")
    context.load_cert_chain(certs / f"{name}.pem", certs / f"{name}.key")
    async with listening(certs, has_sasl=has_sasl) as port:
        stream = TlsStream(await trio.open_tcp_stream(HOST, port), context, server_side=False, server_name=HOST)
        await stream.handshake()
        client = Client(stream)
        request = DescribeClusterRequest(endpoint_type=2)
        if error is None:
            with pytest.raises(EOFError):
                await client.ask(apis.DESCRIBE_CLUSTER, 1, request)
        else:
            assert (await client.ask(apis.DESCRIBE_CLUSTER, 1, request)).error_code == error
        await stream.aclose()


@pytest.mark.parametrize(
    ("client_auth", "has_sasl", "name", "is_served"),
    [
        ("required", False, "alice", True),
        ("required", False, "bob", False),
        ("required", True, "bob", True),  # The password names the user.
        ("requested", False, "bob", True),  # He would be served without his certificate too.
    ],
)
async def test_a_required_certificate_must_match_a_rule_even_without_acls(
    certs, client_auth, has_sasl, name, is_served
):
    credentials = Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem", "RULE:^CN=(alice)$/$1/")
    settings = DispatcherSettings(
        node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address, has_sasl=has_sasl, client_auth=client_auth
    )
    context = ssl.create_default_context(cafile=certs / "ca.pem")
    context.load_cert_chain(certs / f"{name}.pem", certs / f"{name}.key")
    [listener] = await trio.open_tcp_listeners(0, host=HOST)

    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(serve, server.service, [listener], settings, KafkaLimits(), Traffic(), credentials)
        plain = await trio.open_tcp_stream(*listener.socket.getsockname())
        stream = TlsStream(plain, context, server_side=False, server_name=HOST)
        await stream.handshake()
        with nullcontext() if is_served else pytest.raises((EOFError, trio.BrokenResourceError)):
            assert (await Client(stream).ask(apis.API_VERSIONS, 0, ApiVersionsRequest())).error_code == 0
        await stream.aclose()
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("presented", ["other CA", "self-signed", "none"])
async def test_the_log_says_why_java_presents_a_certificate_of_another_ca(certs, tmp_path, presented):
    credentials = Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem", "cn")
    settings = DispatcherSettings(
        node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address, client_auth="required"
    )
    context = ssl.create_default_context(cafile=certs / "ca.pem")
    if presented != "none":
        root = new_root(tmp_path)
        issued = root.issue("broker") if presented == "other CA" else root
        context.load_cert_chain(issued.pem, issued.key)
    [listener] = await trio.open_tcp_listeners(0, host=HOST)

    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(serve, server.service, [listener], settings, KafkaLimits(), Traffic(), credentials)
        plain = await trio.open_tcp_stream(*listener.socket.getsockname())
        with capture_logs() as logs:
            async with TlsStream(plain, context, server_side=False, server_name=HOST) as stream:
                await stream.handshake()
                await until(lambda: any("reason" in entry for entry in logs))
        nursery.cancel_scope.cancel()
    [refusal] = [entry for entry in logs if "reason" in entry]
    assert ("any key of its keystore" in refusal.get("hint", "")) == (presented != "none")
