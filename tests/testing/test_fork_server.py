"""The clusters of one run of pytest are forks of one server, and behave as new processes would."""

import os
import re
import resource
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.lab.broker.benchmark import children_of
from tests.support.polling import HANGS_S, eventually
from tests.testing.child_pytest import run_pytest
from yakt.testing import KafkaCluster, KafkaClusterError

pytestmark = [
    pytest.mark.processes,
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks"),
]


def status_of(pid, name):
    return re.search(rf"{name}:\s+(\S+)", Path(f"/proc/{pid}/status").read_text())[1]


def is_running(pid):
    try:
        return status_of(pid, "State") not in "ZX"
    except OSError:
        return False


def node_of(cluster):
    return int(re.search(r"node 1 is process (\d+)", cluster.logs(1000))[1])


def brokers_of(cluster):
    return int(status_of(node_of(cluster), "PPid"))


def server_of(cluster):
    return int(status_of(brokers_of(cluster), "PPid"))


@pytest.fixture
def server(monkeypatch):
    """The process id of the server that an earlier cluster has left."""
    monkeypatch.chdir("/")  # In the checkout, children get another command line, and so another server.
    with KafkaCluster(1) as cluster:
        pid = server_of(cluster)
    assert b"yakt.testing.fork_server" in Path(f"/proc/{pid}/cmdline").read_bytes()
    return pid


def test_threads_get_clusters_of_their_own_from_one_server(server):
    before = children_of(server)
    with ExitStack() as stack:
        with ThreadPoolExecutor() as threads:
            clusters = list(threads.map(stack.enter_context, [KafkaCluster(1) for _ in range(3)]))
        for cluster in clusters:
            cluster.create_topic("same-name")
            assert server_of(cluster) == server
        assert len(children_of(server)) == len(before) + 6
    assert children_of(server) == before
    assert status_of(server, "Threads") == "1"


@pytest.mark.before_release
def test_the_waiting_process_takes_at_most_60_mb(server):
    KafkaCluster(1).open().close()  # The server compiles for its second cluster.
    assert int(status_of(server, "VmRSS")) * 1024 <= 60e6


def test_a_cluster_has_the_variables_and_the_working_directory_of_its_test(server, tmp_path, monkeypatch):
    openssl = tmp_path / "openssl"
    openssl.write_text('#!/bin/sh\necho "$COLOR,$PYTEST_CURRENT_TEST,$YAKT_USER" > "${0%/*}/seen"; exit 1')
    openssl.chmod(0o700)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("COLOR", "grün")
    monkeypatch.setenv("YAKT_USER", "alice")
    monkeypatch.delenv("PYTEST_CURRENT_TEST")
    with pytest.raises(ValueError, match="certificates cannot be created"):
        KafkaCluster(1, security_protocol="SSL").open()
    assert (tmp_path / "seen").read_text() == "grün,,\n"
    with KafkaCluster(1) as cluster:
        assert server_of(cluster) == server
        assert Path(f"/proc/{node_of(cluster)}/cwd").readlink() == tmp_path


def test_a_cluster_survives_the_server_and_the_next_one_gets_a_new_server(server):
    with KafkaCluster(1) as first:
        brokers = brokers_of(first)
        node = node_of(first)
        os.kill(server, signal.SIGKILL)
        with KafkaCluster(1) as second:
            assert server_of(second) not in (server, os.getpid())
        first.create_topic("orders")
    assert not is_running(node)
    eventually(lambda: not is_running(brokers))  # A process closes its sockets just before it becomes a zombie.


def test_a_cluster_does_not_keep_the_descriptors_of_an_earlier_one(server):
    with KafkaCluster(1) as first, KafkaCluster(1) as second:
        [earlier_log, own_log] = [os.readlink(f"/proc/{brokers_of(cluster)}/fd/2") for cluster in (first, second)]
        files = eventually(
            lambda: list(map(os.readlink, Path(f"/proc/{brokers_of(second)}/fd").iterdir())), ignoring=OSError
        )
    assert own_log in files
    assert earlier_log not in files


