"""The application `shop`, which runs on its own host with the login that `yakt init` gave it.

`write` produces with acks=all until SIGTERM, and appends each result to a file. `read` prints the topic's values.
Further arguments name another login, and a topic other than that login's own.
"""

import itertools
import os
import signal
import sys
import threading
import uuid
from pathlib import Path

from confluent_kafka import Producer

from tests.kafka.lab import load

TOPIC = "shop.orders"
PARTITIONS = 3


def topic_of(name):
    return f"{name}.orders"


def results_of(topic):
    """The file with the results of the writes to a topic, relative to the host's root."""
    return f"var/tmp/{topic}.results"


def write(topic, settings):
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    # Without idempotence, which is off by default, a retry after a change of the leader can store a record twice.
    producer = Producer(settings | {"acks": "all", "enable.idempotence": True, "max.in.flight": 1})
    run = uuid.uuid4().hex
    with Path("/", results_of(topic)).open("a", buffering=1) as results:

        def note(error, message):
            results.write(f"{error.name() if error else 'OK'} {message.partition()} {message.value().decode()}\n")

        for number in itertools.count():
            producer.produce(topic, f"{run}-{number}", partition=number % PARTITIONS, on_delivery=note)
            producer.poll(0)
            if stop.wait(0.2):
                break
        producer.flush()


def read(topic, settings):
    for _, _, value in load.read_all(settings["bootstrap.servers"], topic, **settings):
        print(value)


def main(action, name="shop", topic=None):
    [login] = Path("/etc").glob(f"*/**/{name}/librdkafka.properties")
    os.chdir(login.parent)  # The login may name its files by relative paths.
    lines = [line for line in login.read_text().splitlines() if line and not line.startswith("#")]
    settings = dict(line.split("=", 1) for line in lines)
    if action == "write":
        write(topic or topic_of(name), settings)
    else:
        read(topic or topic_of(name), settings | {"group.id": f"{name}.readers"})


if __name__ == "__main__":
    main(*sys.argv[1:])
