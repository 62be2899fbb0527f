"""How long producers wait when a broker crashes or hangs: python -m tests.bench.crashes. Needs Linux and a JDK.

Each row has three controllers, and three brokers of different releases. The Java producer and librdkafka write to six
partitions at the same time, in separate processes and with their default settings, which include acks=all. A figure is
the longest time between two acknowledgements of one partition.

1. The brokers are killed in turn (SIGKILL), each at a random phase of its heartbeats. Before the next kill, the broker
   is back in sync and leads its partitions again. Kills are more than a session timeout apart, because crash detection
   fences only one of three brokers early within that time.
2. A broker is suspended for 5 s (SIGSTOP). It was fenced if its partitions then have other leaders.
3. A broker is suspended and never resumed. The partitions that it follows wait until it is fenced. For those that it
   leads, a producer also waits for its own timeouts. To save time, the next row's processes start during that second
   wait, but nothing is measured on them until this row has ended.
4. All acknowledged records are read back from the other two brokers.

The table goes to standard output, and the progress to standard error. If a row fails or loses a record, its files are
kept, the other rows still run, and the exit status is 1.
"""

import argparse
import random
import shutil
import sys
import tempfile
import time
import traceback
from itertools import cycle
from pathlib import Path

import attrs
import trio

from tests.bench.crashes.cluster import PARTITIONS, REPLICAS, TOPIC, LoadedCluster, Setup, describe, loaded_cluster, say
from tests.bench.crashes.figures import HEADER, PAUSE_S, Pause, Result
from tests.kafka.lab.load import read_all
from tests.kafka.lab.releases import NEWEST

ROWS = {
    "kafka": Setup(f"Kafka {NEWEST}", is_kafka=True),
    "kafka-2s": Setup(f"Kafka {NEWEST}, with a session of 2 s", is_kafka=True, session_ms=2000, heartbeat_ms=500),
    "yakt": Setup("YAKt"),
    "yakt-detect": Setup("YAKt, with crash detection", detects_crashes=True),
}
WARM_UP_S = 3.0
REST_S = 1.0
"""The least time between an election and the next failure. Clients back off for up to a second after an election."""


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="default: all, in this order")
    parser.add_argument("--kills", type=int, default=5, help="the crashes in each row (default: 5)")
    parser.add_argument(
        "--hang-s", type=float, default=70, help="the longest wait for a broker that hangs; 0 omits it (default: 70)"
    )
    parser.add_argument("--interval-ms", type=int, default=50, help="between the records of a partition (default: 50)")
    parser.add_argument("--data", type=Path, default=Path("/var/tmp"), help="a directory on a real disk")
    return parser.parse_args()


async def wait_random_phase(cluster: LoadedCluster, setup: Setup) -> None:
    """Wait until the cluster is healthy, and then for a random part of the heartbeat interval."""
    await cluster.settle()
    await cluster.wait_writes()
    await trio.sleep(REST_S + random.uniform(0, setup.heartbeat_ms / 1000))


async def crash(cluster: LoadedCluster, setup: Setup, broker_id: int) -> list[Pause]:
    since = time.time()
    await cluster.servers.kill(broker_id)
    await cluster.wait_writes()
    await cluster.wait_writes()  # The producers have now also sent what had queued up.
    pauses = cluster.pauses(since)
    cluster.servers.start(broker_id)
    await cluster.servers.wait_serving(broker_id)
    await trio.sleep(max(0, since + setup.session_ms / 1000 - time.time()))
    return pauses


async def is_fenced_by_pause(cluster: LoadedCluster, broker_id: int) -> bool:
    cluster.servers.pause(broker_id)
    await trio.sleep(PAUSE_S)
    cluster.servers.resume(broker_id)
    await cluster.wait_writes()
    await trio.sleep(REST_S)  # The client may ask the resumed broker, which first has to fetch the metadata.
    return all(one.leader != broker_id for one in await describe(cluster.admin(without=broker_id)))


