"""What `yakt bench` measures on a cluster of processes, from outside: commands a second, latencies and failover."""

import signal
import statistics
import sys
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import attrs

from yakt.lab.bench.cluster import POLL_S, Nodes, ask, find_leader, send_all
from yakt.lab.bench.connections import BenchError
from yakt.lab.bench.load import Load, Shape
from yakt.lab.bench.swarm_process import SwarmProcess
from yakt.lab.bench.workloads import (
    Brokers,
    ConfigSet,
    Heartbeat,
    PartitionIsr,
    SetupError,
    TopicCreate,
    Workload,
)
from yakt.net.address import Address

WRITES = ("writes", "topics", "heartbeats", "isr")
READS = {"reads": b"CONFIG GET client-metrics/%s\n", "local": b"CONFIG GET client-metrics/%s read=local\n"}
KINDS = (*WRITES, *READS, "brokers", "failover")
BESIDE_BROKERS = ("writes", "topics")
"""The kinds that `brokers` measures with and without simulated brokers running."""
OWN_BROKERS_ID = 101
RUNNING_CLUSTER_BROKERS_ID = 1_000_000_001
"""In a cluster that is not ours, ids that no real broker has."""
WHOLE_S = 60.0
"""How long a restarted node may take until it commits; it may have a million records to replay."""


@attrs.define(eq=False)
class ClusterBenchmark:
    """Loads one cluster: `nodes` if the processes are ours, else the one at `addresses`, which is left as it was."""

    addresses: Sequence[Address]
    nodes: Nodes | None
    scratch: Path
    """The directory for logs."""
    name: str
    """The prefix of the names of everything that the benchmark creates."""
    at: str
    """Where clients connect: leader, follower or any."""
    seconds: float
    rounds: int
    _brokers: Brokers | None = None
    _workloads: dict[str, Workload] = attrs.Factory(dict)

    def measure(self, kind: str, shape: Shape) -> dict[str, Any]:
        """Measure one kind of work. Returns the run with the median throughput, and all throughputs. Raises
        BenchError.
        """
        return _median([self._run(kind, shape) for _ in range(self.rounds)])

    def measure_idle(self, swarm: SwarmProcess) -> dict[str, Any]:
        """Shares of a core that simulated brokers take when nothing else happens: in the nodes, and their own."""
        began, own, nodes = time.perf_counter(), swarm.cpu_seconds(), self._nodes_cpu_seconds()
        time.sleep(self.seconds)
        took = time.perf_counter() - began
        found = {"count": swarm.brokers, "cpu": round((swarm.cpu_seconds() - own) / took, 3)}
        if self.nodes is not None:
            found["nodes_cpu"] = round((self._nodes_cpu_seconds() - nodes) / took, 3)
        return found

    def measure_beside(self, swarm: SwarmProcess, kind: str, shape: Shape) -> list[dict[str, Any]]:
        """Measure one kind of work, alternately without and with simulated brokers. Raises BenchError."""
        alone, beside = [], []
        for _ in range(self.rounds):
            swarm.pause()
            alone.append(self._run(kind, shape))
            swarm.resume()
            beside.append(self._run(kind, shape))
        return [{**_median(alone), "brokers": 0}, {**_median(beside), "brokers": swarm.brokers}]

    def measure_failover(self, which: signal.Signals, trials: int) -> dict[str, Any]:
        """Milliseconds from the signal to the leader until the next committed write. Raises BenchError."""
        assert self.nodes is not None
        note(f"failover by {which.name} …")
        gaps = [_fail_over(self.nodes, which) for _ in range(trials)]
        return {"median": round(statistics.median(gaps), 1), "all": [round(gap, 1) for gap in sorted(gaps)]}

    def cleanup(self) -> None:
        """Delete from a running cluster what this benchmark has created. Raises BenchError."""
        if self.nodes is not None:
            return
        lines = [line for workload in self._workloads.values() for line in workload.cleanup()]
        if self._brokers is not None:
            lines += self._brokers.cleanup()
        if lines:
            note(f"deleting the {len(lines):,} things that were created …")
            send_all(find_leader(self.addresses), lines)

    def _run(self, kind: str, shape: Shape) -> dict[str, Any]:
        note(f"{kind}, {shape} clients …")
        leader = find_leader(self.addresses)
        lines = self._lines_of(kind, leader)
        targets = choose_targets(self.addresses, leader, self.at)
        load: Load | None = None
        nodes_cpu, began = self._nodes_cpu_seconds(), time.perf_counter()
        try:
            load = Load(targets, shape, lines)
            measured = load.run(self.seconds, warm_up=min(1.0, self.seconds / 3))
        except OSError as exc:
            raise BenchError(f"{kind} with {shape} clients at {', '.join(map(str, targets))}: {exc}") from exc
        finally:
            if load is not None:
                load.close()
        run = {"kind": kind, **attrs.asdict(measured)}
        if self.nodes is not None:
            run["nodes_cpu"] = (self._nodes_cpu_seconds() - nodes_cpu) / (time.perf_counter() - began)
        return run

    def _lines_of(self, kind: str, leader: Address) -> Callable[[int], bytes]:
        if kind in READS:
            if "value" not in self._workloads:
                self._workloads["value"] = ConfigSet(f"{self.name}-value")
                reply = ask(leader, self._workloads["value"].lines(1).decode().strip())
                if not reply.startswith("OK"):
                    raise BenchError(f"the value to read could not be written: {reply}")
            line = READS[kind] % f"{self.name}-value-0".encode()
            return lambda count: line * count
        if kind not in self._workloads:
            try:
                self._workloads[kind] = self._prepare(kind, partial(ask, leader))
            except SetupError as exc:
                raise BenchError(f"{kind}: {exc}") from exc
        return self._workloads[kind].lines

    def _prepare(self, kind: str, ask_leader: Callable[[str], str]) -> Workload:
        if kind == "writes":
            return ConfigSet(self.name)
        if self._brokers is None:
            self._brokers = Brokers(RUNNING_CLUSTER_BROKERS_ID if self.nodes is None else OWN_BROKERS_ID)
            self._brokers.register(ask_leader)
        epochs = self._brokers.epochs
        match kind:
            case "topics":
                return TopicCreate(self.name)
            case "heartbeats":
                return Heartbeat(epochs)
            case _:
                return PartitionIsr(ask_leader, self.name, epochs)

    def _nodes_cpu_seconds(self) -> float:
        return self.nodes.cpu_seconds() if self.nodes is not None else 0.0


