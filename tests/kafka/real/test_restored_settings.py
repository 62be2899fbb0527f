"""After a backup, one topic becomes compacted and another tiered. A restore of that backup deletes no record."""

import shutil

import confluent_kafka
import pytest
import trio

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.tiered import (
    ARCHIVE_AT_ONCE,
    TIERED_RELEASE,
    allow_tiered_storage,
    fill_archive,
    start_with_tiered_storage,
    wait_until_first_segment_is_deleted,
)
from tests.kafka.lab.tools import running_tools
from tests.kafka.real.restoring import NODES, restore
from tests.ops.backup.commands import yakt
from tests.ops.backup.snapshots import NAME, small_image, snapshot_bytes
from tests.support.sockets import free_ports
from yakt import cli
from yakt.lab.dev import processes
from yakt.lab.dev.releases import cached_release
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.ops.backup.backup_file import read_backup
from yakt.storage.format import LOG_DIRECTORY

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

BROKER = 11
LONG_AGO_MS = 1_000_000_000_000


def produce_old_records(cluster, topic):
    """Write records with distinct keys, which any retention by time deletes. Returns their values."""
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    values = [b"%d" % number for number in range(100)]
    errors = []
    for value in values:
        producer.produce(topic, value, value, timestamp=LONG_AGO_MS, on_delivery=lambda error, _: errors.append(error))
    assert (producer.flush(WAIT_S), set(errors)) == (0, {None})
    return values


def wait_for_retention(cluster, name):
    """Wait until the broker has applied the retentions twice, so that one pass has covered every topic."""
    for topic in (f"{name}-1", f"{name}-2"):
        cluster.ask(f"TOPIC CREATE {topic} config.retention.ms=1000")
        produce_old_records(cluster, topic)
        wait_until_first_segment_is_deleted(cluster, topic)


@pytest.fixture(scope="module")
def cluster_and_archive(kafka_tools, tmp_path_factory):
    path = tmp_path_factory.mktemp("settings")
    with running_cluster([TIERED_RELEASE], path, kafka_tools, allow_tiered_storage, has_brokers_up=False) as cluster:
        yield cluster, start_with_tiered_storage(cluster, path / "archive")


def change_after_a_backup(cluster, archive, backup, suffix):
    schemas, orders = f"_schemas{suffix}", f"orders{suffix}"
    records = Records(cluster)
    for topic in (schemas, orders):
        cluster.ask(f"TOPIC CREATE {topic}")
    assert cli.main(["snapshot", "save", str(backup), "--server", str(cluster.processes.node(1).line_address)]) == 0

    cluster.ask(f"CONFIG SET topic/{schemas} cleanup.policy=compact")
    cluster.ask(f"CONFIG SET topic/{orders} {ARCHIVE_AT_ONCE}")
    # The broker applies changes in their order, so it has compacted the first topic once it archives the second.
    fill_archive(cluster, records, archive, orders)
    records.acknowledged[schemas] = produce_old_records(cluster, schemas)
    return records, schemas, orders


def assert_all_records_are_there(cluster, records, name):
    wait_for_retention(cluster, name)
    expected = dict(records.acknowledged)
    records.acknowledged.clear()  # Otherwise a reader would wait for the missing ones.
    read = {topic: records.read(topic) for topic in expected}
    counts = {topic: len(values) for topic, values in read.items()}
    assert read == expected, counts
    print(f"all records were read back: {counts}")


def test_newer_keeps_compaction_and_tiering(cluster_and_archive, tmp_path, capsys):
    cluster, archive = cluster_and_archive
    records, _, _ = change_after_a_backup(cluster, archive, tmp_path / "backup", "")

    for node_id in NODES:
        cluster.kill(node_id)
    restore(cluster, [str(tmp_path / "backup"), "--newer", str(cluster.broker(BROKER).data[0])], tmp_path)
    said = capsys.readouterr().out
    wait_for_retention(cluster, "running")  # This also shows that the running broker has the restored metadata.
    cluster.terminate(BROKER)
    cluster.start(BROKER)

    assert_all_records_are_there(cluster, records, "restarted")
    assert "cleanup.policy of topic/_schemas: going back would mean an unknown value instead of compact" in said
    assert "remote.storage.enable of topic/orders: going back would mean off instead of on" in said


def test_the_advice_of_a_plain_restore_saves_the_records(cluster_and_archive, tmp_path, capsys):
    cluster, archive = cluster_and_archive
    records, schemas, orders = change_after_a_backup(cluster, archive, tmp_path / "backup", "-plain")

    cluster.terminate(BROKER)
    for node_id in NODES:
        cluster.kill(node_id)
    restore(cluster, [str(tmp_path / "backup"), "--backup-alone"], tmp_path)
    assert "stop all brokers before you start a restored controller" in capsys.readouterr().err
    cluster.wait("BROKER LIST", lambda rows: all(row["fenced"] for row in rows))
    cluster.ask(f"CONFIG SET topic/{schemas} cleanup.policy=compact")
    cluster.ask(f"CONFIG SET topic/{orders} {ARCHIVE_AT_ONCE}")
    cluster.start(BROKER)

    assert_all_records_are_there(cluster, records, "advised")


@pytest.mark.external
async def test_a_setting_can_be_corrected_at_kafkas_restored_controller_while_no_broker_runs(tmp_path):
    backup = tmp_path / f"{NAME}.checkpoint"
    backup.write_bytes(snapshot_bytes(small_image()))
    [port] = free_ports(1)
    with running_tools(cached_release(NEWEST, print)) as tools:
        controller = KafkaController(
            id=7, port=port, voters=[f"7@127.0.0.1:{port}"], data=tmp_path / "kafka", release=tools.release,
            log_path=tmp_path / "kafka.log", report=print,
        )  # fmt: skip
        await trio.to_thread.run_sync(controller.format, tools, "restored")
        shutil.rmtree(controller.data / LOG_DIRECTORY, ignore_errors=True)
        await yakt(
            "snapshot", "restore", str(backup), "--kafka", str(controller.data), "--again", "0", "--backup-alone"
        )
        async with trio.open_nursery() as nursery:
            try:
                controller.start(nursery)
                await processes.wait_serving([controller], WAIT_S)
                change = f"--bootstrap-controller 127.0.0.1:{port} --alter --topic orders --add-config retention.ms=-1"
                await trio.to_thread.run_sync(tools, "configs", *change.split())
            finally:
                await controller.kill()
    assert read_backup(controller.data).image.config(TOPIC_CONFIG, "orders", "retention.ms") == "-1"
