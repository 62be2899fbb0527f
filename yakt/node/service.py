"""The service of one running node: takes submissions, answers queries from the image, and leaves writes to the driver.

It knows no text, socket or frame: adapters bring `Request` values and take `Result` values away.
"""

from collections.abc import Callable, Sequence
from functools import partial

import attrs
import msgspec
import trio

from yakt.errors import NotLeaderError, RefusedError
from yakt.ids import Instant, NodeId, Offset
from yakt.image.access import AccessRules, unauthenticated
from yakt.image.image import MetadataImage
from yakt.metadata import commands, queries
from yakt.metadata.answers import Answer, Result
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.request import NO_ORIGIN, Options, Origin, Request
from yakt.node import admin
from yakt.node.errors import failed_to_answer, no_leader, timed_out
from yakt.node.interface import ScramChallenge, Submission, Watcher
from yakt.node.local_node import LocalNode
from yakt.node.logins import Logins
from yakt.node.observers import LogObserver, Observers
from yakt.node.passwords import Passwords
from yakt.node.past import log_queries
from yakt.node.request_groups import (
    QUERIES,
    WRITES,
    GroupKind,
    GroupState,
    ReadGroup,
    WriteGroup,
    is_slow,
    kind_of,
    next_group,
)
from yakt.node.watch import WatchHub
from yakt.queries.answer import answer
from yakt.queries.pages import MaySeeTopic, everybody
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
        self._observers = observers if observers is not None else Observers()
        self.access = access
        self._turn_reads: _TurnReads | None = None
        """The last group of reads that submissions of one turn have in common."""
        self._passwords = Passwords(self)
        self._logins = Logins(self)
        node.driver.loader.on_applied = self._note_applied

    def _note_applied(self) -> None:
        self._logins.review()  # first, so that no watch shows more to somebody who is logged out
        self._hub.wake()

    def submit_nowait(self, submission: Submission) -> None:
        """See `MetadataService.submit_nowait`."""
        requests = submission.requests
        # Most submissions are a single group, and need nothing that keeps several in order.
        if len(requests) == 1 or next_group(requests, 0, self.oldest_in_memory)[1] == len(requests):
            kind = type(requests[0].command)
            if kind in WRITES and self._submit_writes(submission):
                return
            if kind in QUERIES and self._submit_reads(submission):
                return
        SubmissionProgress(self, submission).go_on()

    def _submit_writes(self, submission: Submission) -> bool:
        """Take a submission that is one group of writes. False: its permissions have to be looked up first."""
        requests, driver = submission.requests, self.driver
        if self.access is not None and not self.checks_when_deciding(requests[0]):
            return False
        deadline = Instant(driver.environment.now() + requests[0].options.timeout_ms / 1000)
        driver.submit_writes(WriteGroup(requests, deadline, partial(self.deliver, submission), None, self.check))
        return True

    def checks_when_deciding(self, write: Request) -> bool:
        """An active leader looks up permissions only when it decides; but it answers at once who has not logged in."""
        return self.driver.loader.active is not None and bool(write.origin.principal)

    def deliver(self, submission: Submission, results: Sequence[Result]) -> None:
        """Answer a submission with what its sender may see of these results."""
        _deliver(submission, results if self.access is None else self.shown(submission.requests, results))

    def _submit_reads(self, submission: Submission) -> bool:
        """Take a submission that is one group of queries. False: they need more than a confirmation, or less.

        All of them that come in one turn wait together, as one group.
        """
        requests = submission.requests
        first = requests[0]
        options = first.options
        if options.read != "fresh" or options.min_offset is not None or is_slow(first, self.oldest_in_memory):
            return False
        if self.access is not None:
            image = self.driver.loader.image
            if any(self.access.refusal(image, request) is not None for request in requests):
                return False
        reads = self._turn_reads
        if reads is not None and reads.options == options and reads.is_open:
            reads.submissions.append(submission)
            return True
        self._turn_reads = reads = _TurnReads(self, options, [submission])
        deadline = Instant(self.driver.environment.now() + options.timeout_ms / 1000)
        reads.group = ReadGroup(requests, deadline, reads.serve, reads.refuse)
        self.node.leadership.submit_reads(reads.group, options)
        return True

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
        self.end_turn()
        await submission.done.wait()
        assert submission.results is not None
        return submission.results

    async def submit_uncommitted(self, requests: Sequence[Request]) -> Sequence[Result]:
        """See `ControllerService.submit_uncommitted`."""
        waiting = _AwaitedSubmission(requests)
        timeout_ms = requests[0].options.timeout_ms
        self.submit_forwarded(requests, timeout_ms, lambda group: waiting.answer(group.results), waiting.answer)
        self.end_turn()
        await waiting.done.wait()
        assert waiting.results is not None
        return waiting.results

    def watch(self, since: int | None, kind: str | None, match: str | None, origin: Origin = NO_ORIGIN) -> Watcher:
        """See `MetadataService.watch`."""
        access = self.access
        if access is None:
            return self._hub.watch(since, kind, match)
        if not origin.principal:
            raise unauthenticated()
        return self._hub.watch(
            since, kind, match, lambda kind, pairs: access.may_see(self.driver.loader.image, origin, kind, pairs)
        )

    async def authenticate(self, user: str, password: str, address: str) -> str:
        """See `MetadataService.authenticate`."""
        return await self._passwords.check(user, password, address)

    def open_login(self, user: str, end: Callable[[], None]) -> Callable[[], None]:
        """See `MetadataService.open_login`."""
        return self._logins.open(user, end)

    @property
    def requires_login(self) -> bool:
        """See `MetadataService.requires_login`."""
        return self.access is not None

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

    # --- for groups of requests ----------------------------------------------------------------------------------

    def serve(self, group: ReadGroup) -> None:
        """Answer a group of queries from the image as it is now."""
        group.finish(self.answers(self.driver.loader.image, group.requests))

    def shown(self, requests: Sequence[Request], results: Sequence[Result]) -> Sequence[Result]:
        """The parts of these results that the senders of the requests may see, by the ACLs of now."""
        if self.access is None:
            return results
        image, access = self.driver.loader.image, self.access
        return [access.shown(image, request, result) for request, result in zip(requests, results, strict=True)]

    def answers(self, image: MetadataImage, requests: Sequence[Request]) -> list[Result]:
        """The answers to queries from this image, with a refusal for each that cannot be answered."""
        results: list[Result] = []
        origin: Origin | None = None
        may_see_topic: MaySeeTopic = everybody
        for request in requests:
            if request.origin is not origin:
                origin = request.origin
                may_see_topic = self.topics_seen_by(origin)
            try:
                results.append(answer(image, request.command, may_see_topic))  # type: ignore[arg-type]
            except RefusedError as refusal:
                results.append(refusal)
            except Exception as exc:
                results.append(failed_to_answer(exc, request.command))
        return results

    def topics_seen_by(self, origin: Origin) -> MaySeeTopic:
        """Which topics the sender of a request may see, by the ACLs of now."""
        return everybody if self.access is None else self.access.topics_seen_by(self.driver.loader.image, origin)

    @property
    def oldest_in_memory(self) -> int:
        """Changes from this offset on are in the image; older ones must be read from the log."""
        return self.driver.loader.image.recent_changes.start_offset

    def start_slow(self, requests: Sequence[Request], deliver: Callable[[Sequence[Result]], None]) -> None:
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
                late = no_leader() if self.driver.leader_id is None else timed_out(False, "not answered in time")
                results = [late] * len(requests)
        finally:
            self._slow_count -= 1
        deliver(results)
        self.end_turn()

    async def _slow_results(self, requests: Sequence[Request]) -> Sequence[Result]:
        first = requests[0]
        command = first.command
        if admin.is_admin_command(command):
            return [await admin.answer(self.node, first)]
        assert not isinstance(command, commands.Command.__args__)
        at = first.options.at_offset
        if at is not None:
            await self.node.leadership.confirm(first.options)
            if isinstance(command, queries.FetchChanges):
                return [await log_queries.fetch(self.node.history, command, at)]
            async with self.node.history.state_at(at) as image:
                return self.answers(image, requests)
        assert isinstance(command, queries.FetchChanges)
        return [await self._fetch(first, command)]

    async def _fetch(self, request: Request, fetch: queries.FetchChanges) -> Result:
        """FETCH that waits for a change, reads the log, or is a broker's heartbeat too."""
        if fetch.broker is not None:
            seen = None if fetch.since is None else fetch.since - 1
            heartbeat = commands.HeartbeatBroker(id=fetch.broker, epoch=fetch.epoch, at=seen)
            options = Options(timeout_ms=request.options.timeout_ms, forward=request.options.forward)
            result = await self.submit(Request(heartbeat, request.origin, options))
            if not isinstance(result, Answer):
                return result
        await self.node.leadership.confirm(request.options)
        if fetch.since is not None and fetch.since < self.oldest_in_memory:
            found = await log_queries.fetch(self.node.history, fetch, self.driver.loader.end_offset)
            if found.rows or fetch.wait_ms == 0:
                return found
            fetch = msgspec.structs.replace(fetch, since=found.pairs["next"])
        with trio.move_on_after(fetch.wait_ms / 1000):
            while True:
                found = answer(self.driver.loader.image, fetch)
                if found.rows or fetch.wait_ms == 0:
                    return found
                await self._hub.wait_applied()
        return answer(self.driver.loader.image, fetch)

    def submit_forwarded(
        self,
        requests: Sequence[Request],
        timeout_ms: int,
        on_decided: Callable[[WriteGroup], None],
        on_answer: Callable[[Sequence[Result]], None],
    ) -> None:
        """Take what another node forwarded to this one as the leader: writes, or one command about the quorum.

        The other node has checked the permissions too, unless it is of an earlier release, which does not say who asks.
        """
        deadline = Instant(trio.current_time() + timeout_ms / 1000)
        if all(kind_of(request) == "write" for request in requests):
            self.driver.submit_writes(WriteGroup(requests, deadline, on_answer, on_decided, self.check))
        elif not self.node.leadership.is_ours:
            on_answer([NotLeaderError(self.driver.leader_id)] * len(requests))
        elif self.check is not None and (refusal := self.check(requests[0])) is not None:
            on_answer([refusal] * len(requests))
        elif len(requests) > 1:
            on_answer([RefusedError("INVALID_REQUEST", "only writes are forwarded together", kafka=42)] * len(requests))
        else:
            self.start_slow(requests, on_answer)

    @property
    def check(self) -> Callable[[Request], RefusedError | None] | None:
        """Tells why a request must not be carried out, by the ACLs that this node has now. None: all may be."""
        return None if self.access is None else self._refusal

    def _refusal(self, request: Request) -> RefusedError | None:
        assert self.access is not None
        return self.access.refusal(self.driver.loader.image, request)


