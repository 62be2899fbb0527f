"""Share groups (KIP-932) and streams groups (KIP-1071) of Kafka's own clients."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.streams import counting_words, find_streams
from tests.kafka.lab.tools import Tools
from yakt.errors import ConfigError
from yakt.lab.dev.releases import TRIED

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.before_release
def test_a_share_consumer_and_a_streams_program(kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    version = TRIED[-1]
    tools = kafka_tools(version)
    try:
        find_streams(tools.release)
    except ConfigError as exc:
        pytest.skip(str(exc))
    with running_cluster([version], tmp_path, kafka_tools) as cluster:
        cluster.store_min_isr()
        cluster.tool("features", "upgrade", "--release-version", version.rpartition(".")[0])
        for topic in ("lines", "words"):
            cluster.ask(f"TOPIC CREATE {topic} partitions=2 replication=1")
        sharers = ("--entity-type", "groups", "--entity-name", "sharers")
        cluster.tool("configs", "--alter", *sharers, "--add-config", "share.auto.offset.reset=earliest")
        lines = ["a b\n", "b c\n"]
        cluster.tool("console-producer", "--topic", "lines", stdin="".join(lines))
        with counting_words(tools.release, cluster.bootstrap, tmp_path):
            read = cluster.tool(
                "console-share-consumer", "--topic", "lines", "--group", "sharers", "--max-messages", "2"
            )
            assert sorted(read.splitlines(keepends=True)) == lines
            assert "sharers" in cluster.tool("share-groups", "--list")
            counted = cluster.tool("console-consumer", "--topic", "words", "--from-beginning", "--max-messages", "4")
            assert sorted(counted.split()) == ["a=1", "b=1", "b=2", "c=1"]
            assert "Stable" in cluster.tool("streams-groups", "--describe", "--state", "--group", "word-count")
