"""Writes one record, or reads a partition, with confluent-kafka."""

import confluent_kafka


def write(settings: dict[str, object], topic: str = "t", **record: object) -> str | None:
    """The name of the first error, if there is one."""
    outcomes = []
    producer = confluent_kafka.Producer({**settings, "log_level": 0, "error_cb": outcomes.append})
    producer.produce(topic, on_delivery=lambda error, _: outcomes.append(error), **record)
    while not outcomes:
        producer.poll(0.1)
    producer.purge()
    producer.flush(0)
    return outcomes[0] and outcomes[0].name()


def read(servers: str, topic: str, isolation: str = "read_committed") -> list[confluent_kafka.Message]:
    """All records of partition 0, with their checksums verified."""
    settings = {"enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 10, "enable.auto.commit": False}
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": servers, "group.id": "read", "isolation.level": isolation, "log_level": 0, **settings}
    )
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)])
    messages = []
    while not (message := consumer.poll(120)).error():
        messages.append(message)
    consumer.close()
    assert message.error().name() == "_PARTITION_EOF", message.error()
    return messages
