"""Compares `yakt check --bootstrap-server` with that of an earlier release, on simulated brokers. Needs Linux."""

import argparse
import compileall
import os
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from tests.support.releases import RELEASES, SOURCES, check_out, run_release
from yakt.testing import KafkaCluster

FIGURES = ("seconds", "CPU seconds", "peak MiB")


def measure(sources, servers):
    started = time.monotonic()
    command = run_release(sources, "check", "--json", "--bootstrap-server", servers)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        verdict = process.stdout.read().splitlines()[-1]
        _, _, usage = os.wait4(process.pid, 0)
    assert '"unchecked":[]' in verdict.replace(" ", ""), verdict
    return time.monotonic() - started, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--against", default=RELEASES[-1], metavar="COMMIT")
    parser.add_argument("--brokers", type=int, default=30)
    parser.add_argument("--partitions", type=int, default=100_000)
    parser.add_argument("--topics", type=int, default=100)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    cluster = KafkaCluster(arguments.brokers, timeout=300, config={"broker.session.timeout.ms": 600_000})
    with tempfile.TemporaryDirectory() as directory, cluster:
        trees = check_out(arguments.against, Path(directory)), Path(SOURCES)
        for tree in trees:
            compileall.compile_dir(tree / "yakt", quiet=1)
        for number in range(arguments.topics):
            cluster.create_topic(f"topic-{number}", arguments.partitions // arguments.topics)
        rounds = [[measure(tree, cluster.bootstrap_servers) for tree in trees] for _ in range(arguments.rounds)]
    for index, name in enumerate(FIGURES):
        before = statistics.median(old[index] for old, _ in rounds)
        now = statistics.median(new[index] for _, new in rounds)
        print(f"{name}: {before:.2f} in {arguments.against}, {now:.2f} now, ratio {now / before:.2f}")


if __name__ == "__main__":
    main()
