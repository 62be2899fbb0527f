"""`--log-level debug` shows each connection and each refusal at every port of real nodes, and no secret."""

import base64
import socket
from collections.abc import Iterator

import attrs
import pytest

from tests.http.nodes import PATIENT, Node, Nodes, until
from yakt.lab.bench.cluster import open_nodes
from yakt.lab.dev.cluster import serve_command
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.net.address import Address

pytest.importorskip("hypercorn")
pytestmark = [pytest.mark.slow, pytest.mark.processes]
SECRET = "hunter2"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    """Nodes 1 and 2 have the level debug, and node 3 has the default."""
    directory = tmp_path_factory.mktemp("debug-log")
    configs, _ = for_brokers(dev_configs(directory, nodes=3, base_port=0), 1)
    configs = [attrs.evolve(config, quorum=attrs.evolve(config.quorum, **PATIENT)) for config in configs]
    with open_nodes(
        configs, directory, lambda path: serve_command(path) + ([] if "3" in path.name else ["--log-level", "debug"])
    ) as children:
        try:
            children.run(children.cluster.wait_serving)
            found = Nodes([Node(config, children) for config in configs])
            if found.leader() is not found[0]:
                until(lambda: found[0].lines("QUORUM TRANSFER to=1") and found.leader() is found[0])
            yield found
        finally:
            children.cluster.kill_all()


def exchange(address: Address, data: bytes) -> str:
    """Send the data on a new connection, and read to its end. Returns the client's address."""
    with socket.create_connection((address.host, address.port), timeout=60) as client:
        name = str(Address(*client.getsockname()))
        client.sendall(data)
        client.shutdown(socket.SHUT_WR)
        while client.recv(65536):
            pass
    return name


def logged(node: Node, *parts: str) -> list[str]:
    lines = [line.removesuffix("\n") for line in node.log]
    return [line for line in lines if all(part in f"{line} " for part in ("[debug", *parts))]


@pytest.mark.parametrize("port", ["line", "http", "kafka", "peer"])
def test_a_connection_and_its_end_are_logged(nodes: Nodes, port: str) -> None:
    client = exchange(getattr(nodes[0].config, port).listen, b"")
    until(lambda: logged(nodes[0], "connection closed", f"client={client} ", f"port={port} "))
    assert len(logged(nodes[0], "connection opened", f"client={client} ", f"port={port} ")) == 1


def test_a_connection_to_another_node_is_logged(nodes: Nodes) -> None:
    until(lambda: logged(nodes[0], "connection opened", "to_node=2"))


def test_each_refused_line_is_logged_with_its_command_and_code(nodes: Nodes) -> None:
    lines = ["PING", SECRET, "STATUS", "TOPIC SHOW none", f"AUTH {SECRET} password={SECRET}", "TOPIC DELETE none"]
    client = exchange(nodes[1].config.line.listen, "".join(f"{line}\n" for line in lines).encode())
    until(lambda: logged(nodes[1], "connection closed", f"client={client} ", "port=line"))

    assert [line.partition(" code=")[2] for line in logged(nodes[1], "request refused", f"client={client} ")] == [
        "UNKNOWN_COMMAND port=line request=unknown",
        "UNKNOWN_TOPIC port=line request='TOPIC SHOW'",
        "UNAUTHENTICATED port=line request=AUTH",
        "UNKNOWN_TOPIC port=line request='TOPIC DELETE'",
    ]
    until(lambda: logged(nodes[0], f"client={client} code=UNKNOWN_TOPIC port=peer request='TOPIC DELETE'"))


def test_refused_http_requests_are_logged_by_their_routes(nodes: Nodes) -> None:
    node = nodes[0]
    node.get(f"/v1/watch?{SECRET}=1")
    node.get(f"/{SECRET}")
    node.lines("STATUS", "TOPIC SHOW none")
    until(lambda: logged(node, "code=BAD_ARGUMENT port=http request='GET /v1/watch'"))
    until(lambda: logged(node, "code=NOT_FOUND port=http request=unknown"))
    until(lambda: logged(node, "code=UNKNOWN_TOPIC port=http request='TOPIC SHOW'"))


def test_no_secret_is_logged_and_nothing_at_the_default_level(nodes: Nodes) -> None:
    lines = [
        f"SCRAM SET alice password={SECRET} iterations=1",
        f"SCRAM SET alice {SECRET}",
        f"TOPIC SHOW {SECRET}",  # Its refusal repeats the word.
        f"CONFIG SET broker/99 ssl.key.password={SECRET}",
        f"CONFIG SET topic/none retention.ms={SECRET}",
        f'AUTH alice password="{SECRET}',
        f"\x1b[2J{SECRET}",
    ]
    basic = base64.b64encode(f"alice:{SECRET}".encode()).decode()
    for node in nodes.all:
        node.lines(*lines)
        node.get("/status", headers={"authorization": f"Basic {basic}"})
        exchange(node.config.http.listen, f"{SECRET} /{SECRET} HTTP/1.0\r\n\r\n".encode())
        exchange(node.config.line.listen, "".join(f"{line}\n" for line in lines).encode())
        exchange(node.config.kafka.listen, f"AUTH alice password={SECRET}\n".encode())
        until(lambda node=node: any("the client sends text" in line for line in node.log))

    assert len(logged(nodes[1], "request refused")) >= 2 * len(lines)
    assert logged(nodes[2]) == []
    for node in nodes.all:
        assert [line for line in node.log if SECRET in line or basic in line or not line[:-1].isprintable()] == []
