"""Measures `yakt reassign plan` as a whole command, and counts the moves of Kafka's `--generate` for the same cases.

python -m tests.bench.reassign [--sizes 100000x100,1000000x300] [--only drain,fill] [--no-kafka]
"""

import argparse
import json
import os
import random
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from tests.kafka.lab.releases import NEWEST
from tests.ops.reassign.planner.clusters import skewed, striped, with_new_brokers
from yakt.lab.dev.releases import cached_release

CASES = {
    "drain": (striped, "--drain 1"),
    "fill": (lambda brokers, *more: with_new_brokers(striped(brokers, *more), brokers // 10), "--balance"),
    "skewed": (skewed, "--balance"),
    "racks": (skewed, "--racks"),
    "leaders": (skewed, "--leaders"),
    "replication": (striped, "--replication 4 --topics *"),
}
WITH_KAFKA = ("drain", "fill", "skewed", "racks")
"""Kafka's tool can neither change the replication factor nor change only the leaders."""


def write_case(name, partitions, brokers, path):
    """Write the assignment, and return the arguments for --brokers."""
    assignment = CASES[name][0](brokers, partitions, random.Random(1))
    rows = [
        {"topic": topic.name, "partition": number, "replicas": replicas}
        for topic in assignment.topics
        for number, replicas in topic.partitions.items()
    ]
    path.write_text(json.dumps({"version": 1, "partitions": rows}))
    return [f"{one.id}={one.rack}" for one in assignment.brokers]


def measure(goal, source, brokers):
    command = [sys.executable, "-m", "yakt", "reassign", "plan", source.with_name("plan.json"), "--overwrite", "--json"]
    command += ["--from", source, "--brokers", ",".join(brokers), *goal.split()]
    return measure_command(command)


def measure_command(command):
    """The moves, CPU seconds and peak MB of `yakt reassign plan --json`."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        out = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, out
    return json.loads(out.splitlines()[-1])["moves"], usage.ru_utime + usage.ru_stime, usage.ru_maxrss // 1024


def moves_of_kafka(release, source, brokers):
    command = release.command(str(Path(__file__).with_name("Generate.java")), source, ",".join(brokers), heap="3g")
    return int(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()[-1])


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--sizes", default="100000x100,1000000x300", help="PARTITIONSxBROKERS,…")
    parser.add_argument("--only", default=",".join(CASES))
    parser.add_argument("--no-kafka", action="store_true")
    arguments = parser.parse_args()
    release = None if arguments.no_kafka else cached_release(NEWEST, print)
    print("| partitions | brokers | case | CPU s | peak MB | moves | moves of `--generate` |\n|" + "---|" * 7)
    # A child's peak memory starts at that of its parent, so another process builds the large cases.
    with tempfile.TemporaryDirectory() as scratch, ProcessPoolExecutor(1) as builder:
        source = Path(scratch, "current.json")
        for size in arguments.sizes.split(","):
            partitions, count = map(int, size.split("x"))
            for name in arguments.only.split(","):
                brokers = builder.submit(write_case, name, partitions, count, source).result()
                moves, seconds, megabytes = measure(CASES[name][1], source, brokers)
                staying = brokers[1:] if name == "drain" else brokers
                theirs = f"{moves_of_kafka(release, source, staying):,}" if release and name in WITH_KAFKA else ""
                cells = f"{partitions:,}", count, name, f"{seconds:.1f}", megabytes, f"{moves:,}", theirs
                print("| " + " | ".join(map(str, cells)) + " |", flush=True)


if __name__ == "__main__":
    main()
