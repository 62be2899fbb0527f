"""Links with TLS: who is let in, who hears nothing, and the change-over of a cluster that has none."""

import ssl
import subprocess
from contextlib import suppress
from pathlib import Path

import attrs
import pytest
import trio
import trio.testing

from tests.logs import capture_logs
from tests.peer.nodes import ANSWER, ASK, Node, identity
from yakt.ids import NodeId
from yakt.net.certificates import name_problem
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream
from yakt.ops.certs import make_authority, make_certificates
from yakt.peer.connection import send_hello
from yakt.peer.dial import dial_tcp
from yakt.peer.messages import Identity
from yakt.peer.security import PeerSecurity

HANGS_S = 60
HOST = "127.0.0.1"


@pytest.fixture(scope="module")
def certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Certificates of nodes 1 to 3 of cluster c, of alice, and of a host alone, as node4. Below it, `other` has those
    of another authority."""
    directory = tmp_path_factory.mktemp("certs")
    for place in (directory, directory / "other"):
        make_authority(place)
        make_certificates(place, {node: [HOST] for node in (1, 2, 3)}, ["alice"], cluster_id="c")
    make_certificates(directory, {4: [HOST]}, [])
    expired = "openssl x509 -req -in request -copy_extensions copyall -CA ca.pem -CAkey ca.key -set_serial 5 -out {} {}"
    commands = [
        "openssl x509 -x509toreq -copy_extensions copyall -in node2.pem -signkey node2.key -out request",
        expired.format("expired.pem", "-days -1"),
        "openssl req -x509 -new -key node2.key -subj /CN=node2 -out selfsigned.pem",
        "cp node2.key expired.key",
        "cp node2.key selfsigned.key",
    ]
    for command in commands:
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    return directory


def security(certs: Path, node: int, *, is_optional: bool = False) -> PeerSecurity:
    credentials = Credentials(certs / f"node{node}.pem", certs / f"node{node}.key", certs / "ca.pem")
    return PeerSecurity(credentials, "c", {NodeId(1): HOST, NodeId(2): HOST}, is_optional=is_optional)


class AwaitedNode(Node):
    """A node whose events can be awaited: there is no clock to advance with real sockets."""

    async def heard(self, *event: object) -> None:
        """Return once this node has reported an event that begins so."""
        while event not in [one[: len(event)] for one in self.events]:
            self._turn = trio.Event()
            await self._turn.wait()

    def turn_ended(self) -> None:
        super().turn_ended()
        self._turn.set()

    _turn = trio.Event()


async def connect(
    nursery: trio.Nursery, one: PeerSecurity | None, two: PeerSecurity | None
) -> tuple[AwaitedNode, AwaitedNode]:
    """Nodes 1 and 2 on real sockets, as soon as each has reached the other."""
    listeners = {node: await trio.open_tcp_listeners(0, host=HOST) for node in (1, 2)}
    ports = {node: int(listener.socket.getsockname()[1]) for node, [listener] in listeners.items()}
    nodes = (
        AwaitedNode(identity(1), {2: dial_tcp(HOST, ports[2])}, one),
        AwaitedNode(identity(2), {1: dial_tcp(HOST, ports[1])}, two),
    )
    for node in nodes:
        nursery.start_soon(node.links.run, listeners[node.me.node_id])
    for node in nodes:
        await node.heard("link opened")
    return nodes


@pytest.mark.slow
@pytest.mark.parametrize(
    ("one", "two", "encrypted"),
    [
        ("required", "required", True),
        ("optional", "optional", True),
        ("optional", "required", True),
        ("none", "optional", False),
    ],
)
async def test_a_cluster_changes_over_node_by_node(certs: Path, one: str, two: str, encrypted: bool) -> None:
    """Each pair of nodes that meets on the way exchanges messages, encrypted where both can."""
    made = [
        None if how == "none" else security(certs, node, is_optional=how == "optional")
        for node, how in ((1, one), (2, two))
    ]
    with trio.fail_after(HANGS_S), capture_logs() as lines:
        async with trio.open_nursery() as nursery:
            first, second = await connect(nursery, *made)
            assert first.links.send(NodeId(2), ASK, 11)
            await second.heard("received", 1, ASK, 11)
            assert second.links.send(NodeId(1), ANSWER, 11)
            await first.heard("received", 2, ANSWER, 11)
            nursery.cancel_scope.cancel()
    assert ("peer reached without TLS" in [line["event"] for line in lines]) is not encrypted


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("", "it has no certificate"),
        ("expired", "its certificate is refused: it has expired"),
        ("selfsigned", "its certificate is refused: it is self-signed"),
        ("other/node2", "its certificate is refused: it is not signed by a trusted CA"),
        (
            "node3",
            "its certificate CN=node3 is for yakt://c/3, and not for node 2, which needs yakt://c/2 or 127.0.0.1",
        ),
        ("alice", "its certificate CN=alice is for no host, and not for node 2, which needs yakt://c/2 or 127.0.0.1"),
    ],
)
async def test_who_has_no_certificate_of_the_node_hears_nothing(certs: Path, name: str, reason: str) -> None:
    assert await refusal_of(certs, name, identity(2)) == reason


async def test_a_peer_needs_tls_1_3(certs: Path) -> None:
    reason = await refusal_of(certs, "node2", identity(2), ssl.TLSVersion.TLSv1_2)
    assert reason == "it supports none of the TLS versions that are allowed here"


async def test_the_certificate_of_any_host_makes_no_further_node(certs: Path) -> None:
    """Kafka's brokers and web servers have such certificates, perhaps of the same authority."""
    stranger = identity(4, peer=f"{HOST}:7104")
    reason = f"its certificate CN=node4 is for {HOST}, and not for node 4, which needs yakt://c/4"
    assert await refusal_of(certs, "node4", stranger) == reason


