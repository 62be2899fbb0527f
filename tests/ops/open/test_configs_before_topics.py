"""Logs with configs of topics that do not exist yet, or never will, as Kafka 3.3 writes them (KAFKA-14612)."""

import pytest

from tests.ops.open.files import LOG, opened, reading
from yakt import cli
from yakt.batch import LeaderChange, RecordBatch
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.metadata.directories import MIGRATING
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.wire import batch as wire

ORDERS = bytes(range(16))
BATCHES = [
    [r.FeatureLevelRecord("metadata.version", 7), r.RegisterBrokerRecord(1, ORDERS, 1, (), (), None)],
    [
        r.ConfigRecord(TOPIC_CONFIG, "orders", "retention.ms", "-1"),
        r.ConfigRecord(TOPIC_CONFIG, "refused", "retention.ms", "1000"),
        r.TopicRecord("orders", ORDERS),
        r.PartitionRecord(0, ORDERS, (1,), (1,), (), (), 1, 0, 0, (MIGRATING,)),
    ],
    [r.FeatureLevelRecord("metadata.version", 21)],
]


@pytest.fixture
def upgraded(tmp_path):
    directory = tmp_path / "upgraded"
    (directory / LOG).mkdir(parents=True)
    offset = 1
    with (directory / LOG / f"{0:020}.log").open("wb") as file:
        file.write(wire.encode(RecordBatch(0, 1, 1, *wire.seal_control((LeaderChange(7, (7,), (7,)),), 1))))
        for records in BATCHES:
            sealed = wire.seal([encode(record, 21) for record in records], 1_700_000_000_000)
            file.write(wire.encode(RecordBatch(offset, 1, len(records), *sealed)))
            offset += len(records)
    return directory


async def test_the_present_and_the_past_have_the_configs_that_came_before_their_topic(upgraded):
    async with reading(upgraded) as ask:
        assert (await ask("STATUS")).pairs["skipped"] == 0
        assert [row.pairs["name"] for row in (await ask("TOPIC LIST")).rows] == ["orders"]
        for line in (
            "CONFIG GET topic/orders",
            "CONFIG GET topic/orders at=7",
            "HISTORY topic/orders",
            "HISTORY topic/orders say=true",
            "DIFF 3 8",
        ):
            assert "retention.ms" in str((await ask(line)).rows), line


def test_the_log_is_verified_as_intact(upgraded):
    assert cli.main(["log", str(upgraded), "--verify"]) == 0


def test_a_restore_drops_and_names_the_configs_of_a_refused_topic(upgraded, tmp_path, capsys):
    restored = tmp_path / "restored"
    restored.mkdir()
    (restored / "meta.properties").write_text("version=1\ncluster.id=c\nnode.id=7\n")
    assert cli.main(["snapshot", "restore", str(upgraded), "--kafka", str(restored), "--again", "0"]) == 0

    image = opened(restored).image
    assert (image.metadata_version, image.skipped) == (21, 0)
    assert image.config(TOPIC_CONFIG, "orders", "retention.ms") == "-1"
    assert image.config(TOPIC_CONFIG, "refused", "retention.ms") is None
    assert "topic/refused retention.ms=1000" in capsys.readouterr().err
