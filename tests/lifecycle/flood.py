"""A producer that writes as fast as it can, and never gives up: flood.py SETTINGS_FILE.

It prints the result of a record if that differs from the previous one's.
"""

import itertools
import sys
import time
from pathlib import Path

from confluent_kafka import KafkaException, Producer

TOPIC = "shop.clicks"
PARTITIONS = 3
_RECORD = bytes(30_000)
_UNANSWERED_MAX = 12


def flood(settings):
    timeouts = {"message.timeout.ms": 5000, "request.timeout.ms": 3000, "topic.metadata.refresh.interval.ms": 2000}
    producer = Producer(settings | timeouts | {"acks": "all"})
    last_result = None

    def note(error, _message):
        nonlocal last_result
        result = error.name() if error else "OK"
        if result != last_result:
            print(f"result={result}", flush=True)
        last_result = result

    for partition in itertools.cycle(range(PARTITIONS)):
        try:
            producer.produce(TOPIC, _RECORD, partition=partition, on_delivery=note)
        except KafkaException as exc:  # librdkafka repeats a broker's refusal itself, until it refreshes its metadata.
            note(exc.args[0], None)
            producer.poll(0)
        while len(producer) >= _UNANSWERED_MAX:
            producer.poll(1)
        if last_result != "OK":
            time.sleep(0.05)  # Refused records would otherwise take all CPU time.


if __name__ == "__main__":
    lines = [line for line in Path(sys.argv[1]).read_text().splitlines() if line and not line.startswith("#")]
    flood(dict(line.split("=", 1) for line in lines))
