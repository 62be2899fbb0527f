"""The leader as this node knows it: waits for changes of the leader, and sends it commands that only it can answer."""

from collections.abc import Callable, Sequence

import attrs
import trio

from yakt.errors import NotLeaderError, RefusedError
from yakt.ids import Instant, NodeId
from yakt.metadata.answers import Result
from yakt.metadata.request import Request
from yakt.node.replica.driver import Driver
from yakt.node.replica.request_groups import WriteGroup

RETRY_S = 0.02
"""Seconds before a command is sent again to a presumed leader that has answered that it is not the leader."""


@attrs.define(eq=False)
class _Forwarded:
    """A command that was sent to the leader, and its result once it has come."""

    leader: NodeId
    done: trio.Event = attrs.Factory(trio.Event)
    result: Result | None = None

    def take(self, result: Result) -> None:
        self.result = result
        self.done.set()


class Leadership:
    """Tracks the leader for one driver, and forwards commands to that leader."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._forwarded: dict[int, _Forwarded] = {}
        """The commands that wait for the leader's answer, by correlation id."""
        self._changed = trio.Event()
        self.admit: Callable[[Request], RefusedError | None] | None = None
        """Authorizes a command given to `write` at the moment when it is decided: see `Submissions.admit`."""

    @property
    def is_ours(self) -> bool:
        """Whether this node is the active controller."""
        return self._driver.loader.active is not None

    @property
    def leader_id(self) -> NodeId | None:
        """The leader, as far as this node knows."""
        return self._driver.leader_id

    def wake(self) -> None:
        """Wake the tasks that wait for a change of the leader."""
        self._changed.set()
        self._changed = trio.Event()

    async def wait_change(self) -> None:
        """Wait until the leader changes or is lost."""
        await self._changed.wait()

    async def wait_for_another(self) -> NodeId:
        """Wait until a node other than this one leads; returns its id."""
        while True:
            leader, changed = self.leader_id, self._changed
            if leader is not None and leader != self._driver.core.me.id:
                return leader
            await changed.wait()

    async def wait_succeeded(self) -> None:
        """Wait until another node leads, or too few nodes are left to elect one."""
        core = self._driver.core
        while self.leader_id in (None, core.me.id) and core.can_be_succeeded:
            await self._changed.wait()

    async def ask(self, request: Request) -> Result | None:
        """Forward a command to the leader and return its answer; None if this node leads and must answer itself.

        The caller sets a time limit. Raises NotLeaderError if the command must not be forwarded.
        """
        while True:
            leader, changed = self.leader_id, self._changed
            if self.is_ours:
                return None
            if not request.may_be_forwarded:
                address = None if leader is None else self._driver.environment.line_address(leader)
                raise NotLeaderError(leader, address)
            if leader is not None and leader != self._driver.core.me.id:
                result = await self.ask_node(leader, request)
                if not isinstance(result, NotLeaderError):
                    return result
            # There is no leader, or the known one does not lead yet or no longer leads: try again when that changes,
            # or soon.
            with trio.move_on_after(RETRY_S):
                await changed.wait()

    async def ask_node(self, node: NodeId, request: Request) -> Result:
        """Forward a command once. The result is NotLeaderError if there is no link. The caller sets a time limit."""
        deadline = Instant(self._driver.environment.now() + request.options.timeout_ms / 1000)
        correlation = self._driver.forwarding.next_correlation()
        forwarded = self._forwarded[correlation] = _Forwarded(node)
        try:
            group = WriteGroup((request,), deadline, lambda _: None)
            if not self._driver.environment.forward(node, correlation, group):
                return NotLeaderError(None)
            await forwarded.done.wait()
        finally:
            del self._forwarded[correlation]
        assert forwarded.result is not None
        return forwarded.result

    async def write(self, request: Request) -> Result:
        """Submit a write as a client of this node would, and wait for its result."""
        done = trio.Event()
        found: list[Result] = []

        def take(results: Sequence[Result]) -> None:
            found.extend(results)
            done.set()

        deadline = Instant(self._driver.environment.now() + request.options.timeout_ms / 1000)
        self._driver.submit_writes(WriteGroup((request,), deadline, take, check=self.admit))
        self._driver.end_turn()
        await done.wait()
        return found[0]

    def answered(self, correlation: int, results: Sequence[Result]) -> bool:
        """Take a response of the leader. False if it does not belong to a command that was sent from here."""
        forwarded = self._forwarded.get(correlation)
        if forwarded is not None:
            forwarded.take(results[0])
        return forwarded is not None

    def link_lost(self, peer: NodeId) -> None:
        """Handle the loss of the link to a node. Commands that were forwarded to it are retried, which is safe for all
        commands that are sent from here."""
        for forwarded in self._forwarded.values():
            if forwarded.leader == peer:
                forwarded.take(NotLeaderError(None))
        self.wake()
