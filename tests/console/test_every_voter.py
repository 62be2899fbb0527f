"""`health --voter` passes only if every named server is a ready voter."""

import json
import socketserver
import subprocess
import sys
import threading

import pytest

from tests.client.scripted_server import Script
from yakt.client import servers
from yakt.console import one_shot

READY = "OK ready=true reasons=[] tolerates=1\n"
BEHIND = 'OK ready=false reasons=["it lags"] tolerates=0 codes=["voter_behind"]\n'
DENIED = 'ERR UNAUTHENTICATED msg="log in"\n'


@pytest.fixture
def name_servers(monkeypatch):
    """Starts a server for each reply, and names them in the environment."""
    scripts = []

    def start(*replies):
        scripts.extend(Script([reply]) for reply in replies)
        addresses = [script.address for script in scripts]
        monkeypatch.setenv("YAKT_SERVER", ",".join(addresses))
        return addresses

    yield start
    for script in scripts:
        script.close()


@pytest.mark.parametrize(
    ("replies", "status"),
    [
        ([READY, READY], 0),
        ([READY, BEHIND, READY], 5),
        ([READY, ""], 3),
        (["", BEHIND], 3),
        ([READY, DENIED], 1),
        ([READY, "HTTP/1.1 400 Bad Request\r\n"], 3),
    ],
)
def test_the_worst_server_decides_the_status_and_the_only_line(name_servers, capfd, replies, status):
    name_servers(*replies)
    assert one_shot.run(["health", "--voter"]) == status
    [line] = capfd.readouterr().out.splitlines()
    assert ("ready=true" in line) == (status == 0)


def test_each_reason_names_the_servers_that_give_it(name_servers, capfd):
    _, second, third = name_servers(READY, BEHIND, BEHIND)
    one_shot.run(["HEALTH", "voter=true", "--json"])
    reply = json.loads(capfd.readouterr().out)
    assert reply["reasons"] == [f"{second}, {third}: it lags"]
    assert (reply["codes"], reply["tolerates"]) == (["voter_behind"], 0)


def test_the_option_overrides_the_environment_and_one_server_is_quoted_exactly(name_servers, capfd):
    _, second = name_servers(READY, BEHIND)
    assert one_shot.run(["health", "--voter", "--server", second]) == 5
    assert capfd.readouterr().out == BEHIND


def test_plain_health_asks_only_the_first_server(name_servers, capfd):
    name_servers(READY, BEHIND)
    assert one_shot.run(["health"]) == 0
    assert capfd.readouterr() == (READY, "")


def test_a_person_is_told_which_server_is_asked(name_servers, capfd, monkeypatch):
    first, _ = name_servers("OK node=1\n", "OK node=2\n")
    monkeypatch.setattr("yakt.console.printing.is_for_person", lambda: True)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    assert one_shot.run(["status"]) == 0
    assert f"asking only {first}" in capfd.readouterr().err


def test_the_default_ports_need_not_all_have_a_node(name_servers, monkeypatch):
    monkeypatch.setattr(servers, "DEFAULT_SERVERS", ",".join(name_servers(READY, "")))
    monkeypatch.delenv("YAKT_SERVER")
    assert one_shot.run(["health", "--voter"]) == 0


@pytest.mark.slow
def test_a_script_of_the_shell_asks_every_server_too(name_servers):
    name_servers(READY, BEHIND)
    shell = [sys.executable, "-m", "yakt.shell"]
    done = subprocess.run(shell, input="@a health --voter\n", capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout[:17]) == (5, "@a OK ready=false")


def test_a_refusal_by_all_servers_stays_a_refusal(name_servers, capfd):
    name_servers(DENIED, DENIED)
    assert one_shot.run(["health", "--voter"]) == 1
    assert "".join(capfd.readouterr()).startswith("ERR UNAUTHENTICATED")


def test_a_refusal_by_all_servers_is_printed_as_json_too(name_servers, capfd):
    name_servers(DENIED, DENIED)
    assert one_shot.run(["health", "--voter", "--json"]) == 1
    assert json.loads(capfd.readouterr().out) == {"_": "err", "code": "UNAUTHENTICATED", "msg": "log in"}


class NeedsLogin(socketserver.StreamRequestHandler):
    def handle(self):
        health = DENIED
        for line in filter(bytes.strip, self.rfile):  # A node does not answer an empty line.
            if line.startswith(b"AUTH alice"):
                health = READY
            self.wfile.write(health.encode() if b"HEALTH" in line else b"OK\n")


@pytest.mark.slow
def test_a_script_that_logs_in_with_a_line_is_logged_in_at_every_server():
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), NeedsLogin) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        port = server.server_address[1]
        shell = [sys.executable, "-m", "yakt.shell", "--server", f"127.0.0.1:{port},localhost:{port}"]
        script = "AUTH alice password=secret\nHEALTH voter=true\n"
        done = subprocess.run(shell, input=script, capture_output=True, text=True, check=False)
        server.shutdown()
    assert (done.returncode, done.stdout) == (0, f"OK\n{READY}")
