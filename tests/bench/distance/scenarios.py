"""What is done to a quorum, and what is measured meanwhile. Each measurement starts with all voters caught up."""

import itertools
import random
import signal
from argparse import Namespace
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from functools import partial
from statistics import mean

import attrs
import trio

from tests.bench.distance.clients import RequestError
from tests.bench.distance.cpu import Meter
from tests.bench.distance.links import Link
from tests.bench.distance.quorum import Quorum
from tests.bench.distance.report import FASTER, Figure, Figures
from tests.bench.distance.topology import Topology

_BETWEEN_CUTS_S = (2, 2.5)
_BETWEEN_WRITES_S = 0.1
_RIVALS = (("kafka",), ("etcd",), ("before",))

_FAILOVER = Figure("seconds until a write", 2, (FASTER, *_RIVALS))
_EPOCHS = Figure("epochs used, by round", is_listed=True)
_OLD_LEADER = Figure("the leader before", is_listed=True)
_NEW_LEADER = Figure("the leader afterwards", is_listed=True)
_LONGEST_WAIT = Figure("longest time without a write, s", 2)
_WRITES = Figure("writes committed")


@attrs.frozen
class Scenario:
    title: str
    topology: Topology
    """The links on which the quorum settles before each round."""
    measure: Callable[[Quorum], Awaitable[Figures]]
    rounds: int
    planned_s: float = 0
    """How long a measurement takes if no server has to be waited for."""
    sync_ms: float = 0
    only_waits: bool = False
    """Such a scenario needs little CPU time, and so runs for all systems at once."""
    disturbs: bool = True
    """Whether the quorum has to settle again after a round."""
    follower: int | None = None
    """This voter must not lead when a round starts."""


def base_link(options: Namespace) -> Link:
    return Link(jitter_ms=options.jitter_ms, mbit_per_s=options.mbit)


def chosen_scenarios(options: Namespace) -> Iterator[Scenario]:
    """The scenarios that restart voters come last, because a restarted JVM is cold."""
    scenario = partial(Scenario, rounds=options.rounds)
    latency = partial(scenario, planned_s=options.write_s * len(options.writers), disturbs=False)
    far_voter = options.uneven.farthest(list(range(1, options.voters + 1)))
    scenarios = {
        "zones": latency(
            f"Forwarded writes at {options.zones}, with {options.sync_ms:g} ms added to each sync",
            options.zones,
            partial(_latency, options, options.zones.longest_ms() + options.sync_ms),
            sync_ms=options.sync_ms,
        ),
        "regions": latency(
            f"Forwarded writes at {options.regions}",
            options.regions,
            partial(_latency, options, options.regions.longest_ms()),
        ),
        "cuts": scenario(
            f"The leader is cut off {options.cuts} times for {options.cut_s:g} s, at {options.regions}",
            options.regions,
            partial(_cuts, options),
            planned_s=options.cuts * (options.cut_s + max(_BETWEEN_CUTS_S)),
            only_waits=True,
            disturbs=False,
        ),
        "loss": scenario(
            f"{options.loss_percent:g} % of the packets are lost for {options.loss_s:g} s, at {options.lossy}",
            options.lossy,
            partial(_loss, options),
            planned_s=options.loss_s,
            only_waits=True,
            disturbs=False,
        ),
        "hang": scenario(
            f"The leader hangs, at {options.regions}", options.regions, partial(_failover, signal.SIGSTOP)
        ),
        "kill": scenario(
            f"The leader is killed, at {options.regions}", options.regions, partial(_failover, signal.SIGKILL)
        ),
        "stop": scenario(
            f"The leader is stopped, at {options.uneven}; the far voter is {far_voter}",
            options.uneven,
            partial(_failover, signal.SIGTERM),
            follower=far_voter,
        ),
        "slow": scenario(
            f"The links slow down from {options.regions} to {options.slow} for {options.slow_s:g} s",
            options.regions,
            partial(_slow_links, options),
            rounds=1,
            planned_s=options.slow_s + 2 * options.limit_s,
            only_waits=True,
        ),
    }
    return (scenarios[name] for name in scenarios if name in options.scenarios)


