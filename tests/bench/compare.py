"""Compares YAKt with etcd: three nodes each on this disk, one load at a time, in alternating rounds.

    .venv/bin/python tests/bench/compare.py [--rounds 3] [--seconds 3] [--in-flight 1,16,128,1000] [--json FILE]

Only ratios within one run are meaningful. The report says if other processes used the machine; in that case, the
servers' CPU time per operation is more reliable than the throughput. One Go program generates the load for both.
Measurements are skipped, with a notice, if they need something that is not installed: etcd (Debian etcd-server) or Go.
"""

import argparse
import json
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import urllib.request
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import attrs

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT))

from tests.support.polling import eventually  # noqa: E402
from tests.support.releases import check_out, run_release  # noqa: E402
from tests.support.sockets import free_ports  # noqa: E402
from yakt.lab.bench.cluster import Nodes, ask, find_leader, open_nodes, own_cluster, sync_ms  # noqa: E402
from yakt.lab.bench.workloads import Brokers  # noqa: E402
from yakt.lab.dev.configs import dev_configs  # noqa: E402

HERE = Path(__file__).resolve().parent
DISTURBED = 0.15
"""A run is reported as disturbed if other processes used more than this share of a core."""
DEPTHS = {16: 8, 128: 16, 1000: 100}
"""Lines in flight on each connection, where they are pipelined."""
Run = Callable[[int], dict[str, Any]]
"""Runs a load with the given number of operations in flight, and returns the measurements."""


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n", 1)[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3.0)
    parser.add_argument("--in-flight", default="1,16,128,1000")
    parser.add_argument("--reads", action="store_true", help="linearizable reads too")
    parser.add_argument("--topics", action="store_true", help="YAKt creates topics too")
    parser.add_argument("--before", metavar="COMMIT", help="measure this earlier release of YAKt too")
    parser.add_argument("--json", type=Path)
    arguments = parser.parse_args()
    in_flight = [int(text) for text in arguments.in_flight.split(",")]
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="yakt-compare-", dir=ROOT.parent)))
        load = build_load(scratch)
        if load is None:
            print("all left out: the load is a Go program, and could not be built here")
            return 0
        loads = Loads(load, scratch, arguments.seconds, arguments.reads)
        systems: list[Callable[[], AbstractContextManager[dict[str, Run]]]] = [loads.of_configs]
        if arguments.before:
            systems.append(partial(loads.of_release, check_out(arguments.before, scratch)))
        if shutil.which("etcd"):
            systems.append(loads.of_etcd)
        else:
            print("etcd: left out, it is not here (apt-get install etcd-server)")
        if arguments.topics:
            systems.append(loads.of_topics)
        measured: dict[str, dict[int, list[dict[str, Any]]]] = defaultdict(lambda: defaultdict(list))
        disk: list[float] = []
        # So that the servers are ended, and what was measured is told.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        try:
            for turn in range(arguments.rounds):
                disk.append(sync_ms(scratch))
                for system in systems:
                    with system() as runs:
                        for (name, run), count in product(runs.items(), in_flight):
                            print(f"round {turn + 1}: {name}, {count} in flight …", file=sys.stderr, flush=True)
                            measured[name][count].append(run(count))
        finally:
            whole = [count for count in in_flight if all(cells[count] for cells in measured.values())]
            if measured and whole:
                report(measured, whole, disk)
            if arguments.json:
                arguments.json.write_text(json.dumps({"disk_ms": disk, "measured": measured}), encoding="utf-8")
    return 0


