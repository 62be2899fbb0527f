"""Clients for the soak test, made with confluent-kafka. Each function runs in a thread of its own.

`write` is an idempotent producer with acks=all, and `copy` a member of a group that copies records in transactions.
Both continue through all failures of brokers until `stop` is set. `read_all` reads a topic at the end.
"""

import contextlib
import logging
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection

import attrs
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

DELIVERY_TIMEOUT_MS = 240_000
"""The time after which a record counts as refused. It may have been written nevertheless."""
TRANSACTION_S = 30.0
READ_S = 60.0
_QUIET = logging.getLogger("tests.kafka.lab.librdkafka")
_QUIET.addHandler(logging.NullHandler())
_QUIET.propagate = False


@attrs.define(eq=False)
class ProducerResults:
    """The results that producers got, by value. Several threads use it, each for values of its own."""

    acknowledged: dict[str, tuple[int, int | None]] = attrs.Factory(dict)
    """Partition and offset. The offset is None if the broker reported a duplicate (DUPLICATE_SEQUENCE_NUMBER)."""
    refused: dict[str, str] = attrs.Factory(dict)
    fatal: list[str] = attrs.Factory(list)
    """Errors that ended a client. No failure of brokers may cause one."""
    copied: int = 0
    aborted: Counter[str] = attrs.Factory(Counter)
    """The number of aborted transactions by error."""


def write(
    servers: str, topic: str, name: str, rate: float, results: ProducerResults, stop: threading.Event, **settings: str
) -> None:
    """Produce `name-0`, `name-1`, … at `rate` records a second until `stop` is set, and wait for the last results."""

    def note_error(error: KafkaError) -> None:
        if error.fatal():
            results.fatal.append(f"producer {name}: {error}")

    def note(error: KafkaError | None, message: Message) -> None:
        value = (message.value() or b"").decode()
        if error is None:
            results.acknowledged[value] = (message.partition() or 0, message.offset())
        else:
            results.refused[value] = str(error)

    producer = Producer(
        {
            "bootstrap.servers": servers,
            "client.id": name,
            "enable.idempotence": True,
            "acks": "all",
            # The manual recommends this. With more, a batch can overtake refused ones when an ISR regains min ISR.
            # librdkafka then raises its epoch, and sends a batch again that the broker has already stored.
            "max.in.flight": 1,
            "linger.ms": 5,
            "message.timeout.ms": DELIVERY_TIMEOUT_MS,
            "error_cb": note_error,
            **settings,
        },
        logger=_QUIET,
    )
    number = 0
    while not stop.is_set():
        try:
            producer.produce(topic, value=f"{name}-{number}", key=f"{name}-{number % 100}", on_delivery=note)
            number += 1
        except BufferError:
            pass  # the producer's queue is full while no broker answers
        producer.poll(1 / rate)
        if rate < 1000 and not stop.is_set():
            stop.wait(0.5 / rate)
    left = producer.flush(DELIVERY_TIMEOUT_MS / 1000)
    if left:
        results.fatal.append(f"producer {name}: {left} records have no result")


def copy(
    servers: str, source: str, target: str, group: str, name: str, results: ProducerResults, stop: Callable[[], bool]
) -> None:
    """Copy records in transactions until `stop()` is true. After an error, new clients continue from the committed
    offsets."""
    while not stop():
        consumer = Consumer(
            {
                "bootstrap.servers": servers,
                "client.id": name,
                "group.id": group,
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",
                "isolation.level": "read_committed",
                "session.timeout.ms": 10_000,
            },
            logger=_QUIET,
        )
        producer = Producer(
            {
                "bootstrap.servers": servers,
                "client.id": name,
                "transactional.id": name,
                "transaction.timeout.ms": 60_000,
            },
            logger=_QUIET,
        )
        try:
            producer.init_transactions(TRANSACTION_S)
            consumer.subscribe([source])
            while not stop():
                _copy_some(consumer, producer, target, results)
        except KafkaException as exc:
            error = exc.args[0]
            results.aborted[error.name() if isinstance(error, KafkaError) else str(error)] += 1
            _give_up(producer)
        finally:
            consumer.close()


def _copy_some(consumer: Consumer, producer: Producer, target: str, results: ProducerResults) -> None:
    """Copy the next records in one transaction. Raises KafkaException."""
    messages = [message for message in consumer.consume(500, 0.5) if message.error() is None]
    if not messages:
        return
    producer.begin_transaction()
    for message in messages:
        producer.produce(target, value=message.value(), key=message.key())
    producer.send_offsets_to_transaction(
        consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), TRANSACTION_S
    )
    producer.commit_transaction(TRANSACTION_S)
    results.copied += len(messages)


def _give_up(producer: Producer) -> None:
    with contextlib.suppress(KafkaException):  # the next producer with this transactional.id aborts it
        producer.abort_transaction(TRANSACTION_S)


def read_all(
    servers: str, topic: str, *, partitions: Collection[int] = (), **settings: str
) -> list[tuple[int, int, str]]:
    """The partition, offset and value of every committed record of a topic, or of some of its partitions.

    Raises KafkaException or TimeoutError.
    """
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": "nobody",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            **settings,
        },
        logger=_QUIET,
    )
    found: list[tuple[int, int, str]] = []
    try:
        partitions = partitions or consumer.list_topics(topic, timeout=READ_S).topics[topic].partitions
        consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
        left = set(partitions)
        last = time.monotonic()
        while left:
            for message in consumer.consume(5000, 1.0):
                last = time.monotonic()
                error = message.error()
                if error is None:
                    found.append((message.partition() or 0, message.offset() or 0, (message.value() or b"").decode()))
                elif error.code() == KafkaError._PARTITION_EOF:
                    left.discard(message.partition())
                else:
                    raise KafkaException(error)
            if time.monotonic() - last > READ_S:
                raise TimeoutError(f"the ends of partitions {sorted(left)} of {topic} were not reached")
    finally:
        consumer.close()
    return found


def lag(servers: str, topic: str, group: str) -> int:
    """The number of records of a topic that the group has not committed yet, or -1 if it cannot be determined now."""
    consumer = Consumer({"bootstrap.servers": servers, "group.id": group}, logger=_QUIET)
    try:
        partitions = consumer.list_topics(topic, timeout=READ_S).topics[topic].partitions
        committed = consumer.committed([TopicPartition(topic, partition) for partition in partitions], READ_S)
        return sum(
            consumer.get_watermark_offsets(TopicPartition(topic, one.partition), READ_S)[1] - max(one.offset, 0)
            for one in committed
        )
    except KafkaException:
        return -1
    finally:
        consumer.close()
