"""The CPU time of writes that are sent to a follower, in the working tree and in earlier releases.

    .venv/bin/python -m tests.bench.forwarding [--writes 20000] [--in-flight 1,128] [--rounds 5]

Each release runs three nodes, and the releases take turns. Not part of the product.
"""

import argparse
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

from tests.bench.compare import ROOT
from tests.support.releases import RELEASES, SOURCES, check_out, serve_release
from yakt.lab.bench.cluster import REPLY_S, Nodes, cpu_seconds_of, find_leader, open_nodes
from yakt.lab.bench.connections import connect, exchange
from yakt.lab.bench.workloads import ConfigSet
from yakt.lab.dev.configs import dev_configs

LONE_SHARE = 20
"""With one write in flight, the number of writes in a round is divided by this."""


@contextmanager
def cluster(sources: Path, directory: Path) -> Iterator[Nodes]:
    configs = dev_configs(directory, nodes=3, base_port=0)
    with open_nodes(configs, directory, serve_release(configs, dict.fromkeys((1, 2, 3), sources))) as nodes:
        find_leader(nodes.addresses)
        yield nodes


def microseconds(nodes: Nodes, lines: list[str], in_flight: int) -> tuple[float, float]:
    """The CPU time of one write at the follower that it is sent to, and at all three nodes."""
    follower = nodes.number_at(find_leader(nodes.addresses)) % 3 + 1

    def used_s() -> tuple[float, float]:
        return cpu_seconds_of(nodes.processes[follower].pid), nodes.cpu_seconds()

    with connect(nodes.addresses[follower - 1]) as connection:
        before = used_s()
        for start in range(0, len(lines), in_flight):
            for reply in exchange(connection, lines[start : start + in_flight], REPLY_S):
                if not reply.startswith("OK"):
                    raise SystemExit(f"a write was refused: {reply}")
        after = used_s()
    return (after[0] - before[0]) * 1e6 / len(lines), (after[1] - before[1]) * 1e6 / len(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n", 1)[0])
    parser.add_argument("--writes", type=int, default=20_000, help="in a round")
    parser.add_argument("--in-flight", default="1,128")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    workload = ConfigSet("forwarded")
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="yakt-forwarding-", dir=ROOT.parent)))
        clusters = {}
        for name in (*RELEASES, "tree"):
            directory = scratch / name
            directory.mkdir()
            sources = SOURCES if name == "tree" else check_out(name, directory)
            clusters[name] = stack.enter_context(cluster(sources, directory))
        for in_flight in map(int, arguments.in_flight.split(",")):
            count = arguments.writes // (LONE_SHARE if in_flight == 1 else 1)
            rounds = []
            for _ in range(arguments.rounds):
                lines = workload.lines(count).decode().splitlines()
                rounds.append([microseconds(nodes, lines, in_flight) for nodes in clusters.values()])
            for name, times in zip(clusters, zip(*rounds, strict=True), strict=True):
                at_follower, at_all = map(median, zip(*times, strict=True))
                print(f"{in_flight} in flight, {name}: {at_follower:.0f} µs at the follower, {at_all:.0f} at all three")


if __name__ == "__main__":
    main()
