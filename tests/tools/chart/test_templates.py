"""What helm makes of the chart, and which values it refuses."""

import re
import textwrap
from pathlib import Path
from typing import Any

import pytest

from tests.tools.chart.control_plane import CHART, helm, need
from yakt import __version__
from yakt.config.exposure import lockout_warning, port_warnings
from yakt.config.file import parse_config
from yakt.config.settings import Config

pytestmark = [pytest.mark.processes, pytest.mark.external]
SECURE = {"tls": {"secretName": "tls"}, "logins": {"secretName": "admin"}}


@pytest.fixture(autouse=True)
def pod(monkeypatch: pytest.MonkeyPatch) -> None:
    need("helm", "setpriv")
    monkeypatch.setenv("POD_INDEX", "0")


def config_of(rendered: str) -> Config:
    return parse_config(textwrap.dedent(rendered.partition("node.toml: |\n")[2].partition("---")[0]), "node.toml")


def test_the_chart_has_the_version_of_the_release() -> None:
    assert f"\nversion: {__version__}\n" in (CHART / "Chart.yaml").read_text()


def test_settings_reach_the_file_and_a_secure_node_has_nothing_to_warn_of(tmp_path: Path) -> None:
    settings = {
        "log": {"retention_bytes": 10_000_000_000},
        "controller": {"auto_leader_rebalance": False},
        "access": {"super_users": ["User:CN=a<b>"]},
    }
    config = config_of(helm(tmp_path, "template", "yakt", values={**SECURE, "settings": settings}).stdout)
    assert (config.log.retention_bytes, config.controller.auto_leader_rebalance) == (10_000_000_000, False)
    assert config.super_users == {"User:admin", "User:CN=a<b>"}
    assert [*port_warnings(config), lockout_warning(config)] == [None]


def test_another_size_restarts_no_node_and_names_no_node_alone(tmp_path: Path) -> None:
    sums = set()
    for replicas, voters in ((0, 2), (1, 2), (3, 3), (5, 5)):
        values = {"replicas": replicas, "firstId": 100}
        rendered = helm(tmp_path, "template", "--is-upgrade", "yakt", values=values).stdout
        assert [voter.id for voter in config_of(rendered).cluster.voters] == list(range(100, 100 + voters))
        sums |= set(re.findall("checksum/settings: .*", rendered))
    assert len(sums) == 1


def test_probes_follow_a_listener_without_tls(tmp_path: Path) -> None:
    rendered = helm(tmp_path, "template", "yakt", values={**SECURE, "settings": {"http": {"tls": False}}}).stdout
    assert re.findall(r"scheme: (\w+)", rendered) == ["HTTP"] * 3


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"replicas": 1}, "needs a choice"),
        ({"replicas": 3, "beginAlone": True}, "only for replicas=1"),
        ({"replicaCount": 5}, "replicaCount"),
        ({"settings": {"node": {"data": "/tmp"}}}, "settings.node is written by the chart"),
        ({"backup": {"schedule": "0 3 * * *"}}, "set backup.claimName"),
        ({**SECURE, "monitoring": {"serviceMonitor": True}}, "set monitoring.secretName"),
    ],
)
def test_values_that_are_refused(tmp_path: Path, values: dict[str, Any], message: str) -> None:
    assert message in helm(tmp_path, "template", "yakt", values=values, status=1).stderr