@attrs.frozen
class Loads:
    """Each method starts three new servers, and names what is measured at them. Reads come first: after many writes,
    servers are busy with snapshots for a while."""

    program: Path
    scratch: Path
    seconds: float
    has_reads: bool

    @contextmanager
    def of_configs(self) -> Iterator[dict[str, Run]]:
        with own_cluster(3, self.scratch) as nodes:
            reads = self._of_yakt(nodes, "yakt get", "yakt-get") if self.has_reads else {}
            yield reads | self._of_yakt(nodes, "yakt", "yakt-set")

    @contextmanager
    def of_release(self, sources: Path) -> Iterator[dict[str, Run]]:
        def command(path: Path) -> list[str]:
            return run_release(sources, "serve", str(path), "--log-level", "warning")

        with (
            tempfile.TemporaryDirectory(dir=self.scratch) as data,
            open_nodes(dev_configs(Path(data), nodes=3, base_port=0), Path(data), command) as nodes,
        ):
            yield self._of_yakt(nodes, "before", "yakt-set")

    @contextmanager
    def of_topics(self) -> Iterator[dict[str, Run]]:
        with own_cluster(3, self.scratch) as nodes:
            Brokers(first_id=101).register(partial(ask, find_leader(nodes.addresses)))
            yield self._of_yakt(nodes, "topics", "yakt-topic")

    @contextmanager
    def of_etcd(self) -> Iterator[dict[str, Run]]:
        with tempfile.TemporaryDirectory(dir=self.scratch) as data, etcd(Path(data)) as (leader, servers):
            kinds = ({"etcd get": "etcd-get"} if self.has_reads else {}) | {"etcd put": "etcd-put"}
            yield {name: load_of(self.program, kind, leader, servers, self.seconds) for name, kind in kinds.items()}

    def _of_yakt(self, nodes: Nodes, name: str, kind: str) -> dict[str, Run]:
        servers = list(nodes.processes.values())
        load = partial(load_of, self.program, kind, lambda: str(find_leader(nodes.addresses)), servers, self.seconds)
        return {name: load(), f"{name} pipelined": load(pipelined=True)}


