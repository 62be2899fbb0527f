"""Records that are written to real brokers, and read back."""

import time
from collections import defaultdict
from contextlib import suppress

import confluent_kafka

from tests.kafka.lab.cluster import WAIT_S, KafkaCluster

RECORDS = 100


class Records:
    """Writes to topics of one partition, and remembers what was acknowledged."""

    def __init__(self, cluster: KafkaCluster) -> None:
        self._settings = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        self.acknowledged: dict[str, list[bytes]] = defaultdict(list)

    def produce(self, *topics: str, count: int = RECORDS, acks: str = "all") -> None:
        producer = confluent_kafka.Producer(
            {**self._settings, "acks": acks, "enable.idempotence": acks == "all", "batch.num.messages": RECORDS}
        )
        refused: list[object] = []
        for topic in topics:
            for _ in range(count):
                value = f"{topic} {len(self.acknowledged[topic])}".encode()
                self.acknowledged[topic].append(value)
                producer.produce(topic, value, on_delivery=lambda error, _: error is None or refused.append(error))
        assert (producer.flush(WAIT_S), refused) == (0, [])

    def wait_for_leader(self, topic: str, leader: int) -> None:
        """Until a broker names this leader, which shows that it follows the nodes."""
        client, deadline = confluent_kafka.Producer(self._settings), time.monotonic() + WAIT_S
        while client.list_topics(topic, timeout=WAIT_S).topics[topic].partitions[0].leader != leader:
            assert time.monotonic() < deadline, f"the brokers do not learn that {leader} leads {topic}"
            client.poll(0.1)

    def read(self, topic: str) -> list[bytes]:
        consumer = confluent_kafka.Consumer(
            {**self._settings, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
        )
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)])
        values: list[bytes] = []
        while (message := consumer.poll(WAIT_S)) is not None:
            if message.error() is None:
                values.append(message.value())
            elif len(values) >= len(self.acknowledged.get(topic, ())) or not _is_false_end(consumer, message):
                break
        consumer.close()
        return values


def segments_of(broker, topic: str) -> list:
    """The paths of the log segments that a broker has of the topic's first partition."""
    return [path for directory in broker.data for path in directory.glob(f"{topic}-0/*.log")]


def _is_false_end(consumer, event) -> bool:
    """Whether a consumer has only reached the outdated high watermark of a new leader.

    Until its followers have fetched, such a leader refuses ListOffsets (KIP-207). Under min ISR, it does so for good.
    """
    deadline = time.monotonic() + 20
    while event.error().code() == confluent_kafka.KafkaError._PARTITION_EOF and time.monotonic() < deadline:
        with suppress(confluent_kafka.KafkaException):
            if offsets := consumer.get_watermark_offsets(confluent_kafka.TopicPartition(event.topic(), 0), timeout=5):
                return event.offset() < offsets[1]
        time.sleep(0.1)
    return False