async def refusal_of(certs: Path, name: str, hello: Identity, newest: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> str:
    """Why node 1 refuses a node that sends this hello and has the certificate of this name. It must hear nothing."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.maximum_version = newest
    if name:
        context.load_cert_chain(certs / f"{name}.pem", certs / f"{name}.key")
    node = Node(identity(1), {}, security(certs, 1))
    [listener] = await trio.open_tcp_listeners(0, host=HOST)
    with trio.fail_after(HANGS_S), capture_logs() as lines:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.links.run, [listener])
            plain = await trio.open_tcp_stream(HOST, listener.socket.getsockname()[1])
            stream = TlsStream(plain, context, server_side=False)
            heard = b""
            async with stream:
                with suppress(trio.BrokenResourceError):
                    await stream.handshake()
                    await send_hello(stream, hello)
                    heard = await stream.receive_some()
            assert heard == b""
            await trio.testing.wait_all_tasks_blocked()
            nursery.cancel_scope.cancel()
    assert [line["event"] for line in lines] == ["peer connection refused"]
    assert node.events == []
    return str(lines[0]["reason"])


async def test_somebody_without_tls_hears_nothing(certs: Path) -> None:
    node = Node(identity(1), {}, security(certs, 1))
    [listener] = await trio.open_tcp_listeners(0, host=HOST)
    with trio.fail_after(HANGS_S), capture_logs():
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.links.run, [listener])
            heard = b""
            async with await trio.open_tcp_stream(HOST, listener.socket.getsockname()[1]) as stream:
                await send_hello(stream, identity(2))
                with suppress(trio.BrokenResourceError):
                    while data := await stream.receive_some():
                        heard += data
            nursery.cancel_scope.cancel()
    assert b"YAKt" not in heard, "an alert of TLS is all that comes"


def certificate(*names: tuple[str, str]) -> dict[str, object]:
    return {"subject": ((("commonName", "x"),),), "subjectAltName": names}


def test_a_certificate_speaks_for_one_node() -> None:
    def speaks(hosts: set[str], *names: tuple[str, str]) -> bool:
        return name_problem(certificate(*names), "c", NodeId(2), hosts) is None

    assert speaks({"host2"}, ("DNS", "HOST2"), ("DNS", "other"))
    assert speaks({"::1"}, ("IP Address", "0:0:0:0:0:0:0:1"))
    assert speaks(set(), ("URI", "yakt://c/2"))
    assert not speaks({"host2"}, ("URI", "yakt://c/3"), ("DNS", "host2")), "it says which node it is: another"
    assert not speaks({"host2"}, ("URI", "yakt://d/2"))
    assert not speaks({"host2"}, ("DNS", "host3"))
    assert not speaks({"host2"}, ("DNS", "*"))
    assert not speaks({""})


@pytest.mark.parametrize(
    ("name", "host", "own", "speaks"),
    [
        ("*.yakt.example", "n2.yakt.example", "*.yakt.example", True),
        ("*.Yakt.example", "N2.yakt.example.", "*.yakt.EXAMPLE", True),
        ("*.yakt.example", "n2.yakt.example", "n1.yakt.example", False),
        ("*.yakt.example", "n2.yakt.example", "*.other.example", False),
        ("*.yakt.example", "a.n2.yakt.example", "*.yakt.example", False),
        ("*.yakt.example", "yakt.example", "*.yakt.example", False),
        ("n*.yakt.example", "n2.yakt.example", "n*.yakt.example", False),
        ("*.*.example", "n2.yakt.example", "*.*.example", False),
        ("*.0.0.1", "127.0.0.1", "*.0.0.1", False),
        ("*.", "n2", "*.", False),
    ],
)
def test_a_wildcard_covers_one_label_for_a_node_that_has_it_too(name: str, host: str, own: str, speaks: bool) -> None:
    assert (name_problem(certificate(("DNS", name)), "c", NodeId(2), {host}, [own]) is None) is speaks


async def test_nodes_that_share_a_wildcard_certificate_reach_one_another(tmp_path: Path) -> None:
    make_authority(tmp_path)
    make_certificates(tmp_path, {1: ["*.yakt.example"]}, [])
    shared = attrs.evolve(security(tmp_path, 1), hosts={NodeId(node): f"n{node}.yakt.example" for node in (1, 2)})
    assert shared.credentials.dns_names == ["*.yakt.example"]
    with trio.fail_after(HANGS_S), capture_logs():
        async with trio.open_nursery() as nursery:
            await connect(nursery, shared, shared)
            nursery.cancel_scope.cancel()


async def test_a_voter_cannot_be_replaced_by_saying_that_it_has_moved(certs: Path) -> None:
    """Only the configuration and the log say where a node is."""
    links = attrs.evolve(security(certs, 1), hosts={NodeId(2): "host2"})
    assert links.hosts_of(NodeId(2), "") == {"host2"}
    assert links.hosts_of(NodeId(3), "host3:7103") == {"host3"}
    assert links.hosts_of(NodeId(4), "") == set()