async def hang(cluster: LoadedCluster, broker_id: int, limit_s: float, fenced: trio.Event) -> list[list[Pause]]:
    """The pauses of the partitions that the broker follows, and of those that it leads."""
    led = {one for one in PARTITIONS if REPLICAS[one][0] == broker_id}
    followed, deadline = set(PARTITIONS) - led, trio.current_time() + limit_s
    cluster.servers.pause(broker_id)
    await trio.sleep(0.1)  # Records that are sent from now on cannot reach a thread that has not stopped yet.
    since, pauses = time.time(), []
    for partitions in (followed, led):
        with trio.move_on_at(deadline):
            await cluster.wait_writes(partitions)
        pauses.append(cluster.pauses(since, partitions))
        fenced.set()
    await cluster.servers.kill(broker_id)
    await cluster.wait_writes()
    return pauses


async def read_back(cluster: LoadedCluster, result: Result) -> None:
    acknowledged = set()
    for producer in cluster.producers:
        await producer.kill()
        acknowledged |= producer.acknowledgements.records
        result.failed += producer.acknowledgements.failed
    records = await trio.to_thread.run_sync(read_all, cluster.bootstrap(), TOPIC)
    result.acknowledged = len(acknowledged)
    result.read_back = len(acknowledged & {(partition, value) for partition, _, value in records})


class Benchmark:
    """One run of the chosen rows."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self._arguments = arguments
        self._measuring = trio.Lock()
        self._started = time.monotonic()
        self._status = 0

    async def run(self) -> int:
        print(HEADER, flush=True)
        async with trio.open_nursery() as nursery:
            for name in self._arguments.rows:
                next_may_start = trio.Event()
                setup = attrs.evolve(ROWS[name], interval_ms=self._arguments.interval_ms)
                nursery.start_soon(self._run_row, setup, next_may_start)
                await next_may_start.wait()
        return self._status

    async def _run_row(self, setup: Setup, next_may_start: trio.Event) -> None:
        directory = Path(tempfile.mkdtemp(prefix="yakt-crashes-", dir=self._arguments.data))
        result = Result(setup.title)
        try:
            async with loaded_cluster(setup, directory) as cluster:
                await trio.sleep(WARM_UP_S)
                async with self._measuring:
                    await self._measure(cluster, setup, result, next_may_start)
        except Exception:
            traceback.print_exc()
        print(result, flush=True)
        if result.read_back == result.acknowledged:
            self._say(setup, "done")
            shutil.rmtree(directory)
        else:
            self._say(setup, f"FAILED: not all acknowledged records were read back; the files are in {directory}")
            self._status = 1
        next_may_start.set()

    async def _measure(self, cluster: LoadedCluster, setup: Setup, result: Result, next_may_start: trio.Event) -> None:
        self._say(setup, "the producers write")
        brokers, since, cpu_s = cycle(cluster.servers.brokers), time.monotonic(), cluster.load_cpu_s()
        for _ in range(self._arguments.kills):
            await wait_random_phase(cluster, setup)
            java, librdkafka = pauses = await crash(cluster, setup, broker_id := next(brokers))
            result.crashes.append(pauses)
            self._say(setup, f"broker {broker_id} was killed: Java waited {java}, and librdkafka {librdkafka}")
        await wait_random_phase(cluster, setup)
        result.load_cores = (cluster.load_cpu_s() - cpu_s) / (time.monotonic() - since)
        result.is_fenced_by_pause = await is_fenced_by_pause(cluster, next(brokers))
        if limit_s := self._arguments.hang_s:
            await wait_random_phase(cluster, setup)
            self._say(setup, "a broker hangs")
            result.follower_hangs, result.leader_hangs = await hang(cluster, next(brokers), limit_s, next_may_start)
        await read_back(cluster, result)

    def _say(self, setup: Setup, text: str) -> None:
        say(f"{time.monotonic() - self._started:4.0f} s  {setup.title}: {text}")


if __name__ == "__main__":
    sys.exit(trio.run(Benchmark(parse_arguments()).run))
