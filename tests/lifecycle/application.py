"""The application `shop`, which runs on its own host with the login that `yakt init` gave it.

`write` produces with acks=all until SIGTERM, and appends each result to RESULTS. `read` prints the topic's values.
"""

import itertools
import signal
import sys
import threading
import uuid
from pathlib import Path

from confluent_kafka import Producer

from tests.kafka.lab import load

TOPIC = "shop.orders"
PARTITIONS = 3
RESULTS = "var/tmp/results"


def write(settings):
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    # Without idempotence, which is off by default, a retry after a change of the leader can store a record twice.
    producer = Producer(settings | {"acks": "all", "enable.idempotence": True, "max.in.flight": 1})
    run = uuid.uuid4().hex
    with Path("/", RESULTS).open("a", buffering=1) as results:

        def note(error, message):
            results.write(f"{error.name() if error else 'OK'} {message.partition()} {message.value().decode()}\n")

        for number in itertools.count():
            producer.produce(TOPIC, f"{run}-{number}", partition=number % PARTITIONS, on_delivery=note)
            producer.poll(0)
            if stop.wait(0.2):
                break
        producer.flush()


def read(settings):
    for _, _, value in load.read_all(settings["bootstrap.servers"], TOPIC, **settings, **{"group.id": "shop.readers"}):
        print(value)


if __name__ == "__main__":
    [login] = Path("/etc").glob("*/**/shop/librdkafka.properties")
    lines = [line for line in login.read_text().splitlines() if line and not line.startswith("#")]
    {"write": write, "read": read}[sys.argv[1]](dict(line.split("=", 1) for line in lines))
