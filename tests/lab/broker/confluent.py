"""Writes one record with confluent-kafka."""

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