def test_a_cluster_that_hangs_is_killed(server, monkeypatch):
    monkeypatch.setattr("yakt.testing.launch.END_S", 0.05)
    with KafkaCluster(1) as cluster:
        processes = [brokers_of(cluster), node_of(cluster)]
        os.kill(processes[0], signal.SIGSTOP)
    eventually(lambda: not any(map(is_running, processes)))


@pytest.mark.before_release
def test_a_server_that_hangs_fails_only_one_start(server):
    os.kill(server, signal.SIGSTOP)
    with pytest.raises(TimeoutError, match="the start of the cluster took more than"):
        KafkaCluster(1, timeout=0.1).open()
    with KafkaCluster(1) as cluster:
        assert server_of(cluster) != server


def test_a_cluster_has_the_umask_and_the_limits_of_its_test(server):
    with ExitStack() as undo:
        undo.callback(os.umask, os.umask(0o057))
        with KafkaCluster(1) as cluster:
            assert status_of(node_of(cluster), "Umask") == "0057"
        assert server not in children_of(os.getpid())

        soft, hard = resource.getrlimit(resource.RLIMIT_MSGQUEUE)
        undo.callback(resource.setrlimit, resource.RLIMIT_MSGQUEUE, (soft, hard))
        resource.setrlimit(resource.RLIMIT_MSGQUEUE, (123, hard))
        with KafkaCluster(1) as cluster:
            assert resource.prlimit(node_of(cluster), resource.RLIMIT_MSGQUEUE) == (123, hard)


