"""Clients that connect as soon as a port of `yakt dev --simulated` accepts, and the manual's script for CI."""

import fcntl
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire, connect_early, free_ports
from tests.support.manual import scripts
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow]

PIPE_SIZE = 4096
FILLERS = [f"--topic={'x' * 240}{number}" for number in range(20)]
"""The lines about these topics do not fit into the pipe. So the topics after them wait until the test reads."""
needs_small_pipes = pytest.mark.skipif(not hasattr(fcntl, "F_SETPIPE_SZ"), reason="only Linux can shrink a pipe")


@contextmanager
def stalled_dev(*flags):
    """Yields a `yakt dev` that cannot create the topics of `flags` before somebody reads its output."""
    command = yakt_command("dev", "--nodes=1", "--base-port=0", *FILLERS, *flags)
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, **pipes, text=True, pipesize=PIPE_SIZE) as process:
        try:
            yield process
        finally:
            process.terminate()
            process.stdout.read()


def read_until_ready(process):
    assert any(line.startswith("Kafka clients") for line in process.stdout)


def seen_by(wire, topic):
    """The number of brokers, and the in-sync replicas of each partition, in a response that may create the topic."""
    with wire:
        response = wire.metadata(topic, creates=True)
    return len(response.brokers), [len(one.isr_nodes) for one in response.topics[0].partitions]


def as_user(wire, certs, user):
    context = ssl.create_default_context(cafile=certs / "ca.pem")
    context.load_cert_chain(certs / f"{user}.pem", certs / f"{user}.key")
    wire.start_tls(context)
    return wire


@needs_small_pipes
def test_the_first_response_has_all_brokers_and_topics_at_each_listener_and_after_a_secure_restart(tmp_path):
    if shutil.which("openssl") is None:
        pytest.skip("openssl is not installed")
    port, certs = free_ports(6), tmp_path / "certs"
    flags = "--simulated=3", f"--broker-port={port}", f"--data={tmp_path}"
    with ThreadPoolExecutor() as threads:
        with stalled_dev(*flags, "--topic=orders:6", "--advertise=localhost") as dev:
            seen = [threads.submit(seen_by, connect_early(port + offset), "orders") for offset in (0, 5)]
            read_until_ready(dev)
            assert [one.result() for one in seen] == [(3, [3] * 6)] * 2

        with stalled_dev(*flags, "--topic=new:4", "--secure", "--security-protocol=SSL") as dev:
            alice, admin = connect_early(port), connect_early(port + 2)
            assert (certs / "admin.ssl.properties").exists()
            kept = threads.submit(lambda: seen_by(as_user(alice, certs, "alice"), "orders"))
            new = threads.submit(lambda: seen_by(as_user(admin, certs, "admin"), "new"))
            read_until_ready(dev)
            assert (kept.result(), new.result()) == ((3, [3] * 6), (3, [3] * 4))


@needs_small_pipes
def test_a_waiting_client_gets_no_response_and_does_not_delay_the_exit_if_a_topic_is_refused():
    port = free_ports(1)
    flags = "--simulated=1", f"--broker-port={port}", "--topic=a.b", "--topic=a_b", "--topic=orders:6"
    with ThreadPoolExecutor() as threads, stalled_dev(*flags) as dev, connect_early(port) as wire:
        response = threads.submit(wire.metadata, "orders", creates=True)
        printed = threads.submit(dev.stdout.read)
        assert dev.wait(WAIT_S) == 1
        assert "--topic a_b: the topic cannot be created" in printed.result()
        assert response.result() is None