@attrs.define(eq=False)
class _AwaitedSubmission:
    """A submission whose results a task awaits."""

    requests: Sequence[Request]
    done: trio.Event = attrs.Factory(trio.Event)
    results: Sequence[Result] | None = None

    def answer(self, results: Sequence[Result]) -> None:
        self.results = results
        self.done.set()


def _deliver(submission: Submission, results: Sequence[Result]) -> None:
    """Answer a submission; if the adapter fails over the results, with a refusal for each request."""
    try:
        submission.answer(results)
    except Exception as exc:
        refusal = failed_to_answer(exc, submission)
        try:
            submission.answer([refusal] * len(results))
        except Exception as again:
            failed_to_answer(again, submission)


@attrs.define(eq=False)
class _TurnReads:
    """Submissions that came in one turn, have only reads, and wait for the same confirmation.

    There are no more of them than clients, as each has one submission at a time.
    """

    service: NodeService
    options: Options
    submissions: list[Submission]
    group: ReadGroup = attrs.field(init=False)

    @property
    def is_open(self) -> bool:
        """Whether further reads may still join: the confirmation was not asked for yet."""
        group = self.group
        return group.state is GroupState.QUEUED and group.ticket > self.service.driver.core.read_tickets.asked

    def serve(self, group: ReadGroup) -> None:
        """Answer all from the image as it is now."""
        group.state = GroupState.ANSWERED
        service = self.service
        image = service.driver.loader.image
        for submission in self._take_submissions():
            service.deliver(submission, service.answers(image, submission.requests))

    def _take_submissions(self) -> list[Submission]:
        """All of them. None is kept in memory once it is answered."""
        submissions, self.submissions = self.submissions, []
        return submissions

    def refuse(self, results: Sequence[Result]) -> None:
        """The reads could not be confirmed: all results are the same refusal."""
        for submission in self._take_submissions():
            self.service.deliver(submission, [results[0]] * len(submission.requests))


