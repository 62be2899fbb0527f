"""Five Kafka clients that carry out one line at a time, so that a scenario can fail a broker between any two steps.

    init NAME ID             creates the transactional producer NAME; in Java, a timeout in milliseconds may follow
    begin NAME, commit NAME, abort NAME
    send NAME TOPIC VALUE    returns when the record is acknowledged
    read TOPIC [GROUP]       returns the committed values up to "end"; a group has group.protocol=consumer, and commits

Each has a process of its own, and answers with a line that begins with "ok" or "error". Those in Python are
this module: `python -m tests.lab.broker.actors LIBRARY SERVERS`.
"""

import asyncio
import inspect
import sys
from typing import Any

TIMEOUT_MS = 120_000


class ConfluentKafka:
    def __init__(self, servers: str) -> None:
        import confluent_kafka

        self._library, self._settings = confluent_kafka, {"bootstrap.servers": servers}

    def init(self, transactional_id: str) -> Any:
        settings = {"transactional.id": transactional_id, "transaction.timeout.ms": TIMEOUT_MS}
        producer = self._library.Producer(self._settings | settings)
        producer.init_transactions()
        return producer

    def send(self, producer: Any, topic: str, value: str) -> None:
        producer.produce(topic, value)
        producer.flush()  # raises a fatal error; any other makes the commit fail

    def read(self, topic: str, group: str = "") -> list[bytes]:
        settings = {"group.id": group or "unused", "group.protocol": "consumer", "auto.offset.reset": "earliest"}
        consumer, values = self._library.Consumer(self._settings | settings | {"enable.auto.commit": bool(group)}), []
        if group:
            consumer.subscribe([topic])
        else:
            consumer.assign([self._library.TopicPartition(topic, 0, 0)])
        while b"end" not in values:
            values += [one.value() for one in consumer.consume(timeout=0.2) if not one.error()]
        consumer.close()
        return values


class KafkaPython:
    def __init__(self, servers: str) -> None:
        import kafka

        self._library, self._settings = kafka, {"bootstrap_servers": servers.split(",")}

    def init(self, transactional_id: str) -> Any:
        settings = {"transactional_id": transactional_id, "transaction_timeout_ms": TIMEOUT_MS}
        producer = self._library.KafkaProducer(**self._settings, **settings)
        producer.init_transactions()
        return producer

    def send(self, producer: Any, topic: str, value: str) -> None:
        producer.send(topic, value.encode()).get()

    def read(self, topic: str) -> list[bytes]:
        settings = {"isolation_level": "read_committed", "auto_offset_reset": "earliest"}
        consumer, values = self._library.KafkaConsumer(topic, **self._settings, **settings), []
        while b"end" not in values:
            values.append(next(consumer).value)
        consumer.close()
        return values


class Aiokafka:
    def __init__(self, servers: str) -> None:
        import aiokafka

        self._library, self._settings = aiokafka, {"bootstrap_servers": servers}

    async def init(self, transactional_id: str) -> Any:
        settings = {"transactional_id": transactional_id, "transaction_timeout_ms": TIMEOUT_MS}
        return await self._library.AIOKafkaProducer(**self._settings, **settings).__aenter__()

    async def send(self, producer: Any, topic: str, value: str) -> None:
        await producer.send_and_wait(topic, value.encode())

    async def read(self, topic: str) -> list[bytes]:
        settings, values = {"isolation_level": "read_committed", "auto_offset_reset": "earliest"}, []
        async with self._library.AIOKafkaConsumer(topic, **self._settings, **settings) as consumer:
            while b"end" not in values:
                values.append((await consumer.getone()).value)
        return values


LIBRARIES = {"confluent-kafka": ConfluentKafka, "kafka-python": KafkaPython, "aiokafka": Aiokafka}


async def obey(library: Any) -> None:
    async def done(result: Any) -> Any:
        return await result if inspect.isawaitable(result) else result

    producers = {}
    while line := await asyncio.to_thread(sys.stdin.readline):
        values = []
        try:
            match line.split():
                case ["init", name, transactional_id]:
                    producers[name] = await done(library.init(transactional_id))
                case ["send", name, topic, value]:
                    await done(library.send(producers[name], topic, value))
                case ["read", *arguments]:
                    values = await done(library.read(*arguments))
                case [verb, name]:
                    await done(getattr(producers[name], f"{verb}_transaction")())
            print("ok", b" ".join(values).decode(), flush=True)
        except Exception as exc:
            print(f"error {exc!r}", flush=True)


if __name__ == "__main__":
    asyncio.run(obey(LIBRARIES[sys.argv[1]](sys.argv[2])))
