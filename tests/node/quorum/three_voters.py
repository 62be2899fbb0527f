"""Three nodes in memory, and how a test types at them."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

import trio
import trio.testing

from tests.kafka.harness import Quorum
from tests.node.cluster import Cluster, Node, parse
from tests.storage.fake_files import FakeFiles
from yakt.errors import RefusedError
from yakt.ids import NodeId
from yakt.metadata.answers import Answer, Result


@asynccontextmanager
async def three_voters(*, others: Sequence[int] = (), kraft_version: int = 0) -> AsyncIterator[Quorum]:
    """Nodes 1, 2 and 3, of which node 1 leads, and `others` that nobody configured."""
    async with trio.open_nursery() as nursery:
        cluster = Cluster(size=3, eager=(1, 2, 3, 4, 5), trio_clock=True, kraft_version=kraft_version)
        quorum = Quorum(cluster, nursery)
        for node_id in (1, 2, 3):
            await quorum.start(node_id)
        await quorum.run_until(lambda: quorum.node(1).driver.loader.active is not None)
        for node_id in others:
            await start_new(quorum, node_id)
        yield quorum
        nursery.cancel_scope.cancel()


async def start_new(quorum: Quorum, node_id: int) -> None:
    """Start a node with an empty disk, and wait until it follows."""
    node = quorum.cluster.nodes[NodeId(node_id)] = Node(quorum.cluster, NodeId(node_id), FakeFiles())
    node.is_up = False
    await quorum.start(node_id)
    await quorum.run_until(lambda: node.driver.high_watermark > 0 and not quorum.cluster.mail)


async def ask(quorum: Quorum, node_id: int, line: str) -> Result:
    """Ask a node while the others go on."""
    results: list[Result] = []

    async def submit() -> None:
        results.append(await quorum.servers[node_id].service.submit(parse(line)))

    quorum.servers[node_id].nursery.start_soon(submit)
    await quorum.run_until(lambda: bool(results))
    return results[0]


async def ok(quorum: Quorum, node_id: int, line: str) -> Answer:
    answer = await ask(quorum, node_id, line)
    assert isinstance(answer, Answer), answer
    return answer


async def refused(quorum: Quorum, node_id: int, line: str) -> RefusedError:
    refusal = await ask(quorum, node_id, line)
    assert isinstance(refusal, RefusedError), refusal
    return refusal
