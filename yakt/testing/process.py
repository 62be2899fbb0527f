"""The child process of a `KafkaCluster`: `python -m yakt.testing.child DIRECTORY PARENT PIPE`, or a fork of
`yakt.testing.fork_server`. In both cases, "the parent" is the process that has opened the cluster.

This process runs the brokers that `cluster.json` in the directory describes, and starts the nodes as its own children.
When all are ready, it writes their addresses and a control port to the pipe. It avoids standard output, because
`sitecustomize` may print there. Each request of the parent is a connection to the control port, with one line of JSON
in each direction. The brokers answer clients once the parent has created the initial topics and sent `admit clients`.
The process exits on SIGTERM or when its parent has exited, and then removes the directory.
"""

import contextlib
import json
import os
import shutil
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import attrs
import trio

from yakt.client.trio_client import open_client
from yakt.config.file import parse_policies
from yakt.errors import ConfigError
from yakt.ids import NodeId
from yakt.lab.broker.access import Access
from yakt.lab.broker.authorizer import with_authorizer
from yakt.lab.broker.call import HOST
from yakt.lab.broker.cluster import Layout, SimulatedBrokers, open_brokers
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.orders import fail_order
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import clear_of_brokers, consecutive_ports, dev_configs, for_brokers, with_policies
from yakt.lab.dev.forks import Fork, open_forks
from yakt.lab.dev.processes import ProcessError, first_exception
from yakt.lab.sessions.orders import Action, Order, OrderError
from yakt.metadata.rows import PartitionRow
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS
from yakt.output_queue import queue_output
from yakt.server.settings import IS_ALONE
from yakt.terminal import open_ending_signals

PARENT_S = 0.2
"""How often to check that the parent is alive."""
REQUEST_SIZE_MAX = 65_536
USERS_S = 60.0


@attrs.frozen
class _Orders:
    nodes: Cluster
    brokers: SimulatedBrokers

    async def serve(self, stream: trio.SocketStream) -> None:
        """Answer one request, unless the parent gives up on it first."""

        async def answer(line: bytes) -> None:
            try:
                reply = {"result": await self._obey(json.loads(line))}
            except (OrderError, ProcessError, TypeError, ValueError) as exc:
                reply = {"refused": str(exc)}
            with contextlib.suppress(trio.BrokenResourceError):
                await stream.send_all(json.dumps(reply).encode() + b"\n")

        async with trio.open_nursery() as nursery:
            line = b""
            with contextlib.suppress(trio.BrokenResourceError):
                while len(line) < REQUEST_SIZE_MAX and (data := await stream.receive_some()):
                    line += data
                    if line.endswith(b"\n"):
                        nursery.start_soon(answer, line)
            nursery.cancel_scope.cancel()

    async def _obey(self, request: Any) -> object:
        match request:
            case ["order", action, ids, wait]:
                _report(f"order: {action} {' '.join(map(str, ids))}")
                await self._order(action, ids, wait)
            case ["fail", ids, str(api), str() | None as error, int(count), topic, group, int(delay) | float(delay)]:
                order = fail_order(ids, api, error, count, topic=topic, group=group, delay_s=delay)
                _report(f"order: fail {' '.join(map(str, ids))} {order.options}")
                self.brokers.obey(order)
            case ["coordinator", group]:
                return await self.brokers.coordinator(group)
            case ["clean logs"]:
                _report("order: clean logs")
                await self.brokers.clean_logs()
            case ["catch up"]:
                await self.brokers.controller.catch_up()
            case ["settle"]:
                await self.brokers.wait_settled()
            case ["admit clients"]:
                self.brokers.admit_clients()
            case ["partition", str(topic), int(number), int(epoch)]:
                return await self._partition(topic, number, epoch)
            case _:
                raise ValueError(f"an argument has the wrong type: {request}")
        return None

    async def _order(self, action: Action, ids: Sequence[int], wait: bool) -> None:
        nodes = [self.nodes.node(one) for one in ids if NodeId(one) in self.nodes.nodes and action != "lag"]
        order = Order(action, tuple(one for one in ids if all(one != node.id for node in nodes)))
        if order.ids:
            self.brokers.obey(order)
        for node in nodes:
            if action in ("kill", "stop") and node.state != "down":
                if action == "kill":
                    await node.kill()
                else:
                    node.terminate()
                await node.wait_until("down")
            elif action == "pause":
                node.pause()
            elif action == "resume":
                node.resume()
            elif action == "start" and node.state in ("down", "paused"):
                self.nodes.start(node.id)
                await self.nodes.wait_serving(node.id)
        if order.ids and wait:
            await self.brokers.wait_visible(order)
            for session in (self.brokers.brokers[one].session for one in order.ids):
                if action == "start" and session.reason:
                    raise OrderError(f"broker {session.id} has not started: {session.reason}")

    async def _partition(self, name: str, number: int, known_epoch: int) -> tuple[object, ...]:
        """Wait until a partition's epoch differs from the known one, and return the partition's state."""
        brokers = self.brokers

        def find() -> PartitionRow:
            topic = brokers.image.topics.get(name)
            row = None if topic is None else brokers.image.partitions.get((topic.id, number))
            if row is None:
                raise ValueError(f"there is no topic {name}" if topic is None else f"{name} has no partition {number}")
            return row

        await brokers.controller.catch_up()
        await brokers.wait_until(lambda: find().partition_epoch != known_epoch)
        row = find()
        return row.leader, row.leader_epoch, row.replicas, row.isr, row.partition_epoch


