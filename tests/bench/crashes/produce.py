"""librdkafka's producer: `produce.py BOOTSTRAP TOPIC PARTITIONS INTERVAL_MS [SETTING=VALUE…]`.

After each interval, the producer sends one record to every partition. The value is the client's id and the time of
sending. For each record, it prints `acknowledged PARTITION VALUE TIME` or `failed REASON`. Times are milliseconds since
1970.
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


def produce(bootstrap, topic, partitions, interval_ms, *assignments):
    settings = {"bootstrap.servers": bootstrap, "client.id": "librdkafka"}
    settings.update(one.split("=", 1) for one in assignments)
    producer = Producer(settings)
    while True:
        now = time.time()
        value = f"{settings['client.id']}-{now * 1000:.0f}"
        for partition in range(int(partitions)):
            producer.produce(topic, value, partition=partition, on_delivery=print_result)
        while (left_s := now + int(interval_ms) / 1000 - time.time()) > 0:
            producer.poll(max(left_s, 0.001))


if __name__ == "__main__":
    produce(*sys.argv[1:])
