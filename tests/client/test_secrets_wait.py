"""A client without TLS sends no secret to a port that wants TLS. A relay records what a real node's port receives."""

import os
import select
import shutil
import socket
import socketserver
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress

import attrs
import pytest
import trio

from tests.server.tls_nodes import HANGS_S, HOST, with_tls
from yakt.client import BlockingClient, open_client
from yakt.client.login import Login
from yakt.client.plain_port import PlainPort
from yakt.client.trio_connection import TrioConnection
from yakt.errors import RefusedError, YaktError
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.lab.dev.own_command import yakt_command
from yakt.line.declarations import COMMANDS
from yakt.metadata.secret_text import may_hold_secret
from yakt.net.address import Address
from yakt.ops.certs import make_authority, make_certificates

SECRET = "hunter2"
needs_node = pytest.mark.slow


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """The configuration of a running node whose ports for clients want TLS."""
    if shutil.which("openssl") is None:
        pytest.skip("openssl is needed")
    directory = tmp_path_factory.mktemp("node")
    [config] = dev_configs(directory, nodes=1, base_port=0)
    make_authority(directory)
    make_certificates(directory, {1: [HOST]}, [], cluster_id=config.cluster.id)
    config = with_tls(attrs.evolve(config, http=None), directory)
    (directory / "node.toml").write_text(format_config(config))
    with subprocess.Popen(yakt_command("serve", directory / "node.toml"), stderr=subprocess.PIPE) as process:
        try:
            assert any(b" serving: " in line for line in process.stderr)
            yield config
        finally:
            process.terminate()


@contextmanager
def watched(target):
    """Yield the address of a relay to `target`. Then assert that clients have used it, but not for the secret."""
    sent = bytearray()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            client = self.request
            with socket.create_connection((target.host, target.port)) as server:
                sources = [client, server]
                # The client is read to its end, so that whatever it sends after the node has hung up is recorded too.
                while client in sources:
                    for source in select.select(sources, [], [])[0]:
                        data = b""
                        with suppress(OSError):
                            data = source.recv(65536)
                        other = server if source is client else client
                        if source is client:
                            sent.extend(data)
                        if not data:
                            sources.remove(source)
                        with suppress(OSError):
                            other.sendall(data) if data else other.shutdown(socket.SHUT_WR)

    with socketserver.ThreadingTCPServer((HOST, 0), Relay) as relay:
        threading.Thread(target=relay.serve_forever, args=(0.01,)).start()
        try:
            yield Address(*relay.server_address)
        finally:
            relay.shutdown()
    assert sent
    assert SECRET.encode() not in sent


def run(command, server, **more):
    environment = {**os.environ, "YAKT_SERVER": str(server), **more}
    done = subprocess.run(command, env=environment, input="STATUS\n", capture_output=True, text=True, timeout=HANGS_S)
    assert done.returncode != 0
    return done.stdout + done.stderr


@needs_node
@pytest.mark.parametrize(
    "words",
    [
        "topic list",
        "topic list --json",
        "ruok",
        "health --voter",
        "bench --server {server}",
        "snapshot save {directory}/backup",
    ],
)
def test_a_command_does_not_log_in(node, words, tmp_path):
    with watched(node.line.listen) as server:
        command = yakt_command(*words.format(directory=tmp_path, server=server).split())
        said = run(command, server, YAKT_USER="admin", YAKT_PASSWORD=SECRET)
    assert "TLS" in said


@needs_node
@pytest.mark.parametrize(
    "words",
    [
        f"scram set alice password={SECRET}",
        f"scram set alice password={SECRET} --json",
        f"auth alice password={SECRET}",
        f"config set broker/1 listener.name.a.ssl.key.password={SECRET}",
        f"config set broker/ plugin.credential={SECRET}",
    ],
)
def test_a_command_with_a_secret_is_not_sent_and_the_refusal_is_shown(node, words):
    with watched(node.line.listen) as server:
        said = run(yakt_command(*words.split()), server)
    assert "--ca FILE" in said


@needs_node
def test_the_shell_does_not_log_in(node):
    with watched(node.line.listen) as server:
        said = run([sys.executable, "-m", "yakt.shell"], server, YAKT_USER="admin", YAKT_PASSWORD=SECRET)
    assert "TLS" in said


@needs_node
def test_the_blocking_client_does_not_log_in(node):
    with (
        watched(node.line.listen) as server,
        pytest.raises(YaktError, match="TLS"),
        BlockingClient(str(server), user="admin", password=SECRET, timeout=1) as client,
    ):
        client.ask("STATUS")


@needs_node
def test_the_trio_client_does_not_log_in(node):
    async def ask(server):
        async with open_client(str(server), user="admin", password=SECRET, timeout=1) as client:
            with pytest.raises(YaktError, match="TLS"):
                await client.ask("STATUS")

    with watched(node.line.listen) as server:
        trio.run(ask, server)


@needs_node
def test_a_connection_without_a_hello_does_not_log_in(node):
    with watched(node.line.listen) as server, pytest.raises(RefusedError, match="TLS"):
        trio.run(lambda: TrioConnection.open(server, login=Login("admin", SECRET)))


@needs_node
def test_the_client_for_kafka_does_not_log_in(node, tmp_path):
    (settings := tmp_path / "client.properties").write_text(
        f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password={SECRET}\n"
    )
    with watched(node.kafka.listen) as server:
        run(yakt_command("topic", "list", f"--bootstrap-server={server}", f"--command-config={settings}"), "")


def test_every_option_that_is_declared_as_secret_waits():
    lines = [f"{spec.name} x {option.key}=y" for spec in COMMANDS for option in spec.options if option.secret]
    assert lines
    assert all(map(may_hold_secret, lines))
    keys = {option.key for spec in COMMANDS for option in spec.options if option.secret}
    assert all(may_hold_secret(f"MISTYPED x {key}=y") for key in keys)


@pytest.mark.parametrize(
    "line",
    [
        "@tag auth alice x",
        "SCRAM SET alice x",
        "@tag CONFIG SET broker/1 unknown=x",
        "CONFG SET broker/1 ssl.keystore.key=x",
        "CONFIG SET brokr/1 sasl.jaas.config x",
        "TOPIC CREATE t url=https://alice:x@example",
    ],
)
def test_a_garbled_line_with_a_secret_waits(line):
    assert PlainPort(has_tls=False).needs_probe(["HELLO 1", line])
    assert not PlainPort(has_tls=True).needs_probe([line])


@pytest.mark.parametrize("line", ["PING", "ruok", "HELLO 1 format=json", "TOPIC CREATE t partitions=3", "BROKER LIST"])
def test_other_lines_do_not_wait(line):
    assert not PlainPort(has_tls=False).needs_probe([line, ""])


@pytest.mark.parametrize(
    ("answer", "waits"),
    [
        (b"OK", False),
        (b'{"_":"ok"}', False),
        (b'ERR TLS_REQUIRED "this port speaks TLS only"', True),
        (b"HTTP/1.1 200 OK", True),
        (b"{", True),
        (b"\x15\x03\x03", True),
    ],
)
def test_only_an_ok_ends_the_wait(answer, waits):
    port = PlainPort(has_tls=False)
    port.note([answer])
    assert port.needs_probe([f"AUTH alice password={SECRET}"]) == waits
