"""CHECK compares the nodes' `broker_properties` with the brokers' files, where the nodes tell it."""

import re
from types import SimpleNamespace
from unittest.mock import AsyncMock

import attrs
import pytest
import trio

from tests.ops.brokers.inspections import HOURS, MS, findings
from tests.support.checking import check
from tests.support.polling import HANGS_S
from yakt.image.effective_configs import ConfigSource, EffectiveConfig
from yakt.kafka.client import ClientSettings, KafkaRefusalError, SaslUser
from yakt.kafka.messages import configs
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.ops.brokers import read_command
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.check.node_copies import read_copies
from yakt.testing import KafkaCluster

OUTDATED = "broker_properties_outdated"
YEAR = {HOURS: EffectiveConfig("8760", ConfigSource.STATIC)}


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    """A node that answers late is left out silently, which must not happen on a busy machine."""
    monkeypatch.setattr("yakt.ops.brokers.check.node_copies.ANSWER_S", HANGS_S)


def test_only_a_copy_that_keeps_less_than_a_file_is_noted_until_the_advice_is_followed():
    told = {11: YEAR, 12: {**YEAR, MS: EffectiveConfig("-1", ConfigSource.BROKER)}}
    note = findings(configs=told, node_copies={1: {HOURS: "168"}, 2: {}, 3: {HOURS: "8760"}})[OUTDATED]
    assert note["count"] == 1
    advised = dict(re.findall(r'"(\S+)=(\d+)"', str(note)))
    assert advised == {MS: "31536000000"}
    assert OUTDATED not in findings(configs=told, node_copies={1: advised})


async def silent(*_):
    await trio.sleep_forever()


async def as_kafka(*_):
    threads = configs.DescribedConfig("num.io.threads", "8", config_source=ConfigSource.DEFAULT)
    return configs.DescribeConfigsResponse(results=(configs.DescribeConfigsResult(0, configs=(threads,)),))


@pytest.mark.parametrize("answer", [silent, as_kafka, KafkaRefusalError("wrong password")])
async def test_no_further_controller_is_asked_unless_the_active_one_answers_as_a_node(answer, autojump_clock):
    links = SimpleNamespace(ask_controller=AsyncMock(side_effect=answer))
    assert await read_copies(links, SimpleNamespace(leader=1, addresses={1: None, 2: None})) == {}
    assert links.ask_controller.call_count == 1


async def test_no_password_is_tried_at_a_controller(monkeypatch):
    monkeypatch.setattr("yakt.ops.brokers.broker_links.open_connection", AsyncMock(side_effect=AssertionError))
    links = BrokerLinks([None], ClientSettings(user=SaslUser("PLAIN", "alice", "secret")))
    assert await read_copies(links, SimpleNamespace(leader=1, addresses={1: None})) == {}


@pytest.mark.slow
@pytest.mark.processes
async def test_each_running_node_tells_its_own_copy(tmp_path):
    (first, second, third), _ = for_brokers(dev_configs(tmp_path, nodes=3, base_port=0), 1)
    second = attrs.evolve(second, controller=attrs.evolve(second.controller, broker_properties=(f"{HOURS}=48",)))
    addresses = {config.node.id: config.kafka.listen for config in (first, second, third)}
    async with open_cluster([first, second, third], tmp_path, print) as cluster:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        links = BrokerLinks([addresses[1]], ClientSettings())
        copies = await read_copies(links, SimpleNamespace(leader=1, addresses=addresses))
    assert copies == {1: {}, 2: {HOURS: "48"}, 3: {}}


@pytest.mark.slow
@pytest.mark.processes
def test_the_command_finds_the_nodes_through_a_broker(monkeypatch):
    async def with_outdated_entry(*arguments):
        return {node_id: {HOURS: "48"} for node_id in await read_copies(*arguments)}

    with KafkaCluster(1, strict=True, config={HOURS: 8760}) as kafka:
        assert OUTDATED not in check("--bootstrap-server", kafka.bootstrap_servers)
        monkeypatch.setattr(read_command, "read_copies", with_outdated_entry)
        note = check("--bootstrap-server", kafka.bootstrap_servers)[OUTDATED]
    assert "says 2 days instead of 365 days" in note["consequence"]
