"""What questions about the past cost: python -m tests.bench.past [--beside RELEASE] [CLUSTER ...]

A cluster's log and snapshots are written directly. Two processes then load them as a node does, and run each query
once. The first starts without an index and builds it; the second measures a restart. These processes also run on the
sources of an earlier release, so they import only what that release has too.
"""

import argparse
import gc
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any

import attrs
import trio

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import OffsetAndEpoch
from yakt.image import access
from yakt.metadata import queries as q
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.request import Options, Request
from yakt.queries.answer import answer
from yakt.storage.store import Store, open_store
from yakt.wire.batch import seal, seal_control
from yakt.wire.snapshot import SnapshotEncoder

CLUSTERS = {"20000": 20_000, "200000": 200_000, "week": 100, "1000000": 1_000_000}
"""The number of partitions of each cluster, by name."""
BROKERS = 12
TOPIC_PARTITIONS = 100
BATCH_RECORDS = 10_000
START_MS = 1_772_373_900_000


def _open(directory: Path) -> Store:
    return open_store(directory, "bench", 1, lambda: b"d" * 16, voters=[1])


def _partitions(count: int) -> Iterator[tuple[bytes, int, tuple[int, ...]]]:
    """The topic id, the number and the replicas of each partition."""
    for place in range(count):
        topic, number = divmod(place, TOPIC_PARTITIONS)
        yield (topic + 2).to_bytes(16), number, tuple((place + step) % BROKERS for step in range(3))


def _creation(count: int) -> Iterator[r.Record]:
    yield r.FeatureLevelRecord("metadata.version", 21)
    for broker in range(BROKERS):
        yield r.RegisterBrokerRecord(broker, bytes(16), 0, (), (), None, fenced=False)
    for topic_id, number, replicas in _partitions(count):
        if number == 0:
            yield r.TopicRecord(f"t{int.from_bytes(topic_id) - 2}", topic_id)
        yield r.PartitionRecord(number, topic_id, replicas, replicas, (), (), replicas[0], 0, 0, (b"d" * 16,) * 3)


def _restart(count: int, broker: int) -> Iterator[r.Record]:
    own = [one for one in _partitions(count) if broker in one[2]]
    yield r.BrokerRegistrationChangeRecord(broker_id=broker, broker_epoch=0, fenced=1)
    for topic_id, number, replicas in own:
        isr = tuple(one for one in replicas if one != broker)
        yield r.PartitionChangeRecord(partition_id=number, topic_id=topic_id, isr=isr, leader=isr[0])
    yield r.BrokerRegistrationChangeRecord(broker_id=broker, broker_epoch=0, fenced=-1)
    for topic_id, number, replicas in own:
        yield r.PartitionChangeRecord(partition_id=number, topic_id=topic_id, isr=replicas)


