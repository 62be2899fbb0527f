"""The way out of docs/full-disks.md frees the brokers' disks, and spares the remote archive and the mirror."""

import attrs
import pytest

from tests.docs.full_disks import WayOut
from tests.kafka.lab import connect, tiered
from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.records import RECORDS, Records
from tests.support.polling import eventually
from yakt.config.settings import AccessConfig

pytestmark = [pytest.mark.processes, pytest.mark.before_release]
YEAR_MS = str(365 * 86_400_000)
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
DEFAULTS = {**AUTHORIZER, **tiered.QUICK_RETENTION, "log.retention.ms": "1"}
"""A topic loses its records as soon as it is without a retention of its own."""
TOPICS = ("archived", "plain")


def configure(config):
    return attrs.evolve(tiered.allow_tiered_storage(config), access=AccessConfig(super_users=("User:ANONYMOUS",)))


def test_the_archive_and_the_mirror_keep_all_records(tmp_path, kafka_tools):
    release = kafka_tools(tiered.TIERED_RELEASE).release

    def new_cluster(name):
        (tmp_path / name).mkdir()
        arguments = [release.version], tmp_path / name, kafka_tools, configure
        return running_cluster(*arguments, has_brokers_up=False)

    def mirroring():
        properties = connect.mirror_properties(source.bootstrap, target.bootstrap, "|".join(TOPICS))
        return connect.running_connect(release, connect.MIRROR_MAKER, properties, tmp_path / "mirror")

    with new_cluster("source") as source, new_cluster("target") as target:
        archive = start(source, tmp_path / "archive")
        start(target, tmp_path / "target-archive")  # MirrorMaker copies remote.storage.enable too.
        records = Records(source)
        copies = Records(target)
        source.ask(f"TOPIC CREATE plain config.retention.ms={YEAR_MS} config.max.message.bytes=2000000")
        source.ask(f"TOPIC CREATE archived config.retention.ms={YEAR_MS} config.remote.storage.enable=true")
        records.produce(*TOPICS)
        with mirroring():
            wait_for_copies(source, target, copies, RECORDS, "User:early")
        configs_before = {topic: configs(target, f"source.{topic}") for topic in TOPICS}

        for topic in TOPICS:
            free_the_disk(source, topic, tmp_path)
        records.produce(*TOPICS)
        with mirroring():
            wait_for_copies(source, target, copies, 2 * RECORDS, "User:late")
        for cluster in (source, target):
            cluster.terminate(11)
            cluster.start(11)

        assert archive.segments("archived")
        assert records.read("archived") == records.acknowledged["archived"]
        assert records.read("plain") == records.acknowledged["plain"][RECORDS:]
        for topic in TOPICS:
            assert copies.read(f"source.{topic}") == records.acknowledged[topic]
            assert configs(target, f"source.{topic}") == configs_before[topic]
            assert configs_before[topic]["retention.ms"] == YEAR_MS
        assert {row.pairs["permission"] for row in target.ask("ACL LIST").rows} == {"ALLOW"}


def start(cluster, archive_directory):
    cluster.broker(11).more.update(DEFAULTS)
    return tiered.start_with_tiered_storage(cluster, archive_directory)


def free_the_disk(cluster, topic, directory):
    way_out = WayOut(cluster.processes.node(1).line_address, topic, directory)
    assert "mm2-offset-syncs" in way_out.type(3)
    way_out.type(4)
    way_out.type(5, retention="1ms")
    tiered.wait_until_first_segment_is_deleted(cluster, topic)
    way_out.type(7)
    assert way_out.type(8) == "restored\n"

    # A broker learns of the last change a moment after the nodes.
    eventually(
        lambda: cluster.tool("topics", "--describe", "--topic", topic), lambda said: "max.message.bytes=100" not in said
    )


def wait_for_copies(source, target, copies, count, principal):
    """Wait for the records, and for an ACL and a config whose arrival shows that MirrorMaker has copied the others."""
    for topic in TOPICS:
        source.ask(f"ACL ADD topic/{topic} principal={principal} operation=READ")
        source.ask(f"CONFIG SET topic/{topic} segment.jitter.ms={count}")
    target.wait(f"ACL LIST principal={principal}", lambda rows: len(rows) == len(TOPICS))
    target.wait("TOPIC LIST", lambda rows: all(f"source.{topic}" in str(rows) for topic in TOPICS))
    for topic in TOPICS:
        copy = f"source.{topic}"
        target.wait(f"CONFIG GET topic/{copy}", lambda rows: str(count) in [row["value"] for row in rows])
        eventually(lambda copy=copy: copies.read(copy), lambda values: len(values) >= count)


def configs(cluster, topic):
    found = {row.pairs["key"]: row.pairs["value"] for row in cluster.ask(f"CONFIG GET topic/{topic}").rows}
    del found["segment.jitter.ms"]
    return found
