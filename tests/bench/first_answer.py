"""Compares how soon `yakt open` and kafka-metadata-shell answer a query about one partition of the same snapshot.

    .venv/bin/python -m tests.bench.first_answer [--partitions 200000] [--rounds 3]

The benchmark needs Java, and downloads Kafka once. Not part of the product.
"""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from random import Random
from select import select
from statistics import median
from typing import NamedTuple

from yakt.ids import Epoch, Uuid
from yakt.lab.dev.releases import TRIED, find_release
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.wire.snapshot import SnapshotEncoder

LEVEL = 21
BROKERS = 200
TOPIC_PARTITIONS = 50
PATIENCE_S = 20.0
PAUSE_S = 0.05


class Run(NamedTuple):
    """The resources that one process used until it answered."""

    seconds: float
    cpu_seconds: float
    resident_mb: float


def records(topics: int) -> Iterator[r.Record]:
    chance = Random(1)
    directories = [Uuid(chance.randbytes(16)) for _ in range(BROKERS)]
    yield r.FeatureLevelRecord("metadata.version", LEVEL)
    for broker, directory in enumerate(directories):
        points = (r.BrokerEndpoint("PLAINTEXT", f"broker{broker}.example", 9092, 0),)
        yield r.RegisterBrokerRecord(broker, directory, broker, points, (), None, fenced=False, log_dirs=(directory,))
    for topic in range(topics):
        topic_id = Uuid(chance.randbytes(16))
        yield r.TopicRecord(f"topic{topic}", topic_id)
        for number in range(TOPIC_PARTITIONS):
            replicas = tuple(chance.sample(range(BROKERS), 3))
            places = tuple(directories[broker] for broker in replicas)
            yield r.PartitionRecord(number, topic_id, replicas, replicas, (), (), replicas[0], 0, 0, places)


def write_snapshot(path: Path, topics: int) -> None:
    encoder, values = SnapshotEncoder(Epoch(1), 1_700_000_000_000), (encode(one, LEVEL) for one in records(topics))
    with path.open("wb") as file:
        file.write(encoder.header())
        while some := list(islice(values, 1000)):
            file.write(encoder.data(some))
        file.write(encoder.footer())


def measure(command: Sequence[str], question: str) -> Run:
    """Start a shell, and repeat the query until it succeeds: Kafka's shell accepts commands while it is loading."""
    began, pipe = time.monotonic(), subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, bufsize=0) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        printed = b""
        while b"isr=" not in printed:
            if time.monotonic() - began > PATIENCE_S:
                process.kill()
                raise SystemExit(f"{command[0]} has not answered, but printed {printed[-200:]!r}")
            process.stdin.write(f"{question}\n".encode())
            # Wait for the reply, and then for a pause in it.
            wait_s = PATIENCE_S
            while b"isr=" not in printed and select([process.stdout], [], [], wait_s)[0]:
                if not (more := process.stdout.read(1 << 16)):
                    break
                printed, wait_s = printed + more, PAUSE_S
        seconds = time.monotonic() - began
        os.kill(process.pid, signal.SIGKILL)
        _, process.returncode, usage = os.wait4(process.pid, 0)
    return Run(seconds, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--partitions", type=int, default=200_000)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    topics = arguments.partitions // TOPIC_PARTITIONS
    last = f"topic{topics - 1}"
    with tempfile.TemporaryDirectory() as scratch:
        path = Path(scratch) / f"{2 * arguments.partitions:020}-{1:010}.checkpoint"
        write_snapshot(path, topics)
        commands = {"yakt open": ([sys.executable, "-m", "yakt", "open", str(path)], f"TOPIC SHOW {last}")}
        for version in (TRIED[0], TRIED[-1]):
            asked = ("--snapshot", str(path))
            shell = find_release(version, print).command("org.apache.kafka.shell.MetadataShell", *asked, heap="2g")
            commands[f"kafka-metadata-shell {version}"] = (shell, f"cat /image/topics/byName/{last}/0")
        for name, (command, question) in commands.items():
            runs = [measure(command, question) for _ in range(arguments.rounds)]
            seconds, cpu_seconds, resident_mb = map(median, zip(*runs, strict=True))
            print(f"{name}: {seconds:.2f} s, {cpu_seconds:.2f} s of CPU time, {resident_mb:.0f} MB", flush=True)


if __name__ == "__main__":
    main()
