"""Reads with --bootstrap-server on simulated brokers. tests/kafka/real/test_rolling_restart.py has real ones."""

import json
from contextlib import closing

import pytest
from msgspec.structs import replace

from tests.ops.reassign.clusters import node_of
from tests.ops.roll.rolls import WAIT_S, Rolls
from yakt import cli
from yakt.controller.partition_change import Completion
from yakt.kafka import apis
from yakt.kafka.client import ClientSettings, KafkaError
from yakt.kafka.messages import configs
from yakt.kafka.messages.connections import FinalizedFeature
from yakt.metadata.entities import TopicPartition
from yakt.metadata.queries import Explain
from yakt.net.address import Address
from yakt.ops.brokers import liveness, reader
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.description import DescribedCluster
from yakt.ops.brokers.reader import describe_cluster
from yakt.ops.brokers.reads import Reads
from yakt.queries.what_if import completions_of
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.slow, pytest.mark.processes]


@pytest.fixture(scope="module")
def shared():
    with KafkaCluster(
        4, timeout=WAIT_S, config={"min.insync.replicas": 2, "broker.session.timeout.ms": 600_000}
    ) as cluster:
        cluster.create_topic("orders", assignment=[[11, 12, 13], [12, 13, 14]])
        yield cluster


@pytest.fixture
def cluster(shared):
    yield shared
    shared.start(1)
    shared.start(shared.broker_ids)


@pytest.fixture
def ask(capsys):
    def run(line, *options):
        capsys.readouterr()
        status = cli.main([*line.split(), *options, "--json"])
        out, err = capsys.readouterr()
        return status, [json.loads(one) for one in out.splitlines()], err

    return run


def test_brokers_give_the_answers_of_the_controller_and_invent_nothing(cluster, ask):
    cluster.create_topic("wide", assignment=[[11, 12]] * 2100)  # more than a page of rows, and of eligible replicas
    cluster.create_topic("loose", assignment=[[13, 14]], configs={"min.insync.replicas": 1})
    cluster.stop(12)
    cluster.client.ask("PARTITION REASSIGN", "loose:0", replicas=[13, 12])
    unknown = set()
    for line in (
        *("whatif each broker", "whatif each rack", "whatif down --brokers 13", "summary", "partition list --full"),
        *("broker list --counts --full", "broker describe 12", "topic list --counts --full", "topic show loose"),
    ):
        status, rows, _ = ask(line, "--bootstrap-server", cluster.address(11))
        expected_status, expected, _ = ask(line, "--server", node_of(cluster))
        expected[-1]["offset"] = rows[-1]["offset"]
        for row, other in zip(rows, expected, strict=True):
            unknown |= {f"{row['_']}.{key}" for key in row if row[key] != other[key]}
            assert row == {key: None if row[key] is None else value for key, value in other.items()}, line
        assert status == expected_status
    assert unknown == {
        *("broker.epoch", "broker.uuid", "broker.protocol", "broker.changes", "broker.offset", "topic.offset"),
        *("partition.partition_epoch", "partition.offset", "ok.shutting_down", "ok.time", "ok.deleted_partitions"),
    }
    assert ask("quorum show", "--bootstrap-server", cluster.address(11))[1][-1]["leader"] == 1
    for name in ("wide", "loose"):
        cluster.client.ask("TOPIC DELETE", name)


@pytest.mark.parametrize("failure", ["kill", "pause"])
def test_nothing_is_safe_while_a_dead_broker_is_not_fenced_yet(cluster, ask, failure):
    brokers = ("--bootstrap-server", cluster.address(11))
    assert ask("whatif down brokers=12", *brokers)[0] == 0
    cluster.pause(14) if failure == "pause" else cluster.kill(14, wait=False)
    status, [end], err = ask("whatif down brokers=12", *brokers)
    assert (status, end["safe"], err) == (5, False, "")
    assert "broker 14 is not fenced, but does not answer" in end["reasons"][0]
    assert "advertised.listeners" in end["reasons"][0]
    if failure == "kill":
        status, _, err = ask("summary", *brokers)
        assert (status, "warning: broker 14 is not fenced" in err) == (0, True)
        assert ask("summary", "--bootstrap-server", cluster.address(14))[0] == 3


class AlteredLinks(BrokerLinks):
    """Links whose responses pass through `alter`."""

    async def ask_at(self, address, api, request):
        return self.alter(str(address), api, await super().ask_at(address, api, request))


