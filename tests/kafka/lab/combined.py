"""Kafka's own servers that are brokers and controllers at once, as a quorum."""

import shutil
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import attrs
import trio

from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.tools import Tools
from yakt.ids import format_uuid
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs
from yakt.server.parts import new_uuid

CLUSTER_ID = "2RzU5CPhSIOjfQU-PhU-1w"
HANGS_S = 300.0


@attrs.define(eq=False)
class Combined:
    """`broker_ports` are in the order of `servers`."""

    servers: list[KafkaController]
    broker_ports: list[int]
    tools: Tools
    nursery: trio.Nursery

    @property
    def controllers(self) -> str:
        """The addresses of the controller listeners."""
        return ",".join(f"127.0.0.1:{server.port}" for server in self.servers)

    async def tool(self, tool: str, *words: str, may_fail: bool = False) -> str:
        """What a tool printed that has asked the brokers."""
        running = zip(self.servers, self.broker_ports, strict=True)
        bootstrap = ",".join(f"127.0.0.1:{port}" for server, port in running if server.state == "serving")
        said = await trio.to_thread.run_sync(self.tools.run, tool, "--bootstrap-server", bootstrap, *words)
        assert may_fail or said.status == 0, f"{tool} {words}: {said.out}\n{said.err[-3000:]}"
        return said.out

    async def start(self) -> None:
        """Start those that are down, and wait until all serve."""
        for server in self.servers:
            if server.state == "down":
                server.start(self.nursery)
        await processes.wait_serving(self.servers, HANGS_S)

    async def lose_metadata(self) -> None:
        """Kill all servers, and delete their metadata logs."""
        for server in self.servers:
            await server.kill()
            shutil.rmtree(server.data / "__cluster_metadata-0")


@asynccontextmanager
async def combined_servers(
    tools: Tools, directory: Path, count: int, kraft_version: int, more: Mapping[str, str]
) -> AsyncIterator[Combined]:
    """Format and start the servers 1, 2, …, which have an authorizer. `more` are further properties."""
    places = dev_configs(directory, nodes=count, base_port=0)
    ports = {place.node.id: (place.peer.listen.port, place.line.listen.port) for place in places}
    voters = [f"{node}@127.0.0.1:{port}" for node, (port, _) in ports.items()]
    bootstrap = {"controller.quorum.bootstrap.servers": ",".join(voter.partition("@")[2] for voter in voters)}
    servers = [
        KafkaController(
            id=node, port=port, voters=() if kraft_version else voters, data=directory / f"kafka{node}",
            release=tools.release, log_path=directory / f"kafka{node}.log", report=print,
            more={
                "process.roles": "broker,controller",
                "listeners": f"CONTROLLER://127.0.0.1:{port},PLAINTEXT://127.0.0.1:{broker_port}",
                "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:ANONYMOUS",
                "initial.broker.registration.timeout.ms": "600000",
                "log.cleaner.dedupe.buffer.size": "2097152",
                **(bootstrap if kraft_version else {}),
                **more,
            },
        )
        for node, (port, broker_port) in ports.items()
    ]  # fmt: skip
    initial = ("--initial-controllers", ",".join(f"{voter}:{format_uuid(new_uuid())}" for voter in voters))
    for server in servers:
        await trio.to_thread.run_sync(server.format, tools, CLUSTER_ID, *(initial if kraft_version else ()))
    async with trio.open_nursery() as nursery:
        try:
            combined = Combined(servers, [port for _, port in ports.values()], tools, nursery)
            await combined.start()
            yield combined
        finally:
            processes.kill_all(servers)
