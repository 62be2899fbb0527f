"""A broker config that belongs into the controller's file gets a warning that names the nodes' setting."""

import re
from pathlib import Path

import pytest

from tests.controller.cluster import Cluster
from tests.node.cluster import parse
from yakt.config.file import parse_config
from yakt.errors import RefusedError
from yakt.metadata.broker_keys import DYNAMIC_KEYS
from yakt.metadata.controller_keys import ALSO_OF_NODES, ONLY_OF_NODES, WITHOUT_SETTING
from yakt.ops.migration.kafka_properties import NUMBERS, SWITCHES
from yakt.server.settings import controller_settings

ROOT = Path(__file__).parents[2]
NODE_FILE = """
[cluster]
id = "yakt-test"
voters = [{ id = 1, address = "127.0.0.1:7101" }]
[node]
id = 1
data = "data"
[peer]
listen = "127.0.0.1:7101"
[line]
listen = "127.0.0.1:7201"
"""


def do(cluster, line):
    return cluster.do(parse(line).command)


def advised_setting(key, entity="broker/"):
    """The table and the name of the setting that the warning names."""
    cluster = Cluster()
    cluster.broker(7)
    warning = do(cluster, f"CONFIG SET {entity} {key}=1")["warning"]
    setting, table = re.search(r"set (\w+) in \[(\w+)\] in every node's file", warning).groups()
    return table, setting


def following_advice(key, value):
    """A cluster with two brokers, whose node's file has the advised setting."""
    table, setting = advised_setting(key)
    cluster = Cluster(controller_settings(parse_config(f"{NODE_FILE}[{table}]\n{setting} = {value}\n", "node.toml")))
    cluster.broker(7)
    cluster.broker(8)
    return cluster


def test_a_topic_cannot_be_deleted_once_the_advice_is_followed():
    cluster = following_advice("delete.topic.enable", "false")
    do(cluster, "TOPIC CREATE orders")
    with pytest.raises(RefusedError, match="deletion is disabled"):
        do(cluster, "TOPIC DELETE orders")


@pytest.mark.parametrize(("key", "replicas"), [("num.partitions", [1, 1]), ("default.replication.factor", [2])])
def test_a_new_topic_gets_the_default_once_the_advice_is_followed(key, replicas):
    cluster = following_advice(key, 2)
    do(cluster, "TOPIC CREATE orders")
    assert [len(row.replicas) for row in cluster.image.partitions.rows()] == replicas


def test_a_session_lasts_longer_once_the_advice_is_followed():
    cluster = following_advice("broker.session.timeout.ms", 30_000)
    cluster.wait(25)
    assert not cluster.image.brokers.get(7).fenced
    cluster.wait(10)
    assert cluster.image.brokers.get(7).fenced


@pytest.mark.parametrize(
    ("key", "value", "wait_s", "leader"),
    [
        ("auto.leader.rebalance.enable", "true", 400, 1),
        ("auto.leader.rebalance.enable", "false", 400, 2),
        ("leader.imbalance.check.interval.seconds", 2000, 5, 1),
        ("leader.imbalance.check.interval.seconds", 300_000, 5, 2),
    ],
)
def test_leader_rebalancing_changes_once_the_advice_is_followed(key, value, wait_s, leader):
    cluster = following_advice(key, value)
    for broker_id in (1, 2):
        do(cluster, f"BROKER REGISTER {broker_id} host=h port={broker_id} alive=true session=600000")
    do(cluster, "TOPIC CREATE orders partitions=0")
    do(cluster, "PARTITION CREATE orders replicas=[1,2]")
    do(cluster, "PARTITION LEADER orders:0 to=2")
    cluster.wait(wait_s)
    assert [row.leader for row in cluster.image.partitions.rows()] == [leader]


@pytest.mark.parametrize("entity", ["broker/", "broker/7"])
def test_each_static_property_that_a_migration_translates_is_advised_as_the_same_setting(entity):
    translated = {key: setting for key, setting in (NUMBERS | SWITCHES).items() if key not in DYNAMIC_KEYS}
    assert {key: advised_setting(key, entity) for key in translated} == translated


def test_each_advised_setting_exists_and_is_in_the_manual():
    example = (ROOT / "yakt/config/example.toml").read_text()
    manual = (ROOT / "docs/kafka.md").read_text()
    for key, advice in (ONLY_OF_NODES | ALSO_OF_NODES).items():
        setting = advice.split()[0]
        assert re.search(rf"(?m)^(# )?{re.escape(setting)}( =|$)", example), key
        assert f"`{setting}`" in manual, key


def test_no_warning_about_such_a_key_sends_the_user_to_the_brokers_files_alone():
    cluster = Cluster()
    for key in ONLY_OF_NODES | ALSO_OF_NODES | WITHOUT_SETTING:
        assert key not in DYNAMIC_KEYS
        assert "nodes" in do(cluster, f"CONFIG SET broker/ {key}=1")["warning"], key
