"""What the warnings say about configs that keep a broker from starting is true, and the manual's cures work."""

import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.support.polling import eventually
from yakt.client import BlockingClient
from yakt.lab.dev.processes import ProcessError

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]


def assert_start_fails(cluster, words):
    log = cluster.broker(11).log_path
    earlier = log.read_text()
    with pytest.raises(ProcessError):
        cluster.start(11)
    assert cluster.broker(11).state == "down"
    assert words in log.read_text().removeprefix(earlier)
    log.write_text(earlier)  # The harness takes a fatal error in this log for a failure.


def test_a_deleted_reporter_keeps_a_broker_from_starting_until_its_metadata_is_reloaded(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        broker = cluster.broker(11)
        broker.more = {**broker.more, "metadata.log.max.snapshot.interval.ms": "1000"}
        metadata = broker.data[0] / "__cluster_metadata-0"
        cluster.start(11)
        cluster.ask("TOPIC CREATE orders partitions=1")
        cluster.tool("console-producer", "--topic", "orders", stdin="one\ntwo\n")

        stored = cluster.ask("CONFIG SET broker/ metric.reporters=com.example.Missing override-policy=true").pairs
        assert "even if you delete the config" in stored["warning"]
        eventually(lambda: any(int(one.name[:20]) > stored["offset"] for one in metadata.glob("*.checkpoint")))
        cluster.terminate(11)
        cluster.ask("CONFIG DELETE broker/ metric.reporters")
        assert_start_fails(cluster, "com.example.Missing")

        with BlockingClient(str(cluster.processes.node(cluster.leader()).line_address)) as leader:
            leader.ask("SNAPSHOT CREATE", wait=True)
        metadata.rename(tmp_path / "moved-away")
        cluster.start(11)

        # For an index size, the deletion is enough.
        assert "so small" in cluster.ask("CONFIG SET topic/orders segment.index.bytes=4").pairs["warning"]
        cluster.kill(11)
        assert_start_fails(cluster, "BufferOverflowException")
        cluster.ask("CONFIG DELETE topic/orders segment.index.bytes")
        cluster.start(11)
        read = cluster.tool(
            "console-consumer", *["--topic", "orders", "--partition", "0", "--offset", "0", "--max-messages", "2"]
        )
        assert read.split()[-2:] == ["one", "two"]
