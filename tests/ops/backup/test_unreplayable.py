"""A committed record that cannot be replayed stops every node. Both forms of --partial skip it, and name it."""

import re
import shlex

import pytest

from tests.ops.backup.commands import config_of, recover, start, yakt
from tests.ops.open.files import LOG, opened, reading
from tests.support.written_log import write_log
from yakt import cli
from yakt.batch import RecordBatch
from yakt.client.trio_client import open_client
from yakt.image.skipped_records import NAMED_MAX
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.logfiles.state import load_image
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.metadata.tags import OriginTag, with_origin
from yakt.wire import batch as wire

pytestmark = pytest.mark.slow

NEW_ID = b"n" * 16
UNFITTING = r.RemoveTopicRecord(b"x" * 16)
UNDECODABLE = b"\x01\x63\x00secret"
LATER = r.TopicRecord("later", b"y" * 16)


def forge(directory, *records):
    """Append a batch, as a faulty leader would. Returns its offset."""
    image = opened(directory).image
    values = [one if isinstance(one, bytes) else encode(one) for one in records]
    batch = RecordBatch(image.end_offset, image.epoch, len(values), *wire.seal(values, image.timestamp_ms))
    with max((directory / LOG).glob("*.log")).open("ab") as file:
        file.write(wire.encode(batch))
    return image.end_offset


def partition(number, topic_id, directories=1):
    return r.PartitionRecord(number, topic_id, (9,), (9,), (), (), 9, 0, 0, (b"d" * 16,) * directories)


@pytest.fixture
def source(tmp_path):
    write_log(tmp_path / "source").close()
    return tmp_path / "source"


@pytest.fixture
def restore(source, tmp_path, capsys):
    """Restores `source`, and returns the restored image (None after a refusal) with the warnings."""
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    (tmp_path / "node.toml").write_text(format_config(config))

    def run(*flags):
        status = cli.main(["snapshot", "restore", str(source), "--config", str(tmp_path / "node.toml"), *flags])
        return None if status else load_image(config.node.data), " ".join(capsys.readouterr().err.split())

    return run


@pytest.mark.parametrize(("record", "kind"), [(UNFITTING, "RemoveTopicRecord"), (UNDECODABLE, "UnknownRecord")])
def test_a_record_is_skipped_only_on_request_and_later_ones_are_kept(source, restore, record, kind):
    offset = forge(source, record, LATER)
    image, said = restore()
    assert (image, "add --partial" in said) == (None, True)
    image, said = restore("--partial")
    assert image.topics.sorted_keys() == ["later", "orders"]
    assert f"skipped offset {offset}, {kind}" in said
    assert "gives up" not in said
    assert "secret" not in said


@pytest.mark.parametrize("taken", ["name", "id"])
def test_a_skipped_topic_gives_neither_configs_nor_partitions_to_another(source, restore, taken):
    orders = load_image(source).topics.get("orders")
    name, topic_id = ("orders", NEW_ID) if taken == "name" else ("other", orders.id)
    offset = forge(source, r.TopicRecord(name, topic_id), r.ConfigRecord(2, name, "retention.ms", "1"))
    partitions = [partition(number, topic_id) for number in range(NAMED_MAX + 2)]
    forge(source, *partitions, UNFITTING, r.ConfigRecord(2, "orders", "segment.ms", "7"))

    image, said = restore("--partial")
    assert image.configs_set(2, "orders") == {"retention.ms": "5", "segment.ms": "7"}
    assert [row.replicas for row in image.partitions_of(image.topics.get("orders"))] == [(1,)] * 3
    assert f"skipped offset {offset + 1}, ConfigRecord" in said
    assert f"skipped offset {offset + 2 + len(partitions)}, RemoveTopicRecord" in said
    assert "skipped 2 more of the type PartitionRecord" in said


def test_the_operation_after_a_skipped_topic_is_kept_even_if_it_sets_a_config_of_that_name(source, restore):
    unlimited = with_origin(r.ConfigRecord(2, "orders", "retention.ms", "-1"), OriginTag(1, client="admin"))
    forge(source, r.TopicRecord("orders", NEW_ID), unlimited)
    image, _ = restore("--partial")
    assert image.configs_set(2, "orders") == {"retention.ms": "-1"}


def test_the_partitions_before_a_skipped_one_are_kept(source, restore):
    forge(source, r.TopicRecord("new", NEW_ID), partition(0, NEW_ID), partition(1, NEW_ID), partition(2, NEW_ID, 2))
    image, _ = restore("--partial")
    assert image.topics.get("new").partitions == 2


async def test_the_records_of_a_newer_release_are_not_skipped(source, restore):
    forge(source, UNFITTING, r.FeatureLevelRecord("metadata.version", 999), UNDECODABLE)
    image, said = restore("--partial")
    assert (image, "999" in said) == (None, True)
    async with reading(source) as ask:
        assert "newer release" in (await ask("SNAPSHOT CREATE partial=true")).message


@pytest.mark.processes
@pytest.mark.slow
@pytest.mark.parametrize("record", [UNFITTING, UNDECODABLE], ids=["unfitting", "undecodable"])
async def test_the_advice_of_serve_and_recover_brings_the_cluster_back(tmp_path, record):
    async with open_cluster(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path, print) as cluster:
        node = cluster.node(1)
        data = node.config.node.data
        config = config_of(node, tmp_path)
        await start(cluster, 1)
        async with open_client(str(node.line_address)) as client:
            await client.ask_line("CONFIG SET broker/ log.retention.ms=-1")
        node.terminate()
        await node.wait_until("down")
        named = f"skipped offset {forge(data, record, LATER)}, "

        backup = tmp_path / "backup"
        saving = ("open", str(data), "snapshot", "save", str(backup))
        assert "add --partial" in await yakt(*saving, status=5)
        assert named in await yakt(*saving, "--partial")
        assert named in await yakt("snapshot", "verify", str(backup), status=5)
        assert load_image(backup).topics.sorted_keys() == ["later"]

        refusal = await yakt("serve", config, status=1)
        aside, command = re.search(r"move the directory to (\S+), and run `yakt (.*?)`", refusal).groups()
        assert command in await recover(node, "--config", config, status=1)
        data.rename(aside)
        assert "high_watermark" in await yakt("open", aside, "quorum", "show")
        assert named in await yakt(*shlex.split(command))

        await start(cluster, 1)
        async with open_client(str(node.line_address)) as client:
            await client.ask_line("TOPIC DELETE later")
            stored = {
                row.pairs["key"]: row.pairs["value"] for row in (await client.ask_line("CONFIG GET broker/")).rows
            }
            assert stored == {"log.retention.ms": "-1", "min.insync.replicas": "2"}
