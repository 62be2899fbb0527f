"""Real nodes with a company's certificates: each listener, and a node that joins with a certificate for its host."""

import re
import socket
import ssl
from contextlib import ExitStack
from pathlib import Path

import attrs
import pytest
import trio

from tests.support.bad_days import logged
from tests.support.cluster import HANGS_S, ask, leader_of, ok, steady
from tests.support.company import Issued, mount, new_root
from tests.support.voters import voter_configs
from yakt.client.tls import find_tls
from yakt.config.settings import Config, TlsConfig
from yakt.lab.dev.cluster import NodeProcess, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.net.address import Address
from yakt.net.node_certificate import Files

pytestmark = [pytest.mark.slow, pytest.mark.processes]

HOST = "127.0.0.1"
API_VERSIONS = bytes.fromhex("0000000a 0012 0000 00000001 ffff")
REQUESTS = {"line": b"PING\n", "http": b"GET /livez HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n", "kafka": API_VERSIONS}


def secured(config: Config, files: Files, *listeners: str) -> Config:
    changed = {name: attrs.evolve(config.listeners[name], tls=True) for name in ("peer", *listeners)}
    return attrs.evolve(config, tls=TlsConfig(*files), **changed)


def client_of(user: Issued, ca: Path) -> ssl.SSLContext:
    context = find_tls(ca, user.chain, user.key)
    assert context is not None
    return context


def connect(address: Address, context: ssl.SSLContext, session: ssl.SSLSession | None = None) -> ssl.SSLSocket:
    return context.wrap_socket(socket.create_connection(address, HANGS_S), server_hostname=HOST, session=session)


def exchange(connection: ssl.SSLSocket, request: bytes) -> bytes:
    connection.sendall(request)
    return connection.recv(1 << 16)


def is_served(connection: ssl.SSLSocket, listener: str) -> bool:
    try:
        answer = exchange(connection, REQUESTS[listener])
        while answer and listener == "http" and not answer.endswith(b"ok\n"):
            answer = connection.recv(1 << 16)
    except OSError:
        return False
    return bool(answer)


async def let_lead(node: NodeProcess) -> None:
    """A transfer is over when any other node leads: on a busy machine, the chosen one may lose its election."""
    while (await ok(node, f"QUORUM TRANSFER to={node.id} timeout=60000")).pairs["leader"] != node.id:
        pass


async def test_each_listener_resumes_no_session_and_drops_the_users_of_a_removed_authority(tmp_path: Path) -> None:
    ours, theirs = new_root(tmp_path), new_root(tmp_path, "former")
    own = ours.issue(HOST)
    staying, leaving = (client_of(root.authority("users").issue(), ours.pem) for root in (ours, theirs))
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = secured(config, mount(tmp_path / "secret", own.files(ours, theirs)), *REQUESTS)
    async with open_cluster([config], tmp_path, lambda line: None) as cluster:
        with trio.fail_after(HANGS_S), ExitStack() as stack:
            cluster.start(1)
            await cluster.wait_serving()
            older = client_of(ours.issue(), ours.pem)
            older.maximum_version = ssl.TLSVersion.TLSv1_2
            for name in REQUESTS:
                with connect(config.listeners[name].listen, older) as first:
                    assert is_served(first, name)
                    with connect(config.listeners[name].listen, older, first.session) as second:
                        assert not second.session_reused, name
                        assert is_served(second, name)

            contexts = (staying, leaving, find_tls(ours.pem))
            opened = {
                name: [stack.enter_context(connect(config.listeners[name].listen, one)) for one in contexts]
                for name in REQUESTS
            }
            for name, connections in opened.items():
                assert [is_served(one, name) for one in connections] == [True, True, True], name
            waiting = stack.enter_context(connect(config.line.listen, leaving))
            since = re.findall(rb"offset=([0-9]+)", exchange(waiting, b"TOPIC LIST\n"))[-1]
            waiting.sendall(b"FETCH since=%s wait=60000\nSCRAM SET back password=door\n" % since)

            mount(tmp_path / "secret", own.files(ours))
            await logged(cluster.node(1), "connections closed: their CA is no longer trusted")
            for name, connections in opened.items():
                assert [is_served(one, name) for one in connections] == [True, False, True], name
            # A change ends the wait of the FETCH. The command behind it must not follow.
            admin = opened["line"][0]
            for line in (b"CONFIG SET broker/ log.retention.ms=1\n", b"CONFIG SET broker/ log.retention.ms=2\n"):
                assert exchange(admin, line).startswith(b"OK")
            assert exchange(admin, b"SCRAM LIST\n").startswith(b"OK count=0")


async def test_a_listener_with_passwords_asks_for_no_certificate(tmp_path: Path) -> None:
    ours = new_root(tmp_path)
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = secured(config, ours.issue(HOST).files(), "line", "kafka")
    config = attrs.evolve(config, kafka=attrs.evolve(config.kafka, has_sasl=True))
    foreign, expired = (
        client_of(new_root(tmp_path, "other").issue(), ours.pem),
        client_of(ours.issue(days=-1), ours.pem),
    )
    async with open_cluster([config], tmp_path, lambda line: None) as cluster:
        with trio.fail_after(HANGS_S):
            cluster.start(1)
            await cluster.wait_serving()
            for name in ("kafka", "line"):
                for context in (foreign, expired):
                    with connect(config.listeners[name].listen, context) as connection:
                        assert is_served(connection, name) is (name == "kafka")
            await logged(cluster.node(1), "it is not signed by a trusted CA")
            await logged(cluster.node(1), "it has expired")


async def test_a_node_with_a_certificate_for_its_host_is_admitted_by_its_address(tmp_path: Path) -> None:
    """Node 3 is away meanwhile, and returns when the node that it has never heard of leads."""
    issuing = new_root(tmp_path).authority("issuing")
    files = issuing.issue(HOST).files(issuing)
    configs = [secured(steady(config), files) for config in voter_configs(tmp_path, voters=3, nodes=4)]
    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        with trio.fail_after(HANGS_S):
            for node in cluster.nodes:
                cluster.start(node)
            await cluster.wait_serving()
            new = cluster.node(4)
            for node in (1, 2, 3):
                await ok(cluster.node(node), "BROKER LIST timeout=60000")
            await let_lead(cluster.node(1))
            await logged(new, "no leader: ")
            told = new.log_path.read_text()
            assert f"QUORUM ADD id=4 address={new.config.peer.advertised}" in told
            assert "does not accept this node's certificate (CN=node, for 127.0.0.1)" in told
            assert "recover" not in told + str(await ask(new, "EXPLAIN write")) + str(await ask(new, "HEALTH"))
            await cluster.kill(3)

            follower = cluster.node(3 - (await leader_of(cluster, cluster.node(1))).id)
            for more in ("", "address=127.0.0.9:1", f"address={new.config.peer.advertised} check=true"):
                _, refusal = await ask(follower, f"QUORUM ADD id=4 timeout=1500 {more}")
                assert "its certificate CN=node is for 127.0.0.1, and not for node 4" in str(refusal)
            added = await ok(follower, f"QUORUM ADD id=4 address={new.config.peer.advertised} timeout=60000")
            assert added.pairs["voters"] == [1, 2, 3, 4]

            await let_lead(new)
            cluster.start(3)
            await cluster.wait_serving()
            assert await leader_of(cluster, cluster.node(3)) is new
