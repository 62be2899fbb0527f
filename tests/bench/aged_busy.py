"""What age costs a cluster that is not quiet: python -m tests.bench.aged_busy [--before COMMIT]. It needs Linux.

week      10,000 partitions, and a change every 5 s: the CPU time of reads with `at=`
year      100 partitions, and 200 changes an hour: the pauses for cleaning, and the memory with the whole index
lowered   the same files, after the retention was set back to its default: the pauses for cleaning

The directories are generated with all their hourly snapshots. The node of each tree first cleans a copy.
"""

import argparse
import compileall
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from statistics import mean

import attrs

from tests.bench.aged import PATIENCE_S, cpu_s, resident_mb
from tests.support.aged import DAY_HOURS, WEEK_HOURS, write_aged
from tests.support.releases import SOURCES, check_out
from yakt.client import BlockingClient
from yakt.lab.dev.configs import dev_configs, format_config

NODE = Path(__file__).with_name("aged_node.py").read_text()
READS = 23
"""A prime, so that the reads are at all distances from the snapshots."""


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
                client.ask_line(f"TOPIC LIST at={at} timeout=60000")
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


def main():
    cases = {"week": week, "year": year, "lowered": lowered}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=cases, default=["week", "year"])
    parser.add_argument("--days", type=int, default=365, help="the greatest age")
    parser.add_argument("--before", metavar="COMMIT", help="measure this commit first, on the same files")
    parser.add_argument("--keep", type=Path, metavar="DIRECTORY", help="keep the generated files there, and reuse them")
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
            for label, tree in trees.items():
                for line in cases[case](tree, directory, arguments.days * DAY_HOURS):
                    print(f"{case}, {label}: {line}", flush=True)


if __name__ == "__main__":
    main()
