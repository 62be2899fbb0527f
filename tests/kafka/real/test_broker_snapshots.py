"""A broker's snapshot lacks the configs that its release does not know, and can still be verified and restored."""

import shutil

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import BEFORE_RELEASE, BETWEEN, NEWEST, OLDEST
from tests.kafka.real.restoring import NODES, restore
from tests.support.polling import eventually
from yakt import cli
from yakt.config.settings import AccessConfig
from yakt.logfiles.state import load_image
from yakt.metadata.config_keys import CLIENT_METRICS_KEYS, GROUP_KEYS, TOPIC_KEYS

pytestmark = [pytest.mark.processes, pytest.mark.slow]
EVERY_KIND_OF_ROW = """
TOPIC CREATE orders partitions=1
TOPIC CREATE configured partitions=2
PARTITION DELETE configured:1
BROKER REGISTER 21 host=h port=1 rack=r
BROKER REGISTER 22 host=h port=1
CONFIG SET broker/22 num.io.threads=9
BROKER UNREGISTER 22
CONFIG SET broker/ of.a.plugin=1 log.message.downconversion.enable=false
PARTITION REASSIGN configured:0 replicas=[21]
QUOTA SET user=alice client-id=shop producer_byte_rate=777000
SCRAM SET alice password=secret
ACL ADD topic/orders principal=User:alice operation=READ
"""
QUOTA_ENTITIES = ("--user a --client b", "--client c --user-defaults", "--user d --client-defaults", "--client e")


def ignoring_acls(config):
    return attrs.evolve(config, access=AccessConfig(ignore_acls=True))


@pytest.mark.parametrize("version", [NEWEST, *(pytest.param(one, marks=BEFORE_RELEASE) for one in (OLDEST, *BETWEEN))])
def test_a_brokers_snapshot_with_every_config_is_verified_and_restored(kafka_tools, version, tmp_path, capsys):
    with running_cluster([version], tmp_path, kafka_tools, ignoring_acls, has_brokers_up=False) as cluster:
        broker, source = cluster.broker(11), tmp_path / "source"
        broker.more = {**broker.more, "metadata.log.max.snapshot.interval.ms": "1000"}
        cluster.start(11)
        for line in EVERY_KIND_OF_ROW.strip().splitlines():
            cluster.ask(line)
        for entity in QUOTA_ENTITIES:
            cluster.tool("configs", "--alter", "--add-config", "producer_byte_rate=777000", *entity.split())
        cluster.tool("console-producer", "--topic", "orders", stdin="one\n")
        resources = {"topic/configured": TOPIC_KEYS, "group/g": GROUP_KEYS, "client-metrics/m": CLIENT_METRICS_KEYS}
        for entity, keys in resources.items():
            values = " ".join(f'{key.name}="{key.default}"' for key in keys.values())
            configured = cluster.ask(f"CONFIG SET {entity} {values}").pairs["offset"]
        [log] = [one for one in tmp_path.rglob("__cluster_metadata-0") if "broker" in str(one.relative_to(tmp_path))]

        def snapshots_after(offset, directory=log):
            return sorted(one for one in directory.glob("*.checkpoint") if int(one.name[:20]) > offset)

        eventually(lambda: snapshots_after(configured))
        changed = cluster.ask("CONFIG SET topic/orders retention.ms=777000").pairs["offset"]
        eventually(lambda: len(snapshots_after(changed)) > 1)  # By then, the leader has stored its next hash.
        for node_id in NODES:
            cluster.kill(node_id)
        cluster.pause(11)
        shutil.copytree(log.parent, source)
        for later in snapshots_after(configured, source / log.name)[1:]:
            later.unlink()

        assert cli.main(["log", "--verify", str(source)]) == 0, capsys.readouterr()
        capsys.readouterr()
        restore(cluster, [str(source)], tmp_path)
        is_dropped = load_image(source).config(2, "configured", "message.format.version") is None
        assert is_dropped == (tuple(map(int, version.split("."))) >= (4, 2, 1))
        assert is_dropped == ("Kafka drops the configs" in " ".join("".join(capsys.readouterr()).split()))
        cluster.start(11)
        assert [row.pairs["value"] for row in cluster.ask("CONFIG GET topic/orders").rows] == ["777000"]
        assert cluster.count("orders") == 1
