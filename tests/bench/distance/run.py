"""Starts a quorum of each system, and takes all of them through the scenarios. This runs within `run_isolated`."""

import os
import signal
import sys
from argparse import Namespace
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import trio

from tests.bench.crashes.cluster import say
from tests.bench.degraded.network import open_machine
from tests.bench.distance import systems
from tests.bench.distance.clients import EtcdClient, KafkaClient, RequestError
from tests.bench.distance.cpu import Meter
from tests.bench.distance.links import Link, open_sites
from tests.bench.distance.quorum import Quorum
from tests.bench.distance.report import Figures, table
from tests.bench.distance.scenarios import Scenario, base_link, chosen_scenarios, time_writes
from tests.bench.distance.slow_syncs import SlowSyncs
from tests.support.releases import SOURCES
from yakt.lab.dev.processes import first_exception

_START_S = 180
_SETTLE_S = 4
"""Long enough for YAKt and for TCP to measure new round trips."""
_WARM_PERCENT = 5
_WARMING_WRITERS = 8
_WARMING_STEP_S = 5


async def run(options: Namespace, directory: Path) -> None:
    """Print each scenario's table as soon as it is complete. `directory` has the sources of `--before`."""
    has_failed = False
    syncs = SlowSyncs(directory)
    with _open_quorums(options, directory, syncs) as quorums:
        for quorum in quorums:
            await _start(quorum)
            if quorum.name == "kafka":
                await _warm(quorum, options.warm_s)

        for scenario in chosen_scenarios(options):
            syncs.delay(scenario.sync_ms)
            rounds = await _measure_rounds(scenario, quorums, options)
            title = f"{scenario.title} (load average {os.getloadavg()[0]:.1f})"
            print(f"\n{table(title, rounds)}", flush=True)
            has_failed |= any({} in own for own in rounds.values())
    if has_failed:
        sys.exit(1)


@contextmanager
def _open_quorums(options: Namespace, directory: Path, syncs: SlowSyncs) -> Iterator[list[Quorum]]:
    voters = range(1, options.voters + 1)
    old_voters = {"yakt": (), "before": voters, "mixed": options.old_voters}
    with ExitStack() as closing:
        machines = {
            (name, voter): closing.enter_context(open_machine(10 * number + voter))
            for number, name in enumerate(options.systems, start=1)
            for voter in voters
        }
        sites = closing.enter_context(open_sites([machine.host for machine in machines.values()], Link()))
        for machine in machines.values():
            sites.place(machine.host, machine.host)

        quorums = []
        for name in options.systems:
            own = directory / f"{name}-quorum"
            own.mkdir()
            hosts = {voter: machines[name, voter].host for voter in voters}
            if name == "kafka":
                commands = systems.kafka_commands(own, hosts)
            elif name == "etcd":
                commands = systems.etcd_commands(own, hosts)
            else:
                sources = {voter: directory if voter in old_voters[name] else SOURCES for voter in voters}
                commands = systems.yakt_commands(own, hosts, sources)

            launched = {voter: [*machines[name, voter].enter, *syncs.launcher, *commands[voter]] for voter in voters}
            quorum = Quorum(name, own, hosts, launched, EtcdClient if name == "etcd" else KafkaClient, sites)
            closing.callback(quorum.kill_all)
            quorums.append(quorum)
        yield quorums


async def _start(quorum: Quorum) -> None:
    say(f"starting {quorum.name}")
    quorum.start()
    errors = {}
    with trio.move_on_after(_START_S):
        while True:
            for voter in quorum.hosts:
                try:
                    with quorum.client(voter) as client:
                        if (await client.status()).leads:
                            await client.prepare()
                            return
                except RequestError as exc:
                    errors[voter] = str(exc)
            quorum.check_running()
            await trio.sleep(0.2)
    sys.exit(f"{quorum.name} did not start within {_START_S} s: {'; '.join(errors.values())}")


async def _warm(quorum: Quorum, limit_s: float) -> None:
    """Write on links without delay, until the JVMs have compiled their code."""
    say(f"warming Kafka for at most {limit_s:g} s")
    started = trio.current_time()
    writes = 0
    while True:
        meter = Meter(quorum)
        with trio.fail_after(_START_S):
            writes += len(await time_writes(quorum, _WARMING_WRITERS, min(limit_s, _WARMING_STEP_S)))
        percent = meter.compiler_percent()
        elapsed_s = trio.current_time() - started
        is_warm = percent < _WARM_PERCENT and elapsed_s >= _WARMING_STEP_S
        if is_warm or elapsed_s >= limit_s:
            break
    print(
        f"Kafka is {'warm' if is_warm else 'NOT WARM'} after {writes:,} writes in {elapsed_s:.0f} s: "
        f"its compilers last used {percent:.0f} % of its CPU time.",
        flush=True,
    )


async def _measure_rounds(scenario: Scenario, quorums: list[Quorum], options: Namespace) -> dict[str, list[Figures]]:
    rounds = {quorum.name: [] for quorum in quorums}
    settled = set()

    async def settle(quorum):
        if quorum not in settled:
            with _attempt(f"{quorum.name}, before the round", _SETTLE_S + 2 * options.limit_s):
                await _settle(quorum, scenario, base_link(options))
                settled.add(quorum)

    async def measure(quorum):
        figures = {}
        if quorum in settled:
            with _attempt(quorum.name, scenario.planned_s + options.limit_s):
                figures = await scenario.measure(quorum)
        if scenario.disturbs or not figures:
            settled.discard(quorum)
        rounds[quorum.name].append(figures)

    for number in range(scenario.rounds):
        say(f"round {number + 1} of {scenario.rounds}: {scenario.title}")
        await _for_all(quorums, settle)
        if scenario.only_waits:
            await _for_all(quorums, measure)
        else:
            # No system is always the first after the restarts.
            first = number % len(quorums)
            for quorum in quorums[first:] + quorums[:first]:
                await measure(quorum)
    return rounds


async def _settle(quorum: Quorum, scenario: Scenario, link: Link) -> None:
    quorum.connect(scenario.topology, link)
    quorum.start()
    await quorum.wait_caught_up()
    while (await quorum.write()).voter == scenario.follower:
        with quorum.signalled(scenario.follower, signal.SIGSTOP):
            await quorum.write()
        await quorum.wait_caught_up()
    await trio.sleep(_SETTLE_S)


@contextmanager
def _attempt(subject: str, limit_s: float) -> Iterator[None]:
    """A system that does not cope with a topology fails its round, and the others are still measured."""
    try:
        with trio.fail_after(limit_s):
            yield
    except* trio.TooSlowError:
        say(f"{subject}: FAILED: still waiting for the voters after {limit_s:g} s (see --limit-s)")
    except* RequestError as errors:
        say(f"{subject}: FAILED: {first_exception(errors)}")


async def _for_all(quorums: list[Quorum], work: Callable[[Quorum], Awaitable[None]]) -> None:
    async with trio.open_nursery() as nursery:
        for quorum in quorums:
            nursery.start_soon(work, quorum)
