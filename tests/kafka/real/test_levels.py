"""Newer levels of metadata.version with Kafka's own programs, which read what YAKt writes."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.kafka.lab.cluster import KafkaCluster, running_cluster
from tests.kafka.lab.releases import NEWEST
from tests.kafka.lab.tools import Tools
from yakt.errors import RefusedError
from yakt.metadata.features import SUPPORTED

pytestmark = [pytest.mark.processes, pytest.mark.slow]
LOG = "__cluster_metadata-0"


def dump(cluster: KafkaCluster) -> tuple[str, str]:
    """The newest part of the log and a new snapshot, as Kafka's tool prints them."""
    made = cluster.ask("SNAPSHOT CREATE wait=true").pairs
    [snapshot] = [
        path
        for node in cluster.processes.nodes.values()
        for path in (node.config.node.data / LOG).glob(f"{made['id']}.checkpoint")
    ]
    dumped = [cluster.tools().dump_log(path) for path in (max(snapshot.parent.glob("*.log")), snapshot)]
    return dumped[0], dumped[1]


def versions(dumped: str, kind: str) -> set[int]:
    return {int(version) for version in re.findall(rf'"type":"{kind}","version":(\d+)', dumped)}


def test_a_cluster_goes_from_level_to_level(kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    """From 23 on partitions have other records, and from 30 on brokers. Kafka's tool reads all of them."""
    with running_cluster([NEWEST], tmp_path, kafka_tools) as cluster:
        cluster.tool("topics", "--create", "--topic", "at21")
        said = cluster.tool("features", "upgrade", "--release-version", "4.0")
        assert "metadata.version was upgraded to 25" in said
        assert "transaction.version was upgraded to 2" in said
        cluster.tool("topics", "--create", "--topic", "at25")
        log, snapshot = dump(cluster)
        assert versions(log, "PARTITION_RECORD") == {1, 2}
        assert versions(snapshot, "PARTITION_RECORD") == {2}
        assert versions(snapshot, "REGISTER_BROKER_RECORD") == {3}

        cluster.ask("CONFIG SET broker/ min.insync.replicas=1")
        cluster.ask(str(cluster.ask("FEATURE LIST").pairs["hint"]))
        listed = cluster.ask("FEATURE LIST")
        assert "hint" not in listed.pairs
        assert {row.pairs["name"]: row.pairs["level"] for row in listed.rows} == {
            name: levels.most for name, levels in SUPPORTED.items()
        }
        _, snapshot = dump(cluster)
        assert versions(snapshot, "REGISTER_BROKER_RECORD") == {4}
        cluster.tool("console-producer", "--topic", "at25", stdin="one\ntwo\n")
        assert cluster.count("at25") == 2

        # The broker takes no new replicas in its directories.
        paths = ",".join(map(str, cluster.broker(11).data))
        broker = ("configs", "--alter", "--entity-type", "brokers", "--entity-name", "11")
        since = int(str(cluster.ask("BROKER LIST").pairs["offset"]))
        cluster.tool(*broker, "--add-config", f"cordoned.log.dirs=[{paths}]")
        cluster.wait("BROKER SHOW 11 full=true", lambda rows: int(str(rows[0]["offset"])) > since)
        with pytest.raises(RefusedError, match="cordoned"):
            cluster.ask("TOPIC CREATE nowhere")
        with pytest.raises(RefusedError, match="all its log directories are cordoned"):
            cluster.ask("PARTITION REASSIGN at25:0 replicas=[11]")