async def describe(cluster, alter):
    with closing(AlteredLinks([Address.parse(cluster.address(11))], ClientSettings())) as links:
        links.alter = alter
        await links.connect()
        return await describe_cluster(liveness.Prober(links))


async def test_an_address_at_which_another_broker_answers_is_blamed_on_its_setting(cluster):
    def alter(_, api, response):
        if api is not liveness.METADATA:
            return response
        port = Address.parse(cluster.address(11)).port
        brokers = (replace(one, port=port) if one.node_id == 12 else one for one in response.brokers)
        return replace(response, brokers=tuple(brokers))

    [doubt] = (await describe(cluster, alter)).doubts
    assert "another broker answers" in doubt.text
    assert "if broker 12 is running, check its advertised.listeners" in doubt.text


@pytest.mark.parametrize(
    ("api", "change", "doubt", "is_lasting"),
    [
        (apis.API_VERSIONS, {"finalized_features_epoch": 0}, "has caught up", False),
        (apis.API_VERSIONS, {"finalized_features": ()}, "no metadata.version", True),
        (apis.API_VERSIONS, {"finalized_features": (FinalizedFeature("metadata.version", 99, 99),)}, "level 99", True),
        (apis.DESCRIBE_QUORUM, {"error_code": 7}, "no active controller", False),
        (apis.LIST_PARTITION_REASSIGNMENTS, {"error_code": 35}, "not supported", True),
    ],
)
async def test_what_cannot_be_found_out_is_a_doubt(cluster, monkeypatch, api, change, doubt, is_lasting):
    monkeypatch.setattr(liveness, "CATCH_UP_S", 0)
    [found] = (await describe(cluster, lambda _, one, got: replace(got, **change) if one is api else got)).doubts
    assert (doubt in found.text, found.is_lasting) == (True, is_lasting)


@pytest.mark.parametrize("others", [(), ("confluent.other",)])
async def test_confluent_server_is_accepted_as_untested_and_its_level_rules_nothing_out(cluster, others):
    features = tuple(FinalizedFeature(name, 127, 127) for name in ("confluent.metadata.version", *others))

    def alter(_, api, response):
        return replace(response, finalized_features=features) if api is apis.API_VERSIONS else response

    description = await describe(cluster, alter)
    assert ["of Confluent Server" in doubt.text for doubt in description.doubts] == [True] * len(others)
    assert "untested with Confluent Server" in description.caveats[0]
    assert set(completions_of(DescribedCluster(description).image, [1])) == set(Completion)


async def test_configs_and_hidden_topics_are_found_beyond_the_first_request(cluster, monkeypatch):
    def hide(_, api, response):
        if api is apis.DESCRIBE_CONFIGS:  # A broker that does not name its authorizer may have one.
            [result] = response.results
            shown = tuple(one for one in result.configs if one.name != reader.AUTHORIZER)
            return replace(response, results=(replace(result, configs=shown),))
        if api.name == "Metadata":
            by_name = response.topics if len(response.topics) == 1 else ()
            return replace(response, topics=tuple(replace(one, error_code=29) for one in by_name))
        return response

    monkeypatch.setattr(reader, "RESOURCES_MAX", 1)
    monkeypatch.setattr(reader, "CONFIGS_OF_TOPICS_MAX", 1)
    for name in "ab":
        cluster.create_topic(name, assignment=[[11]], configs={"min.insync.replicas": 1})
    assert sorted((await describe(cluster, lambda *words: words[2])).topic_configs) == ["a", "b"]
    assert "3 topics are hidden" in (await describe(cluster, hide)).doubts[0].text
    for name in "ab":
        cluster.client.ask("TOPIC DELETE", name)


async def test_each_broker_is_asked_for_its_own_settings(cluster):
    ids = {cluster.address(one): one for one in cluster.broker_ids}
    keys = (*reader.KEYS, *reader.REPLICATION_KEYS)

    def alter(address, api, response):
        if api is not apis.DESCRIBE_CONFIGS or response.results[0].resource_name != str(ids[address]):
            return response
        [result] = response.results
        own = tuple(replace(result.configs[0], name=key, value=result.resource_name) for key in keys)
        return replace(response, results=(replace(result, configs=own),))

    description = await describe(cluster, alter)
    for one in cluster.broker_ids:
        found = {key: config.value for key, config in description.broker_configs[one].items()}
        assert found | description.replication_configs[one] == dict.fromkeys(keys, str(one))


