"""Whoever applies each event of any feed has the node's state, wherever he is cut off and resumes.

The writes are drawn from the declarations of all three ports, so a new command is drawn too. The node runs in memory,
and restarts between the rounds. `YAKT_TEST_SEEDS=5-50` tries other seeds.
"""

import os
from random import Random

import pytest
import trio

from tests.node.cluster import Cluster
from tests.support.extremes import SETUP
from tests.support.mirrors import all_mirrors, read_lists
from tests.support.ports import Ports, declared_writes
from tests.support.unusual_writes import UnusualWrites
from yakt.http.rest import metadata_fetch
from yakt.image import recent_changes

FIRST, LAST = map(int, os.environ.get("YAKT_TEST_SEEDS", "1-3").split("-"))
ROUNDS = 3
LIVES_OF_TOPICS = (
    "TOPIC CREATE {topic} partitions={count} replication=2 config.retention.ms=1000{count} config.preallocate=true",
    "TOPIC CREATE {topic} partitions={count} replication=3",
    "TOPIC DELETE {topic}",
    "TOPIC DELETE {topic}",
    "PARTITION DELETE {topic}:1",
    "CONFIG SET topic/{topic} segment.jitter.ms={count}",
    "CONFIG DELETE topic/{topic} preallocate",
    "BROKER FENCE 1{count}",
    "BROKER HEARTBEAT 1{count}",
)
"""Drawn fields rarely delete a topic with configs and create it again, so these ordinary lines are mixed in."""


async def assert_mirrors_catch_up(ports, mirrors):
    while True:
        end_offset = ports.service.applied_end_offset
        for mirror in mirrors.values():
            await mirror.catch_up(ports)
        lists = await read_lists(ports)
        expected = {name: await mirror.expected(ports, lists) for name, mirror in mirrors.items()}
        if ports.service.applied_end_offset == end_offset:  # A heartbeat, or a session's end, has written nothing.
            break

    wrong = [
        f"{name} has {mirror.state.get(key)!s:.300} for {key!s:.100}, and the list {expected[name].get(key)!s:.300}"
        for name, mirror in mirrors.items()
        for key in mirror.state | expected[name]
        if mirror.state.get(key) != expected[name].get(key)
    ]
    assert not wrong, "\n".join(wrong)


async def run_round(ports, writes, steps, mirrors, random):
    for line in SETUP:
        await ports.line(line)
    for write, kind in steps:
        writes.aim(ports.service.image, ports.server.tokens)
        await write(ports, writes, kind)
        ordinary = random.choice((*LIVES_OF_TOPICS, *SETUP[:3]))
        await ports.line(ordinary.format(topic=random.choice("tu"), count=random.randint(1, 3)))

        for mirror in mirrors.values():
            if random.random() < 0.15:
                await mirror.step(ports)
        if random.random() < 0.05:
            await ports.line("SNAPSHOT CREATE wait=true")
        if random.random() < 0.05:
            await assert_mirrors_catch_up(ports, mirrors)


@pytest.mark.parametrize(
    "seed", [FIRST, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(FIRST + 1, LAST + 1))]
)
async def test_a_mirror_of_each_feed_equals_the_lists(seed, autojump_clock, tmp_path, monkeypatch):
    random = Random(seed)
    monkeypatch.setattr(metadata_fetch, "CHANGES_MAX", random.choice((3, 10, 10_000)))
    if seed % 3 == 0:  # Mirrors that lag are then served from the log.
        monkeypatch.setattr(recent_changes, "CHANGES_MAX", 20)
    writes = UnusualWrites(seed)
    steps = declared_writes()
    random.shuffle(steps)
    mirrors = all_mirrors(random)
    cluster = Cluster(size=1, trio_clock=True)
    [node] = cluster.up()

    for number in range(ROUNDS):
        async with trio.open_nursery() as nursery:
            ports = Ports(node, nursery, tmp_path)
            if seed % 2 == 0:
                await ports.line("FEATURE SET metadata.version=33 eligible.leader.replicas.version=1")
            await run_round(ports, writes, steps[number::ROUNDS], mirrors, random)
            if number == ROUNDS - 1:
                latecomers = {f"{name}, from the start": mirror for name, mirror in all_mirrors(random).items()}
                await assert_mirrors_catch_up(ports, mirrors | latecomers)
            nursery.cancel_scope.cancel()
        cluster.kill(node)
        node.boot()
