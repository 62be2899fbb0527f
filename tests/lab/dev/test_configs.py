"""The configurations and ports of the nodes that `yakt dev` runs."""

import itertools
import socket
import subprocess
import sys
from pathlib import Path

import attrs
import pytest

from yakt.cli import main
from yakt.config.file import load_config, parse_config
from yakt.errors import ConfigError
from yakt.lab.dev.configs import check_ports, dev_configs, for_brokers, format_config, with_oldest_release
from yakt.metadata.kafka_releases import NEWEST_RELEASE
from yakt.server import node

pytestmark = pytest.mark.processes


def test_configs_of_conf(tmp_path: Path) -> None:
    configs = dev_configs(tmp_path, nodes=3, base_port=None)
    assert [str(config.line.listen) for config in configs] == ["127.0.0.1:7201", "127.0.0.1:7202", "127.0.0.1:7203"]
    assert [config.node.data for config in configs] == [tmp_path / f"node{number}" for number in (1, 2, 3)]


@pytest.mark.parametrize(("nodes", "base_port"), [(5, None), (5, 0), (3, 8100), (1, None)])
def test_configs_are_written_as_they_are_read(tmp_path: Path, nodes: int, base_port: int | None) -> None:
    configs = dev_configs(tmp_path / 'a "quoted" näme', nodes=nodes, base_port=base_port)
    assert len(configs) == nodes
    for config in (
        *configs,
        attrs.evolve(configs[0], kafka=configs[0].kafka and attrs.evolve(configs[0].kafka, has_sasl=True)),
    ):
        assert len(config.cluster.voters) == nodes
        assert config.line.listen.port == config.peer.listen.port + 100
        path = tmp_path / "node.toml"
        path.write_text(format_config(config), encoding="utf-8")
        assert load_config(path) == config


def test_free_ports_are_given_to_one_process_and_not_again_at_once(tmp_path: Path) -> None:
    """They are reserved before a node listens there."""
    given = [dev_configs(tmp_path, nodes=3, base_port=0)[0].peer.listen.port for _ in range(9)]
    assert all(one != other for one, other in itertools.pairwise(given))
    first = given[-1] - 1
    another = f"""
from pathlib import Path
from yakt.lab.dev import configs
configs._FREE_PORTS = range({first}, {first + 1})
configs.dev_configs(Path(), nodes=3, base_port=0)
"""
    refused = subprocess.run([sys.executable, "-c", another], capture_output=True, text=True, timeout=60, check=False)
    assert "no free ports were found" in refused.stderr


def test_a_port_in_use_is_one_line(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    configs = dev_configs(tmp_path, nodes=3, base_port=0)
    check_ports(configs)
    with socket.create_server(("127.0.0.1", configs[1].line.listen.port)):
        with pytest.raises(ConfigError) as raised:
            check_ports(configs)
        base_port = configs[0].peer.listen.port - 1
        assert main(["dev", "--base-port", str(base_port)]) == 1
    [problem] = raised.value.problems
    assert capsys.readouterr().err == problem + "\n"
    assert problem == (
        f"yakt dev: cannot listen on port {base_port + 102} (line port of node 2): it is in use. "
        "If another yakt dev is running, use other ports: yakt dev --base-port 8100"
    )


def test_an_installed_yakt_has_the_http_and_kafka_listeners(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It has no conf/ beside it."""
    monkeypatch.setattr("yakt.lab.dev.configs.CONF", tmp_path / "conf")
    config, *_ = dev_configs(tmp_path, nodes=3, base_port=None)
    listeners = (config.peer, config.line, config.http, config.kafka)
    assert [listener and listener.listen.port for listener in listeners] == [7101, 7201, 7301, 7401]


async def test_without_its_packages_the_page_is_left_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`yakt serve`, whose configuration asks for it, names the packages."""
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    monkeypatch.setattr("yakt.server.http_packages.HTTP_PACKAGES", ("starlette", "not_installed"))
    assert [config.http for config in dev_configs(tmp_path, nodes=3, base_port=None)] == [None] * 3
    with pytest.raises(ConfigError, match=r"-m pip install not_installed; or remove the table \[http\] @ \$\.http"):
        await node.run(config)


@pytest.mark.parametrize(
    ("versions", "release"),
    [(["4.4.0", "3.9.1", "4.1.1"], "3.9"), (["4.2.1"], "4.2"), (["9.0.0"], NEWEST_RELEASE), ([], "")],
)
def test_a_new_cluster_has_the_levels_of_its_oldest_brokers(tmp_path, versions, release):
    configs = with_oldest_release(dev_configs(tmp_path, nodes=3, base_port=0), versions)
    assert [config.cluster.release_version for config in configs] == [release] * 3


def test_nodes_for_test_brokers_have_kafkas_defaults_also_in_their_files(tmp_path):
    [config], _ = for_brokers(dev_configs(tmp_path, nodes=1, base_port=0), 3)
    controller = parse_config(format_config(config), "node1.toml").controller
    assert (controller.min_insync_replicas, controller.protect_internal_topics) == (1, False)
