"""The live feed: prints each metadata change, new active controller, repair and detected crash of a broker."""

import re
from collections.abc import Awaitable, Callable, Iterable
from contextlib import aclosing
from functools import partial

import attrs
import trio

from yakt.client.replies import Event, Reply
from yakt.client.tls import find_tls
from yakt.client.trio_client import open_client
from yakt.client.trio_connection import TrioConnection
from yakt.errors import NotReachedError, RefusedError
from yakt.ids import Epoch, Instant, NodeId
from yakt.lab.dev.cluster import Cluster, NodeProcess
from yakt.lab.dev.corruption import repair_news
from yakt.lab.dev.leadership import LeadershipReports, NodeStatus
from yakt.lab.dev.processes import Report
from yakt.metadata.printable import printable

POLL_S = 0.1
"""How often to poll STATUS, which is the only source of a node's role."""
ANSWER_S = 1.0
RETRY_S = 0.1
_CRASH = re.compile(r"\] a broker's process has ended: fencing it +broker=(\d+)")


@attrs.define(eq=False)
class Feed:
    """The events that `yakt dev` prints without being asked. `run` prints them until it is cancelled."""

    cluster: Cluster
    report: Report
    leadership: LeadershipReports = attrs.field(init=False)
    _next_offset: int = 0
    _lineage: str | None = None
    """The log to which `_next_offset` belongs."""

    def __attrs_post_init__(self) -> None:
        self.leadership = LeadershipReports(tuple(self.cluster.nodes))

    async def run(self) -> None:
        """Follow the role of each node, and the changes of the metadata."""
        async with trio.open_nursery() as nursery:
            for node in self.cluster.nodes.values():
                node.on_line = partial(self._report_log_line, node)
                nursery.start_soon(self._follow_role, node)
            nursery.start_soon(self._follow_changes)

    def skip_to(self, offset: int) -> None:
        """Report no change below this offset. Call it before `run`."""
        self._next_offset = offset

    def best_node(self) -> NodeProcess | None:
        """The node to ask: the active controller if it answers, else any node that does, else a running one."""
        leader = self.leadership.leader
        if leader is not None:
            return self.cluster.nodes[leader]
        serving = [node for node in self.cluster.nodes.values() if node.state == "serving"]
        return next((node for node in serving if node.id in self.leadership.statuses), next(iter(serving), None))

    def _report_log_line(self, node: NodeProcess, line: str) -> None:
        if (news := repair_news(line, node.config.node.data)) is not None:
            self.report(f"{node.name}: {printable(news)}")
        elif crash := _CRASH.search(line):
            self.report(f"{node.name} has detected that broker {crash[1]} crashed, and does not wait for its session")

    # --- roles

    async def _follow_role(self, node: NodeProcess) -> None:
        while True:
            await node.wait_until("serving")
            await _while_serving(node, self._ask_role)
            self._lose(node.id)
            await trio.sleep(RETRY_S)

    async def _ask_role(self, node: NodeProcess) -> None:
        try:
            async with await TrioConnection.open(node.line_address, tls=find_tls()) as connection:
                while True:
                    with trio.fail_after(ANSWER_S):
                        status = await connection.ask("STATUS")
                    if isinstance(status, Reply):
                        self.hear(node.id, status)
                    await trio.sleep(POLL_S)
        except (OSError, trio.TooSlowError):
            return

    def hear(self, node_id: NodeId, status: Reply) -> None:
        """Process a node's STATUS."""
        for other in self.cluster.nodes.values():
            if other.state != "serving":  # the task that follows it may not have run since it ended
                self._lose(other.id)
        leader = status.optional("leader", int)
        heard = NodeStatus(
            status.value("role", str), None if leader is None else NodeId(leader), Epoch(status.value("epoch", int))
        )
        self._report_all(self.leadership.heard(node_id, heard, Instant(trio.current_time())))

    def _lose(self, node_id: NodeId) -> None:
        self._report_all(self.leadership.lost(node_id, Instant(trio.current_time())))

    def _report_all(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.report(line)

    # --- changes

    async def _follow_changes(self) -> None:
        """Report each change exactly once, even if the watch has to move to another node."""
        while True:
            node = self.best_node()
            if node is not None:
                await _while_serving(node, self._watch)
            await trio.sleep(RETRY_S)

    async def _watch(self, node: NodeProcess) -> None:
        """Report what changes as this node applies it, from where the watch of the last node ended."""
        try:
            async with open_client([node.line_address]) as client:
                self._note_lineage((await client.ask("HELLO")).optional("lineage", str))
                events = client.watch(since=self._next_offset, lineage=self._lineage, say=True)
                async with aclosing(events):
                    async for event in events:
                        self._report_event(event)
        except NotReachedError:
            return  # The node has no quorum. The caller chooses a node again.
        except RefusedError as exc:
            oldest = exc.details.get("oldest")
            if isinstance(oldest, int):
                self.report(f"changes below offset {oldest} are no longer in the log")
                self._next_offset = oldest

    def _note_lineage(self, lineage: str | None) -> None:
        """Start at the beginning of the log if it is a new one, as after all disks were wiped."""
        if lineage is None:
            return
        if self._lineage not in (None, lineage):
            self._next_offset = 0
        self._lineage = lineage

    def _report_event(self, event: Event) -> None:
        """Report a change. A topic's deletion is one line, without the partitions and configs that go with it."""
        if event.offset < self._next_offset:
            return
        is_topic_deletion = event.kind == "topic" and event.optional("deleted", bool)
        self._next_offset = event.offset + 1 if is_topic_deletion else event.since
        self.report(f"offset {event.offset}: {printable(event.optional('say', str) or event.kind)}")


async def _while_serving(node: NodeProcess, work: Callable[[NodeProcess], Awaitable[None]]) -> None:
    """Run `work` until it returns or the node stops serving. A paused node would never close its connections."""

    async def cancel_when_over() -> None:
        await node.wait_while("serving")
        nursery.cancel_scope.cancel()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(cancel_when_over)
        await work(node)
        nursery.cancel_scope.cancel()