def choose_targets(addresses: Sequence[Address], leader: Address, at: str) -> Sequence[Address]:
    """Where clients connect. In a cluster of one node, a follower is the leader."""
    if at == "any":
        return addresses
    followers = [address for address in addresses if address != leader]
    return followers[:1] if at == "follower" and followers else [leader]


def note(text: str) -> None:
    """Say on standard error what is going on."""
    print(text, file=sys.stderr, flush=True)


def _median(measured: list[dict[str, Any]]) -> dict[str, Any]:
    """The run with the median throughput, all throughputs, and the errors of all runs."""
    ordered = sorted(measured, key=lambda run: run["per_second"])
    middle = ordered[len(ordered) // 2]
    rounded = {key: round(value, 3) if isinstance(value, float) else value for key, value in middle.items()}
    rounded["errors"] = sum(run["errors"] for run in measured)
    rounded["first_errors"] = next((run["first_errors"] for run in measured if run["first_errors"]), [])
    return {**rounded, "all_per_second": [round(run["per_second"]) for run in ordered]}


def _fail_over(nodes: Nodes, which: signal.Signals) -> float:
    """Milliseconds from the signal to the next committed write."""
    leader = find_leader(nodes.addresses)
    number = nodes.number_at(leader)
    others = [address for address in nodes.addresses if address != leader]
    for address in others:
        _wait_until_whole(nodes, address)
    began = time.perf_counter()
    nodes.signal(number, which)
    while True:
        reply = ask(others[0], f"CONFIG SET client-metrics/f metrics={time.monotonic_ns()}", timeout=30)
        if reply.startswith("OK"):
            break
        if time.perf_counter() - began > 30:
            raise BenchError(f"no commit within 30 s after {which.name} of the leader: {reply}")
    gap = (time.perf_counter() - began) * 1000
    if which is signal.SIGKILL:
        nodes.start(number)
    else:
        nodes.signal(number, signal.SIGCONT)
    _wait_until_whole(nodes, leader)
    return gap


def _wait_until_whole(nodes: Nodes, address: Address, seconds: float = WHOLE_S) -> None:
    """Wait until that node has applied a write of its own. Raises BenchError with its reply and the end of its log.

    The value is new each time: a command that changes nothing is answered by a node that still has to replay its log.
    """
    end = time.monotonic() + seconds
    while True:
        try:
            said = ask(address, f"CONFIG SET client-metrics/f metrics={time.monotonic_ns()}")
        except OSError as exc:
            said = str(exc)
        if said.startswith("OK"):
            return
        if time.monotonic() > end:
            state = nodes.describe(nodes.number_at(address))
            raise BenchError(f"after {seconds:g} s no write at {address} ({said}); {state}")
        time.sleep(POLL_S)
