"""What works on Windows and what refuses there, under the imitation in like_windows/. The servers run without it."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pexpect
import pytest

from tests.support.login_servers import SECRET, keytool, make_stores
from yakt.cli import ON_WINDOWS, SUBCOMMANDS
from yakt.testing import KafkaCluster

ROOT = Path(__file__).parents[2]
HANGS_S = 120
pytestmark = [pytest.mark.slow, pytest.mark.processes]


def variables():
    """The terminals of Windows do not set TERM."""
    unset = ("TERM", "TERM_PROGRAM", "WT_SESSION", "PYTHONIOENCODING")
    found = {name: value for name, value in os.environ.items() if name not in unset}
    return found | {"PYTHONPATH": os.pathsep.join([str(Path(__file__).with_name("like_windows")), str(ROOT)])}


def python(*arguments, status=0, **options):
    command = [sys.executable, *map(str, arguments)]
    done = subprocess.run(command, env=variables(), capture_output=True, encoding="utf-8", timeout=HANGS_S, **options)
    assert done.returncode == status, done.stdout + done.stderr
    return done


def yakt_commands(*lines):
    """Run several commands in one process, and return their exit statuses and their standard error."""
    program = "import sys, shlex; from yakt.cli import main; print([main(shlex.split(one)) for one in sys.argv[1:]])"
    done = python("-c", program, *lines)
    return json.loads(done.stdout.splitlines()[-1]), done.stderr


def at_terminal(*words):
    return pexpect.spawn(sys.executable, ["-m", "yakt", *words], env=variables(), encoding="utf-8", timeout=HANGS_S)


@pytest.fixture(scope="module")
def cluster():
    with KafkaCluster(topics=["orders"], security_protocol=["PLAINTEXT", "SASL_SSL"]) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """The address of a node's line port."""
    directory = tmp_path_factory.mktemp("node")
    command = ["-m", "yakt", "dev", "--nodes", "1", "--simulated", "1", "--topic", "orders", "--base-port", "0"]
    with pexpect.spawn(sys.executable, command, cwd=directory, encoding="utf-8", timeout=HANGS_S) as dev:
        dev.expect(r"nc 127\.0\.0\.1 (\d+)\D")
        port = dev.match[1]
        dev.expect("Kafka clients connect")
        yield f"127.0.0.1:{port}"
        dev.sendintr()
        dev.expect(pexpect.EOF)


@pytest.mark.parametrize(
    ("module", "error"), [("storage.lock", "No module named 'fcntl'"), ("terminal", "no attribute 'SIGHUP'")]
)
def test_the_imitation_hides_what_windows_lacks(module, error):
    assert error in python("-c", f"import yakt.{module}", status=1).stderr


CLIENTS = """
import sys
from contextlib import aclosing
import trio
from yakt.client import BlockingClient, open_client

with BlockingClient(sys.argv[1]) as client:
    before = client.ask("SUMMARY").value("offset", int)
    client.ask("TOPIC CREATE", "blocking")  # on the connection that has been idle
    print(next(iter(client.watch(since=before, kind="topic"))).value("name", str))

async def main():
    async with open_client(sys.argv[1]) as client:
        before = (await client.ask("SUMMARY")).value("offset", int)
        await client.ask("TOPIC CREATE", "trio")
        async with aclosing(client.watch(since=before, kind="topic")) as events:
            print((await anext(events)).value("name", str))

trio.run(main)
"""


def test_both_clients_read_write_and_watch(server):
    assert python("-c", CLIENTS, server).stdout.split() == ["blocking", "trio"]