def run_recipe(directory, port, tests, *, yakt=None, seconds=60, shell=("sh",), start=None):
    """Run the manual's script with another port, and with these tests. `start` replaces its line `yakt dev`."""
    [script] = scripts("testing.md", "A script for CI")
    if start:
        script = re.sub(r"(?m)^yakt dev .*\n", start, script)
    for old, new in (("go test ./...", tests), ("9092", str(port)), ("-ge 60", f"-ge {seconds}")):
        assert old in script
        script = script.replace(old, new)
    program = directory / "yakt"
    program.write_text(f"#!/bin/sh\necho $$ > pid\nexec {yakt or shlex.join(yakt_command()) + ' $*'}\n")
    program.chmod(0o755)
    (directory / "yakt.log").write_text("Kafka clients connect to the cluster of an earlier run\n")
    environment = {**os.environ, "PATH": f"{directory}:{os.environ['PATH']}"}
    done = subprocess.run(
        [*shell, "-c", script],
        cwd=directory,
        env=environment,
        capture_output=True,
        text=True,
        timeout=WAIT_S,
        check=False,
    )
    with pytest.raises(ProcessLookupError):
        os.kill(int((directory / "pid").read_text()), 0)
    return done


@pytest.mark.parametrize(("shell", "status"), [(("sh",), 0), (("sh", "-e"), 7)])
def test_the_script_for_ci_runs_the_tests_on_a_ready_cluster_stops_it_and_keeps_their_status(tmp_path, shell, status):
    port = free_ports(3)
    tests = f"yakt_tests() {{ {shlex.join(yakt_command())} topic show orders --json "
    tests += f"--bootstrap-server 127.0.0.1:{port}; return {status}; }}; yakt_tests"
    done = run_recipe(tmp_path, port, tests, shell=shell)
    assert (done.returncode, done.stdout.count('"leader":')) == (status, 6), done


@pytest.mark.before_release
@pytest.mark.skipif(shutil.which("go") is None, reason="Go is needed")
def test_a_test_in_go_kills_and_starts_a_broker_of_the_script_for_ci(tmp_path):
    port = free_ports(3)
    [start] = scripts("testing.md", "Kill a broker from a test")
    [source] = scripts("testing.md", "Kill a broker from a test", "go")
    (tmp_path / "orders_test.go").write_text(source.replace("9093", str(port + 1)))
    subprocess.run(["go", "test", "-c", "-o", "orders.test", "orders_test.go"], cwd=tmp_path, check=True)

    done = run_recipe(tmp_path, port, "./orders.test -test.v", start=start)
    assert (done.returncode, "PASS: TestWithoutBroker12" in done.stdout) == (0, True), done


def test_the_request_after_the_manuals_wait_gets_the_injected_error(tmp_path):
    port = free_ports(3)
    [start] = scripts("testing.md", "Kill a broker from a test")
    [inject] = scripts("testing.md", "Wait until a command has taken effect")
    # The test's commands reach `yakt dev` late, so a script that does not wait is always too early.
    tests = 'mkfifo late.in; exec 4<> late.in; DEV_INPUT="$PWD/late.in"\n'
    tests += '(exec 4>&- 2>&-; while read -r line; do sleep 0.2; echo "$line"; done) < late.in >&3 &\n'
    tests += f"{inject}echo > injected; read -r _ < go.on\n" * 2
    os.mkfifo(tmp_path / "go.on")
    os.mkfifo(tmp_path / "injected")
    codes = []

    def produce_after_each_command():
        for _ in range(2):
            (tmp_path / "injected").read_text()
            with Wire(f"127.0.0.1:{port}") as wire:
                codes.append(wire.produce("orders", encoded(b"a"))[0])
            (tmp_path / "go.on").write_text("\n")

    producer = threading.Thread(target=produce_after_each_command, daemon=True)
    producer.start()
    done = run_recipe(tmp_path, port, tests, start=start, shell=("sh", "-e"))
    assert done.returncode == 0, done
    producer.join(WAIT_S)
    assert codes == [ErrorCode.POLICY_VIOLATION] * 2


def test_the_script_for_ci_runs_no_tests_against_another_program_on_its_port(tmp_path):
    port = free_ports(3)
    with socket.create_server(("127.0.0.1", port)):
        done = run_recipe(tmp_path, port, "echo tested", seconds=10 * int(WAIT_S))
    assert (done.returncode, "tested" in done.stdout) == (1, False)
    assert f"cannot listen on port {port}" in done.stdout


def test_the_script_for_ci_gives_up_on_a_start_that_hangs(tmp_path):
    done = run_recipe(tmp_path, 1, "echo tested", yakt="sleep 1000", seconds=1)
    assert (done.returncode, done.stdout) == (1, "")
