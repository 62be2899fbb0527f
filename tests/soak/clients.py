"""The Kafka clients of the soak, in a process of their own: `python -m tests.soak.clients SERVERS`.

Each round creates a topic, writes to a recent one and to a lasting one, reads that in a group, and deletes the oldest.
After each round, a line of JSON says how much has been done so far.
"""

import itertools
import json
import os
import sys
import time
from collections import Counter, deque

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

ROUND_S = 1.0
PARTITIONS = 60
"""So many that the changes which a node keeps in memory reach their limit within the first ten minutes."""
TOPICS = 6
RECORDS = 20
VALUE = bytes(500)
ROUNDS_OF_CLIENTS = 60
"""After so many rounds the producer and the consumer are replaced, so that producer ids and groups come and go too."""
TIMEOUT_S = 30
LASTING = "lasting"
PRODUCER = {"enable.idempotence": True, "message.timeout.ms": TIMEOUT_S * 1000, "allow.auto.create.topics": False}
"""A producer goes on asking for the topics that it has written to. By default, that creates the deleted ones again."""


def run(servers: str) -> None:
    common = {"bootstrap.servers": servers, "log_level": 0}
    admin, done, topics = AdminClient(common), Counter(), deque()

    def count(what, futures):
        for future in futures.values():
            try:
                future.result(TIMEOUT_S)
                done[what] += 1
            except (KafkaException, TimeoutError):
                done["failed"] += 1

    count("created", admin.create_topics([NewTopic(LASTING, 3, 2)]))
    for generation in itertools.count():
        producer = Producer({**common, **PRODUCER})
        consumer = Consumer({**common, "group.id": f"group{generation % 3}", "auto.offset.reset": "earliest"})
        consumer.subscribe([LASTING])
        for number in range(ROUNDS_OF_CLIENTS):
            ends = time.monotonic() + ROUND_S
            topics.append(f"topic-{generation}-{number}")
            count(
                "created", admin.create_topics([NewTopic(topics[-1], PARTITIONS, 2, config={"retention.ms": "1000"})])
            )
            for topic in [topics[len(topics) // 2], *[LASTING] * RECORDS]:
                producer.produce(
                    topic, VALUE, on_delivery=lambda error, _: done.update(["failed" if error else "written"])
                )
            producer.flush(TIMEOUT_S)
            done["read"] += sum(message.error() is None for message in consumer.consume(1000, 0.05))
            if len(topics) > TOPICS:
                count("deleted", admin.delete_topics([topics.popleft()]))
            os.write(1, json.dumps(done).encode() + b"\n")
            time.sleep(max(0, ends - time.monotonic()))
        consumer.close()


if __name__ == "__main__":
    run(sys.argv[1])
