"""What simulated brokers cost, beside real ones: `python -m tests.lab.broker.benchmark`. It needs Linux, Java and kcat.

CPU time and memory are those of all processes of a cluster, nodes included. Memory is the proportional set size, in
which a page that several processes share counts once.

With `--before COMMIT`, the fixture's throughput is compared with an earlier release's instead, which needs no Java.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

from yakt.lab.dev.own_command import yakt_command
from yakt.testing import KafkaCluster

RECORDS = 120_000
KEYS = 1000
MEMORY = 16 * 2**20
ROUNDS = 9
ROOT = Path(__file__).parents[3]


class Cost(NamedTuple):
    cpu_s: float
    megabytes: float

    def __str__(self) -> str:
        return f"{self.cpu_s:6.2f} s {self.megabytes:6.0f} MB"


def children_of(pid: int) -> list[int]:
    """All processes below this one."""
    parents = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # it has just ended
            parents[int(path.parent.name)] = int(path.read_text().rpartition(")")[2].split()[1])
    found = [pid]
    for parent in found:
        found += [child for child, its in parents.items() if its == parent]
    return found[1:]


def cost_of(pids: list[int]) -> Cost:
    """What these processes have used so far, with their children that have ended."""
    ticks = kilobytes = 0
    for pid in pids:
        ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
        kilobytes += int(Path(f"/proc/{pid}/smaps_rollup").read_text().partition("Pss:")[2].split()[0])
    return Cost(ticks / os.sysconf("SC_CLK_TCK"), kilobytes / 1024)


def traffic_s(address: str, pids: list[int], topic: str = "load") -> float:
    """The CPU time of a cluster for records of 100 bytes in batches of 16 KB, written to three replicas and read."""
    lines = b"".join(b"%0100d\n" % number for number in range(RECORDS))
    kcat = ["kcat", "-b", address, "-t", topic, "-p", "0"]
    subprocess.run([*kcat, "-P"], input=b"first\n", check=True)
    before = cost_of(pids)
    subprocess.run([*kcat, "-P", "-Xbatch.size=16384", "-Xacks=all", "-Xmax.in.flight=1"], input=lines, check=True)
    read = subprocess.run([*kcat, "-C", "-q", "-o", "1", "-c", str(RECORDS)], stdout=subprocess.PIPE, check=True)
    assert read.stdout == lines
    return cost_of(pids).cpu_s - before.cpu_s


@contextmanager
def running_fixture(**arguments: object) -> Iterator[tuple[str, list[int]]]:
    """The cluster of the fixture: the address of a broker, and all processes."""
    others = children_of(os.getpid())
    with KafkaCluster(timeout=300, **arguments) as cluster:
        yield cluster.address(11), [pid for pid in children_of(os.getpid()) if pid not in others]


@contextmanager
def running_dev(*arguments: str) -> Iterator[tuple[str, list[int]]]:
    """`yakt dev`, once its brokers serve: the address of one, and all processes."""
    command = yakt_command("dev", "--base-port=0", *arguments)
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as dev:
        try:
            line = next(line for line in dev.stdout if line.startswith("Kafka clients connect to"))
            yield line.split()[-1].rstrip(":"), [dev.pid, *children_of(dev.pid)]
        finally:
            dev.terminate()
            dev.communicate()


def overfill_compacted_topic() -> tuple[Cost, bool]:
    """Write ten times the memory limit. Returns the cost, and whether each key has its last value afterwards."""
    count = 10 * MEMORY // 100
    lines = [b"first:written once", *(b"%d:%0100d" % (number % (KEYS - 1), number) for number in range(count))]
    options = {"strict": True, "memory": MEMORY, "topics": ["state"], "config": {"log.cleanup.policy": "compact"}}
    with running_fixture(**options) as (address, pids):
        kcat = ["kcat", "-b", address, "-t", "state", "-K:"]
        subprocess.run([*kcat, "-P", "-Xenable.idempotence=true"], input=b"\n".join(lines), check=True)
        read = subprocess.check_output([*kcat, "-C", "-q", "-e"]).splitlines()
        return cost_of(pids), dict(one.split(b":") for one in read) == dict(one.split(b":") for one in lines)


def measure_fixture(arguments: dict[str, object]) -> float:
    """The CPU time of RECORDS records, with whichever YAKt is on the path."""
    with running_fixture(**arguments) as (address, pids):
        return sum(traffic_s(address, pids, f"load-{number}") for number in range(3)) / 3


def compare_with(commit: str) -> dict[str, bool]:
    """Measure both releases in turns, and compare the medians. The first round only compiles the modules."""
    with tempfile.TemporaryDirectory() as earlier:
        archive = subprocess.check_output(["git", "archive", commit, "yakt"], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=earlier, check=True)
        sides = {commit: (earlier, {}), "now": (ROOT, {}), "now, strict": (ROOT, {"strict": True})}
        bytecode = {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": f"{earlier}/bytecode"}
        runs = {name: [] for name in sides}
        for _ in range(1 + ROUNDS):
            for name, (source, arguments) in sides.items():
                command = [sys.executable, "-P", __file__, "--measure", json.dumps(arguments)]
                environment = os.environ | bytecode | {"PYTHONPATH": str(source)}
                runs[name].append(json.loads(subprocess.check_output(command, cwd=source, env=environment)))
    medians = {name: median(each[1:]) for name, each in runs.items()}
    checks = {}
    for name, records_s in medians.items():
        throughput = medians[commit] / records_s
        checks[f"{name:12} records {records_s:5.2f} s   throughput {throughput:.2f}, at least 0.9"] = throughput >= 0.9
    return checks


def compare_with_kafka() -> dict[str, bool]:
    with running_fixture():
        pass  # this compiles the modules
    with running_fixture() as (address, pids):
        fixture, fixture_traffic_s = cost_of(pids), traffic_s(address, pids)
    with running_dev("--nodes=1", "--brokers=3") as (address, pids):
        real, real_traffic_s = cost_of(pids), traffic_s(address, pids)
    with running_dev("--simulated=200") as (_, pids):
        many = cost_of(pids)
    return {
        f"start of the fixture            {fixture}   at most 2 s, 100 MB": fixture.cpu_s <= 2
        and fixture.megabytes <= 100,
        f"the same with Kafka's brokers   {real}   at least ten times as much": all(
            theirs >= 10 * ours for theirs, ours in zip(real, fixture, strict=True)
        ),
        f"start of 200 brokers, 3 nodes   {many}   at most 8 s, 400 MB": many.cpu_s <= 8 and many.megabytes <= 400,
        f"{RECORDS:,} records, in and out     {fixture_traffic_s:6.2f} s             at most 2 s": fixture_traffic_s
        <= 2,
        f"the same with Kafka's brokers   {real_traffic_s:6.2f} s": True,
    }


def main() -> int:
    """Print the figures; the exit status is 1 if one is beyond its bound."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", metavar="COMMIT")
    parser.add_argument("--measure", type=json.loads, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.measure is not None:
        print(json.dumps(measure_fixture(arguments.measure)))
        return 0
    checks = compare_with(arguments.before) if arguments.before else compare_with_kafka()
    cost, is_complete = overfill_compacted_topic()
    checks[f"10 times {MEMORY >> 20} MiB, compacted      {cost}   all {KEYS:,} keys are current"] = is_complete
    for line, holds in checks.items():
        print(line + ("" if holds else "   MISSED"))
    return not all(checks.values())


if __name__ == "__main__":
    sys.exit(main())