def test_a_failed_import_is_reported_and_leaves_no_process(server, tmp_path, monkeypatch):
    (tmp_path / "trio.py").write_text("raise ImportError('a broken Trio')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    before = children_of(os.getpid())
    with pytest.raises(KafkaClusterError, match="a broken Trio"):
        KafkaCluster(1).open()
    assert children_of(os.getpid()) == before


FAILING = """
import os, signal

def fork(fork=os.fork):
    exec(os.environ["BEFORE_FORK"])
    return fork()

os.fork = fork
"""


def test_a_fork_that_fails_says_why(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(FAILING)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("BEFORE_FORK", "pass")
    KafkaCluster(1).open().close()
    for failure, reason in [
        ("signal.raise_signal(9)", r"ended by signal 9 \(Killed\)"),
        ("os._exit(7)", "exited with status 7"),
        ("1 / 0", "ZeroDivisionError"),
    ]:
        monkeypatch.setenv("BEFORE_FORK", failure)  # The server keeps its first value.
        with pytest.raises(KafkaClusterError, match=reason):
            KafkaCluster(1).open()


@pytest.mark.before_release
def test_a_server_that_cannot_fork_says_why_and_the_cluster_opens(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(FAILING)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("BEFORE_FORK", "if 'fork_server' in os.sys.argv[0]: raise OSError('no memory')")
    with KafkaCluster(1) as cluster:
        assert re.search("could not be forked.*no memory", cluster.logs(100))


DRAWING = """
import random, ssl, trio

def run(*arguments, run=trio.run):
    print("drawn", random.random(), trio._core._run._r.random(), ssl.RAND_bytes(8).hex(), flush=True)
    return run(*arguments)

ssl.RAND_bytes(8)
trio.run = run
"""


def test_forks_share_no_random_state(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(DRAWING)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with KafkaCluster(1) as first, KafkaCluster(1) as second:
        assert server_of(first) == server_of(second) != os.getpid()
        lines = re.findall(r"drawn (.*)", f"{first.logs(100)}\n{second.logs(100)}")
    assert len(set(" ".join(lines).split())) == 4 * 3


TWO_CLUSTERS = """
import os
from tests.testing.test_fork_server import KafkaCluster, server_of

def use_cluster():
    with KafkaCluster(1) as cluster:
        cluster.create_topic("orders")
        return server_of(cluster)
"""

UNDER_GEVENT = """
import gevent

def test_greenlets():
    for _ in range(2):
        greenlets = [gevent.spawn(use_cluster) for _ in range(2)]
        first, second = (greenlet.get() for greenlet in greenlets)
    assert first == second != os.getpid()
"""

UNDER_XDIST = """
def test_worker():
    assert use_cluster() == use_cluster() != os.getpid()
"""

AFTER_FORK = """
def test_fork(kafka_cluster):
    if (pid := os.fork()) == 0:
        try:
            os._exit(0 if use_cluster() == os.getpid() else 1)
        finally:
            os._exit(2)
    assert os.waitpid(pid, 0)[1] == 0
    assert use_cluster() == server_of(kafka_cluster)
    kafka_cluster.create_topic("orders")
"""


@pytest.mark.before_release
def test_greenlets_open_clusters_at_the_same_time(tmp_path):
    pytest.importorskip("gevent", reason="gevent is needed: .venv/bin/pip install gevent")
    # Trio, which the imported helpers need, cannot be imported after the patch.
    (tmp_path / "conftest.py").write_text("import trio, gevent.monkey\ngevent.monkey.patch_all(ssl=False)")
    (tmp_path / "test_it.py").write_text(TWO_CLUSTERS + UNDER_GEVENT)
    printed = run_pytest(tmp_path)
    assert "1 passed" in printed, printed


@pytest.mark.before_release
def test_each_worker_of_xdist_keeps_a_server(tmp_path):
    (tmp_path / "test_it.py").write_text(TWO_CLUSTERS + UNDER_XDIST)
    printed = run_pytest(tmp_path, "-p", "xdist", "-n", "2", "--dist=each")
    assert "2 passed" in printed, printed


@pytest.mark.before_release
def test_a_fork_of_the_tests_opens_clusters_and_leaves_those_of_its_parent_alone(tmp_path):
    (tmp_path / "test_it.py").write_text(TWO_CLUSTERS + AFTER_FORK)
    printed = run_pytest(tmp_path)
    assert "1 passed" in printed, printed


INTERRUPTED = """
import ctypes, os, signal, sys

def test_waits(kafka_cluster):
    signal.signal(signal.SIGINT, signal.default_int_handler)
    kafka_cluster.pause(1)
    if (pid := {fork}()) == 0:  # This process inherits all sockets of the tests, and outlives them.
        os.read(0, 1)
        os._exit(0)
    print(pid, file=sys.stderr, flush=True)
    os.read(0, 1)
"""


@pytest.mark.parametrize(
    ("number", "fork"),
    [
        pytest.param(signal.SIGINT, "os.fork", id="Ctrl-C"),
        pytest.param(signal.SIGKILL, "os.fork", id="SIGKILL"),
        pytest.param(signal.SIGKILL, "ctypes.PyDLL(None).fork", id="fork in C", marks=pytest.mark.before_release),
    ],
)
def test_no_process_outlives_pytest(tmp_path, number, fork):
    (tmp_path / "test_it.py").write_text(INTERRUPTED.format(fork=fork))
    with subprocess.Popen(
        [sys.executable, "-m", "pytest", "-s", "-Wignore", "-p", "yakt.testing.fixtures"],
        cwd=tmp_path,
        env={**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "TMPDIR": str(tmp_path)},
        stdin=subprocess.PIPE,
        stderr=subprocess.PIPE,
    ) as tests:
        own_fork = int(tests.stderr.readline())
        started = [pid for pid in children_of(tests.pid) if pid != own_fork]
        assert list(map(is_running, started)) == [True] * 3
        tests.send_signal(number)
        if number == signal.SIGINT:
            tests.wait(HANGS_S)
            assert not any(map(is_running, started))
        if fork != "os.fork":  # Otherwise, the cluster must end even while pytest is a zombie.
            tests.wait(HANGS_S)
        eventually(lambda: not any(map(is_running, started)))
        assert is_running(own_fork)
    assert list(tmp_path.glob("yakt*")) == []
