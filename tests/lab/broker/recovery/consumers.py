"""Consumers that read `ticks` and commit after each poll: `python consumers.py LIBRARY SERVERS GROUP…`.

Each prints its group with "committed" or "refused". If a poll raises an error, it prints "replaced", and a new consumer
takes over. A group's id starts with its protocol and a slash. Timeouts have the libraries' defaults.
"""

import asyncio
import os
import sys
import threading
import time
from contextlib import closing, contextmanager

import aiokafka
import confluent_kafka
import kafka


def tell(group, event):
    os.write(1, f"{group} {event}\n".encode())


@contextmanager
def committing(group):
    try:
        yield
        tell(group, "committed")
    except Exception:
        tell(group, "refused")


def with_confluent_kafka(servers, group):
    settings = {"bootstrap.servers": servers, "group.id": group, "group.protocol": group.split("/")[0]}
    with closing(confluent_kafka.Consumer(settings | {"enable.auto.commit": False})) as consumer:
        consumer.subscribe(["ticks"])
        while True:
            message = consumer.poll()
            if message.error():
                raise confluent_kafka.KafkaException(message.error())
            with committing(group):
                consumer.commit(message, asynchronous=False)


def with_kafka_python(servers, group):
    consumer = kafka.KafkaConsumer("ticks", bootstrap_servers=servers, group_id=group, enable_auto_commit=False)
    with closing(consumer):
        while True:
            if consumer.poll(1000):
                with committing(group):
                    consumer.commit()


async def with_aiokafka(servers, group):
    consumer = aiokafka.AIOKafkaConsumer("ticks", bootstrap_servers=servers, group_id=group, enable_auto_commit=False)
    async with consumer:
        while True:
            if await consumer.getmany(timeout_ms=1000):
                with committing(group):
                    await consumer.commit()


LIBRARIES = {
    "confluent-kafka": with_confluent_kafka,
    "kafka-python": with_kafka_python,
    "aiokafka": lambda servers, group: asyncio.run(with_aiokafka(servers, group)),
}


def consume(library, servers, group):
    while True:
        try:
            LIBRARIES[library](servers, group)
        except Exception:
            tell(group, "replaced")
            time.sleep(0.1)


if __name__ == "__main__":
    for name in sys.argv[3:]:
        threading.Thread(target=consume, args=(*sys.argv[1:3], name), daemon=True).start()
    sys.stdin.read()  # The consumers end with the program that has started them.
