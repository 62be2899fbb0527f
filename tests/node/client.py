"""Submits commands to the service of a node, as an adapter does."""

from collections.abc import Sequence

import attrs
import trio
import trio.testing

from tests.node.cluster import Node, parse
from yakt.line import grammar
from yakt.metadata.answers import Result
from yakt.metadata.request import Request
from yakt.node.service import NodeService
from yakt.node.snapshots import Snapshots


@attrs.define(eq=False)
class Client:
    """A client of one node's service."""

    node: Node
    service: NodeService
    snapshots: Snapshots

    async def ask(self, line: str) -> Result:
        with trio.fail_after(600):
            return await self.service.submit(parse(line))

    async def say(self, *lines: str) -> list[str]:
        """Submit lines together; the replies as text."""
        done = trio.Event()
        results: list[Result] = []

        class Together:
            requests: Sequence[Request] = [parse(line) for line in lines]

            def answer(self, answers: Sequence[Result]) -> None:
                results.extend(answers)
                done.set()

        self.service.submit_nowait(Together())
        self.service.end_turn()
        with trio.fail_after(30):
            await done.wait()
        return [grammar.format_result(result).decode() for result in results]

    async def text(self, line: str) -> str:
        [reply] = await self.say(line)
        return reply


def make_client(node: Node, nursery: trio.Nursery) -> Client:
    service = node.serve(nursery)
    return Client(node, service, service.node.snapshots)
