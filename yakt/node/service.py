"""The service of one running node: all that adapters use of it, and the requests that need a task.

It knows no text, socket or frame: adapters bring `Request` values and take `Result` values away.
"""

from collections.abc import Callable, Mapping, Sequence

import attrs
import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import NodeId, Offset
from yakt.image.access import AccessRules, Viewer, login_of, login_refusal
from yakt.image.image import MetadataImage
from yakt.metadata import commands, queries
from yakt.metadata.answers import Answer, Result
from yakt.metadata.moments import Moment
from yakt.metadata.properties import PROPERTIES
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.request import NO_ORIGIN, Options, Origin, Request
from yakt.node import admin
from yakt.node.errors import failed_to_answer, no_leader, timed_out
from yakt.node.interface import ScramChallenge, Submission, Watcher
from yakt.node.local_node import LocalNode
from yakt.node.login.logins import Logins
from yakt.node.login.passwords import Passwords
from yakt.node.observers import LogObserver, Observers
from yakt.node.submissions import Submissions
from yakt.node.watch import WatchHub
from yakt.past import log_queries
from yakt.queries.answer import answer
from yakt.raft.statistics import Statistics

SLOW_MAX = 1000
"""How many requests may have a task of their own: those that wait, transfer the leadership, or read the past."""


