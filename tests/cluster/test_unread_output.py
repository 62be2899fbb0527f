"""Each server goes on when nobody reads its output, and ends on SIGTERM."""

import fcntl
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import termios
from contextlib import ExitStack, contextmanager

import attrs
import pytest

from tests.support.polling import HANGS_S, eventually
from tests.support.readers import fill, read_until
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.net.address import Address
from yakt.testing import KafkaCluster, launch

pytestmark = [pytest.mark.slow, pytest.mark.processes]

IMPATIENT = "import runpy, yakt.output_queue as queue; queue.EXIT_PATIENCE_S = 0.1\n"
RUN_YAKT = "runpy.run_module('yakt', run_name='__main__')"


@attrs.frozen
class Server:
    process: subprocess.Popen
    reader: object
    writing: int

    def read_until(self, awaited):
        return "\n".join(read_until(self.reader.fileno(), awaited))

    def stall_after_start(self):
        """Returns the address of the line protocol."""
        address = re.search(r"serving: line (\S+)", self.read_until(b" serving: "))[1]
        fill(self.writing)
        return Address.parse(address)

    def type(self, line):
        """Return when the server has read the line, which it does only after it has obeyed the previous one."""
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()
        eventually(lambda: fcntl.ioctl(self.process.stdin, termios.FIONREAD, bytes(4)) == bytes(4))

    def terminate(self):
        self.process.terminate()
        return self.process.wait(HANGS_S)


@contextmanager
def running(*words, is_full=False, program=IMPATIENT + RUN_YAKT):
    """Run `yakt` with one pipe for standard output and error."""
    reading, writing = os.pipe()
    with ExitStack() as stack:
        reader = stack.enter_context(open(reading, "rb", buffering=0))
        stack.callback(os.close, writing)
        if is_full:
            fill(writing)
        command = [sys.executable, "-c", program, *map(str, words)]
        process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=writing, stderr=writing))
        stack.callback(process.kill)
        yield Server(process, reader, writing)


def ask(address, line):
    with socket.create_connection((address.host, address.port), HANGS_S) as connection:
        connection.sendall(f"{line}\n".encode())
        connection.shutdown(socket.SHUT_WR)
        with connection.makefile() as reply:
            return reply.read()


def write_config(directory):
    [config] = dev_configs(directory, nodes=1, base_port=0)
    path = directory / "node1.toml"
    path.write_text(format_config(attrs.evolve(config, http=None)))
    return config, path


@pytest.fixture
def swarm_sockets(monkeypatch):
    """Below `tmp_path`, the path of a swarm's socket can be too long."""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        monkeypatch.setenv("XDG_RUNTIME_DIR", directory)
        yield


def test_serve_follow_open_and_swarm_go_on_with_a_full_pipe_and_end_on_sigterm(tmp_path, swarm_sockets):
    config, path = write_config(tmp_path)
    line = config.line.listen
    any_ports = ("--line", "127.0.0.1:0", "--http", "127.0.0.1:0")
    with running("serve", path, is_full=True) as node:
        eventually(lambda: ask(line, "BROKER LIST").startswith("OK"), ignoring=ConnectionRefusedError)
        node.process.send_signal(signal.SIGQUIT)

        with running("swarm", 1, "--topics=1", "--server", line, is_full=True) as swarm:
            eventually(lambda: "- topic" in ask(line, "TOPIC LIST"))
            assert swarm.terminate() == 0

        for words in (("follow", config.kafka.listen, *any_ports), ("open", config.node.data, *any_ports[:2])):
            with running(*words) as server:
                address = server.stall_after_start()
                server.process.send_signal(signal.SIGUSR1)  # The server logs that it ignores this signal.
                for _ in range(3):
                    assert ask(address, "STATUS").startswith("OK")
                assert server.terminate() == 0

        assert node.terminate() == 0


@pytest.mark.parametrize(
    ("error", "last_line"),
    [("YaktError('the cause')", "yakt: the cause"), ("TypeError('the cause')", "TypeError: the cause")],
)
def test_the_cause_of_an_exit_reaches_a_reader_that_continues_only_then(tmp_path, error, last_line):
    program = f"""
import os, runpy, yakt.output_queue as queue
from yakt.errors import YaktError
from yakt.server import node

async def fail(*_arguments, **_keys):
    for _ in range(1000):
        node.logger.info("an event")
    raise {error}

def announce_wait(descriptor):
    open({str(tmp_path / "waits")!r}, "w").close()
    return b""

node.run = fail
queue.QUEUE_SIZE_MAX = 10_000
queue.EXIT_PATIENCE_S = {HANGS_S}
queue._kernel_backlog = announce_wait
{RUN_YAKT}
"""
    with running("serve", write_config(tmp_path)[1], is_full=True, program=program) as node:
        eventually(lambda: (tmp_path / "waits").exists() or node.process.poll() is not None)
        assert node.process.poll() is None
        assert "dropped_lines=" in node.read_until(f"{last_line}\n".encode())
        assert node.process.wait(HANGS_S) == 1


def test_dev_goes_on_with_a_full_pipe_and_ends_on_sigterm(tmp_path):
    log = tmp_path / "node1.log"
    with running("dev", "--nodes=1", "--simulated=1", "--base-port=0", "--data", tmp_path, is_full=True) as dev:
        dev.type("help")
        dev.type("topic create typed")
        found = eventually(lambda: re.search(r"serving: line (\S+) ", log.read_text()), ignoring=FileNotFoundError)
        eventually(lambda: "name=typed" in ask(Address.parse(found[1]), "TOPIC LIST"))
        assert dev.terminate() == 0


def test_dev_ends_when_its_pipe_is_closed_even_if_no_further_line_follows():
    with running("dev", "--nodes=1", "--base-port=0") as dev:
        dev.read_until(b" leads, epoch ")
        fill(dev.writing)
        dev.type("help")
        dev.type("")
        dev.reader.close()
        assert dev.process.wait(HANGS_S) == -signal.SIGPIPE


def test_the_test_cluster_goes_on_with_a_full_pipe_and_ends_on_sigterm(monkeypatch):
    reading, writing = os.pipe()
    fill(writing)
    program = IMPATIENT + "runpy.run_module('yakt.testing.child', run_name='__main__')"
    started = []

    def start(self, _log, pipe):
        self._child = launch._spawn([sys.executable, "-c", program, self._directory], self._variables, writing, pipe)
        started.append(self._child)

    monkeypatch.setattr(launch.ClusterProcess, "start", start)
    with open(reading, "rb"), open(writing, "wb"), KafkaCluster(brokers=1) as cluster:
        cluster.clean_logs()  # The cluster logs each order before it answers.
        [process] = started
        process.terminate()
        assert process.wait(HANGS_S) == 0
