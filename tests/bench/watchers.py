"""What watchers cost the node that serves them: while topics are deleted, and while nothing changes.

Three nodes have three made-up brokers. All watchers are at the leader, where another process sends a broker's heartbeat
every 10 ms. A watcher counts as served once it has had the deletion of every topic, partition and config.
"""

import argparse
import multiprocessing
import re
import selectors
import socket
import tempfile
import threading
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import attrs

from tests.bench.dry_runs import BROKERS, addresses
from tests.bench.quorums import yakt_quorum
from tests.support.polling import eventually
from tests.support.releases import SOURCES, check_out
from yakt.client import BlockingClient
from yakt.lab.bench.cluster import cpu_seconds_of

CONFIGS = ("retention.ms=86400000", "segment.jitter.ms=1000", "preallocate=true")
CASES = {"one": (1, 9999, 0), "many": (10_000, 1, 0), "configured": (10_000, 3, len(CONFIGS))}
"""The number of topics, and the partitions and configs of each."""
FEEDS = ("watch", "stream", "fetch")
SILENCE_S = 60
"""A watcher that gets nothing for this long counts as dropped."""


@attrs.frozen
class Leader:
    pid: int
    line: tuple[str, int]
    http: tuple[str, int]

    def peak_mb(self):
        return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{self.pid}/status").read_text())[1]) * 1024 / 1e6


@contextmanager
def running_leader(sources):
    with (
        tempfile.TemporaryDirectory() as directory,
        yakt_quorum(sources, Path(directory), None, for_crowds=True) as quorum,
        BlockingClient(quorum.options["lines"], timeout=120) as client,
    ):
        eventually(lambda: client.ask("TOPIC LIST"))
        for broker in BROKERS:
            client.ask("BROKER REGISTER", broker, host="h", port=broker, session=3_600_000, alive=True)
        index = client.ask("QUORUM SHOW").pairs["leader"] - 1
        line, http = (addresses(quorum.options[name])[index] for name in ("lines", "http"))
        yield Leader(quorum.processes[index].pid, line, http)


def send_all(address, lines):
    """Send the lines without waiting for replies. Returns the last reply."""
    with socket.create_connection(address) as connection, connection.makefile("rb") as replies:
        text = "".join(f"{line} timeout=120000\n" for line in lines).encode()
        sender = threading.Thread(target=connection.sendall, args=(text,))
        sender.start()
        for _ in lines:
            reply = replies.readline()
            assert reply.startswith(b"OK"), reply
        sender.join()
    return reply


@attrs.define(eq=False)
class Watcher:
    """Counts deletions without parsing them, which would take a core from the nodes."""

    feed: str
    connection: socket.socket
    deletions: int = 0
    is_dropped: bool = False
    rest: bytes = b""

    @classmethod
    def open(cls, leader, feed, since):
        watcher = cls(feed, socket.create_connection(leader.http if feed == "stream" else leader.line))
        if feed == "fetch":
            watcher.fetch(since)
        else:
            stream = f"GET /v1/watch?since={since} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"
            watcher.connection.sendall((stream if feed == "stream" else f"WATCH since={since}\n").encode())
            assert watcher.connection.recv(4096).startswith((b"OK", b"HTTP/1.1 200"))
        return watcher

    def fetch(self, since):
        self.connection.sendall(f"FETCH since={since} wait=30000 timeout=120000\n".encode())

    def receive(self):
        data = self.connection.recv(1 << 20)
        lines, _, self.rest = (self.rest + data).rpartition(b"\n")
        self.deletions += lines.count(b'"deleted":true' if self.feed == "stream" else b"deleted=true")
        ends = (b"* lost", b"event: lost", b"event: unavailable", b"ERR ", b"snapshot=true")
        self.is_dropped = not data or any(end in lines for end in ends)
        if self.feed == "fetch" and (end := re.match(rb"OK next=(\d+)", lines.rpartition(b"\n")[2])):
            self.fetch(int(end[1]))


def serve_all(watchers, deletions):
    """Read until each watcher has had that many deletions, or was dropped."""
    with selectors.DefaultSelector() as selector:
        for watcher in watchers:
            selector.register(watcher.connection, selectors.EVENT_READ, watcher)
        while selector.get_map() and (ready := selector.select(SILENCE_S)):
            for key, _ in ready:
                key.data.receive()
                if key.data.is_dropped or key.data.deletions >= deletions:
                    selector.unregister(key.fileobj)


