"""Six Kafka clients behind one interface. All write to and read from partition 0, and write with acks=all."""

import asyncio
import subprocess
import tempfile
import threading
import time
import warnings
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Literal, TypeAlias

import aiokafka
import confluent_kafka

from tests.lab.broker import aiokafka_consumer
from tests.lab.broker.wire import WAIT_S
from yakt.lab.dev.releases import Release

with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    import kafka

Mode: TypeAlias = Literal["idempotent", "plain", "once"]
"""`plain` retries without idempotence, and `once` gives up as early as the client can."""
Parts: TypeAlias = Iterable[Sequence[str]]
"""Values in parts. The next part may be long in coming, and the last one must be sent meanwhile."""
Take: TypeAlias = Callable[[str], None]

WAIT_MS = int(WAIT_S * 1000)


class ClientError(Exception):
    """A client has given up; the text has its own words."""


class Client(ABC):
    """Each call makes a new producer or consumer, and closes it."""

    @abstractmethod
    def produce(self, servers: str, topic: str, parts: Parts, mode: Mode) -> None:
        """Returns when all values are acknowledged, and raises an exception otherwise."""

    @abstractmethod
    def consume(self, servers: str, topic: str, count: int, take: Take, group: str | None) -> None:
        """Read so many values, from the start or where the group is. A member of a group commits them."""


def _until_time_is_over() -> Iterator[None]:
    deadline = time.monotonic() + WAIT_S
    while time.monotonic() < deadline:
        yield
    raise ClientError(f"not all records have come within {WAIT_S:g} s")


def _librdkafka(mode: Mode) -> dict[str, str]:
    settings = {"acks": "all", "enable.idempotence": str(mode == "idempotent").lower(), "max.in.flight": "1"}
    return settings | ({"retries": "0"} if mode == "once" else {})


class ConfluentKafka(Client):
    def produce(self, servers: str, topic: str, parts: Parts, mode: Mode) -> None:
        producer = confluent_kafka.Producer({"bootstrap.servers": servers, "log_level": 0, **_librdkafka(mode)})
        errors = []
        for part in parts:
            for value in part:
                producer.produce(topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
        if producer.flush(WAIT_S) or any(errors):
            raise ClientError(set(map(str, errors)))

    def consume(self, servers: str, topic: str, count: int, take: Take, group: str | None) -> None:
        settings = {"group.id": group or "unused", "auto.offset.reset": "earliest", "enable.auto.commit": bool(group)}
        consumer = confluent_kafka.Consumer({"bootstrap.servers": servers, "log_level": 0, **settings})
        try:
            if group:
                consumer.subscribe([topic])
            else:
                consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
            for _ in _until_time_is_over():
                if (message := consumer.poll(0.1)) is not None and message.error() is None:
                    take(message.value().decode())
                    if not (count := count - 1):
                        return
        finally:
            consumer.close()


class KafkaPython(Client):
    def produce(self, servers: str, topic: str, parts: Parts, mode: Mode) -> None:
        producer = kafka.KafkaProducer(
            bootstrap_servers=servers.split(","),
            acks="all",
            enable_idempotence=mode == "idempotent",
            retries=0 if mode == "once" else 10**6,
            max_in_flight_requests_per_connection=1,
        )
        try:
            for future in [producer.send(topic, value.encode(), partition=0) for part in parts for value in part]:
                future.get(WAIT_S)
        finally:
            producer.close(WAIT_S)

    def consume(self, servers: str, topic: str, count: int, take: Take, group: str | None) -> None:
        consumer = kafka.KafkaConsumer(
            bootstrap_servers=servers.split(","), group_id=group, auto_offset_reset="earliest"
        )
        try:
            if group:
                consumer.subscribe([topic])
            else:
                consumer.assign([kafka.TopicPartition(topic, 0)])
            for _ in _until_time_is_over():
                for messages in consumer.poll(500, count).values():
                    for message in messages:
                        take(message.value.decode())
                    count -= len(messages)
                if not count:
                    return consumer.commit() if group else None
        finally:
            consumer.close()


class Aiokafka(Client):
    def produce(self, servers: str, topic: str, parts: Parts, mode: Mode) -> None:
        async def produce() -> None:
            async with aiokafka.AIOKafkaProducer(
                bootstrap_servers=servers,
                acks="all",
                enable_idempotence=mode == "idempotent",
                request_timeout_ms=5000 if mode == "once" else WAIT_MS,  # it retries for this long
            ) as producer:
                futures, remaining = [], iter(parts)
                while part := await asyncio.to_thread(next, remaining, ()):
                    futures += [await producer.send(topic, value.encode(), partition=0) for value in part]
                await asyncio.gather(*futures)

        asyncio.run(asyncio.wait_for(produce(), 2 * WAIT_S))

    def consume(self, servers: str, topic: str, count: int, take: Take, group: str | None) -> None:
        async def consume() -> None:
            async with aiokafka_consumer.Consumer(
                topic, bootstrap_servers=servers, group_id=group, auto_offset_reset="earliest"
            ) as consumer:
                for _ in range(count):
                    take((await consumer.getone()).value.decode())
                if group:
                    await consumer.commit()

        asyncio.run(asyncio.wait_for(consume(), WAIT_S))


class Program(Client):
    """A client that reads values from its standard input, or prints them."""

    flush = ""
    """What makes it send the lines that it has been given."""
    failure = "\0"
    """How it reports a lost record, if its exit status does not."""

    @abstractmethod
    def producer(self, servers: str, topic: str, mode: Mode) -> list[str]: ...

    @abstractmethod
    def consumer(self, servers: str, topic: str, count: int, group: str | None) -> list[str]: ...

    def produce(self, servers: str, topic: str, parts: Parts, mode: Mode) -> None:
        with self._running(self.producer(servers, topic, mode)) as process, suppress(BrokenPipeError):
            for part in parts:
                process.stdin.write("".join(f"{value}\n" for value in part) + self.flush)
                process.stdin.flush()
            process.stdin.close()

    def consume(self, servers: str, topic: str, count: int, take: Take, group: str | None) -> None:
        with self._running(self.consumer(servers, topic, count, group)) as process:
            for line in process.stdout:
                take(line.strip())

    @contextmanager
    def _running(self, command: list[str]) -> Iterator["subprocess.Popen[str]"]:
        with tempfile.TemporaryFile("w+") as errors:
            pipe = subprocess.PIPE
            with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=errors, text=True) as process:
                limit = threading.Timer(2 * WAIT_S, process.kill)
                limit.start()
                try:
                    yield process
                    process.wait()
                finally:
                    limit.cancel()
                    process.kill()
            errors.seek(0)
            said = errors.read()
        if process.returncode or self.failure in said:
            raise ClientError(f"exit status {process.returncode}: {said[-3000:]}")