def build(directory: Path, name: str) -> None:
    """Write topics and a snapshot, then a restart of half of the brokers."""
    store = _open(directory)
    store.save_election(1, None, None)
    opening = (LeaderChange(1, (1,), (1,)),)
    store.append([RecordBatch(0, 1, 1, *seal_control(opening, START_MS), opening)])

    def append(values: Sequence[bytes]) -> None:
        end, batches = store.end_offset, []
        for start in range(0, len(values), BATCH_RECORDS):
            some = values[start : start + BATCH_RECORDS]
            batches.append(RecordBatch(end + start, 1, len(some), *seal(some, START_MS + end + start), ()))
        store.append(batches)

    def snapshot() -> None:
        writer = store.begin_snapshot(OffsetAndEpoch(1, store.end_offset))
        encoder = SnapshotEncoder(1, START_MS + store.end_offset - 1)
        writer.write(encoder.header())
        for start in range(0, len(created), 250):
            writer.write(encoder.data(created[start : start + 250]))
        writer.write(encoder.footer())
        writer.sync()
        writer.finish()

    created = list(map(encode, _creation(CLUSTERS[name])))
    append(created)
    snapshot()
    for broker in range(BROKERS // 2):
        append(list(map(encode, _restart(CLUSTERS[name], broker))))
    sizes = store.statistics()
    log_mib, snapshot_mib = sizes.log_bytes >> 20, sizes.snapshot_bytes >> 20
    print(f"{name}: {sizes.end_offset} records, log {log_mib} MiB, snapshots {snapshot_mib} MiB")
    store.close()


def build_week(directory: Path, name: str) -> None:
    """Write the directory of a cluster that has been quiet for a week."""
    from tests.support.aged import WEEK_HOURS, write_aged
    from yakt.lab.dev.configs import dev_configs

    [config] = dev_configs(directory, nodes=1, base_port=0)
    node, cluster = attrs.evolve(config.node, data=directory), attrs.evolve(config.cluster, id="bench")
    image = write_aged([attrs.evolve(config, node=node, cluster=cluster)], WEEK_HOURS, partitions=CLUSTERS[name])
    print(f"{name}: {image.end_offset} records")


def _peak_mib() -> int:
    lines = Path("/proc/self/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) >> 10


def _module(*names: str) -> Any:
    """Import the first of these modules that the release has."""
    for name in names[:-1]:
        with suppress(ModuleNotFoundError):
            return import_module(name)
    return import_module(names[-1])


def _past(name: str) -> Any:
    return _module(f"yakt.node.past.{name}", f"yakt.node.{name}", f"yakt.past.{name}")


async def measure(directory: Path, is_restart: bool) -> None:
    """Print the CPU time of each question, and the most memory that the process has had until then."""
    gc.disable()  # a node's collector does not look through the image either
    log_queries = _past("log_queries")
    viewer = [access.UNRESTRICTED] if hasattr(access, "UNRESTRICTED") else []
    store = _open(directory)
    newest = store.snapshots[-1][0]
    image = _module("yakt.node.snapshot_image", "yakt.image.from_log").load_image(
        newest, store.snapshot_batches(newest)
    )
    loader = _module("yakt.node.loader", "yakt.node.replica.loader").Loader(image, store, None)
    while loader.advance(store.end_offset):
        pass
    history = _past("history").History(store, loader)
    first = store.snapshots[0][0].offset
    middle, early = (first + store.end_offset) // 2, first + (store.end_offset - first) // 20

    async def index() -> None:
        while hasattr(history, "grow_index") and await history.grow_index():
            pass
        if hasattr(history, "save_index"):
            await history.save_index()

    async def ready(results: list[Any]) -> list[Any]:
        return results

    async def ask_at(command: Any, offset: int) -> None:
        request = Request(command, options=Options(at_offset=offset))
        if hasattr(log_queries, "answers_at"):
            await log_queries.answers_at(history, [request], *viewer, lambda at, _: ready([answer(at, command)]))
        else:
            async with history.state_at(offset) as image:
                answer(image, command)

    async def several() -> None:
        async with trio.open_nursery() as nursery:
            for offset in (first + 1, first):  # neither can go on from the state before
                nursery.start_soon(ask_at, q.ShowSummary(), offset)
                await trio.lowlevel.checkpoint()

    def ask(command: Any) -> Any:
        return lambda: log_queries.answer(history, command, Options(), *viewer)

    blame = ask(q.Blame(TopicPartition("t0", 3), say=True))
    questions = {"BLAME t0:3, no index yet": blame, "the rest of the index": index}
    if is_restart:
        questions = {
            "BLAME t0:3 after a restart": blame,
            "HISTORY topic/t0": ask(q.ReadHistory(Entity("topic", "t0"), say=True)),
            "TOPIC SHOW t0 at=": lambda: ask_at(q.ShowTopic("t0"), middle),
            "DIFF of 5 records": ask(q.Compare(middle - 5, middle)),
            "TOPIC LIST at=": lambda: ask_at(q.ListTopics(), early),
            "two SUMMARY at= at once": several,
        }
    print(f"    {'the loaded node':<28}{'':>11}{_peak_mib():>6} MiB")
    for name, question in questions.items():
        began = time.process_time()
        await question()
        print(f"    {name:<28}{(time.process_time() - began) * 1000:>8.0f} ms{_peak_mib():>6} MiB", flush=True)
    store.close()


def main() -> None:
    parser = argparse.ArgumentParser(description="CPU time and memory of questions about the past.")
    parser.add_argument("clusters", nargs="*", metavar="CLUSTER", help=f"{', '.join(CLUSTERS)} (default: all)")
    parser.add_argument("--beside", metavar="RELEASE", help="measure this commit too")
    parser.add_argument("--measure", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--restart", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.measure:
        trio.run(measure, arguments.measure, arguments.restart)
        return
    if unknown := set(arguments.clusters) - set(CLUSTERS):
        parser.error(f"there is no cluster {min(unknown)}; choose among {', '.join(CLUSTERS)}")
    from tests.support.releases import check_out

    with tempfile.TemporaryDirectory() as release:
        trees = {"this tree": Path(__file__).parents[2]}
        if arguments.beside:
            trees[arguments.beside] = check_out(arguments.beside, Path(release))
        for name in arguments.clusters or CLUSTERS:
            with tempfile.TemporaryDirectory() as data:
                (build_week if name == "week" else build)(Path(data), name)
                for label, tree in trees.items():
                    print(f"  {label}", flush=True)
                    program = f"import runpy, sys; sys.path.insert(0, {str(tree)!r}); "
                    program += f"runpy.run_path({__file__!r}, run_name='__main__')"
                    command = [sys.executable, "-c", program, "--measure", data]
                    if (tree / "yakt" / "past").exists():  # earlier releases keep no index, so every start is the first
                        subprocess.run(command, check=True)
                        print(f"    the index has {Path(data, 'yakt.index').stat().st_size >> 10} KiB", flush=True)
                    subprocess.run([*command, "--restart"], check=True)


if __name__ == "__main__":
    main()