@attrs.define(eq=False)
class SubmissionProgress:
    """Takes the groups of one submission through the node, one after the other."""

    service: NodeService
    submission: Submission
    results: list[Result] = attrs.Factory(list)
    _can_start: bool = True
    """Whether the last group that was started is answered."""
    _is_starting: bool = False
    _is_current: bool = False
    """Whether this node has all ACLs that were acknowledged before the next request was refused for the first time."""
    _kind: GroupKind = "admin"
    _end: int = 0
    """The kind of the group that the next request belongs to, if it comes before this place."""

    def go_on(self) -> None:
        """Start groups as long as each is answered at once. This is a loop because a thousand nested calls are too
        many."""
        if self._is_starting:
            return
        self._is_starting = True
        while self._can_start:
            if len(self.results) == len(self.submission.requests):
                _deliver(self.submission, self.results)
                return
            self._can_start = False
            self._start_group()
        self._is_starting = False

    def take(self, results: Sequence[Result]) -> None:
        """A group is answered."""
        start = len(self.results)
        self.results.extend(self.service.shown(self.submission.requests[start : start + len(results)], results))
        self._can_start = True
        self.go_on()

    def _start_group(self) -> None:
        service, driver = self.service, self.service.driver
        oldest = service.oldest_in_memory
        requests = self.submission.requests
        start = len(self.results)
        if start >= self._end:  # otherwise a part of the group was refused
            self._kind, self._end = next_group(requests, start, oldest)
        kind, end = self._kind, self._end
        if end - start < len(requests):
            requests = requests[start:end]
        first = requests[0]
        options = first.options
        deadline = Instant(driver.environment.now() + options.timeout_ms / 1000)
        if service.access is not None and not (kind == "write" and service.checks_when_deciding(first)):
            image, refusal, count = driver.loader.image, None, 0
            for request in requests:
                refusal = service.access.refusal(image, request)
                if refusal is not None:
                    break
                count += 1
            if count == 0:
                assert refusal is not None
                self._refuse(first, refusal, deadline)
                return
            requests = requests[:count]
            self._is_current = False
        if kind == "write":
            driver.submit_writes(WriteGroup(requests, deadline, self.take, check=service.check))
        elif kind == "query" and not is_slow(first, oldest):
            service.node.leadership.submit_reads(ReadGroup(requests, deadline, service.serve, self.take), options)
        elif (result := admin.answer_at_once(service.node, first, service.topics_seen_by(first.origin))) is not None:
            self.take([result])
        else:
            service.start_slow(requests, self.take)

    def _refuse(self, request: Request, refusal: RefusedError, deadline: Instant) -> None:
        """Refuse a request by the ACLs that this node has, once it is sure to have all that were acknowledged."""
        if self._is_current or not request.origin.principal or request.options.read == "local":
            self._is_current = False
            self.take([refusal])
            return

        def look_again(results: Sequence[Result]) -> None:
            if results:
                self.take([refusal])  # there is no leader to ask
                return
            self._is_current = self._can_start = True
            self.go_on()

        group = ReadGroup((request,), deadline, lambda group: group.finish(()), look_again)
        self.service.node.leadership.submit_reads(group, Options())
