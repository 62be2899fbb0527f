"""Compares `yakt check` with `yakt partition list` at the leader of three nodes, while another client writes."""

import argparse
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

import trio

from tests.support.cluster import HANGS_S, leader_of, real_cluster
from yakt.client import BlockingClient
from yakt.console.exit_status import DONE, TROUBLE
from yakt.lab.dev.own_command import yakt_command

BROKERS = 30
COMMANDS = {"check": TROUBLE, "partition list": DONE}
"""With the exit status that each must have."""


def fill(client, partitions, topics):
    client.ask_line("CONFIG DELETE broker/ min.insync.replicas")  # Every topic then has a finding.
    for broker in range(11, 11 + BROKERS):
        client.ask("BROKER REGISTER", broker, host="b", port=1, rack=f"r{broker % 3}", session=3_600_000, alive=True)
    for number in range(topics):
        client.ask("TOPIC CREATE", f"topic-{number}", partitions=partitions // topics, replication=3)
    [finding] = [row for row in client.ask("CHECK").rows if row.pairs["code"] == "min_isr_one"]
    assert finding.pairs["count"] == topics


def run_beside_writes(client, server, command):
    """The seconds that the command takes, including its start, and those of the longest write meanwhile."""
    started, longest = time.monotonic(), 0.0
    with subprocess.Popen(yakt_command(*command.split(), "--server", server), stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            before = time.monotonic()
            client.ask("CONFIG SET", "client-metrics/m", metrics=f"m{before}")
            longest = max(longest, time.monotonic() - before)
            time.sleep(0.01)
    assert process.returncode == COMMANDS[command]
    return time.monotonic() - started, longest


def measure(server, arguments):
    with BlockingClient(server, timeout=HANGS_S) as client:
        fill(client, arguments.partitions, arguments.topics)
        rounds = [{name: run_beside_writes(client, server, name) for name in COMMANDS} for _ in range(arguments.rounds)]
    medians = {name: statistics.median(one[name][0] for one in rounds) for name in COMMANDS}
    for name, median in medians.items():
        print(f"yakt {name}: {median:.2f} s; the longest write: {max(one[name][1] for one in rounds):.3f} s")
    print(f"ratio: {medians['check'] / medians['partition list']:.2f}")


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--partitions", type=int, default=100_000)
    parser.add_argument("--topics", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        async with real_cluster(Path(directory), 3) as cluster:
            leader = await leader_of(cluster, cluster.node(1))
            await trio.to_thread.run_sync(measure, str(leader.line_address), arguments)


if __name__ == "__main__":
    trio.run(main)
