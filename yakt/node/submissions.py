"""Routes submissions through a node: authorizes the requests, groups them, and filters the results by ACLs.

A submission that is one group of writes goes straight to the driver. A submission that is one group of plain reads
joins the other reads of its turn. Any other submission is processed group by group (`_Progress`). On each path,
`Submissions.admit` authorizes a request at the moment when it is carried out, because a login or a permission may have
been revoked while the request waited.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeAlias

import attrs
import msgspec

from yakt import budget
from yakt.errors import NotLeaderError, RefusedError
from yakt.ids import Instant
from yakt.image.access import UNRESTRICTED, AccessRules, Viewer
from yakt.image.image import MetadataImage
from yakt.metadata.answers import Result
from yakt.metadata.properties import Way
from yakt.metadata.queries import FetchChanges, ShowHealth
from yakt.metadata.request import Confirmation, Options, Origin, Request
from yakt.node import admin
from yakt.node.errors import failed_to_answer
from yakt.node.interface import Submission
from yakt.node.log_view import LogView
from yakt.node.replica.request_groups import (
    QUERIES,
    SLOW_WRITES,
    WRITES,
    ReadGroup,
    RequestGroupState,
    WriteGroup,
    needs_task,
    next_group,
)
from yakt.queries.answer import answer
from yakt.queries.scans import MAY_SCAN, is_scan

Deliver: TypeAlias = Callable[[Sequence[Result]], None]
LIST_ROWS_MIN = 100
"""A query that may return at least this many rows counts as bulk work in the budget."""


class Submissions:
    """Without `access`, every request is authorized. `start_slow` answers requests in a task of their own."""

    def __init__(
        self, view: LogView, access: AccessRules | None, start_slow: Callable[[Sequence[Request], Deliver], None]
    ) -> None:
        self.view = view
        self.access = access
        self.start_slow = start_slow
        self._present = view.present
        self._turn_reads: tuple[_TurnReads, ReadGroup] | None = None
        """The most recent group of reads, which further submissions of the same turn may join."""

    def admit(self, request: Request) -> RefusedError | None:
        """Why a request must not be carried out now; None if it may be."""
        if self.access is None:
            return None
        active = self.view.active
        # A write must not follow the deletion of its own user into the log, even if that is not committed yet.
        decided = active.delta if active is not None and type(request.command) in WRITES else None
        return self.access.refusal(self._present.image, request, decided)

    def count_admitted(self, requests: Sequence[Request]) -> int:
        """How many of the first requests of a group may start."""
        first = requests[0]
        if type(first.command) in WRITES and self.view.active is not None and first.origin.principal:
            return len(requests)  # the leader asks `admit` when it decides them
        return next((place for place, one in enumerate(requests) if self.admit(one) is not None), len(requests))

    # --- from the clients of this node -----------------------------------------------------------------------------

    def submit(self, submission: Submission, has_given_up: Callable[[], bool] | None = None) -> None:
        """See `MetadataService.submit_nowait`, and `submit_all` for `has_given_up`."""
        requests = submission.requests
        # Most submissions are a single group, and need nothing that keeps several in order.
        is_one_group = len(requests) == 1 or next_group(requests, 0, self.oldest_in_memory)[1] == len(requests)
        if is_one_group and (self.access is None or self.count_admitted(requests) == len(requests)):
            kind = type(requests[0].command)
            if kind in WRITES and kind not in SLOW_WRITES:
                deliver = partial(self.deliver, submission)
                self.submit_writes(requests, requests[0].options.timeout_ms, deliver, None, has_given_up)
                return
            if kind in QUERIES and self._join_reads(submission):
                return
        _Progress(self, submission, requests[0].options.confirmation or Confirmation()).go_on()

    def submit_writes(
        self,
        requests: Sequence[Request],
        timeout_ms: int,
        deliver: Deliver,
        on_decided: Callable[[WriteGroup], None] | None = None,
        has_given_up: Callable[[], bool] | None = None,
    ) -> None:
        """Hand a group of writes to the view."""
        deadline = Instant(self.view.now() + timeout_ms / 1000)
        check = None if self.access is None else self.admit
        self.view.submit_writes(WriteGroup(requests, deadline, deliver, on_decided, check, has_given_up))

    def _join_reads(self, submission: Submission) -> bool:
        """Add the queries to this turn's shared group of reads. Returns False if they cannot join it, because they need
        no confirmation, or need a task of their own."""
        first = submission.requests[0]
        options = first.options
        if options.read != "fresh" or options.min_offset is not None or needs_task(first, self.oldest_in_memory):
            return False

        if (shared := options.confirmation) is not None:
            if shared.covers(self._present.end_offset):
                # This group is not confirmed again, so no other request may join it.
                deliver = partial(self.deliver, submission)
                group = ReadGroup(submission.requests, self.deadline_of(options), self.serve, deliver)
                self.view.submit_reads(group, options)
                return True
            # Each HTTP request has its own, which must not keep them apart. `_TurnReads.serve` marks them all as given.
            options = msgspec.structs.replace(options, confirmation=None)

        if self._turn_reads is not None:
            reads, group = self._turn_reads
            if reads.options == options and group.state is RequestGroupState.QUEUED and self.view.may_join(group):
                reads.submissions.append(submission)  # The confirmation was not asked for yet.
                return True
        reads = _TurnReads(self, options, [submission])
        group = ReadGroup(submission.requests, self.deadline_of(options), reads.serve, reads.refuse)
        self._turn_reads = reads, group
        self.view.submit_reads(group, options)
        return True

    # --- from other nodes ------------------------------------------------------------------------------------------

    def submit_forwarded(
        self, requests: Sequence[Request], timeout_ms: int, on_decided: Callable[[WriteGroup], None], on_answer: Deliver
    ) -> None:
        """Take what another node forwarded to this one as the leader: writes, or one command about the quorum. A
        follower answers only HEALTH."""
        if all(type(request.command) in WRITES for request in requests):
            self.submit_writes(requests, timeout_ms, on_answer, on_decided)
        elif self.view.active is None and type(requests[0].command) is not ShowHealth:
            on_answer([NotLeaderError(self.view.leader_id)] * len(requests))
        elif len(requests) > 1:
            on_answer([RefusedError("INVALID_REQUEST", "only writes are forwarded together", kafka=42)] * len(requests))
        elif type(requests[0].command) in QUERIES:
            on_answer([RefusedError("INVALID_REQUEST", "a query is not forwarded: each node answers it", kafka=42)])
        elif (refusal := self.admit(requests[0])) is not None:
            on_answer([refusal])
        else:
            self.start_slow(requests, on_answer)

    # --- answers ---------------------------------------------------------------------------------------------------

    def deliver(self, submission: Submission, results: Sequence[Result]) -> None:
        """Answer a submission with what its sender may see of these results."""
        requests = submission.requests
        if (shared := requests[0].options.confirmation) is not None:
            for request, result in zip(requests, results, strict=True):
                shared.note_result(request, result)
        _deliver(submission, self.shown(requests, results))

    def shown(self, requests: Sequence[Request], results: Sequence[Result]) -> Sequence[Result]:
        """The parts of these results that the senders of the requests may see, according to the current ACLs."""
        self.view.fit_hints(requests, results)
        if self.access is None:
            return results
        image, access = self._present.image, self.access
        return [_shown(access, image, request, result) for request, result in zip(requests, results, strict=True)]

    def serve(self, group: ReadGroup) -> None:
        """Answer a group of queries from the image as it is now."""
        if self.must_wait(group.requests):
            group.state = RequestGroupState.ANSWERED
            self.start_slow(group.requests, group.deliver)
        else:
            group.finish(self.answers(self._present.image, group.requests))

    def must_wait(self, requests: Sequence[Request]) -> bool:
        """Whether confirmed queries must wait because the first is a long list and the bulk time slice is used up.
        Hundreds of such lists can be confirmed at once, as after an election. A scan always waits.
        """
        if self.has_scan(self._present.image, requests):
            return True
        first = requests[0]
        is_list = first.expected_rows >= LIST_ROWS_MIN and type(first.command) is not FetchChanges
        return is_list and not budget.has_time(budget.BULK)

    def has_scan(self, image: MetadataImage, requests: Sequence[Request]) -> bool:
        """Whether any of these queries must be answered in pieces."""
        for request in requests:
            if type(request.command) in MAY_SCAN and is_scan(image, request.command, self.viewer(request.origin)):
                return True
        return False

    def answers(self, image: MetadataImage, requests: Sequence[Request]) -> list[Result]:
        """The answers to queries from this image, with a refusal for each that cannot be answered."""
        results: list[Result] = []
        origin: Origin | None = None
        viewer, min_isr = UNRESTRICTED, self.view.settings.assumed_min_isr
        for request in requests:
            if request.origin is not origin:
                origin = request.origin
                viewer = self.viewer(origin)
            try:
                results.append(answer(image, request.command, viewer, min_isr))  # type: ignore[arg-type]
            except RefusedError as refusal:
                results.append(refusal.with_traceback(None))  # the traceback would keep all requests in memory
            except Exception as exc:
                results.append(failed_to_answer(exc, request.command))
        return results

    def viewer(self, origin: Origin) -> Viewer:
        """What the sender of a request may see. The current ACLs apply, even to a query about the past."""
        return UNRESTRICTED if self.access is None else self.access.sender(lambda: self._present.image, origin)

    def deadline_of(self, options: Options) -> Instant:
        """The deadline of a group that starts now."""
        return Instant(self.view.now() + options.timeout_ms / 1000)

    @property
    def oldest_in_memory(self) -> int:
        """Changes from this offset on are in the image; older ones must be read from the log."""
        return self._present.image.recent_changes.start_offset


def _shown(access: AccessRules, image: MetadataImage, request: Request, result: Result) -> Result:
    """Filter one result. It may come from another node, and this runs in a turn, where an exception ends the node."""
    try:
        return access.shown(image, request, result)
    except Exception as exc:
        return failed_to_answer(exc, request.command)


def _deliver(submission: Submission, results: Sequence[Result]) -> None:
    """Answer a submission. If the adapter raises an exception on the results, answer each request with an error."""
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

    The list is bounded by the number of clients, as each has one submission at a time. This object has no reference to
    its `ReadGroup`, because that would form a cycle, and a busy node seldom runs the garbage collector.
    """

    owner: Submissions
    options: Options
    submissions: list[Submission]

    def serve(self, group: ReadGroup) -> None:
        """Answer all submissions from the current image."""
        group.state = RequestGroupState.ANSWERED
        owner = self.owner
        image = owner.view.present.image
        for submission in self._take_submissions():
            if (shared := submission.requests[0].options.confirmation) is not None:
                shared.is_given = True
            if owner.must_wait(submission.requests):
                owner.start_slow(submission.requests, partial(owner.deliver, submission))
            else:
                owner.deliver(submission, owner.answers(image, submission.requests))

    def _take_submissions(self) -> list[Submission]:
        """Remove and return all submissions, so that they do not stay in memory after they are answered."""
        submissions, self.submissions = self.submissions, []
        return submissions

    def refuse(self, results: Sequence[Result]) -> None:
        """The reads could not be confirmed: all results are the same refusal."""
        for submission in self._take_submissions():
            self.owner.deliver(submission, [results[0]] * len(submission.requests))


