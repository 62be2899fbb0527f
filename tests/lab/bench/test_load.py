"""The load generator against a server that answers as it is told: counts, errors, percentiles, depth."""

import argparse
import json
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import pytest

from tests.support.loopback import refusing_address
from yakt.lab.bench import cluster_benchmark, command
from yakt.lab.bench.cluster_benchmark import choose_targets
from yakt.lab.bench.connections import BenchError
from yakt.lab.bench.load import Load, Shape, percentiles
from yakt.net.address import Address


@contextmanager
def server(reply: bytes, *, hang_up_after: int | None = None) -> Iterator[tuple[Address, list[int]]]:
    """Answers each line with `reply`; tells how many lines it saw at once, each time it saw some."""
    seen: list[int] = []
    listening = socket.create_server(("127.0.0.1", 0))

    def serve(sock: socket.socket) -> None:
        answered = 0
        with sock, suppress(OSError):  # a client that hangs up in the midst of it
            while data := sock.recv(1 << 20):
                lines = data.count(b"\n")
                seen.append(lines)
                answered += lines
                if hang_up_after is not None and answered >= hang_up_after:
                    return
                sock.sendall(reply * lines)

    def accept() -> None:
        while True:
            try:
                sock, _ = listening.accept()
            except OSError:
                return
            threading.Thread(target=serve, args=(sock,), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    try:
        yield Address(*listening.getsockname()), seen
    finally:
        listening.shutdown(socket.SHUT_RDWR)
        listening.close()


class Clock:
    """Time as the load sees it: it stands still until enough has happened, however slow the machine, and then flies."""

    def __init__(self, is_enough: Callable[[], bool]) -> None:
        self._is_enough = is_enough
        self._hangs_at = time.monotonic() + 60.0
        self._now = 0.0

    def perf_counter(self) -> float:
        self._now += 60.0 if self._is_enough() or time.monotonic() > self._hangs_at else 1e-6
        return self._now

    def process_time(self) -> float:
        return 0.0


def load(address: Address, shape: str) -> Load:
    return Load([address], Shape.parse(shape), lambda count: b"PING\n" * count)


def test_replies_are_counted_and_so_many_lines_are_in_flight(monkeypatch: pytest.MonkeyPatch) -> None:
    with server(b"OK\n") as (address, seen):
        monkeypatch.setattr("yakt.lab.bench.load.time", Clock(lambda: sum(seen) > 200))
        run = load(address, "3x7")
        measured = run.run(0.2)
        run.close()
    assert measured.replies > 200 - 3 * 7
    assert measured.errors == 0
    assert measured.per_second == pytest.approx(measured.replies / measured.seconds)
    assert 0 < measured.p50_ms <= measured.p99_ms <= measured.p999_ms
    assert max(seen) == 7


def test_data_lines_are_no_replies(monkeypatch: pytest.MonkeyPatch) -> None:
    with server(b"- config entity=a key=b value=OK\nOK count=1\n") as (address, seen):
        monkeypatch.setattr("yakt.lab.bench.load.time", Clock(lambda: sum(seen) > 50))
        run = load(address, "1")
        measured = run.run(0.2)
        run.close()
    assert 0 < measured.replies <= sum(seen)


def test_errors_are_counted_and_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    with server(b"ERR OVERLOADED msg=x\n") as (address, seen):
        monkeypatch.setattr("yakt.lab.bench.load.time", Clock(lambda: sum(seen) > 10))
        run = load(address, "1")
        measured = run.run(0.1)
        run.close()
    assert measured.errors > 0
    assert measured.replies == 0
    assert measured.per_second == 0
    assert measured.first_errors[0] == "ERR OVERLOADED msg=x"
    assert len(measured.first_errors) <= 5


def test_a_run_that_is_shorter_than_one_request_still_measures_a_reply() -> None:
    with server(b"OK\n") as (address, _):
        run = load(address, "1")
        measured = run.run(0)
        run.close()
    assert measured.replies > 0


def test_a_server_that_hangs_up_is_an_error() -> None:
    with server(b"OK\n", hang_up_after=5) as (address, _):
        run = load(address, "1")
        with pytest.raises(OSError, match=r"closed|reset"):
            run.run(60)
        run.close()


def test_connections_are_spread_over_all_servers(monkeypatch: pytest.MonkeyPatch) -> None:
    with server(b"OK\n") as (one, at_one), server(b"OK\n") as (two, at_two):
        monkeypatch.setattr("yakt.lab.bench.load.time", Clock(lambda: bool(at_one and at_two)))
        run = Load([one, two], Shape.parse("2x3"), lambda count: b"PING\n" * count)
        run.run(0.1)
        run.close()
    assert (max(at_one), max(at_two)) == (3, 3)


def test_a_server_that_is_not_there_is_an_error() -> None:
    with refusing_address() as address, pytest.raises(ConnectionRefusedError):
        load(address, "2")


@pytest.mark.parametrize(("reply", "reason"), [(b"x" * 300_000, "not a line"), (b"OK\nOK\n", "more replies")])
def test_a_server_that_does_not_speak_the_protocol_is_an_error(reply: bytes, reason: str) -> None:
    with server(reply) as (address, _):
        run = load(address, "1x4")
        with pytest.raises(ConnectionError, match=reason):
            run.run(60)
        run.close()


def test_what_was_measured_is_printed_though_a_later_run_fails(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    parser = argparse.ArgumentParser()
    command.add_arguments(parser)
    with server(b"OK role=leader\n") as (good, _), refusing_address() as bad:
        words = f"--server {good} --only writes --clients 1,2 --seconds 0.1 --json".split()
        targets = iter([[good], [bad]])
        monkeypatch.setattr(cluster_benchmark, "choose_targets", lambda *_: next(targets))
        with pytest.raises(BenchError, match="writes with 2 clients"):
            command.run(parser.parse_args(words))
    assert [run["shape"] for run in json.loads(capsys.readouterr().out)["runs"]] == ["1"]


FOLLOWER, LEADER = Address("a", 1), Address("b", 2)


@pytest.mark.parametrize(
    ("at", "expected"), [("leader", [LEADER]), ("follower", [FOLLOWER]), ("any", [FOLLOWER, LEADER])]
)
def test_where_clients_connect(at: str, expected: list[Address]) -> None:
    assert choose_targets([FOLLOWER, LEADER], LEADER, at) == expected


@pytest.mark.parametrize("text", ["0", "x", "1x0", "1x2000", "-1", "99999"])
def test_shapes_that_are_none(text: str) -> None:
    with pytest.raises(ValueError, match=r"\d|invalid"):
        Shape.parse(text)


def test_percentiles_weigh_by_count() -> None:
    assert percentiles([(1.0, 98), (5.0, 1), (9.0, 1)], (0.5, 0.98, 0.99, 1.0)) == [1.0, 1.0, 5.0, 9.0]