async def time_writes(quorum: Quorum, writers: int, seconds: float, longest_pause_s: float = 0) -> list[float]:
    """The seconds that each write took at the leader. Raises RequestError, in a group, if the leader changes."""
    leader = await quorum.write()
    end = trio.current_time() + seconds
    latencies = []

    async def keep_writing():
        with quorum.client(leader.voter) as client:
            await client.status()  # Connecting is not measured.
            while not latencies or trio.current_time() < end:
                await trio.sleep(random.uniform(0, longest_pause_s))
                started = trio.current_time()
                await client.write()
                latencies.append(trio.current_time() - started)

    async with trio.open_nursery() as nursery:
        for _ in range(writers):
            nursery.start_soon(keep_writing)
    return latencies


async def _latency(options: Namespace, commit_ms: float, quorum: Quorum) -> Figures:
    meter = Meter(quorum)
    figures = {}
    for writers in options.writers:
        # Without pauses, every write would meet the followers' fetches at the same point of their cycle.
        latencies = await time_writes(quorum, writers, options.write_s, longest_pause_s=2 * commit_ms / 1000)
        figures[Figure(f"mean latency with {writers} writing, ms", 1, _RIVALS)] = 1000 * mean(latencies)

    figures[Figure("the load's CPU, % of a core")] = meter.load_percent()
    if quorum.name == "kafka":
        figures[Figure("compilers, % of the servers' CPU")] = meter.compiler_percent()
    figures[Figure("the leader", is_listed=True)] = (await quorum.write()).voter
    return figures


async def _failover(number: signal.Signals, quorum: Quorum) -> Figures:
    old = await quorum.write()
    await trio.sleep(random.uniform(0.2, 0.7))  # A failure comes at any time between two fetches or heartbeats.
    started = trio.current_time()
    with quorum.signalled(old.voter, number):
        new = await quorum.write()
    seconds = new.committed_at - started
    return {_FAILOVER: seconds, _EPOCHS: new.epoch - old.epoch, _OLD_LEADER: old.voter, _NEW_LEADER: new.voter}


async def _cuts(options: Namespace, quorum: Quorum) -> Figures:
    async def cut_repeatedly():
        for _ in range(options.cuts):
            leader = await quorum.write()
            await trio.sleep(random.uniform(0, _BETWEEN_WRITES_S))
            with quorum.cut_off(leader.voter):
                await trio.sleep(options.cut_s)
            await trio.sleep(random.uniform(*_BETWEEN_CUTS_S))

    return await _endure(quorum, cut_repeatedly)


async def _loss(options: Namespace, quorum: Quorum) -> Figures:
    async def lose_packets():
        quorum.connect(options.lossy, attrs.evolve(base_link(options), loss=options.loss_percent / 100))
        await trio.sleep(options.loss_s)
        quorum.connect(options.lossy, base_link(options))

    return await _endure(quorum, lose_packets)


async def _slow_links(options: Namespace, quorum: Quorum) -> Figures:
    async def slow_down():
        quorum.connect(options.slow, base_link(options))
        await trio.sleep(options.slow_s)
        # A quorum that is stuck needs a leader again, to tell its epoch.
        quorum.connect(options.regions, base_link(options))

    figures = await _endure(quorum, slow_down)

    # Restarted voters have to elect a leader without having learned anything about their links.
    quorum.kill_all()
    quorum.connect(options.slow, base_link(options))
    quorum.start()
    with trio.move_on_after(options.limit_s) as limit:
        await quorum.write()
    return figures | {Figure("commits after a restart there (1: yes)", is_listed=True): not limit.cancelled_caught}


async def _endure(quorum: Quorum, fault: Callable[[], Awaitable[None]]) -> Figures:
    """Keep writing during a fault that should need no election."""
    first = await quorum.write()
    started = trio.current_time()
    commits = []

    async def keep_writing():
        # `Quorum.write` polls, which is too expensive to do all the time and for all systems at once.
        leader = first
        while True:
            with quorum.client(leader.voter) as client, suppress(RequestError):
                while (await client.status()).leads:
                    await client.write()
                    commits.append(trio.current_time())
                    await trio.sleep(_BETWEEN_WRITES_S)
            leader = await quorum.write()
            commits.append(trio.current_time())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(keep_writing)
        await fault()
        nursery.cancel_scope.cancel()
    waits = [later - earlier for earlier, later in itertools.pairwise([started, *commits, trio.current_time()])]

    last = await quorum.write()
    return {_EPOCHS: last.epoch - first.epoch, _WRITES: len(commits), _LONGEST_WAIT: max(waits)}
