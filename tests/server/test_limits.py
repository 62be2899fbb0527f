"""The table [limits] of a running node."""

import socket
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import attrs
import pytest

from yakt.config.settings import LimitsConfig
from yakt.lab.bench.cluster import find_leader, open_nodes
from yakt.lab.dev.configs import dev_configs


@pytest.mark.slow
@pytest.mark.processes
def test_a_client_beyond_a_limit_is_refused_logged_and_counted(tmp_path: Path) -> None:
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    assert config.kafka is not None
    assert config.http is not None
    limits = LimitsConfig(kafka_request_bytes=4096, line_connections=12)
    with open_nodes([attrs.evolve(config, limits=limits)], tmp_path) as nodes, ExitStack() as closing:
        find_leader(nodes.addresses, 120)
        clients = [closing.enter_context(socket.create_connection(config.line.listen, 120)) for _ in range(13)]
        assert clients[-1].recv(1000).startswith(b"ERR OVERLOADED")
        with socket.create_connection(config.kafka.listen, 120) as broker:
            broker.sendall((4097).to_bytes(4))
            assert broker.recv(1) == b""
        with urllib.request.urlopen(f"http://{config.http.listen}/metrics", timeout=120) as response:
            metrics = response.read().decode()
    assert 'yakt_limits_reached_total{limit="kafka_request_bytes"} 1.0' in metrics
    assert 'yakt_limits_reached_total{limit="line_connections"}' in metrics
    log = (tmp_path / "node1.log").read_text()
    assert "see line_connections in [limits]" in log
    assert "at most 4096 are allowed" in log
