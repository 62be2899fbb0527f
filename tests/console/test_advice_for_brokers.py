"""A command that reaches no node names `--bootstrap-server` or `--server` if, and only if, that option can help."""

import re
import socket
import threading
from functools import partialmethod

import pytest

from tests.support.loopback import refusing_address
from yakt import cli
from yakt.client.servers import find_servers
from yakt.console.connection_options import ConnectionOptions
from yakt.errors import NotReachedError
from yakt.shell.cluster import ShellConnection
from yakt.testing import KafkaCluster

OPTION = "--bootstrap-server"
FOR_BROKERS = ["check", "whatif each broker", "explain orders:0", "summary", "topic list", "quorum show"]
FOR_NODES = ["health", "status", "explain write", "topic list --at 1", "acl list", "topic create t"]


@pytest.fixture
def closed_port(monkeypatch):
    """An address that refuses connections, and stands in for the default servers."""
    with refusing_address() as closed:
        address = str(closed)
        monkeypatch.setattr("yakt.client.servers.DEFAULT_SERVERS", address)
        monkeypatch.delenv("YAKT_SERVER", raising=False)
        yield address


@pytest.fixture
def error_of(capsys, monkeypatch):
    monkeypatch.setattr("yakt.console.one_shot.PATIENCE_S", 0)
    monkeypatch.setattr(
        ConnectionOptions, "create_client", partialmethod(ConnectionOptions.create_client, timeout_s=0.05)
    )

    def run(command, status=3):
        assert cli.main(command.split()) == status
        return capsys.readouterr().err

    return run


@pytest.mark.parametrize("command", FOR_BROKERS + FOR_NODES)
def test_without_a_local_node_only_what_brokers_can_answer_names_the_option(closed_port, error_of, command):
    error = error_of(command)
    assert f"no server answers ({closed_port}: Connection refused)" in error
    assert (OPTION in error) == (command in FOR_BROKERS)


@pytest.mark.parametrize("command", ["roll {file} -- true {{id}}", "reassign plan {file} --balance"])
def test_the_subcommands_that_take_the_option_name_it(closed_port, error_of, tmp_path, command):
    assert OPTION in error_of(command.format(file=tmp_path / "file"))


@pytest.mark.parametrize(
    "command",
    ["health", "check", "snapshot save {file}", "roll {file} -- true {{id}}", "reassign plan {file} --balance"],
)
def test_a_command_names_the_option_for_other_nodes_only_after_the_default_addresses(
    closed_port, error_of, tmp_path, monkeypatch, command
):
    monkeypatch.setattr("yakt.ops.backup.download.PATIENCE_S", 0)
    monkeypatch.setattr("signal.signal", lambda *_: None)  # `snapshot save` would replace pytest's handler of SIGTERM.
    command = command.format(file=tmp_path / "file")
    assert error_of(command).count(" --server HOST:PORT") == 1
    with refusing_address() as named:
        monkeypatch.setenv("YAKT_SERVER", str(named))
        assert " --server" not in error_of(command)


async def test_the_shell_names_the_option_for_other_nodes_after_the_default_addresses(closed_port, nursery):
    shell = ShellConnection(find_servers(""), "kv", lambda _text, _line: None)
    with pytest.raises(NotReachedError, match=r"no server answers .* default addresses.* --server HOST:PORT"):
        await shell.connect(nursery)


def test_somebody_who_has_named_a_node_is_not_sent_to_brokers(closed_port, error_of, monkeypatch):
    assert OPTION not in error_of(f"check --server {closed_port}")
    monkeypatch.setenv("YAKT_SERVER", closed_port)
    assert OPTION not in error_of("check")


def test_a_local_node_that_hangs_is_not_taken_for_a_missing_one(closed_port, error_of, monkeypatch):
    monkeypatch.setattr("yakt.console.one_shot.SILENCE_S", 0.01)
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        servers = f"{closed_port},127.0.0.1:{hanging.getsockname()[1]}"
        monkeypatch.setattr("yakt.client.servers.DEFAULT_SERVERS", servers)
        monkeypatch.setattr("yakt.console.wrong_port.ANSWER_S", 0.01)
        assert OPTION not in error_of("check")


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("check --command-config client.properties", "--command-config needs --bootstrap-server; give"),
        (
            "check --bootstrap-servers kafka:9092",
            "check has no option --bootstrap-servers; give --bootstrap-server HOST",
        ),
        ("explain orders:0 --zookeeper zk:2181", "give --bootstrap-server HOST"),
    ],
)
def test_an_option_of_kafkas_tools_leads_to_the_right_one(error_of, command, words):
    assert words in error_of(command, status=2)


def test_a_port_that_answers_with_a_tls_alert_may_be_a_broker(error_of):
    def refuse_all():
        while True:
            try:
                connection, _ = listening.accept()
            except OSError:
                return
            with connection:
                connection.recv(4096)
                connection.sendall(bytes.fromhex("15030300020250"))

    with socket.create_server(("127.0.0.1", 0)) as listening:
        address = f"127.0.0.1:{listening.getsockname()[1]}"
        thread = threading.Thread(target=refuse_all)
        thread.start()
        try:
            error = error_of(f"check --server {address}")
        finally:
            listening.shutdown(socket.SHUT_RDWR)
            thread.join()
    assert re.search(f"if {address} is a Kafka broker, give {OPTION} {address} instead.*--command-config", error)


@pytest.mark.processes
@pytest.mark.slow
def test_a_broker_as_server_is_recognized_but_a_controllers_listener_is_not_advised(error_of, capsys):
    with KafkaCluster(1, topics=["orders"]) as cluster:
        broker = cluster.address(11)
        [advice] = re.findall(r"give (--.*) instead$", error_of(f"topic list --server {broker}"), re.MULTILINE)
        assert cli.main(["topic", "list", *advice.split()]) == 0
        assert "orders" in capsys.readouterr().out
        assert OPTION not in error_of(f"health --server {broker}")

        [row] = cluster.client.ask("CONTROLLER LIST").rows
        error = error_of(f"check --server {row.pairs['host']}:{row.pairs['port']}")
        assert ("is a Kafka port" in error, OPTION in error) == (True, False)