async def test_a_live_broker_without_our_listener_is_a_doubt(cluster):
    def alter(_, api, response):
        return replace(response, brokers=response.brokers[:-1]) if api.name == "Metadata" else response

    assert "broker 14 is in sync, but is not listed" in (await describe(cluster, alter)).doubts[0].text


@pytest.mark.parametrize(("code", "words"), [(0, "new directory id"), (56, "log directory is offline")])
async def test_a_failed_disk_is_told_from_a_replaced_one(cluster, code, words):
    def alter(_, api, response):
        if api is apis.DESCRIBE_LOG_DIRS:
            return replace(response, results=(replace(response.results[0], error_code=code),))
        if api.name == "Metadata" and response.topics:
            [topic] = response.topics
            partition = replace(topic.partitions[0], leader_id=11, isr_nodes=(11, 12), offline_replicas=(13,))
            return replace(response, topics=(replace(topic, partitions=(partition,)),))
        return response

    reads = Reads(DescribedCluster(await describe(cluster, alter)), 0)
    assert words in str(reads.answer(Explain(TopicPartition("orders", 0))).rows)


@pytest.mark.parametrize("fault", ["is stale", "fails"])
async def test_nothing_is_taken_from_a_broker_that_is_stale_or_fails_midway(cluster, monkeypatch, fault):
    def alter(address, api, response):
        if address == cluster.address(11):
            if fault == "fails" and api.name == "DescribeCluster":
                raise KafkaError("lost")
            if fault == "is stale" and api is apis.API_VERSIONS:
                return replace(response, finalized_features_epoch=0)
            if api.name == "Metadata":
                return replace(response, topics=())
        return response

    monkeypatch.setattr(liveness, "CATCH_UP_S", 0)
    description = await describe(cluster, alter)
    assert ([topic.name for topic in description.topics], description.doubts) == (["orders"], [])


async def test_simulated_brokers_describe_the_configs_of_many_topics_with_their_types(cluster):
    keys = ("cleanup.policy", "min.insync.replicas", "retention.ms", "unclean.leader.election.enable")
    asked = tuple(configs.DescribeConfigsResource(2, name, keys) for name in ("orders", *map(str, range(2000))))
    address = Address.parse(cluster.address(11))
    with closing(BrokerLinks([address], ClientSettings())) as links:
        results = (await links.ask_at(address, apis.DESCRIBE_CONFIGS, configs.DescribeConfigsRequest(asked))).results
    assert (len(results), [one.config_type for one in results[0].configs]) == (2001, [7, 3, 5, 1])


def test_the_permissions_that_the_errors_name_suffice_with_tls_and_a_login(tmp_path, ask):
    config = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    with KafkaCluster(2, security_protocol="SASL_SSL", users={"ann": "pw"}, config=config, timeout=WAIT_S) as cluster:
        for name in ("orders", "secret"):
            cluster.create_topic(name, assignment=[[11, 12]])
        properties = tmp_path / "client.properties"
        properties.write_text("".join(f"{key}={value}\n" for key, value in cluster.client_config("java").items()))
        login = ("--bootstrap-server", cluster.address(11), "--command-config", str(properties))
        for reason, resource, operation in [
            ("DescribeQuorum is denied", "cluster/kafka-cluster", "describe"),
            ("DescribeConfigs is denied (CLUSTER", "cluster/kafka-cluster", "describe_configs"),
            ("2 topics are hidden", "topic/orders", "all"),
            ("1 topic is hidden", "topic/*", "describe"),
            ("DescribeConfigs is denied (TOPIC", "topic/*", "describe_configs"),
        ]:
            status, rows, _ = ask("whatif each broker", *login)
            assert (status, reason in rows[-1]["reasons"][0], "secret" in str(rows)) == (5, True, False), rows
            status, _, err = ask("roll --only brokers --dry-run", str(tmp_path / "roll"), *login)
            assert (status, reason in err) == (1, True)
            cluster.client.ask("ACL ADD", resource, principal="User:ann", operation=operation.upper())
        assert ask("whatif each broker", *login)[0] == 0
        with Rolls(tmp_path, [1, 11, 12], *login, "--except-unavoidable") as rolls:
            assert rolls.run(cluster.stop, start=cluster.start) == 0
            assert (rolls.values("restarted", "unelected"), "lacks Alter" in rolls.errors) == ([2, 0, 0], True)
