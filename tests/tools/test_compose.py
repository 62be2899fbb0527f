"""The two files of tools/compose agree with each other and with the tested Kafka. tests/containers runs them."""

import os
import re
import subprocess
import sys
import tomllib

import pytest
import yaml

from tests.kafka.lab.releases import NEWEST
from tests.support.manual import scripts
from tests.support.releases import SOURCES

DIRECTORY = SOURCES / "tools/compose"
COMPOSE = yaml.safe_load((DIRECTORY / "compose.yaml").read_text())
SETTINGS = tomllib.loads((DIRECTORY / "node.toml").read_text())
CLUSTER = SETTINGS["cluster"]
NODES = {name: service for name, service in COMPOSE["services"].items() if "build" in service}
BROKERS = {name: service for name, service in COMPOSE["services"].items() if "image" in service}


def test_the_brokers_run_the_newest_tested_kafka():
    assert [broker["image"] for broker in BROKERS.values()] == [f"apache/kafka:{NEWEST}"] * 3


def test_the_nodes_file_keeps_the_defaults_so_that_a_copy_fits_any_release_of_brokers():
    assert "release_version" not in CLUSTER
    assert SETTINGS["controller"].keys().isdisjoint({"default_replication", "min_insync_replicas"})


def test_a_broker_that_ignores_the_stored_configs_still_has_min_isr_2():
    assert [broker["environment"]["KAFKA_MIN_INSYNC_REPLICAS"] for broker in BROKERS.values()] == [2] * 3


def test_the_manuals_lines_for_other_files_agree_with_this_one():
    node, broker, *_ = map(
        yaml.safe_load, scripts("kafka.md", "Replace the controllers in your own Compose file", "yaml")
    )
    theirs = node["services"]["node1"]
    for key in ("healthcheck", "ports", "volumes", "stop_grace_period"):
        assert theirs[key] == NODES["node1"][key]

    variables = broker["environment"]
    assert variables.pop("KAFKA_CONTROLLER_QUORUM_VOTERS") == f"{theirs['environment']['YAKT_NODE_ID']}@node1:7401"
    assert variables.items() <= COMPOSE["x-broker-settings"].items()


def test_the_nodes_file_is_relabelled_for_selinux():
    for node in NODES.values():
        assert "./node.toml:/etc/yakt/node.toml:ro,z" in node["volumes"]


def test_a_build_gets_only_what_the_image_copies():
    copied = re.findall(r"^COPY (?!--from)(.*) \S+$", (SOURCES / "tools/Containerfile").read_text(), re.MULTILINE)
    patterns = [line for line in (SOURCES / ".dockerignore").read_text().splitlines() if not line.startswith("#")]
    assert patterns[0] == "*"
    assert {pattern[1:] for pattern in patterns if pattern.startswith("!")} == set(" ".join(copied).split())


def test_the_nodes_are_the_voters_of_both_files():
    hosts = {node["environment"]["YAKT_NODE_ID"]: name for name, node in NODES.items()}
    assert CLUSTER["voters"] == [{"id": one, "address": f"{host}:7101"} for one, host in hosts.items()]
    voters = ",".join(f"{one}@{host}:7401" for one, host in hosts.items())
    for broker in BROKERS.values():
        assert broker["environment"]["KAFKA_CONTROLLER_QUORUM_VOTERS"] == voters
        assert broker["environment"]["CLUSTER_ID"] == CLUSTER["id"]
        assert broker["depends_on"].keys() == NODES.keys()


def test_ports_without_logins_are_published_only_on_loopback():
    published = [port.rpartition(":")[0] for service in COMPOSE["services"].values() for port in service["ports"]]
    numbers = (7201, 7202, 7203, 7301, 7302, 7303, 9092, 9093, 9094)
    assert sorted(published) == [f"127.0.0.1:{number}" for number in numbers]


def test_each_server_keeps_its_data_on_a_volume_of_its_own():
    assert COMPOSE["volumes"].keys() == COMPOSE["services"].keys()
    for name, node in NODES.items():
        assert f"{name}:/var/lib/yakt" in node["volumes"]
    for name, broker in BROKERS.items():
        assert f"{name}:{broker['environment']['KAFKA_LOG_DIRS']}" in broker["volumes"]


def test_the_nodes_are_built_from_this_checkout():
    for node in NODES.values():
        context = (DIRECTORY / node["build"]["context"]).resolve()
        assert context / node["build"]["dockerfile"] == SOURCES.resolve() / "tools/Containerfile"


@pytest.mark.processes
def test_the_file_of_the_nodes_is_valid(tmp_path):
    command = [sys.executable, "-m", "yakt", "check-config", DIRECTORY / "node.toml"]
    environment = {**os.environ, "YAKT_NODE_ID": "2"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert "node 2 of cluster" in done.stdout
