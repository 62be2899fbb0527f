"""`yakt bench`: how fast a cluster is, from outside; `loop` and `image` measure parts of a node within one process."""

import argparse
import json
import os
import secrets
import signal
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from yakt.console.connection_options import ConnectionOptions, add_connection_option, forget_credentials
from yakt.console.exit_status import TROUBLE
from yakt.errors import ConfigError
from yakt.lab.bench import image, loop
from yakt.lab.bench.cluster import own_cluster, sync_ms
from yakt.lab.bench.cluster_benchmark import BESIDE_BROKERS, KINDS, WRITES, ClusterBenchmark, note
from yakt.lab.bench.load import Shape
from yakt.lab.bench.swarm_process import run_swarm
from yakt.line.program_options import CREDENTIAL_FLAGS
from yakt.net.address import Address

SHAPES = "1,16,128,8x16,1000,10x100"
DEFAULT_KINDS = "writes,topics,reads,local,brokers,failover"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt bench`."""
    parser.add_argument("what", nargs="?", choices=("cluster", "loop", "image"), default="cluster",
        help="cluster: a cluster of processes; loop: the CPU time of three nodes in one process; image: the controller "
        "with many partitions (default: cluster)",
    )  # fmt: skip
    parser.add_argument(
        "--server",
        help="measure this running cluster, HOST:PORT[,…], and afterwards delete everything that the benchmark "
        "created (default: start a new cluster; $YAKT_SERVER is ignored)",
    )
    for flag in CREDENTIAL_FLAGS:
        add_connection_option(parser, flag)
    parser.add_argument(
        "--nodes", type=int, choices=(1, 3, 5), default=3, help="the number of nodes in the new cluster (default: 3)"
    )
    parser.add_argument(
        "--data", type=Path, help="where the new cluster keeps its data (default: the temporary directory)"
    )
    parser.add_argument("--keep", action="store_true", help="keep the data and logs of the new cluster")
    parser.add_argument(
        "--clients",
        help="the numbers of clients to measure; 8x16 means 8 clients that each send 16 lines at a time (default: "
        f"{SHAPES})",
    )
    parser.add_argument(
        "--only",
        help="what to measure. writes: CONFIG SET; topics: TOPIC CREATE; heartbeats: BROKER HEARTBEAT; isr: PARTITION "
        "ISR; reads: CONFIG GET; local: CONFIG GET with read=local; brokers: writes and topics, without and with "
        f"simulated brokers running; failover (default: {DEFAULT_KINDS}; loop: {','.join(WRITES)})",
    )
    parser.add_argument("--seconds", type=float, help="the duration of each run in seconds (default: 3; loop: 1)")
    parser.add_argument(
        "--rounds", type=int, default=1, help="repeat each run this many times, and show the median (default: 1)"
    )
    parser.add_argument("--trials", type=int, default=5, help="number of failovers (default: 5)")
    parser.add_argument(
        "--at",
        choices=("leader", "follower", "any"),
        default="leader",
        help="the nodes that clients connect to; any: all nodes (default: leader)",
    )
    parser.add_argument(
        "--check", action="store_true", help="loop and image: exit with status 5 if the budget is exceeded"
    )
    parser.add_argument("--topics", type=int, default=2000, help="image: number of topics (default: 2000)")
    parser.add_argument("--partitions", type=int, default=50, help="image: partitions per topic (default: 50)")
    parser.add_argument("--brokers", type=int, default=200, help="number of simulated brokers (default: 200)")
    parser.add_argument(
        "--led", type=int, default=10_000, help="image: partitions led by the broker that is fenced (default: 10000)"
    )
    parser.add_argument("--json", action="store_true", help="print a JSON object instead of a table")


def run(arguments: argparse.Namespace) -> int:
    """Measure. Raises ConfigError and BenchError."""
    if arguments.what == "image":
        return image.run(arguments)
    is_loop = arguments.what == "loop"
    kinds = _parse_kinds(arguments.only, WRITES if is_loop else KINDS, ",".join(WRITES) if is_loop else DEFAULT_KINDS)
    shapes = _parse_shapes(arguments.clients, loop.SHAPES if is_loop else None)
    if is_loop:
        seconds = loop.SECONDS if arguments.seconds is None else arguments.seconds
        return loop.run(kinds, shapes, seconds, check=arguments.check, as_json=arguments.json)
    seconds = 3.0 if arguments.seconds is None else arguments.seconds
    # The cleanup deletes topics by their names, so nobody else may have those. Containers share process ids.
    name = f"bench-{secrets.token_hex(4)}"
    _choose_credentials(ConnectionOptions.from_arguments(vars(arguments)))
    if arguments.server:
        addresses = _parse_servers(arguments.server)
        note(f"loading the cluster at {', '.join(map(str, addresses))}")
        with tempfile.TemporaryDirectory(prefix="yakt-bench-") as scratch:
            benchmark = ClusterBenchmark(addresses, None, Path(scratch), name, arguments.at, seconds, arguments.rounds)
            return _measure(benchmark, kinds, shapes, arguments)
    note(f"starting {arguments.nodes} nodes")
    with own_cluster(arguments.nodes, arguments.data, keep=arguments.keep) as nodes:
        if arguments.keep:
            note(f"data and logs stay in {nodes.directory}")
        benchmark = ClusterBenchmark(
            nodes.addresses, nodes, nodes.directory, name, arguments.at, seconds, arguments.rounds
        )
        return _measure(benchmark, kinds, shapes, arguments)


def _choose_credentials(options: ConnectionOptions) -> None:
    """Have all connections, and the swarm, use the TLS files and the login that are named. A new cluster has none."""
    if "--server" not in options.given:
        if options.given:
            raise ConfigError(
                [f"yakt bench: {flag} is for an existing cluster; add --server" for flag in options.given]
            )
        forget_credentials()
        return

    try:
        options.use_tls_in_process()
        login = options.ask_login()
    except ValueError as exc:
        raise ConfigError([f"yakt bench: {exc}"]) from None
    if login is not None:
        os.environ.update(YAKT_USER=login.user, YAKT_PASSWORD=login.password)


def _parse_kinds(text: str | None, known: Sequence[str], default: str) -> list[str]:
    kinds = [word.strip() for word in (text or default).split(",") if word.strip()]
    unknown = [kind for kind in kinds if kind not in known]
    if unknown:
        raise ConfigError([f"--only {unknown[0]}: choose from {', '.join(known)}"])
    return kinds


def _parse_shapes(text: str | None, default: Sequence[Shape] | None) -> Sequence[Shape]:
    if text is None and default is not None:
        return default
    try:
        return [Shape.parse(word.strip()) for word in (text or SHAPES).split(",")]
    except ValueError as exc:
        raise ConfigError([f"--clients: {exc}"]) from None


def _parse_servers(text: str) -> list[Address]:
    try:
        return [Address.parse(word.strip()) for word in text.split(",")]
    except ValueError as exc:
        raise ConfigError([f"--server: {exc}"]) from None


def _measure(
    benchmark: ClusterBenchmark, kinds: Sequence[str], shapes: Sequence[Shape], arguments: argparse.Namespace
) -> int:
    report: dict[str, Any] = {"nodes": len(benchmark.addresses), "at": benchmark.at, "runs": []}
    try:
        _fill(report, benchmark, kinds, shapes, arguments)
    finally:  # what was measured is printed even if a later run fails
        if arguments.json:
            print(json.dumps(report))
        else:
            _print(report)
        benchmark.cleanup()
    return TROUBLE if any(run["errors"] for run in report["runs"]) else 0


def _fill(
    report: dict[str, Any],
    benchmark: ClusterBenchmark,
    kinds: Sequence[str],
    shapes: Sequence[Shape],
    arguments: argparse.Namespace,
) -> None:
    nodes = benchmark.nodes
    if nodes is not None:
        report["fdatasync_p50_ms"] = round(sync_ms(nodes.directory), 3)
    for kind in (kind for kind in KINDS if kind in kinds):
        if kind == "brokers":
            note(f"starting {arguments.brokers} simulated brokers …")
            with run_swarm(
                arguments.brokers, benchmark.addresses, f"{benchmark.name}-swarm", benchmark.scratch
            ) as swarm:
                report["brokers"] = benchmark.measure_idle(swarm)
                for beside in BESIDE_BROKERS:
                    for shape in shapes:
                        report["runs"] += benchmark.measure_beside(swarm, beside, shape)
        elif kind != "failover":
            for shape in shapes:
                report["runs"].append(benchmark.measure(kind, shape))
        elif nodes is not None and len(benchmark.addresses) > 1:
            for which in (signal.SIGKILL, signal.SIGSTOP):
                found = benchmark.measure_failover(which, arguments.trials)
                report[f"failover_{which.name.lower()}_ms"] = found


def _print(report: dict[str, Any]) -> None:
    if "fdatasync_p50_ms" in report:
        print(f"fdatasync of 256 bytes, p50: {report['fdatasync_p50_ms']} ms")
    heads = (
        f"{'clients':>9}{'per s':>11}{'p50 ms':>9}{'p99 ms':>9}{'p99.9':>9}{'nodes CPU':>11}{'own CPU':>9}{'ERR':>5}"
    )
    print(f"{'':10}{heads}")
    for run in report["runs"]:
        nodes_cpu = f"{run['nodes_cpu']:.0%}" if "nodes_cpu" in run else "-"
        beside = f"   with {run['brokers']} brokers" if "brokers" in run else ""
        print(
            f"{run['kind']:10}{run['shape']:>9}{run['per_second']:>11,.0f}{run['p50_ms']:>9.2f}{run['p99_ms']:>9.2f}"
            f"{run['p999_ms']:>9.2f}{nodes_cpu:>11}{run['cpu']:>9.0%}{run['errors']:>5}{beside}"
        )
        for line in run["first_errors"]:
            print(f"          {line}")
        if run["cpu"] >= 0.9:
            print("          the load generator used a whole core: the cluster may be able to do more")
    if "brokers" in report:
        idle = report["brokers"]
        nodes_cpu = f"{idle['nodes_cpu']:.0%} of a core in the nodes and " if "nodes_cpu" in idle else ""
        print(f"{idle['count']} simulated brokers alone: {nodes_cpu}{idle['cpu']:.0%} in their own process")
    for name in ("sigkill", "sigstop"):
        if found := report.get(f"failover_{name}_ms"):
            print(f"{name.upper()} of the leader to the next commit: {found['median']} ms (all: {found['all']})")
