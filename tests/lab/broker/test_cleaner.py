"""`clean_logs()`, a full memory, and what a cluster says if it is not strict."""

import confluent_kafka
import pytest

from tests.lab.broker.confluent import read
from tests.lab.broker.records import keyed
from tests.lab.broker.wire import WAIT_S, Wire
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

COMPACT = {"cleanup.policy": "compact"}


def test_a_cluster_that_is_not_strict_names_each_difference_once_and_cleans_on_request():
    with KafkaCluster(1, timeout=WAIT_S, config={"KAFKA_NODE_ID": 1}) as cluster, Wire(cluster.address(11)) as wire:
        cluster.create_topic("state", configs=COMPACT)
        assert "Kafka would" not in cluster.logs()
        for topic in ("old", "older", "state", "state"):
            assert wire.metadata(topic, creates=True).topics[0].partitions
            wire.produce(topic, keyed("a=1"))
        for words in ("would have answered UNKNOWN_TOPIC", "would delete", "would compact state", "KAFKA_NODE_ID"):
            assert cluster.logs().count(words) == 1, words
        assert (wire.values("old"), wire.values("state")) == ([b"1"], [b"1", b"1"])
        cluster.clean_logs()
        assert (wire.list_offset("old", -2).offset, wire.values("state")) == (1, [b"1"])
        assert cluster.logs().count("retention.ms has deleted records of old") == 1


def test_a_compacted_topic_keeps_its_keys_while_ten_times_the_memory_is_written_to_it_and_to_another():
    with KafkaCluster(strict=True, memory="1MiB", timeout=WAIT_S, topics=["other"]) as cluster:
        cluster.create_topic("state", configs=COMPACT)
        producer = confluent_kafka.Producer({**cluster.client_config(), "enable.idempotence": True})
        records = [(b"first", b"once"), *((b"%d" % (number % 999), b"%0300d" % number) for number in range(35_000))]
        for topic in ("state", "other"):
            for key, value in records:
                producer.produce(topic, value, key)
            assert producer.flush(WAIT_S) == 0
            assert {one.key(): one.value() for one in read(cluster.bootstrap_servers, "state")} == dict(records)
            assert ("the oldest are deleted" in cluster.logs()) == (topic == "other")
