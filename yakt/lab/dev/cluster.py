"""The processes of one cluster: its nodes and its real Kafka brokers. This module does not use the line protocol."""

import re
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from itertools import zip_longest
from pathlib import Path

import attrs
import trio

from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.ids import NodeId
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.configs import format_config
from yakt.lab.dev.forks import Fork
from yakt.lab.dev.own_command import yakt_command
from yakt.lab.dev.processes import Process, ProcessError, Report
from yakt.lab.dev.releases import Release
from yakt.net.address import Address

START_S = 60.0
"""A node starts within a second on an idle machine; one that takes this long hangs."""
STOP_S = 15.0
"""Nodes that have not stopped by then are killed. A leader waits up to three seconds for its successor, and an HTTP
listener as long for its clients."""
BROKER_START_S = 120.0
"""A broker starts within three seconds on an idle machine, and takes much longer on a busy one."""
BROKER_STOP_S = 20.0


def serve_command(config_path: Path) -> list[str]:
    """The command that runs the node with this configuration."""
    return yakt_command("serve", str(config_path))


@attrs.define(eq=False, kw_only=True)
class NodeProcess(Process):
    """One node: its configuration, and its process while there is one."""

    id: NodeId
    noun: str = "node"
    config: Config
    config_path: Path
    line_address: Address
    """The address of the line protocol. A configured port 0 is replaced by the actual port once the node is ready."""
    _command: Callable[[Path], list[str]]

    def command(self) -> Sequence[str]:
        """`yakt serve` with its configuration, or what the tests run instead."""
        return self._command(self.config_path)

    def is_serving_line(self, line: str) -> bool:
        """Detect the line that a node writes when it is ready, and take the node's address from it."""
        if not line.startswith(f"yakt node {self.id} serving: "):
            return False
        if bound := re.search(r" line (\S+)", line):
            self.line_address = Address.parse(bound[1])
        return True


@attrs.define(eq=False)
class Cluster:
    """The nodes and Kafka brokers of one cluster, by id, as `open_cluster` creates them. Their ids never overlap."""

    nodes: Mapping[NodeId, NodeProcess]
    report: Report
    _nursery: trio.Nursery
    _directory: Path
    brokers: dict[int, BrokerProcess] = attrs.field(factory=dict)

    def add_broker(
        self,
        broker_id: int,
        port: int,
        release: Release,
        *,
        replication: int = 1,
        log_dirs: int = 1,
        more: Mapping[str, str] | None = None,
    ) -> BrokerProcess:
        """Add a stock Kafka broker; `start` starts it. All nodes need a Kafka listener. See `BrokerProcess`."""
        configs = [node.config for node in self.nodes.values()]
        broker = self.brokers[broker_id] = BrokerProcess(
            id=broker_id,
            port=port,
            voters=[f"{config.node.id}@{config.kafka.advertised}" for config in configs if config.kafka is not None],
            cluster_id=configs[0].cluster.id,
            directory=self._directory,
            log_path=self._directory / f"broker{broker_id}.log",
            report=self.report,
            release=release,
            replication=replication,
            log_dirs=log_dirs,
            more=more or {},
        )
        return broker

    def node(self, node_id: int) -> NodeProcess:
        """The node with this id. Raises ProcessError if there is none."""
        node = self.nodes.get(NodeId(node_id))
        if node is None:
            raise ProcessError(f"there is no node {node_id}; the nodes are {', '.join(map(str, self.nodes))}")
        return node

    def process(self, process_id: int) -> Process:
        """The node or broker with this id. Raises ProcessError if there is none."""
        broker = self.brokers.get(process_id)
        if broker is not None:
            return broker
        if self.brokers and NodeId(process_id) not in self.nodes:
            nodes, brokers = (", ".join(map(str, ids)) for ids in (self.nodes, self.brokers))
            raise ProcessError(f"there is no {process_id}; the nodes are {nodes}, the brokers {brokers}")
        return self.node(process_id)

    def start(self, process_id: int) -> None:
        """Start a node or broker, or resume it if it is paused. Raises ProcessError if it is already running."""
        self.process(process_id).start(self._nursery)

    async def kill(self, process_id: int) -> None:
        """Send SIGKILL and wait until the process has ended. Raises ProcessError if it does not run."""
        await self.process(process_id).kill()

    def terminate(self, process_id: int) -> None:
        """Send SIGTERM; a broker does a controlled shutdown. Raises ProcessError if the process is not running."""
        self.process(process_id).terminate()

    def pause(self, process_id: int) -> None:
        """Suspend a process (SIGSTOP); its connections stay open. Raises ProcessError if it is not running."""
        self.process(process_id).pause()

    def resume(self, process_id: int) -> None:
        """Resume a process (SIGCONT). Raises ProcessError if it is not paused."""
        self.process(process_id).resume()

    async def wait_serving(self, *process_ids: int) -> None:
        """Wait until these processes serve, by default all nodes. Raises ProcessError if one does not."""
        waited = [self.process(process_id) for process_id in process_ids] or list(self.nodes.values())
        limit_s = BROKER_START_S if any(isinstance(one, BrokerProcess) for one in waited) else START_S
        await processes.wait_serving(waited, limit_s)

    async def stop(self) -> None:
        """Stop the brokers, whose controlled shutdown needs the nodes, and then the nodes. Must not be cancelled."""
        await processes.stop(self.brokers.values(), BROKER_STOP_S, self.report)
        await processes.stop(self.nodes.values(), STOP_S, self.report)

    def kill_all(self) -> None:
        """Send SIGKILL to all processes that are still running."""
        processes.kill_all([*self.brokers.values(), *self.nodes.values()])


@asynccontextmanager
async def open_cluster(
    configs: Sequence[Config],
    directory: Path,
    report: Report,
    *,
    command: Callable[[Path], list[str]] = serve_command,
    forks: Sequence[Fork] = (),
) -> AsyncIterator[Cluster]:
    """Create a cluster of these nodes; `start` starts them. Running processes are stopped gracefully on exit.

    Their configuration and log files are in `directory`. Raises ConfigError if it cannot be written to.
    A node's first start uses one of the `forks`, if there are any.
    """
    nodes: dict[NodeId, NodeProcess] = {}
    for config, fork in zip_longest(configs, forks):
        path = directory / f"node{config.node.id}.toml"
        try:
            path.write_text(format_config(config), encoding="utf-8")
        except OSError as exc:
            raise ConfigError([f"yakt dev: {path} cannot be written: {exc.strerror}; use another --data"]) from None
        nodes[config.node.id] = NodeProcess(
            id=config.node.id,
            log_path=path.with_suffix(".log"),
            report=report,
            config=config,
            config_path=path,
            line_address=config.line.advertised,
            command=command,
            fork=fork,
        )
    async with trio.open_nursery() as nursery:
        cluster = Cluster(nodes, report, nursery, directory)
        try:
            yield cluster
        finally:
            with trio.CancelScope(shield=True):
                await cluster.stop()
