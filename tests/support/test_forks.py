"""A forked node is as good as a new process for what tests do with it."""

import os
import signal
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.cluster import ok, real_cluster
from tests.support.forks import Fork, ForkServers
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.lab.dev.own_command import yakt_command

pytestmark = [
    pytest.mark.processes,
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="nodes are forked only on Linux"),
]


@pytest.fixture
def servers():
    with closing(ForkServers()) as servers:
        servers.is_enabled = True
        yield servers


def server_of(node):
    return Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()[1]


async def test_neither_two_nodes_nor_two_lives_of_one_share_the_hash_seed_of_a_server(tmp_path):
    async with real_cluster(tmp_path, 3) as cluster:
        first = cluster.node(1)
        assert isinstance(first.process, Fork)
        servers = set(map(server_of, cluster.nodes.values()))
        assert len(servers) == 3
        await cluster.kill(1)
        assert first.process.returncode == -signal.SIGKILL
        cluster.start(1)
        await cluster.wait_serving(1)
        await ok(first, "PING")
        assert server_of(first) not in servers
    assert [node.process.returncode for node in cluster.nodes.values()] == [0, 0, 0]


def test_a_command_gets_the_current_directory_and_environment(servers, tmp_path, monkeypatch):
    def run(*words):
        process = servers.Popen(yakt_command(*words))
        with process.stdout:
            return process.stdout.read().decode(), process.wait()

    assert run("--version")[1] == 0
    monkeypatch.chdir(tmp_path)
    (tmp_path / "node.toml").write_text("[misspelled]")
    assert "misspelled" in run("check-config", "node.toml")[0]
    monkeypatch.setenv("YAKT_SERVER", "127.0.0.1:no-port")
    output, status = run("status")
    assert "no-port" in output
    assert status == 2


def test_a_server_that_fails_shows_why_and_is_replaced(servers, tmp_path, monkeypatch):
    (tmp_path / "trio.py").write_text("raise ImportError('broken on purpose')")
    with monkeypatch.context() as patch:
        patch.setenv("PYTHONPATH", str(tmp_path))
        process = servers.Popen(yakt_command("--version"))
    with process.stdout, pytest.raises(AssertionError, match="broken on purpose"):
        process.wait()
    process = servers.Popen(yakt_command("--help"))
    with process.stdout:
        assert process.wait() == 0


def test_a_paused_node_ends_with_the_tests(servers, tmp_path):
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    (tmp_path / "node.toml").write_text(format_config(config))
    process = servers.Popen(yakt_command("serve", tmp_path / "node.toml"))
    with process.stdout:
        pid = process.pid
        process.send_signal(signal.SIGSTOP)
        servers.close()
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)
