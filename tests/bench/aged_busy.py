"""What age costs a cluster that is not quiet: python -m tests.bench.aged_busy [--before COMMIT]. It needs Linux.

week      10,000 partitions, and a change every 5 s: the CPU time of reads with `at=`
year      100 partitions, and 200 changes an hour: the pauses for cleaning, and the memory with the whole index
lowered   the same files, after the retention was set back to its default: the pauses for cleaning
starts    100 partitions: the CPU time and the peak memory of a start at several ages, in alternating rounds
append    the CPU time of one append to the log, without its sync

The directories are generated with all their hourly snapshots. The node of each tree first cleans a copy.
"""

import argparse
import compileall
import os
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path
from statistics import mean, median

import attrs

from tests.bench.aged import PATIENCE_S, cpu_s, file_of, resident_mb, serving
from tests.kafka.lab.kafka_controller import UntunedController
from tests.kafka.lab.releases import NEWEST
from tests.storage.directories import clean_fully
from tests.support.aged import DAY_HOURS, WEEK_HOURS, write_aged
from tests.support.releases import SOURCES, check_out
from yakt.client import BlockingClient
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.lab.dev.releases import find_release
from yakt.server.settings import log_limits
from yakt.storage import format as fmt
from yakt.storage.dry_run_files import DryRunFiles
from yakt.storage.store import open_store

NODE = Path(__file__).with_name("aged_node.py").read_text()
READS = 23
"""A prime, so that the reads are at all distances from the snapshots."""
YEAR_HOURS = 365 * DAY_HOURS
AGES = {
    "hour": (1, 5),
    "week": (WEEK_HOURS, 5),
    "week-killed": (WEEK_HOURS, 5),
    "quiet-year": (YEAR_HOURS, 10**9),
    "busy-year": (YEAR_HOURS, 18),
}
"""For `starts`: the hours of log, and the seconds between two changes."""
APPEND = """
import sys, tempfile, time
from pathlib import Path
from yakt.batch import LeaderChange, RecordBatch
from yakt.storage.store import open_store
from yakt.wire.batch import seal, seal_control

records, count = int(sys.argv[2]), 50_000 // int(sys.argv[2]) + 1000
opening, sealed = (LeaderChange(1, (1,), (1,)),), seal([bytes(60)] * records, 0)
batches = [[RecordBatch(1 + number * records, 1, records, *sealed)] for number in range(count)]
with tempfile.TemporaryDirectory(dir=sys.argv[1]) as data:
    store = open_store(Path(data), "cluster", 1, lambda: b"directory of one")
    store.append([RecordBatch(0, 1, 1, *seal_control(opening, 0), opening)])
    before_s = time.process_time()
    for batch in batches:
        store.append(batch)
    print((time.process_time() - before_s) / count * 1e6)
"""


def generated(directory, hours, partitions, change_s):
    [config] = dev_configs(directory / f"{hours}h-{partitions}p-{change_s}s", nodes=1, base_port=0)
    aged = config.node.data.with_suffix(".aged")
    if not aged.exists():
        shutil.rmtree(config.node.data, ignore_errors=True)
        write_aged([config], hours, partitions=partitions, change_s=change_s, is_cleaned=False)
        config.node.data.rename(aged)
    return aged


def copy(aged, data):
    """Copy a directory, with hard links for the files that a node never writes to."""
    active = str(max(aged.glob("*/*.log")))

    def copy_file(source, target):
        is_fixed = source.endswith((".log", ".checkpoint")) and source != active
        (os.link if is_fixed else shutil.copy)(source, target)

    shutil.copytree(aged, data, copy_function=copy_file)