def send_heartbeats(address, is_ready, is_done, longest_s):
    with socket.create_connection(address) as connection:
        is_ready.set()
        while not is_done.wait(0.01):
            start = time.perf_counter()
            connection.sendall(f"BROKER HEARTBEAT {BROKERS[0]}\n".encode())
            assert connection.recv(4096).startswith(b"OK")
            longest_s.value = max(longest_s.value, time.perf_counter() - start)


@contextmanager
def heartbeats(leader):
    """Yields the longest wait of a heartbeat in seconds, as a shared value."""
    is_ready, is_done, longest_s = multiprocessing.Event(), multiprocessing.Event(), multiprocessing.Value("d")
    process = multiprocessing.Process(target=send_heartbeats, args=(leader.line, is_ready, is_done, longest_s))
    process.start()
    is_ready.wait()
    try:
        yield longest_s
    finally:
        is_done.set()
        process.join()
    assert process.exitcode == 0, "a heartbeat was refused"


def open_watchers(leader, feed, count, closing):
    since = int(re.search(rb"offset=(\d+)", send_all(leader.line, ["SUMMARY"]))[1])
    watchers = [Watcher.open(leader, feed, since) for _ in range(count)]
    for watcher in watchers:
        closing.enter_context(watcher.connection)
    return watchers


def measure_deletion(sources, case, feed, count):
    topics, partitions, configs = CASES[case]
    options = " ".join([f"partitions={partitions} replication=3", *(f"config.{one}" for one in CONFIGS[:configs])])
    deletions = topics * (1 + partitions + configs)
    with running_leader(sources) as leader, ExitStack() as closing:
        send_all(leader.line, [f"TOPIC CREATE t{number} {options}" for number in range(topics)])
        with heartbeats(leader) as longest_s:
            watchers = open_watchers(leader, feed, count, closing)
            lines = [f"TOPIC DELETE t{number}" for number in range(topics)]
            deleter = threading.Thread(target=send_all, args=(leader.line, lines))
            start = time.perf_counter()
            deleter.start()
            serve_all(watchers, deletions)
            deleter.join()
            seconds = time.perf_counter() - start
        served = sum(watcher.deletions == deletions and not watcher.is_dropped for watcher in watchers)
        cells = f"{served} of {count} | {seconds:.1f} | {leader.peak_mb():.0f} | {longest_s.value:.2f}"
    print(f"| {topics:,} | {partitions:,} | {configs} | {feed} | {cells} |", flush=True)


def idle_percent(leader, seconds):
    before = cpu_seconds_of(leader.pid)
    time.sleep(seconds)
    return (cpu_seconds_of(leader.pid) - before) / seconds * 100


def measure_idle(sources, count, seconds):
    with running_leader(sources) as leader, ExitStack() as closing:
        alone = idle_percent(leader, seconds)
        watchers = open_watchers(leader, "watch", count, closing)
        watched = idle_percent(leader, seconds)
        send_all(leader.line, ["TOPIC CREATE t partitions=1", "TOPIC DELETE t"])
        serve_all(watchers, 2)
    served = sum(watcher.deletions == 2 for watcher in watchers)
    print(f"An idle leader: {alone:.1f}% of a core, and {watched:.1f}% with {count} watches, of which {served} last.")


def main(words=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", nargs="*", default=CASES, choices=CASES)
    parser.add_argument("--feeds", nargs="+", default=FEEDS, choices=FEEDS)
    parser.add_argument("--watchers", type=int, default=100)
    parser.add_argument("--idle-watchers", type=int, default=500)
    parser.add_argument("--idle-seconds", type=float, default=30)
    parser.add_argument("--release", metavar="COMMIT", help="measure this commit instead of the working tree")
    arguments = parser.parse_args(words)

    print("| topics | partitions | configs | feed | served | seconds | peak MB | longest heartbeat, s |")
    with tempfile.TemporaryDirectory() as directory:
        sources = check_out(arguments.release, Path(directory)) if arguments.release else SOURCES
        for case in arguments.cases:
            for feed in arguments.feeds:
                measure_deletion(sources, case, feed, arguments.watchers)
        if arguments.idle_watchers:
            measure_idle(sources, arguments.idle_watchers, arguments.idle_seconds)


if __name__ == "__main__":
    main()
