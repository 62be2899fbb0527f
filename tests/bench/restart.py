"""Compares restarts of YAKt and etcd: three nodes each are filled with 256-byte values, killed, and started again.

    .venv/bin/python -m tests.bench.restart [--counts 100000,1000000] [--rounds 3]

A follower has restarted when it answers a linearizable read, and all three have when a write is committed. The
benchmark needs etcd (Debian etcd-server). Not part of the product.
"""

import argparse
import json
import signal
import subprocess
import tempfile
import time
import urllib.request
from base64 import b64encode
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple, cast

import attrs

from tests.bench.compare import ROOT, etcd
from yakt.lab.bench.cluster import ask, cpu_seconds_of, find_leader, own_cluster, send_all
from yakt.lab.bench.workloads import ConfigSet
from yakt.lab.dev.configs import format_config

PUTS_AT_ONCE = 100
PATIENCE_S = 120


class Servers(NamedTuple):
    """Three filled servers, numbered 0 to 2. `read` and `write` say whether they succeeded, or raise OSError."""

    processes: Callable[[], Sequence["subprocess.Popen[bytes]"]]
    leader: Callable[[], int]
    start: Callable[[int], None]
    read: Callable[[int], bool]
    write: Callable[[int], bool]


@contextmanager
def filled_yakt(scratch: Path, count: int) -> Iterator[Servers]:
    with own_cluster(3, scratch) as nodes:
        send_all(find_leader(nodes.addresses), ConfigSet("filled").lines(count).splitlines(keepends=True))
        for node in nodes.cluster.nodes.values():
            node.config_path.write_text(format_config(attrs.evolve(node.config, http=None, kafka=None)))
        further = ConfigSet("further")
        yield Servers(
            lambda: list(nodes.processes.values()),
            lambda: nodes.addresses.index(find_leader(nodes.addresses)),
            lambda place: nodes.start(place + 1),
            lambda place: ask(nodes.addresses[place], "SUMMARY").startswith("OK"),
            lambda place: ask(nodes.addresses[place], further.lines(1).decode().strip()).startswith("OK"),
        )


@contextmanager
def filled_etcd(scratch: Path, count: int) -> Iterator[Servers]:
    with etcd(scratch) as (leader, processes):
        commands = [cast(list[str], process.args) for process in processes]
        urls = [command[command.index("--listen-client-urls") + 1] for command in commands]

        def post(place: int, route: str, body: dict[str, Any], timeout_s: float = 0.25) -> bool:
            request = urllib.request.Request(f"{urls[place]}/v3/kv/{route}", json.dumps(body).encode())
            with urllib.request.urlopen(request, timeout=timeout_s) as answer:
                return "header" in json.load(answer)

        def entry(number: int) -> dict[str, str]:
            return {"key": b64encode(b"%016x" % number).decode(), "value": b64encode(b"x" * 256).decode()}

        def start(place: int) -> None:
            processes[place] = subprocess.Popen(commands[place], stderr=subprocess.DEVNULL)

        for first in range(0, count, PUTS_AT_ONCE):
            puts = [{"requestPut": entry(number)} for number in range(first, min(first + PUTS_AT_ONCE, count))]
            post(0, "txn", {"success": puts}, PATIENCE_S)
        yield Servers(
            lambda: processes,
            lambda: urls.index(f"http://{leader()}"),
            start,
            lambda place: post(place, "range", {"key": entry(0)["key"]}),
            lambda place: post(place, "put", entry(0)),
        )


def wait_until_idle(servers: Servers) -> None:
    """Wait until the servers have finished writing their snapshots."""
    before_s = -1.0
    while (used_s := sum(cpu_seconds_of(process.pid) for process in servers.processes())) - before_s > 0.2:
        before_s = used_s
        time.sleep(2)


def restart_s(servers: Servers, places: Sequence[int], serves: Callable[[int], bool]) -> float:
    wait_until_idle(servers)
    for place in places:
        servers.processes()[place].send_signal(signal.SIGKILL)
    for place in places:
        servers.processes()[place].wait()
    began = time.monotonic()
    for place in places:
        servers.start(place)
    while time.monotonic() < began + PATIENCE_S:
        with suppress(OSError):
            if serves(places[0]):
                return time.monotonic() - began
        time.sleep(0.01)
    raise SystemExit(f"a server did not answer within {PATIENCE_S} s after its restart")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n", 1)[0])
    parser.add_argument("--counts", default="100000,1000000")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    for count in map(int, arguments.counts.split(",")):
        with (
            tempfile.TemporaryDirectory(prefix="yakt-restart-", dir=ROOT.parent) as scratch,
            filled_yakt(Path(scratch), count) as ours,
            filled_etcd(Path(scratch), count) as theirs,
        ):
            rounds = [
                [restart_s(one, [(one.leader() + 1) % 3], one.read) for one in (theirs, ours)]
                + [restart_s(one, [0, 1, 2], one.write) for one in (theirs, ours)]
                for _ in range(arguments.rounds)
            ]
        their_one, our_one, their_all, our_all = map(median, zip(*rounds, strict=True))
        print(f"{count:,} values, one follower: YAKt {our_one:.2f} s, etcd {their_one:.2f} s")
        print(f"{count:,} values, all three: YAKt {our_all:.2f} s, etcd {their_all:.2f} s", flush=True)


if __name__ == "__main__":
    main()
