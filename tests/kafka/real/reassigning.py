"""Runs `yakt reassign` on real brokers while a producer writes."""

import json
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import attrs
import trio

from tests.kafka.lab import load
from tests.kafka.lab.tools import Tools
from tests.ops.reassign.clusters import arguments
from tests.support.polling import until
from yakt.config.settings import Config
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.own_command import yakt_command
from yakt.ops.brokers.admin import Admin, Resource
from yakt.ops.brokers.cluster_arguments import open_admin

WAIT_S = 300.0
SESSION_MS = 60_000
"""So long that no broker is fenced because the machine is busy."""
TOPIC = "orders"
RATES = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")
LISTS = ("leader.replication.throttled.replicas", "follower.replication.throttled.replicas")
EARLIER_THROTTLES = {Resource.broker(12): {RATES[0]: "777000000"}, Resource.topic(TOPIC): {LISTS[0]: "0:11"}}


@attrs.define(eq=False)
class Scene:
    """Three brokers of one release, and what an operator does to them."""

    brokers: dict[int, BrokerProcess]
    tools: Tools
    admin: Admin
    directory: Path
    node: Config | None
    """The configuration of the controller, if that is YAKt."""
    results: load.ProducerResults = attrs.Factory(load.ProducerResults)

    @property
    def bootstrap(self) -> str:
        return ",".join(broker.address for broker in self.brokers.values())

    async def reassign(self, *words: str, status: int = 0) -> str:
        """What `yakt reassign` has printed."""
        command = yakt_command("reassign", *words, "--bootstrap-server", self.bootstrap)
        with trio.fail_after(WAIT_S):
            done = await trio.run_process(
                command, cwd=self.directory, capture_stdout=True, capture_stderr=True, check=False
            )
        said = (done.stdout + done.stderr).decode()
        print(f"$ yakt reassign {' '.join(words)}\n{said}", end="")
        assert done.returncode == status, said
        return said

    async def tool(self, tool: str, *words: str) -> str:
        """What one of Kafka's tools has printed."""
        return await trio.to_thread.run_sync(self.tools, tool, "--bootstrap-server", self.bootstrap, *words)

    def targets(self, name: str) -> dict[int, tuple[int, ...]]:
        """The replicas that a plan file wants, by partition."""
        entries = json.loads((self.directory / name).read_text())["partitions"]
        assert entries
        return {entry["partition"]: tuple(entry["replicas"]) for entry in entries}

    async def wait_replicas(self, holds: Callable[[dict[int, tuple[int, ...]]], object]) -> None:
        """Wait until every running broker shows such replicas, all of them in sync."""

        async def is_shown(broker: BrokerProcess) -> bool:
            async with open_admin(arguments("--bootstrap-server", broker.address)) as admin:
                topic = (await admin.metadata([TOPIC])).topics.get(TOPIC)
            return (
                topic is not None
                and all(set(one.isr) == set(one.replicas) for one in topic.partitions.values())
                and bool(holds({number: one.replicas for number, one in topic.partitions.items()}))
            )

        for broker in self.brokers.values():
            if broker.state == "serving":
                await until(partial(is_shown, broker))

    async def wait_applied(self, name: str) -> None:
        """Wait until the cluster is as a plan file wants it, and the producer has written to it in that state."""
        wanted = self.targets(name)
        await self.wait_replicas(lambda replicas: wanted.items() <= replicas.items())
        await self.wait_written(100)

    async def wait_written(self, count: int) -> None:
        """Wait until so many further records are acknowledged."""
        wanted = len(self.results.acknowledged) + count
        with trio.fail_after(WAIT_S):
            while len(self.results.acknowledged) < wanted:  # noqa: ASYNC110
                await trio.sleep(0.05)

    async def has_only_earlier_throttles(self) -> bool:
        """Whether the throttles are those that were there before any plan was applied."""
        running = [Resource.broker(one.id) for one in self.brokers.values() if one.state == "serving"]
        found = await self.admin.describe_configs([*running, Resource.topic(TOPIC)], RATES + LISTS)
        own = {
            resource: {key: config.value for key, config in configs.items() if config.is_own}
            for resource, configs in found.items()
        }
        return {resource: values for resource, values in own.items() if values} == EARLIER_THROTTLES


@asynccontextmanager
async def writing(scene: Scene) -> AsyncIterator[None]:
    """An idempotent producer with acks=all runs during the block."""
    stop = threading.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(trio.to_thread.run_sync, load.write, scene.bootstrap, TOPIC, "p", 200, scene.results, stop)
        try:
            await scene.wait_written(300)
            yield
        finally:
            stop.set()