class NodeService:
    """Implements `yakt.node.interface.ControllerService`.

    Without `access`, everybody may do everything.
    """

    def __init__(
        self,
        node: LocalNode,
        nursery: trio.Nursery,
        observers: Observers | None = None,
        access: AccessRules | None = None,
    ) -> None:
        self.node = node
        self.driver = node.driver
        self._hub = WatchHub(node.history)
        self._nursery = nursery
        self._slow_count = 0
        self._is_turn_ending = False
        self._observers = observers if observers is not None else Observers()
        self.submissions = Submissions(node, access, self._start_slow)
        self._passwords = Passwords(self)
        self._logins = Logins(self)
        node.driver.loader.on_applied = self._note_applied

    def _note_applied(self) -> None:
        self._logins.review()  # first, so that no watch shows more to somebody who is logged out
        self._hub.wake()

    def submit_nowait(self, submission: Submission) -> None:
        """See `MetadataService.submit_nowait`."""
        self.submissions.submit(submission)

    def end_turn(self) -> None:
        """See `MetadataService.end_turn`."""
        self.driver.end_turn()

    async def submit(self, request: Request) -> Result:
        """Submit one request and wait for its result."""
        return (await self.submit_all((request,)))[0]

    async def submit_all(self, requests: Sequence[Request]) -> Sequence[Result]:
        """See `ControllerService.submit_all`."""
        submission = _AwaitedSubmission(requests)
        self.submit_nowait(submission)
        await self._share_turn()
        await submission.done.wait()
        assert submission.results is not None
        return submission.results

    async def submit_uncommitted(self, requests: Sequence[Request]) -> Sequence[Result]:
        """See `ControllerService.submit_uncommitted`."""
        waiting = _AwaitedSubmission(requests)
        timeout_ms = requests[0].options.timeout_ms
        self.submissions.submit_writes(
            requests, timeout_ms, waiting.answer, lambda group: waiting.answer(group.results)
        )
        await self._share_turn()
        await waiting.done.wait()
        assert waiting.results is not None
        return waiting.results

    async def _share_turn(self) -> None:
        """The first task that submits in a pass of the event loop ends the turn for all of them, in the next pass. So
        their writes share a batch and a sync, and their reads a confirmation."""
        if not self._is_turn_ending:
            self._is_turn_ending = True
            await trio.lowlevel.cancel_shielded_checkpoint()
            self._is_turn_ending = False
            self.end_turn()

    def watch(self, since: Moment | None, kind: str | None, match: str | None, origin: Origin = NO_ORIGIN) -> Watcher:
        """See `MetadataService.watch`."""
        if self.requires_login and (refusal := login_refusal(self.image, origin)) is not None:
            raise refusal
        return self._hub.watch(since, kind, match, self.submissions.viewer(origin).sees)

    async def authenticate(self, user: str, password: str, address: str) -> str:
        """See `MetadataService.authenticate`."""
        return await self._passwords.check(user, password, address)

    @property
    def refused_logins(self) -> Mapping[str, int]:
        """See `ControllerService.refused_logins`."""
        return self._passwords.refused

    def login_of(self, user: str) -> bytes:
        """See `MetadataService.login_of`."""
        return login_of(self.image, user)

    def open_login(self, user: str, end: Callable[[], None]) -> Callable[[], None]:
        """See `MetadataService.open_login`."""
        return self._logins.open(user, end)

    @property
    def requires_login(self) -> bool:
        """See `MetadataService.requires_login`."""
        return self.submissions.access is not None

    async def read_barrier(self) -> None:
        """See `MetadataService.read_barrier`."""
        await self.node.leadership.confirm(Options())

    @property
    def applied_end_offset(self) -> Offset:
        """See `MetadataService.applied_end_offset`."""
        return self.driver.loader.end_offset

    # --- for Kafka's brokers -------------------------------------------------------------------------------------

    async def scram_challenge(self, user: str, mechanism: int) -> ScramChallenge:
        """See `ControllerService.scram_challenge`."""
        return await self._passwords.challenge(user, mechanism)

    async def judge_proof(self, credential: UserScramCredentialRecord, address: str, *, is_right: bool) -> None:
        """See `ControllerService.judge_proof`."""
        await self._passwords.judge_proof(credential, address, is_right=is_right)

    def open_observer(self) -> LogObserver:
        """See `ControllerService.open_observer`."""
        return self._observers.open(self.driver)

    async def wait_leader_change(self) -> None:
        """See `ControllerService.wait_leader_change`."""
        await self.node.leadership.wait_change()

    @property
    def leader_id(self) -> NodeId | None:
        """See `ControllerService.leader_id`."""
        return self.driver.leader_id

    @property
    def is_controller(self) -> bool:
        """See `ControllerService.is_controller`."""
        return self.node.leadership.is_ours

    @property
    def image(self) -> MetadataImage:
        """See `ControllerService.image`."""
        return self.driver.loader.image

    def statistics(self) -> Statistics:
        """See `ControllerService.statistics`."""
        return self.driver.core.statistics(self.driver.environment.now())

    # --- requests that need a task ---------------------------------------------------------------------------------

    def _start_slow(self, requests: Sequence[Request], deliver: Callable[[Sequence[Result]], None]) -> None:
        """Answer in a task of its own: one request, or queries about the same offset in the past."""
        if self._slow_count >= SLOW_MAX:
            refusal = RefusedError("OVERLOADED", "too many long requests wait at this node", retry=True)
            deliver([refusal] * len(requests))
            return
        self._slow_count += 1
        self._nursery.start_soon(self._run_slow, requests, deliver)

    async def _run_slow(self, requests: Sequence[Request], deliver: Callable[[Sequence[Result]], None]) -> None:
        results: Sequence[Result]
        try:
            with trio.move_on_after(requests[0].options.timeout_ms / 1000) as scope:
                try:
                    results = await self._slow_results(requests)
                except RefusedError as refusal:
                    results = [refusal] * len(requests)
                except Exception as exc:
                    if self.driver.failure is not None:
                        raise
                    results = [failed_to_answer(exc, requests[0].command)] * len(requests)
            if scope.cancelled_caught:
                properties = PROPERTIES[type(requests[0].command)]
                is_leaderless = self.driver.leader_id is None and properties.way != "write"  # a write may be in a log
                late = no_leader() if is_leaderless else timed_out(properties.changes, "not answered in time")
                results = [late] * len(requests)
        finally:
            self._slow_count -= 1
        deliver(results)
        self.end_turn()

    async def _slow_results(self, requests: Sequence[Request]) -> Sequence[Result]:
        first = requests[0]
        command, viewer = first.command, self.submissions.viewer(first.origin)
        if PROPERTIES[type(command)].way != "query":
            return [await admin.answer(self.node, first, viewer)]
        if first.options.at_offset is not None:
            await self.node.leadership.confirm(first.options)
            return await log_queries.answers_at(self.node.history, requests, viewer, self.submissions.answers)
        assert isinstance(command, queries.FetchChanges)
        return [await self._fetch(first, command, viewer)]

    async def _fetch(self, request: Request, fetch: queries.FetchChanges, viewer: Viewer) -> Result:
        """FETCH that waits for a change, reads the log, or is a broker's heartbeat too."""
        if fetch.broker is not None:
            seen = None if fetch.since is None else max(self.node.history.locate(fetch.since), 0) - 1
            heartbeat = commands.HeartbeatBroker(id=fetch.broker, epoch=fetch.epoch, at=seen)
            options = Options(timeout_ms=request.options.timeout_ms, forward=request.options.forward)
            result = await self.submit(Request(heartbeat, request.origin, options))
            if not isinstance(result, Answer):
                return result
        await self.node.leadership.confirm(request.options)
        since = None if fetch.since is None else self.node.history.locate(fetch.since)
        fetch = msgspec.structs.replace(fetch, since=since)
        if since is not None and since < self.submissions.oldest_in_memory:
            found = await log_queries.fetch(self.node.history, fetch, self.driver.loader.end_offset, viewer)
            if found.rows or fetch.wait_ms == 0:
                return found
            fetch = msgspec.structs.replace(fetch, since=found.pairs["next"])
        with trio.move_on_after(fetch.wait_ms / 1000):
            while (refusal := self.submissions.admit(request)) is None:
                found = answer(self.image, fetch, viewer)
                if found.rows or fetch.wait_ms == 0:
                    return found
                if "snapshot" not in found.pairs:  # changes that are hidden are not looked through again
                    fetch = msgspec.structs.replace(fetch, since=found.pairs["next"])
                await self._hub.wait_applied()
            return refusal
        return answer(self.image, fetch, viewer)


@attrs.define(eq=False)
class _AwaitedSubmission:
    """A submission whose results a task awaits."""

    requests: Sequence[Request]
    done: trio.Event = attrs.Factory(trio.Event)
    results: Sequence[Result] | None = None

    def answer(self, results: Sequence[Result]) -> None:
        self.results = results
        self.done.set()