class Kcat(Program):
    flush = "\n" * 4096  # it reads its input in blocks, and skips empty lines

    def producer(self, servers: str, topic: str, mode: Mode) -> list[str]:
        settings = [f"-X{key}={value}" for key, value in _librdkafka(mode).items()]
        return ["kcat", "-E", "-b", servers, "-P", "-t", topic, "-p", "0", "-z", "lz4", *settings]

    def consumer(self, servers: str, topic: str, count: int, group: str | None) -> list[str]:
        source = ["-G", group, topic] if group else ["-C", "-t", topic, "-o", "beginning"]
        return ["kcat", "-E", "-u", "-b", servers, "-c", str(count), "-Xauto.offset.reset=earliest", *source]


class FranzGo(Program):
    SOURCE = Path(__file__).with_name("franz")

    def __init__(self, program: Path) -> None:
        self._program = str(program)

    def producer(self, servers: str, topic: str, mode: Mode) -> list[str]:
        return [self._program, "produce" if mode == "idempotent" else f"produce-{mode}", servers, topic]

    def consumer(self, servers: str, topic: str, count: int, group: str | None) -> list[str]:
        return [self._program, "consume", servers, topic, str(count), *([group] if group else [])]


class KafkaTools(Program):
    """kafka-console-producer.sh and kafka-console-consumer.sh, and so the Java client."""

    failure = "Error when sending message"

    def __init__(self, release: Release) -> None:
        self._release = release

    def _command(self, tool: str, servers: str, topic: str, *arguments: str) -> list[str]:
        return self._release.command(
            self._release.main_of(tool), "--bootstrap-server", servers, "--topic", topic, *arguments
        )

    def producer(self, servers: str, topic: str, mode: Mode) -> list[str]:
        settings = {
            "enable.idempotence": str(mode == "idempotent").lower(),
            "retries": 0 if mode == "once" else 10**6,
            "max.in.flight.requests.per.connection": 1,
            "request.timeout.ms": 30_000,
            "linger.ms": 5,
        }
        return self._command(
            "console-producer",
            servers,
            topic,
            *(f"--producer-property={key}={value}" for key, value in settings.items()),
        )

    def consumer(self, servers: str, topic: str, count: int, group: str | None) -> list[str]:
        source = ["--group", group, "--from-beginning"] if group else ["--partition", "0", "--offset", "earliest"]
        return self._command("console-consumer", servers, topic, "--max-messages", str(count), *source)
