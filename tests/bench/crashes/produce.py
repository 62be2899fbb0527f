"""librdkafka's producer with its default settings: `produce.py BOOTSTRAP TOPIC PARTITIONS INTERVAL_MS`.

After each interval, the producer sends one record to every partition. The value ends with the time of sending. For each
record, it prints `acknowledged PARTITION VALUE TIME` or `failed REASON`. Times are milliseconds since 1970.
"""

import sys
import time

from confluent_kafka import Producer


def print_result(error, message):
    if error:
        line = f"failed {error}\n"
    else:
        line = f"acknowledged {message.partition()} {message.value().decode()} {time.time() * 1000:.0f}\n"
    print(line, end="", flush=True)  # One write, so that librdkafka's own log cannot split the line.


def produce(bootstrap, topic, partitions, interval_ms):
    producer = Producer({"bootstrap.servers": bootstrap})
    while True:
        now = time.time()
        for partition in range(int(partitions)):
            producer.produce(topic, f"librdkafka-{now * 1000:.0f}", partition=partition, on_delivery=print_result)
        while (left_s := now + int(interval_ms) / 1000 - time.time()) > 0:
            producer.poll(max(left_s, 0.001))


if __name__ == "__main__":
    produce(*sys.argv[1:])
