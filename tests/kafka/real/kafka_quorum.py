"""Kafka's own controllers, for tests that migrate to YAKt and back."""

from collections.abc import Sequence
from contextlib import ExitStack

import attrs
import trio

from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.tools import Tools
from yakt.lab.dev import processes
from yakt.logfiles.held_files import hold_files

START_S = 180.0
VOTERS, STANDALONE, INITIAL = "controller.quorum.voters", "--standalone", "--initial-controllers"
"""The ways to format a quorum. The last two make kraft.version 1, with the voters in the log."""


@attrs.define(eq=False)
class KafkaQuorum:
    """Kafka's controllers, of which one or three run, or none."""

    tools: Tools
    controllers: Sequence[KafkaController]

    def format(self, how: str, cluster_id: str) -> None:
        """Format all directories in one of the three ways."""
        more: tuple[str, ...] = () if how == VOTERS else (how,)
        if how == INITIAL:
            ids = {one: self.tools("storage", "random-uuid").strip() for one in self.controllers}
            more = (how, ",".join(f"{one.id}@127.0.0.1:{one.port}:{directory}" for one, directory in ids.items()))
        for controller in self.controllers:
            controller.format(self.tools, cluster_id, *more)

    async def start(self, nursery: trio.Nursery) -> None:
        """Start all, and wait until they serve."""
        for controller in self.controllers:
            controller.start(nursery)
        await processes.wait_serving(self.controllers, START_S)

    async def wait_snapshots(self, epoch: int) -> None:
        """Wait until each has a snapshot of a later epoch. That takes enough bytes, which come with time."""
        with trio.fail_after(START_S):
            for controller in self.controllers:
                while True:
                    with ExitStack() as closing:
                        files = hold_files(controller.data, closing)
                    if any(snapshot_id.epoch > epoch for snapshot_id, _ in files.snapshots):
                        break
                    await trio.sleep(0.1)  # no event tells of it

    async def stop(self) -> None:
        """Stop all with SIGTERM."""
        await processes.stop(self.controllers, 20, lambda line: None)
        for controller in self.controllers:
            await controller.wait_until("down")