@contextmanager
def running(tree, aged, mode, retention_hours=WEEK_HOURS):
    with tempfile.TemporaryDirectory(dir=aged.parent) as scratch:
        [config] = dev_configs(Path(scratch), nodes=1, base_port=0)
        config = attrs.evolve(config, log=attrs.evolve(config.log, retention_ms=retention_hours * 3_600_000))
        copy(aged, config.node.data)
        file = Path(scratch, "node.toml")
        file.write_text(format_config(config))
        command = [sys.executable, "-c", NODE, file, mode]
        with subprocess.Popen(command, cwd=tree, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as node:
            try:
                yield node, config
            finally:
                node.kill()


def words_after(node, word):
    others = ""
    for line in node.stdout:
        if word in line:
            return line.partition(word)[2].split()
        others += line
    raise AssertionError(f"the node has ended: {others}")


def read_times(tree, aged, mode):
    with running(tree, aged, mode) as (node, config):
        *_, count, start = words_after(node, "cleaned:")
        end = int(max(aged.glob("*/*.checkpoint")).name[:20])
        times = []
        with BlockingClient([config.line.listen], timeout=PATIENCE_S) as client:
            client.ask_line("SUMMARY timeout=60000")
            for at in range(end - 1, int(start), (int(start) - end) // READS):  # Backwards, no read continues another.
                before_s = cpu_s(node.pid)
                client.ask_line(f"TOPIC LIST at={at} limit=1000 timeout=60000")
                times.append(cpu_s(node.pid) - before_s)
        return times, count


def week(tree, directory, hours):
    aged = generated(directory, min(hours, WEEK_HOURS), 10_000, 5)
    hourly, _ = read_times(tree, aged, "hourly")
    thinned, count = read_times(tree, aged, "clean")
    for name, summary in (("mean", mean), ("slowest", max)):
        ratio = summary(thinned) / summary(hourly)
        yield f"{name} read {summary(thinned):.2f} s with {count} snapshots, {ratio:.2f} times that with hourly ones"


def cleaning(node):
    pause_s, wall_s, count, start = words_after(node, "cleaned:")
    pause = f"{float(pause_s) * 1000:.0f} ms of CPU time, {float(wall_s) * 1000:.0f} ms by the clock"
    return f"longest pause for cleaning {pause}; {count} snapshots and the log from offset {start} are left"


def year(tree, directory, hours):
    with running(tree, generated(directory, 1, 100, 18), "index") as (node, _):
        words_after(node, "indexed:")
        new_mb = resident_mb(node.pid)
    with running(tree, generated(directory, hours, 100, 18), "index", hours) as (node, _):
        words_after(node, "serving:")
        yield f"start {cpu_s(node.pid):.0f} s, memory {resident_mb(node.pid):.0f} MB"
        yield cleaning(node)
        words_after(node, "indexed:")
        old_mb = resident_mb(node.pid)
        yield f"memory with the whole index {old_mb:.0f} MB, {old_mb / new_mb:.2f} times that of a new node"


def lowered(tree, directory, hours):
    with running(tree, generated(directory, hours, 100, 18), "clean") as (node, _):
        yield cleaning(node)


def keeping(directory, hours):
    [config] = dev_configs(directory, nodes=1, base_port=0)
    retention_ms = max(config.log.retention_ms, hours * 3_600_000)
    return attrs.evolve(config, log=attrs.evolve(config.log, retention_ms=retention_ms))


def stopped(directory, age):
    """The files that a node of this tree leaves behind, after its cleaning and a clean stop or a kill."""
    hours, change_s = AGES[age]
    aged = generated(directory, hours, 100, change_s)
    config, data = keeping(aged.parent, hours), aged.with_name(age)
    if data.exists():
        return data

    def opened(files):
        return open_store(files, config.cluster.id, config.node.id, None, voters=[1], limits=log_limits(config))

    shutil.rmtree(config.node.data, ignore_errors=True)
    copy(aged, config.node.data)
    store = opened(config.node.data)
    clean_fully(store, store.newest_snapshot.timestamp_ms)
    store.close()
    opened(config.node.data).close()  # A start removes the files of deleted snapshots.

    # The worst time for a kill is just before yakt.checked is saved, when that file lacks the last hour.
    if age.endswith("killed"):
        store = opened(files := DryRunFiles(config.node.data))
        store.truncate(store.read(store.end_offset - 7200, store.end_offset, 1)[0].base_offset)
        store.close()
        (config.node.data / fmt.CHECKED).write_bytes(files.read_uncached(fmt.CHECKED, 0, 1 << 30))
    return config.node.data.rename(data)


def usage(pid):
    return cpu_s(pid), int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


def start_of_node(tree, config):
    file_of(config).write_text(format_config(config))
    with serving(tree, config) as pid, BlockingClient([config.line.listen], timeout=PATIENCE_S) as client:
        client.ask_line("SUMMARY timeout=60000")
        return usage(pid)


def start_of_kafka(config):
    address = config.kafka.listen
    controller = UntunedController(
        id=1, port=address.port, voters=[f"1@{address}"], data=config.node.data, heap="1g",
        release=find_release(NEWEST, print), log_path=config.node.data.with_suffix(".log"), report=print,
    )  # fmt: skip
    with subprocess.Popen(controller.command(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as kafka:
        try:
            assert any(map(controller.is_serving_line, kafka.stdout)), "Kafka's controller has not started"
            return usage(kafka.pid)
        finally:
            kafka.kill()


def starts(trees, directory, arguments):
    runs = [(label, age) for label in trees for age in (arguments.ages if label == "now" else arguments.before_ages)]
    runs += [("Kafka", "week")] if "week" in arguments.ages else []
    figures = defaultdict(list)
    for label, age in runs * arguments.rounds:
        data = stopped(directory, age)
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            config = keeping(Path(scratch), AGES[age][0])
            if label == "Kafka":  # Kafka may write to any segment, so it gets no hard links.
                shutil.copytree(data, config.node.data)
                figures[label, age].append(start_of_kafka(config))
            else:
                copy(data, config.node.data)
                figures[label, age].append(start_of_node(trees[label], config))

    cpu = {run: median(seconds for seconds, _ in rounds) for run, rounds in figures.items()}
    for (label, age), rounds in figures.items():
        bases = {"an hour's log": (label, "hour"), "Kafka": ("Kafka", age.removesuffix("-killed"))}
        ratios = [f"{cpu[label, age] / cpu[base]:.2f} to {name}" for name, base in bases.items() if base in cpu]
        each = " ".join(f"{seconds:.2f}" for seconds, _ in rounds)
        peak_mb = median(mb for _, mb in rounds)
        yield f"{label}, {age}: {cpu[label, age]:.2f} s ({each}), peak {peak_mb:.1f} MB; {', '.join(ratios)}"


def append(trees, directory, arguments):
    for records in (1, 100, 1000):
        times = defaultdict(list)
        for label, tree in [*trees.items()] * arguments.rounds:
            command = [sys.executable, "-c", APPEND, directory, str(records)]
            times[label].append(float(subprocess.check_output(command, cwd=tree)))
        yield f"a batch of {records}: " + ", ".join(f"{label} {median(times[label]):.2f} µs" for label in trees)


def main():
    cases = {"week": week, "year": year, "lowered": lowered}
    comparisons = {"starts": starts, "append": append}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=[*cases, *comparisons], default=["week", "year"])
    parser.add_argument("--days", type=int, default=365, help="the greatest age")
    parser.add_argument("--before", metavar="COMMIT", help="measure this commit first, on the same files")
    parser.add_argument("--keep", type=Path, metavar="DIRECTORY", help="keep the generated files there, and reuse them")
    parser.add_argument("--ages", nargs="+", choices=AGES, default=list(AGES), help="for starts")
    parser.add_argument("--before-ages", nargs="+", choices=AGES, default=["hour", "week"], help="for starts of COMMIT")
    parser.add_argument("--rounds", type=int, default=3, help="for starts and append")
    arguments = parser.parse_args()

    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory() as release:
        directory = Path(arguments.keep or scratch).absolute()
        trees = {}
        if arguments.before:
            trees[arguments.before] = check_out(arguments.before, Path(release))
        trees["now"] = SOURCES
        for tree in trees.values():
            compileall.compile_dir(tree / "yakt", quiet=1)
        for case in arguments.cases:
            if case in comparisons:
                for line in comparisons[case](trees, directory, arguments):
                    print(f"{case}, {line}", flush=True)
                continue
            for label, tree in trees.items():
                for line in cases[case](tree, directory, arguments.days * DAY_HOURS):
                    print(f"{case}, {label}: {line}", flush=True)


if __name__ == "__main__":
    main()
