"""What age costs a quiet cluster: python -m tests.bench.aged [--before COMMIT]. It needs Linux.

Each figure is the CPU time of a whole process, or a node's resident memory, as the median of rounds that alternate
between the ages. Every round has a new copy of the directory. A start lasts until the node has answered a read.

For clusters that are not quiet, see `tests.bench.aged_busy`.
"""

import argparse
import compileall
import os
import resource
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from statistics import median

import attrs

from tests.support.aged import WEEK_HOURS, write_aged
from tests.support.releases import SOURCES, check_out
from yakt.client import BlockingClient
from yakt.config.settings import Config
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.storage.retention import RETAINED_SNAPSHOTS

AGES = {"hour": 1, "week": WEEK_HOURS, "ten-weeks": 10 * WEEK_HOURS}
LARGE = 100_000
"""With so many partitions, only as many snapshots are written as a node would keep. All would take too long."""
PATIENCE_S = 600
YAKT = (sys.executable, "-m", "yakt")
READS = {
    "open summary": "open {data} summary",
    "open history": "open {data} history topic/old timeout=60000",
    "log --verify": "log --verify {data}",
}
MORE = {
    "open blame": "open {data} blame topic/t0 timeout=60000",
    "open timeline": "open {data} timeline timeout=60000",
    "open snapshot save": "open {data} snapshot save {data}/backup",
    "log": "log {data}",
    "check-config": "check-config {file}",
    "recover": "recover {data} --only-voter --yes --unchecked",
}


def file_of(config: Config) -> Path:
    return config.node.data.with_suffix(".toml")


def write(directory: Path, hours: int, partitions: int, nodes: int) -> list[Config]:
    """Aged directories with the suffix `.aged`, and configurations that keep their whole history."""
    configs = []
    for config in dev_configs(directory, nodes=nodes, base_port=0):
        retention_ms = max(config.log.retention_ms, hours * 3_600_000)
        log = attrs.evolve(config.log, retention_ms=retention_ms)
        if partitions >= LARGE and hours > RETAINED_SNAPSHOTS:
            log = attrs.evolve(log, snapshot_interval_ms=hours * 3_600_000 // RETAINED_SNAPSHOTS)
        configs.append(attrs.evolve(config, log=log))
    write_aged(configs, hours, partitions=partitions)
    for config in configs:
        file_of(config).write_text(format_config(config))
        config.node.data.rename(config.node.data.with_suffix(".aged"))
    return configs


def renew(config: Config) -> None:
    shutil.rmtree(config.node.data, ignore_errors=True)
    shutil.copytree(config.node.data.with_suffix(".aged"), config.node.data)


def command_s(tree: Path, config: Config, words: str) -> float:
    before_s = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    command = [*YAKT, *(word.format(data=config.node.data, file=file_of(config)) for word in words.split())]
    subprocess.run(command, cwd=tree, stdout=subprocess.DEVNULL, check=True)
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before_s


def cpu_s(pid: int) -> float:
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def resident_mb(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().split("VmRSS:")[1].split()[0]) / 1024


@contextmanager
def serving(tree: Path, config: Config) -> Iterator[int]:
    """The id of a node's process, once it serves."""
    command = [*YAKT, "serve", file_of(config)]
    with subprocess.Popen(command, cwd=tree, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as node:
        try:
            assert any(b" serving: " in line for line in node.stdout), "the node has not started"
            yield node.pid
        finally:
            node.kill()


def measure_node(tree: Path, config: Config) -> Iterator[tuple[str, float]]:
    with serving(tree, config) as pid, BlockingClient([config.line.listen], timeout=PATIENCE_S) as client:
        client.ask_line("SUMMARY timeout=60000")
        yield "start", (started_s := cpu_s(pid))
        client.ask_line("HISTORY topic/old limit=1000 timeout=60000")
        yield "first HISTORY, without an index", cpu_s(pid) - started_s
        yield "memory after that, MB", resident_mb(pid)


def measure(tree: Path, configs: list[Config]) -> Iterator[tuple[str, float]]:
    [config] = configs
    renew(config)
    yield from ((name, command_s(tree, config, words)) for name, words in READS.items())
    yield from measure_node(tree, config)


def measure_more(tree: Path, configs: list[Config]) -> Iterator[tuple[str, float]]:
    config, peer = configs
    renew(config)
    yield from ((name, command_s(tree, config, words)) for name, words in MORE.items())
    shutil.rmtree(config.node.data)
    yield (
        "snapshot restore",
        command_s(tree, config, "snapshot restore {data}.aged --config {file} --one-node --unchecked"),
    )

    for one in configs:
        renew(one)
    with min(config.node.data.glob("*/*.log")).open("r+b") as segment:
        segment.seek(-1000, os.SEEK_END)
        segment.write(b"damage")
    with serving(tree, peer), serving(tree, config) as pid:
        yield "start with a damaged segment", cpu_s(pid)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ages", nargs="+", choices=AGES, default=list(AGES))
    parser.add_argument("--partitions", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--before", metavar="COMMIT", help="measure this commit too, on the same files")
    parser.add_argument("--more", action="store_true", help="measure the other commands, and a repair")
    arguments = parser.parse_args()
    nodes, measure_one = (2, measure_more) if arguments.more else (1, measure)

    figures = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory() as release:
        trees = {"now": SOURCES}
        if arguments.before:
            trees[arguments.before] = check_out(arguments.before, Path(release))
        for tree in trees.values():
            compileall.compile_dir(tree / "yakt", quiet=1)
        clusters = {age: write(Path(scratch, age), AGES[age], arguments.partitions, nodes) for age in arguments.ages}
        for _ in range(arguments.rounds):
            for label, tree in trees.items():
                for age, configs in clusters.items():
                    for name, value in measure_one(tree, configs):
                        figures[f"{label}: {name}"][age].append(value)

    print(f"{'median (ratio to the age before)':44}", *(f"{age:>18}" for age in arguments.ages))
    for name, by_age in figures.items():
        medians = [median(values) for values in by_age.values()]
        ratios = [f" ({older / younger:.2f})" if younger else "" for younger, older in pairwise([0, *medians])]
        print(f"{name:44}", *(f"{value:.2f}{ratio}".rjust(18) for value, ratio in zip(medians, ratios, strict=True)))


if __name__ == "__main__":
    main()
