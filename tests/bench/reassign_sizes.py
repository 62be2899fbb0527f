"""Measures plans with sizes: how even they get, how much they copy, and the CPU time and memory of the command.

python -m tests.bench.reassign_sizes quality|speed [--shapes wild,mild] [--size 100000x99]

For `speed`, the whole command runs in a child process, and decodes the brokers' responses from files.
"""

import argparse
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor
from contextlib import nullcontext
from pathlib import Path
from statistics import mean, median

from tests.bench.reassign import measure_command
from tests.ops.reassign.planner.clusters import SHAPES, applied, copied, least_to_balance, shaped, stored, uses
from yakt import cli
from yakt.kafka import apis
from yakt.kafka.messages import cluster as cluster_messages
from yakt.kafka.messages import replicas, topics
from yakt.ops.brokers.admin import Admin
from yakt.ops.reassign import sources
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import plan, replica_counts
from yakt.wire.codec import codec_of

TASKS = {"drain three": (0, {1, 2, 3}), "add three": (3, set()), "balance": (0, set())}
"""The number of new brokers, and the drained ones."""
COMMANDS = {
    "drain three": (0, "--drain 1,2,3"),
    "add nine": (9, "--balance-bytes"),
    "balance": (0, "--balance-bytes"),
    "add nine, by count": (9, "--balance"),
    "replication": (0, "--replication 4 --topics *"),
}


def measure_quality(cluster, drain):
    by_count = plan(cluster._replace(storage=None), Goals(drain=drain, balance=not drain))
    made = plan(cluster, Goals(drain=drain, balance_bytes=not drain))
    held, counts = stored(cluster), replica_counts(applied(cluster, made).topics).values()
    bound = sum(held[one] for one in drain) if drain else least_to_balance(cluster)
    fullest = [max(uses(applied(cluster, one), drain).values()) for one in (by_count, made)]
    return *fullest, copied(cluster, made) / held.total(), bound / held.total(), max(counts) - min(counts)


def quality(shape):
    print("| brokers, partitions | task | fullest by count | fullest | copied | bound | mean ratio | counts apart |")
    for brokers, partitions, cases in (12, 600, 20), (30, 10_000, 3):
        for task, (added, drain) in TASKS.items():
            rows = [measure_quality(shaped(shape, seed, added, brokers, partitions), drain) for seed in range(cases)]
            by_count, by_size, moved, bound, apart = zip(*rows, strict=True)
            ratio = mean(one / least for one, least in zip(moved, bound, strict=True) if least)
            cells = [f"{median(one):.2f} ({max(one):.2f})" for one in (by_count, by_size)]
            cells += [f"{mean(moved):.1%}", f"{mean(bound):.1%}", f"{ratio:.2f}", f"{median(apart):.0f} ({max(apart)})"]
            print(f"| {brokers}, {partitions:,} | {task} | {' | '.join(cells)} |", flush=True)


class RecordedLinks:
    """Stands in for `BrokerLinks`, with one file for each response."""

    cluster_id = "benchmark"

    def __init__(self, directory):
        self._directory = Path(directory)

    def write(self, api, response, broker=""):
        (self._directory / f"{api.name}{broker}").write_bytes(self._codec(api).encode(response))

    async def ask_broker(self, broker, api, _request):
        return self._codec(api).decode((self._directory / f"{api.name}{broker}").read_bytes())

    async def ask_any(self, api, request, _trouble_of):
        return await self.ask_broker("", api, request)

    def last_version_of(self, api):
        return api.max_version

    def _codec(self, api):
        return codec_of(api.response, api.max_version, flexible=True)


def record(directory, *case):
    cluster, links = shaped(*case), RecordedLinks(directory)
    links.write(apis.LIST_PARTITION_REASSIGNMENTS, topics.ListPartitionReassignmentsResponse())
    listed = tuple(cluster_messages.DescribeClusterBroker(one.id, rack=one.rack) for one in cluster.brokers)
    links.write(apis.DESCRIBE_CLUSTER, cluster_messages.DescribeClusterResponse(brokers=listed))
    described = []
    for topic in cluster.topics:
        own = (replicas.MetadataResponsePartition(0, n, one[0], 0, one, one) for n, one in topic.partitions.items())
        described.append(replicas.MetadataResponseTopic(name=topic.name, partitions=tuple(own)))
    links.write(apis.METADATA, replicas.MetadataResponse(topics=tuple(described)))
    for broker, [disk] in cluster.storage.log_dirs.items():
        logs = defaultdict(list)
        for (name, number), size in disk.sizes.items():
            logs[name].append(replicas.DescribeLogDirsPartition(number, size))
        held = tuple(replicas.DescribeLogDirsTopic(name, tuple(own)) for name, own in logs.items())
        result = replicas.DescribeLogDirsResult(0, disk.path, held, disk.total_bytes, disk.usable_bytes)
        links.write(apis.DESCRIBE_LOG_DIRS, replicas.DescribeLogDirsResponse(results=(result,)), broker)


def run_command(directory, *goal):
    sources.open_admin = lambda _arguments: nullcontext(Admin(RecordedLinks(directory)))
    words = f"{directory}/plan.json", "--overwrite", "--json", "--bootstrap-server", "recorded.invalid:9092"
    sys.exit(cli.main(["reassign", "plan", *words, *goal]))


def speed(shape, partitions, brokers, tasks):
    print("| task | CPU s | peak MB | moves |")
    program = "import sys; from tests.bench.reassign_sizes import run_command; run_command(*sys.argv[1:])"
    # A child's peak memory starts at that of its parent, so another process builds the large cases.
    with tempfile.TemporaryDirectory() as scratch, ProcessPoolExecutor(1) as builder:
        for task in tasks:
            added, goal = COMMANDS[task]
            builder.submit(record, scratch, shape, 1, added, brokers, partitions).result()
            moves, seconds, megabytes = measure_command([sys.executable, "-c", program, scratch, *goal.split()])
            print(f"| {task} | {seconds:.1f} | {megabytes} | {moves:,} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("what", choices=("quality", "speed"))
    parser.add_argument("--shapes", default="wild", help=",".join(SHAPES) + ",giant")
    parser.add_argument("--size", default="100000x99", help="PARTITIONSxBROKERS, for speed")
    parser.add_argument("--only", action="append", choices=COMMANDS, help="for speed")
    arguments = parser.parse_args()
    for shape in arguments.shapes.split(","):
        print(f"\n{shape}")
        if arguments.what == "quality":
            quality(shape)
        else:
            speed(shape, *map(int, arguments.size.split("x")), arguments.only or COMMANDS)


if __name__ == "__main__":
    main()