def _access(directory: Path, wanted: Any) -> Access:
    protocols, certificate = tuple(wanted["protocols"]), None
    if any(protocol.endswith("SSL") for protocol in protocols):
        from yakt.lab.dev.secure import simulated_certificate  # most clusters need not wait for this import

        users = list(wanted["users"]) if "SSL" in protocols else []
        certificate = simulated_certificate(directory / "certs", wanted["advertise"], users)
    return Access(protocols, wanted["advertise"], certificate)


async def _run(directory: Path, wanted: Any, access: Access, pipe: int, forks: Sequence[Fork]) -> None:
    config = BrokerConfig(wanted["config"], wanted["brokers"], *access.protocols, is_strict=wanted["strict"])
    first_port = wanted["port"]
    fixed_ports = range(first_port, first_port + wanted["brokers"] * len(access.listeners))
    configs = dev_configs(directory, nodes=wanted["nodes"], base_port=0, avoid=fixed_ports)
    configs, _ = for_brokers([attrs.evolve(one, http=None) for one in configs], wanted["brokers"], config.given)
    configs = clear_of_brokers(configs, config.first_broker)
    ports = consecutive_ports(first_port, wanted["brokers"], config.first_broker)
    configs = with_authorizer(configs, config.access_rules)
    configs = with_policies(configs, parse_policies(wanted["topic_policies"], "topic_policies"))
    async with (
        open_cluster(configs, directory, _report, forks=forks) as nodes,
        open_brokers(configs, Layout(ports, wanted["memory"], config, access), _report) as brokers,
    ):
        try:
            for node_id in nodes.nodes:
                nodes.start(node_id)
            for node_id, fork in zip(nodes.nodes, forks, strict=False):  # `ps` cannot tell forks apart
                _report(f"node {node_id} is process {fork.pid}")
            await nodes.wait_serving()
            if access.has_sasl:
                async with open_client([one.line.advertised for one in configs], timeout=USERS_S) as client:
                    for (user, password), mechanism in product(wanted["users"].items(), SCRAM_MECHANISMS.values()):
                        await client.ask("SCRAM SET", user, password=password, mechanism=mechanism)
            await brokers.start(is_new=True)
            if brokers.failures:  # another cluster bound the same ports at the same time, and listened first
                raise ConfigError(brokers.failures[:1])
            [listener] = await trio.open_tcp_listeners(0, host=HOST)
            started = {
                "port": listener.socket.getsockname()[1],
                "listeners": [
                    (listener, [(broker_id, str(address)) for broker_id, address in addresses.items()])
                    for listener, addresses in brokers.addresses.items()
                ],
                "nodes": list(nodes.nodes),
                "servers": ",".join(str(node.line_address) for node in nodes.nodes.values()),
            }
            _tell(pipe, result=started)
            await trio.serve_listeners(_Orders(nodes, brokers).serve, [listener])
        finally:
            nodes.kill_all()  # their data is about to be deleted, so they need no graceful shutdown


async def _run_until_ended(is_parent_alive: Callable[[], bool], work: Callable[[], Awaitable[None]]) -> None:
    async def wait_signal(signals: AsyncIterator[int]) -> None:
        await anext(signals)
        nursery.cancel_scope.cancel()

    with open_ending_signals() as signals:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(wait_signal, signals)
            nursery.start_soon(work)
            while is_parent_alive():  # noqa: ASYNC110
                await trio.sleep(PARENT_S)
            nursery.cancel_scope.cancel()


def _tell(pipe: int, **answer: object) -> None:
    with open(pipe, "w", encoding="ascii") as file:
        print(json.dumps(answer), file=file)


def _report(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def main() -> None:
    """Run the cluster that the command line names."""
    parent, pipe = map(int, sys.argv[2:])
    run_cluster(Path(sys.argv[1]), pipe, lambda: os.getppid() == parent)


def run_cluster(directory: Path, pipe: int, is_parent_alive: Callable[[], bool]) -> None:
    """Run the cluster. If it fails, the directory stays, so that the parent can read the logs."""
    os.set_inheritable(pipe, False)
    wanted = json.loads((directory / "cluster.json").read_bytes())
    try:
        access = _access(directory, wanted)
    except ConfigError as exc:
        _tell(pipe, refused=f"the certificates cannot be created: {exc}")
    else:
        IS_ALONE.set(wanted["nodes"] == 1)  # The node's fork inherits this, and leads 0.3 s sooner.
        try:
            with open_forks(wanted["nodes"]) as forks:
                queue_output()
                trio.run(_run_until_ended, is_parent_alive, partial(_run, directory, wanted, access, pipe, forks))
        except* ConfigError as group:
            _tell(pipe, failed=str(first_exception(group)))
    shutil.rmtree(directory, ignore_errors=True)
