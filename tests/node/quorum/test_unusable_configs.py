"""HEALTH reports stored configs that brokers cannot use, or that publish a secret."""

import pytest

from tests.controller.cluster import Cluster
from tests.node.cluster import parse
from tests.node.quorum.three_voters import ok, refused, three_voters
from yakt.controller import broker_configs, configs
from yakt.metadata import config_keys
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import ConfigRecord, FeatureLevelRecord
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.queries.stored_configs import unreadable_topic_configs


async def test_every_node_stays_ready_and_gives_the_command_that_repairs_it(autojump_clock, monkeypatch):
    async with three_voters() as quorum:
        assert (await refused(quorum, 2, "CONFIG SET broker/ log.retention.ms=60d")).code == "INVALID_CONFIG"
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(broker_configs, "check_change", lambda *_: [])
            await ok(quorum, 2, "CONFIG SET broker/ log.retention.ms=60d")
        for node_id in (1, 2, 3):
            health = (await ok(quorum, node_id, "HEALTH")).pairs
            assert (health["ready"], health["tolerates"], health["codes"]) == (True, 1, ["broker_config_unusable"])
        await ok(quorum, 3, health["reasons"][0].rpartition("type ")[2])
        assert (await ok(quorum, 3, "HEALTH")).pairs["reasons"] == []


@pytest.mark.parametrize(
    ("setting", "valid", "code"),
    [
        ("topic/t message.format.version=2", "", "topic_config_unreadable"),
        ('topic/t leader.replication.throttled.replicas="0:7\\u00a0"', "0:7", "topic_config_unreadable"),
        ("topic/t segment.bytes=16384", "1048576", "topic_config_unreadable"),
        ("broker/7 listener.name.x.ssl.keystore.location=/a,ssl.key.password=Zq7", "/a", "secret_published"),
    ],
)
async def test_a_stored_value_is_reported_until_the_advice_is_followed(
    autojump_clock, monkeypatch, setting, valid, code
):
    async with three_voters() as quorum:
        await ok(quorum, 1, "BROKER REGISTER 7 host=h port=1 session=3600000")
        await ok(quorum, 1, "BROKER HEARTBEAT 7")
        await ok(quorum, 1, "TOPIC CREATE t partitions=1")
        assert (await refused(quorum, 2, f"CONFIG SET {setting}")).code == "INVALID_CONFIG"
        assert (await ok(quorum, 1, "HEALTH")).pairs["reasons"] == []
        with monkeypatch.context() as earlier_release:
            earlier_release.setattr(config_keys, "check_value", lambda *_: None)
            earlier_release.setattr(configs, "check_separation", lambda *_: None)
            await ok(quorum, 2, f"CONFIG SET {setting}")

        for node_id in (1, 2, 3):
            health = (await ok(quorum, node_id, "HEALTH")).pairs
            assert (health["ready"], health["codes"]) == (True, [code])
        for line in ("HEALTH", "CONFIG GET broker/7", "HISTORY broker/7 say=true", "LOG from=0"):
            assert "Zq7" not in repr(await ok(quorum, 3, line))

        await ok(quorum, 3, health["reasons"][0].rpartition("type ")[2].replace("VALUE", valid))
        assert (await ok(quorum, 3, "HEALTH")).pairs["reasons"] == []


def test_a_topic_is_reported_only_while_it_matters_and_named_only_to_those_who_may_see_it():
    def reasons(image, may_see=True):
        while image.config_table.check_piece(rows_max=2):
            pass
        return [reason.text for reason in unreadable_topic_configs(image, lambda _topic: may_see)]

    cluster = Cluster()
    cluster.broker(7)
    for number in range(9):
        cluster.do(parse(f"TOPIC CREATE payroll{number} partitions=1").command)
        cluster.write(ConfigRecord(TOPIC_CONFIG, f"payroll{number}", "message.format.version", "2"))
    assert ["as in 8 more" in text for text in reasons(cluster.reload())] == [True] * broker_configs.REASONS_MAX
    assert {"payroll" in text for text in reasons(cluster.image, may_see=False)} == {False}

    cluster.do(parse("TOPIC DELETE payroll0").command)
    assert "as in 7 more" in reasons(cluster.image)[0]
    cluster.write(FeatureLevelRecord(METADATA_VERSION, broker_configs.KAFKA_4_LEVEL))
    assert reasons(cluster.image) == []


async def test_a_published_secret_is_reported_after_its_broker_is_gone(autojump_clock, monkeypatch):
    monkeypatch.setattr(configs, "check_separation", lambda *_: None)
    async with three_voters() as quorum:
        await ok(quorum, 1, "BROKER REGISTER 7 host=h port=1 session=3600000")
        await ok(quorum, 1, "HEALTH")  # This node follows the changes, and the others find the row later.
        await ok(quorum, 1, "CONFIG SET broker/7 listener.name.x.ssl.keystore.location=/a,ssl.key.password=Zq7")
        await ok(quorum, 1, "BROKER UNREGISTER 7")
        for node_id in (1, 2, 3):
            health = (await ok(quorum, node_id, "HEALTH")).pairs
            assert health["codes"] == ["secret_published"]

        await ok(quorum, 3, health["reasons"][0].rpartition("type ")[2])
        assert (await ok(quorum, 3, "HEALTH")).pairs["reasons"] == []
