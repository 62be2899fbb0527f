"""What 20 topic policies cost: `python -m tests.bench.policies`.

Two clusters of three nodes, one with the policies, create topics in alternating rounds until each has 100,000. Then the
cluster with policies changes a default that has to be compared with every topic, while a broker sends heartbeats.
"""

import argparse
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path
from statistics import median

import attrs
import trio

from tests.support.cluster import find_leader, ok
from tests.support.policies import policies_of
from yakt.client.replies import parse_line
from yakt.client.trio_connection import TrioConnection
from yakt.lab.bench.cluster import cpu_seconds_of
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, with_policies

POLICY = """[[controller.topic_policies]]
topics = ["%s", "*.audit"]
except = ["tmp-*", "*-repartition"]
protected = true
min_replication = 3
max_partitions = 200
configs = { "retention.ms" = { max = "30d" }, "min.insync.replicas" = { min = 2 } }
"""
POLICIES = "".join(POLICY % pattern for pattern in ("*", *(f"team{number}.*" for number in range(19))))
ROUND = 2000
IN_FLIGHT = 100


async def start(stack, directory, policies):
    directory.mkdir()
    configs = [attrs.evolve(one, http=None, kafka=None) for one in dev_configs(directory, nodes=3, base_port=0)]
    cluster = await stack.enter_async_context(open_cluster(with_policies(configs, policies), directory, lambda _: None))
    stack.callback(cluster.kill_all)
    for node_id in cluster.nodes:
        cluster.start(node_id)
    await cluster.wait_serving()
    leader, _ = await find_leader(cluster)
    for broker_id in (11, 12, 13):
        await ok(leader, f"BROKER REGISTER {broker_id} host=b port=9092 session=3600000 alive=true")
    return cluster


async def create(cluster, first):
    """The time that one round takes, and the CPU time of the active controller and of this process."""
    leader, _ = await find_leader(cluster)

    def clocks():
        return time.monotonic(), cpu_seconds_of(leader.process.pid), time.process_time()

    async with await TrioConnection.open(leader.line_address) as connection:
        before = clocks()
        for start_at in range(first, first + ROUND, IN_FLIGHT):
            for number in range(start_at, start_at + IN_FLIGHT):
                await connection.send(
                    f"TOPIC CREATE team{number % 19}.t{number} replication=3 config.retention.ms=86400000"
                )
            replies = []
            while len(replies) < IN_FLIGHT:
                replies += await connection.receive_lines()
            assert all(parse_line(reply).kind == "ok" for reply in replies), replies
        return [end - begin for begin, end in zip(before, clocks(), strict=True)]


async def change_default(cluster):
    leader, epoch = await find_leader(cluster)
    waits = []

    async def beat():
        while True:
            sent_at = time.monotonic()
            await ok(leader, "BROKER HEARTBEAT 11")
            waits.append(time.monotonic() - sent_at)
            if changed.is_set():
                return
            await trio.sleep(0.01)

    changed = trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(beat)
        since = time.monotonic()
        await ok(leader, "CONFIG SET broker/ log.retention.ms=3600000 timeout=60000")
        changed.set()
        print(f"a new default took {time.monotonic() - since:.2f} s", end="; ")
    print(
        f"longest of {len(waits)} heartbeats: {max(waits):.3f} s; elections: {(await find_leader(cluster))[1] - epoch}"
    )


async def main(topics):
    async with AsyncExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        plain = await start(stack, directory / "plain", ())
        guarded = await start(stack, directory / "guarded", policies_of(POLICIES))
        rounds = [(await create(plain, first), await create(guarded, first)) for first in range(0, topics, ROUND)]
        wall, cpu = (median(judged[place] / free[place] for free, judged in rounds) for place in (0, 1))
        load = median(judged[2] / judged[0] for _, judged in rounds)
        print(f"creating topics with 20 policies: {wall:.2f} of the time, {cpu:.2f} of the controller's CPU time")
        print(f"medians of {len(rounds)} rounds; the load used {load:.2f} cores")
        await change_default(guarded)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--topics", type=int, default=100_000)
    trio.run(main, parser.parse_args().topics)