def test_the_prompt_answers(server, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with at_terminal("shell", "--server", server) as shell:
        shell.expect("yakt node 1>")
        shell.sendline("topic list")
        shell.expect("orders")
        shell.sendline("quit")
        shell.expect(pexpect.EOF)
    assert shell.exitstatus == 0


def test_a_pipe_gets_utf_8(server):
    script = "QUOTA SET user=Zoë producer_byte_rate=1000\nQUOTA LIST\n"
    assert "Zoë" in python("-m", "yakt.shell", "--json", "--server", server, input=script).stdout


def test_a_terminal_gets_tables(server, cluster):
    for connection in (["--server", server], ["--bootstrap-server", cluster.bootstrap_servers]):
        with at_terminal("topic", "list", *connection) as command:
            shown = command.read()
        assert "orders" in shown
        assert "name=" not in shown
        assert "\x1b" not in shown
        assert "name=orders" in python("-m", "yakt", "topic", "list", *connection).stdout


def test_the_reading_tools_ask_nodes_and_secured_brokers(server, cluster, tmp_path):
    settings = cluster.client_config("java", security_protocol="SASL_SSL")
    path = tmp_path / "client.properties"
    path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    brokers = f"--bootstrap-server {settings['bootstrap.servers']} --command-config {path}"

    questions = ("summary", "explain orders:0", "whatif down --brokers 11", "check")
    statuses, errors = yakt_commands(*(f"{question} {brokers}" for question in questions))
    assert statuses == [0, 0, 0, 5], errors
    questions = ("health", "explain orders:0", "history topic/orders", "snapshot list", "log from=0")
    statuses, errors = yakt_commands(*(f"{question} --server {server}" for question in questions))
    assert statuses == [0] * len(questions), errors


def test_the_other_subcommands_for_windows_work(server, tmp_path):
    config = tmp_path / "node.toml"
    config.write_text((ROOT / "conf/node1.toml").read_text().replace("127.0.0.1:7201", server))
    statuses, errors = yakt_commands(f"probe {config}", "completion bash --line 'yakt roll --'", "sim --seed 1")
    assert statuses == [0, 0, 0], errors


def test_the_rest_refuses_in_one_line_that_points_to_wsl():
    names = [name for name in SUBCOMMANDS if name not in ON_WINDOWS]
    statuses, errors = yakt_commands(*names)
    assert set(statuses) == {1}
    for name, line in zip(names, errors.splitlines(), strict=True):
        assert line.startswith(f"yakt {name} does not run on Windows: use it in WSL")


@pytest.mark.parametrize("script", ["tools/_setup.py", "yakt/install/__main__.py"])
def test_the_installers_refuse_in_one_line(script):
    program = "import runpy, sys; sys.platform = 'win32'; sys.modules['fcntl'] = None; "
    preloaded = "import argparse, shutil, subprocess, tempfile, zipfile; "  # These must still see this system.
    (line,) = python(
        "-c", f"{preloaded}{program}runpy.run_path({script!r}, run_name='__main__')", cwd=ROOT, status=1
    ).stderr.splitlines()
    assert "run on Windows" in line


def test_the_fixture_refuses_and_other_tests_run(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_it.py").write_text("def test_plain(): pass\ndef test_kafka(kafka_cluster): pass\n")
    printed = python("-m", "pytest", "-q", "-p", "yakt.testing.fixtures", cwd=tmp_path, status=1).stdout
    assert "1 passed, 1 error" in printed
    assert "does not run on Windows: use it in WSL" in printed


def test_a_closed_pipe_ends_a_command_silently():
    """A write to such a pipe fails with EINVAL on Windows."""
    program = (
        "import errno, io, sys; from yakt.cli import main\n"
        "class Closed(io.StringIO):\n"
        "    def write(self, text): raise OSError(errno.EINVAL, 'Invalid argument')\n"
        "sys.stdout = Closed(); sys.exit(main(['--help']))"
    )
    assert python("-c", program, status=1).stderr == ""


def test_ctrl_c_does_not_give_the_status_of_a_write_that_was_not_applied():
    program = "import signal, sys, yakt.cli; sys.exit(yakt.cli._guard(lambda: signal.raise_signal(signal.SIGINT)))"
    assert python("-c", program, status=130).stderr == ""


def test_key_stores_are_read_and_the_advice_converts_a_jks_store(certs, tmp_path):
    make_stores(tmp_path, certs)
    (tmp_path / "alice.pem").write_text((certs / "alice.key").read_text() + (certs / "alice.pem").read_text())
    program = (
        "import sys; from yakt.ops.command_config.key_stores import tls_context\n"
        f"common = {{'ssl.truststore.location': 'trust.jks', 'ssl.keystore.password': {SECRET!r}}}\n"
        "for name in sys.argv[1:]: tls_context(common | {'ssl.keystore.location': name})"
    )

    refusal = python("-c", program, "alice.jks", cwd=tmp_path, status=1).stderr.splitlines()[-1]
    advice = refusal.partition("name the new file: keytool ")[2]
    keytool(tmp_path, advice.replace("KEY_PASSWORD", "hunter2key").replace("NEW_STORE_PASSWORD", SECRET))
    assert python("-c", program, "alice.converted.p12", "alice.pem", cwd=tmp_path).stderr == ""
