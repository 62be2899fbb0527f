"""Brokers that are added to a small cluster raise its replication factor without a restart of the other brokers."""

import shutil

import pytest

from tests.ops.apply.mocks import dry_run, install
from tests.support.init_directories import CLUSTER, init
from yakt.ops.apply.facts import Directory, Found
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory.reading import read

pytestmark = [pytest.mark.slow, pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed")]


@pytest.fixture
def in_cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    init("--hosts n1,n2,n3 --brokers b1 --release-version 4.2")


def test_only_the_nodes_restart_when_a_small_cluster_grows(hosts, nodes):
    install(hosts)
    init("--add-brokers b2,b3")
    found, _ = hosts.inspect.return_value
    for new in goal_of(read(CLUSTER.absolute())).brokers[1:]:
        found[new] = Found(directories={f"/var/lib/kafka/data/broker{new.id}": Directory()})
    said = dry_run()
    assert said.count("restart: node.toml (controller.default_replication)") == 3
    assert "broker 12: start" in said
    assert "broker 11" not in said