@attrs.define(eq=False)
class _Progress:
    """Takes the groups of one submission through the node, one after the other."""

    owner: Submissions
    submission: Submission
    confirmation: Confirmation
    results: list[Result] = attrs.Factory(list)
    _can_start: bool = True
    """Whether the last group that was started is answered."""
    _is_starting: bool = False
    _has_current_acls: bool = False
    """Whether this node has all ACLs that were acknowledged before the next request was refused for the first time."""
    _kind: Way = "admin"
    _end: int = 0
    """The kind and the exclusive end index of the current group. A new group starts when `results` reaches that end."""

    def go_on(self) -> None:
        """Start one group after another for as long as each is answered at once. This is a loop because a thousand
        nested calls would exceed Python's recursion limit."""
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
        requests = self.submission.requests[start : start + len(results)]
        if self._kind != "query":
            for request, result in zip(requests, results, strict=True):
                self.confirmation.note_result(request, result)
        self.results.extend(self.owner.shown(requests, results))
        self._can_start = True
        self.go_on()

    def _start_group(self) -> None:
        owner, requests = self.owner, self.submission.requests
        oldest = owner.oldest_in_memory
        start = len(self.results)
        if start >= self._end:  # otherwise a part of the group was refused
            self._kind, self._end = next_group(requests, start, oldest)
        requests = requests[start : self._end]
        first = requests[0]

        # Start only the requests before the first one that is not authorized. The next call deals with that one.
        if owner.access is not None:
            requests = requests[: owner.count_admitted(requests)]
            if not requests:
                self._refuse(first)
                return
            self._has_current_acls = False  # A later refusal needs its own second look: ACLs may change until then.

        # Each of these ways ends with a call of `take`, at once or later.
        if type(first.command) in SLOW_WRITES:
            owner.start_slow(requests, self.take)
        elif self._kind == "write":
            owner.submit_writes(requests, first.options.timeout_ms, self.take)
        elif self._kind == "query" and not needs_task(first, oldest):
            group = ReadGroup(requests, owner.deadline_of(first.options), owner.serve, self.take)
            owner.view.submit_reads(group, first.sharing(self.confirmation).options)
        elif (result := admin.answer_at_once(owner.view, first, owner.viewer(first.origin))) is not None:
            self.take([result])
        else:
            owner.start_slow([request.sharing(self.confirmation) for request in requests], self.take)

    def _refuse(self, request: Request) -> None:
        """Refuse a request that is not authorized. For an authenticated client, first wait until this node has applied
        all acknowledged ACLs, and check the request again."""
        refusal = self.owner.admit(request)
        assert refusal is not None

        # The refusal is final on the second look. No ACL can admit a client that has not logged in, and a client that
        # asks for a local read does not want to wait for the leader.
        if self._has_current_acls or not request.origin.principal or request.options.read == "local":
            self._has_current_acls = False
            self.take([refusal])
            return

        def look_again(errors: Sequence[Result]) -> None:
            if errors:
                self.take([refusal])  # No leader has confirmed the read in time, or this node is overloaded.
                return
            self._has_current_acls = self._can_start = True
            self.go_on()

        # A read that returns nothing: once it is confirmed, this node has applied all that was acknowledged before.
        deadline = self.owner.deadline_of(request.options)
        group = ReadGroup((request,), deadline, serve=lambda group: group.finish(()), deliver=look_again)
        self.owner.view.submit_reads(group, Options(confirmation=self.confirmation))