def report(measured: dict[str, dict[int, list[dict[str, Any]]]], in_flight: list[int], disk: list[float]) -> None:
    """Report the medians, and the ratio of YAKt to each other system within each round."""
    print(f"fdatasync of 256 bytes, p50 a round: {', '.join(f'{each:.3f}' for each in disk)} ms")
    print(f"{'op/s (p50 / p99 ms)':22}" + "".join(f"{count:>26}" for count in in_flight))
    for name, cells in measured.items():
        row = []
        for count in in_flight:
            middle = sorted(cells[count], key=lambda run: run["per_second"])[len(cells[count]) // 2]
            row.append(f"{middle['per_second']:,.0f} ({middle['p50_ms']:.1f} / {middle['p99_ms']:.1f})")
        print(f"{name:22}" + "".join(f"{cell:>26}" for cell in row))
    print("servers' CPU, µs an operation (all three nodes)")
    for name, cells in measured.items():
        row = [f"{statistics.median(map(cpu_us, cells[count])):.1f}" for count in in_flight]
        print(f"{name:22}" + "".join(f"{cell:>26}" for cell in row))
    print("ratios within a round, median (lowest-highest): of the rates; and theirs to ours of CPU an operation")
    for mine, theirs in (
        ("yakt", "before"),
        ("yakt pipelined", "before pipelined"),
        ("yakt", "etcd put"),
        ("yakt pipelined", "etcd put"),
        ("topics", "yakt"),
        ("topics pipelined", "yakt pipelined"),
        ("yakt get", "etcd get"),
        ("yakt get pipelined", "etcd get"),
    ):
        if mine in measured and theirs in measured:
            row = []
            for count in in_flight:
                # the last round may be cut short
                pairs = list(zip(measured[mine][count], measured[theirs][count], strict=False))
                ratios = [a["per_second"] / b["per_second"] for a, b in pairs if b["per_second"]]
                low, high = min(ratios, default=0), max(ratios, default=0)
                cpu = statistics.median([cpu_us(b) / cpu_us(a) for a, b in pairs if cpu_us(a)] or [0])
                row.append(f"{statistics.median(ratios or [0]):.2f} ({low:.2f}-{high:.2f}) {cpu:.1f}")
            print(f"{mine + ' / ' + theirs:30}"[:30] + "".join(f"{cell:>24}" for cell in row))
    every = [run for cells in measured.values() for found in cells.values() for run in found]
    others = [run["others_cpu"] for run in every]
    print(
        f"others' CPU: median {statistics.median(others):.2f}, at most {max(others):.2f} of a core; "
        f"{sum(each > DISTURBED for each in others)} of {len(others)} runs had more than {DISTURBED:g}"
    )
    print(f"the load's own CPU: at most {max(run['cpu'] for run in every):.2f} of a core")
    errors = {name: sum(run["errors"] for runs in cells.values() for run in runs) for name, cells in measured.items()}
    print("errors: " + ", ".join(f"{name} {count}" for name, count in errors.items()))


def cpu_us(run: dict[str, Any]) -> float:
    """The servers' CPU time per operation, in microseconds."""
    return float(run["servers_cpu"]) / float(run["per_second"]) * 1e6 if run["per_second"] else 0.0


def build_load(scratch: Path) -> Path | None:
    """Build the Go load generator and return its path; None if Go or a required module is missing."""
    if shutil.which("go") is None:
        return None
    target = scratch / "load"
    built = subprocess.run(["go", "build", "-o", target, "."], cwd=HERE / "load", check=False)
    return target if built.returncode == 0 else None


def load_of(
    load: Path,
    kind: str,
    leader: Callable[[], str],
    servers: Sequence["subprocess.Popen[bytes]"],
    seconds: float,
    *,
    pipelined: bool = False,
) -> Run:
    """One kind of load on the current leader. For YAKt, each line in flight has a connection, or is pipelined."""

    def run(in_flight: int) -> dict[str, Any]:
        depth = DEPTHS.get(in_flight, 1) if pipelined else 1
        connections = in_flight // depth if kind.startswith("yakt") else 16
        options = {"kind": kind, "servers": leader(), "in-flight": in_flight, "conns": connections, "depth": depth}
        options |= {"seconds": seconds, "pids": ",".join(str(server.pid) for server in servers)}
        command = [str(load), *(f"-{name}={value}" for name, value in options.items())]
        done = subprocess.run(command, check=False, capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(f"{kind}, {in_flight} in flight: {done.stderr.strip()}")
        found: dict[str, Any] = json.loads(done.stdout)
        return found

    return run


@contextmanager
def running(commands: list[list[str]], directory: Path) -> Iterator[list["subprocess.Popen[bytes]"]]:
    """Run the commands, with their output in files, and stop the processes on exit."""
    processes = []
    try:
        for number, command in enumerate(commands):
            with (directory / f"{number}.log").open("ab") as log:
                processes.append(subprocess.Popen(command, stdout=log, stderr=log))
        yield processes
    finally:
        for process in processes:
            process.terminate()
        for process in processes:
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


@contextmanager
def etcd(scratch: Path) -> Iterator[tuple[Callable[[], str], list["subprocess.Popen[bytes]"]]]:
    """Three members with default durability: how to find the leader's client address, and the processes."""
    directory = scratch / "etcd"
    directory.mkdir()
    ports = free_ports(6)
    peers = ",".join(f"e{n}=http://127.0.0.1:{ports[n + 3]}" for n in range(3))
    commands = []
    for n in range(3):
        client, peer = f"http://127.0.0.1:{ports[n]}", f"http://127.0.0.1:{ports[n + 3]}"
        commands.append(
            f"etcd --name e{n} --data-dir {directory}/e{n} "
            f"--listen-client-urls {client} --advertise-client-urls {client} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {peers} "
            "--initial-cluster-state new --quota-backend-bytes 8000000000 --log-level error".split()
        )
    with running(commands, directory) as processes:
        find = partial(eventually, lambda: etcd_leader(ports[:3]))
        find()
        yield find, processes


def etcd_leader(ports: list[int]) -> str | None:
    for port in ports:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=1) as answer:
                if b"\netcd_server_is_leader 1\n" in answer.read():
                    return f"127.0.0.1:{port}"
        except OSError:
            continue
    return None


if __name__ == "__main__":
    sys.exit(main())
