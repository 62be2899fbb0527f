"""One run: start the cluster, play the steps, wait for it to heal, read everything back, and store the history."""

import copy
import itertools
import math
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import msgspec
import trio
from confluent_kafka import KafkaException

from tests.bench.crashes.cluster import say
from tests.faults.availability import SESSION_S, unhealed
from tests.faults.clients import Clients
from tests.faults.cluster import Cluster
from tests.faults.history import LEDGER, PARTITIONS, TOPIC, History, Options
from tests.faults.injection import Injector
from tests.faults.operations import Operator
from tests.faults.report import describe_event
from tests.faults.schedule import BROKERS, CONTROLLERS, GROUPS, OPERATIONS, ROLES, Step, latest_end
from tests.kafka.lab import checks
from tests.kafka.lab.load import read_all
from yakt.errors import YaktError
from yakt.lab.dev import processes

HEALING_S = 150
_SKIPPED_MARKER = "these partitions are likely deleted already and hence can be skipped"
HISTORY_FILE = "history.json"


async def run(directory: Path, options: Options, steps: Sequence[Step]) -> None:
    """This works only within `run_isolated`."""
    history = History(options)
    with ExitStack() as closing:
        async with trio.open_nursery() as nursery:
            cluster = Cluster(directory, history, nursery, closing)
            clients = Clients(cluster)
            try:
                await cluster.start()
                await clients.start()
                await _play(steps, cluster, clients, history)
                say("The faults are over. Waiting for the cluster to heal.")
                await _heal(cluster, clients, history)
                processes.kill_all(clients.processes)
                await _read_back(cluster, clients, history)
            finally:
                processes.kill_all([*clients.processes, *cluster.servers.values()])
    history.problems += _errors_in_logs(directory)
    history.skipped_markers = _count_skipped_markers(directory)
    history.problems += _diverged_logs(cluster, history)
    (directory / HISTORY_FILE).write_bytes(msgspec.json.encode(history))


async def _play(steps: Sequence[Step], cluster: Cluster, clients: Clients, history: History) -> None:
    injector = Injector(cluster, history)
    operator = Operator(cluster, clients, injector)
    history.start = time.time()
    started = trio.current_time()
    with trio.move_on_after(latest_end(steps) + HEALING_S) as limit:
        async with trio.open_nursery() as nursery:
            for step in steps:
                await trio.sleep_until(started + step.start)
                [server] = _servers(step.target, cluster)
                peers = tuple(one for one in _servers(step.peer, cluster) if one != server)
                if step.kind in OPERATIONS:
                    nursery.start_soon(operator.operate, step.kind, server, step.seconds)
                elif peers or not step.peer:
                    nursery.start_soon(injector.inject, step.kind, server, step.seconds, peers)
    if limit.cancelled_caught:
        deadline = history.start + limit.deadline - started
        stuck = [describe_event(event) for event in history.events if event.end > deadline - 1]
        history.problems.append(f"these steps never finished: {'; '.join(stuck)}")


def _servers(name: str, cluster: Cluster) -> Sequence[int]:
    if name in ROLES:
        active = CONTROLLERS.index(cluster.metadata().leaders[-1][1])
        return [CONTROLLERS[(active + ROLES.index(name)) % len(CONTROLLERS)]]
    return [int(name)] if name.isdigit() else GROUPS.get(name, ())


async def _heal(cluster: Cluster, clients: Clients, history: History) -> None:
    """Wait until nothing is left of the faults, and then until all that was acknowledged by then can be read."""
    faults_ended = time.time()
    clients.restart_librdkafka()

    async def left_to_heal() -> list[str]:
        return [*unhealed(cluster.metadata()), *clients.stuck_since(faults_ended)] or await _health_reasons(
            cluster, history
        )

    async def left_to_finish() -> list[str]:
        return clients.stuck_since(history.end)

    left = await _wait_until_empty(left_to_heal)
    history.end = time.time()
    history.answers = copy.deepcopy(clients.answers)
    left = left or await _wait_until_empty(left_to_finish)
    history.consumed = set(clients.consumed)
    history.metadata = cluster.metadata()
    history.problems += [f"{HEALING_S} s after the last fault: {one}" for one in left]


async def _wait_until_empty(look: Callable[[], Awaitable[list[str]]]) -> list[str]:
    deadline = trio.current_time() + HEALING_S
    while (left := await look()) and trio.current_time() < deadline:  # noqa: ASYNC110 (files announce no change)
        await trio.sleep(1)
    return left


async def _health_reasons(cluster: Cluster, history: History) -> list[str]:
    """If brokers could not reach a voter, only its next leadership can show that they can again.

    HEALTH advises a handover for that. The test follows this one piece of advice, if the suspicion was justified.
    """
    hidden = {one.server for one in history.events if set(BROKERS) <= set(one.peers)}
    advice = [f"QUORUM TRANSFER to={one}" for one in hidden]
    reasons = []
    for node in () if cluster.options.kafka else CONTROLLERS:
        try:
            health = await cluster.ask("HEALTH", node)
            if line := next((line for line in advice if line in str(health["reasons"])), None):
                say(f"HEALTH advises {line}")
                await cluster.ask(line)
                await trio.sleep(SESSION_S)
        except YaktError as error:
            reasons.append(f"HEALTH fails at node {node}: {error}")
        else:
            if health["reasons"] or not health["ready"] or health["tolerates"] != 1:
                reasons.append(f"HEALTH at node {node} says {health}")
    return reasons


async def _read_back(cluster: Cluster, clients: Clients, history: History) -> None:
    read = partial(read_all, cluster.bootstrap, **clients.librdkafka_settings)
    for topic in (TOPIC, LEDGER):
        try:
            history.records[topic] = [(one, value) for one, _, value in await trio.to_thread.run_sync(read, topic)]
        except (KafkaException, TimeoutError) as error:
            say(f"reading {topic} failed: {error}")


def _count_skipped_markers(directory: Path) -> int:
    return sum(path.read_text(errors="replace").count(_SKIPPED_MARKER) for path in directory.glob("broker*.log"))


def _errors_in_logs(directory: Path) -> Iterator[str]:
    errors = {"node": checks.NODE_ERRORS, "roll": checks.NODE_ERRORS, "broker": checks.BROKER_ERRORS}
    for noun, words in errors.items():
        for path in sorted(directory.glob(f"{noun}*.log")):
            yield from checks.check_words(path.stem, path.read_text(errors="replace"), words)


def _diverged_logs(cluster: Cluster, history: History) -> Iterator[str]:
    """Consumers see only the leader, so compare the files of the replicas too. One may be ahead of another."""
    logs = {one: b"".join(batch.body for batch in log) for one, log in cluster.metadata_logs().items()}
    copies = {"the metadata log": logs}
    for partition in PARTITIONS:
        copies[f"{TOPIC}:{partition}"] = {
            one: b"".join(map(Path.read_bytes, sorted(cluster.servers[one].data[1].glob(f"{TOPIC}-{partition}/*.log"))))
            for one in history.metadata.state_at(partition, math.inf).isr
        }
    for name, logs in copies.items():
        for shorter, longer in itertools.pairwise(sorted(logs, key=lambda one: len(logs[one]))):
            if not logs[longer].startswith(logs[shorter]):
                yield f"{name} differs between the servers {shorter} and {longer}"
