"""One run: start the cluster, play the steps, wait for it to heal, read everything back, and store the history."""

import copy
import itertools
import math
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import msgspec
import trio
from confluent_kafka import KafkaException

from tests.bench.crashes.cluster import say
from tests.faults.availability import SESSION_S, unhealed
from tests.faults.broker_states import answered_state, differences, logged_state
from tests.faults.clients import Clients
from tests.faults.cluster import BROKER_PORT, Cluster
from tests.faults.history import LEDGER, LEDGER_PARTITIONS, PARTITIONS, TOPIC, History
from tests.faults.injection import Injector
from tests.faults.markers import parse_ledger, parse_skips
from tests.faults.metadata_log import newest_records
from tests.faults.operations import Operator
from tests.faults.report import describe_event
from tests.faults.schedule import BROKERS, CONTROLLERS, GROUPS, OPERATIONS, ROLES, Step, latest_end, victims
from tests.kafka.lab import checks
from tests.kafka.lab.load import read_all
from yakt.errors import YaktError
from yakt.kafka.client import KafkaError
from yakt.lab.dev import processes
from yakt.net.address import Address
from yakt.ops.command_config.client_settings import load_client_settings

HEALING_S = 150
AGREEMENT_S = 30
"""How long the brokers may differ from the log after the clients have ended."""
_POLL_S = 0.5
_PROPAGATION_S = 1.0
"""The time in which healthy brokers learn of an election."""
HISTORY_FILE = "history.json"


async def run(directory: Path, history: History) -> None:
    """Fill in a history that has only its options and steps. This works only within `run_isolated`."""
    with ExitStack() as closing:
        async with trio.open_nursery() as nursery:
            with _timed("the setup", history):
                cluster = Cluster(directory, history, nursery, closing)
                clients = Clients(cluster)
            try:
                with _timed("the servers' start", history):
                    async with trio.open_nursery() as meanwhile:
                        meanwhile.start_soon(clients.compile)
                        await cluster.start()
                with _timed("the clients' start", history):
                    await clients.start()
                with _timed("the faults", history):
                    await _play(history.steps, cluster, clients, history)
                say("The faults are over. Waiting for the cluster to heal.")
                with _timed("healing", history):
                    await _heal(cluster, clients, history)
                processes.kill_all(clients.processes)
                with _timed("reading back", history):
                    await _read_back(cluster, clients, history)
                    await _compare_brokers(cluster, clients, history)
            finally:
                processes.kill_all([*clients.processes, *cluster.servers.values()])
    history.problems += _errors_in_logs(directory)
    history.problems += _diverged_logs(cluster, history)
    _read_markers(cluster, history)
    (directory / HISTORY_FILE).write_bytes(msgspec.json.encode(history))


@contextmanager
def _timed(stage: str, history: History) -> Iterator[None]:
    started = time.monotonic()
    yield
    history.durations[stage] = time.monotonic() - started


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
                    for victim, lost_peers in victims(step.kind, server, peers).items():
                        nursery.start_soon(injector.inject, step.kind, victim, step.seconds, lost_peers)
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
        metadata = cluster.metadata()
        stuck = clients.stuck_since(faults_ended)
        left = [*unhealed(metadata), *stuck]
        only_leaders_are_left = left and not stuck and not any(unhealed(metadata, any_leader=True))
        if cluster.options.elect and only_leaders_are_left:
            await trio.to_thread.run_sync(clients.elect_preferred_leaders)
        return left or await _health_reasons(cluster, history)

    async def stuck_since(moment: float) -> list[str]:
        return clients.stuck_since(moment)

    left = await _wait_until_empty(left_to_heal)

    # The last elections can stall writes and lose records too. That must count, whenever a controller holds them.
    left = left or await _wait_until_empty(partial(stuck_since, time.time() + _PROPAGATION_S))
    history.end = time.time()
    history.answers = copy.deepcopy(clients.answers)
    left = left or await _wait_until_empty(partial(stuck_since, history.end))
    history.consumed = set(clients.consumed)
    history.metadata = cluster.metadata()
    history.problems += [f"{HEALING_S} s after the last fault: {one}" for one in left]


async def _wait_until_empty(look: Callable[[], Awaitable[list[str]]], within_s: float = HEALING_S) -> list[str]:
    deadline = trio.current_time() + within_s
    while (left := await look()) and trio.current_time() < deadline:  # noqa: ASYNC110 (files announce no change)
        await trio.sleep(_POLL_S)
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

    async def read_topic(topic: str) -> None:
        try:
            history.records[topic] = [(one, value) for one, _, value in await trio.to_thread.run_sync(read, topic)]
        except (KafkaException, TimeoutError) as error:
            say(f"reading {topic} failed: {error}")

    async with trio.open_nursery() as nursery:
        for topic in (TOPIC, LEDGER):
            nursery.start_soon(read_topic, topic)


async def _compare_brokers(cluster: Cluster, clients: Clients, history: History) -> None:
    settings = load_client_settings(clients.properties)

    async def compare() -> list[str]:
        logged = logged_state(newest_records(cluster.metadata_logs().values()))
        found = []
        for broker in BROKERS:
            try:
                answered = await answered_state(broker, Address(cluster.hosts[broker], BROKER_PORT), settings)
            except KafkaError as error:
                found.append(f"the state of broker {broker} is unknown: {error}")
            else:
                found += differences(broker, answered, logged)
        return found

    for difference in await _wait_until_empty(compare, AGREEMENT_S):
        if cluster.options.kafka:
            say(f"On Kafka's controllers, {difference}")  # They do not prevent these bugs of the brokers.
        else:
            history.problems.append(difference)


def _read_markers(cluster: Cluster, history: History) -> None:
    for broker in BROKERS:
        history.skips += parse_skips(cluster.servers[broker].log_path.read_text(errors="replace"))
    for partition in LEDGER_PARTITIONS:
        leader = history.metadata.partitions[f"{LEDGER}:{partition}"][-1].leader
        if leader in BROKERS:
            history.ledger_logs[partition] = list(parse_ledger(cluster.segments(leader, LEDGER, partition)))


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
            one: cluster.segments(one, TOPIC, partition) for one in history.metadata.state_at(partition, math.inf).isr
        }
    for name, logs in copies.items():
        for shorter, longer in itertools.pairwise(sorted(logs, key=lambda one: len(logs[one]))):
            if not logs[longer].startswith(logs[shorter]):
                yield f"{name} differs between the servers {shorter} and {longer}"
