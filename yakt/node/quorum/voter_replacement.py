"""QUORUM REPLACE: a voter whose disk was lost or replaced votes again.

A replacement consists of two changes, because voter sets that differ in two disks may have majorities without a common
member: first the old disk is removed, and when that is committed, the new one is added. The node that was asked carries
out both. Each step starts from the leader's current view, so the command can be repeated, at any node, whatever
interrupted it.

Before the removal, the leader is asked whether it would refuse the addition. If the addition fails nevertheless, the
refusal says `applied=maybe`.
"""

import math
from collections.abc import Mapping

import attrs
import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, format_uuid, parse_uuid
from yakt.metadata import errors
from yakt.metadata.answers import Answer, Result, Value
from yakt.metadata.commands import AddVoter, RemoveVoter
from yakt.metadata.request import Options, Request
from yakt.node.errors import timed_out
from yakt.node.local_node import LocalNode
from yakt.node.quorum.commands import leader_rows, wait_for_leader_s
from yakt.node.quorum.health import observers_without_namesakes
from yakt.node.quorum.voter_addition import add_voter

PAUSE_S = 0.05
"""How long to wait before a step is tried again."""
MEET_MS = 2000
"""Milliseconds that the node gets to connect to the leader and fetch, because it may have just been started."""
CAUGHT_UP_S = 0.2
"""A new disk has caught up if it is at most this far behind the leader, apart from the delay of a long link."""
ANSWER_S = 0.2
"""Seconds before the request's timeout at which we give up and report that the replacement is incomplete."""


class _CatchUp:
    """Judges from successive rows of the leader whether a disk has caught up.

    While records are written more often than once in a round trip, the lag is never 0. So it also suffices that the
    disk has reached the offset at which the leader's log ended a moment ago.
    """

    def __init__(self) -> None:
        self._log_end = 0
        self._valid_until = -math.inf

    def is_done(self, replica: Mapping[str, Value], within_s: float) -> bool:
        end = replica["end"]
        lag = replica["lag"]
        if not isinstance(end, int) or not isinstance(lag, int):
            return False

        if trio.current_time() > self._valid_until:
            self._log_end = end + lag
            self._valid_until = trio.current_time() + within_s
        return end >= self._log_end


@attrs.define
class _Progress:
    """What one command remembers from step to step."""

    catch_up: _CatchUp = attrs.Factory(_CatchUp)
    change: str = ""
    """A clause that says how this command has changed the voters, or may have. Empty while it has changed nothing."""


async def replace_voter(node: LocalNode, request: Request, voter: int) -> Result:
    """Continue from the leader's current state, until the node votes with its new disk."""
    began = trio.current_time()
    progress = _Progress()
    timeout_s = request.options.timeout_ms / 1000
    # Even a short timeout must end here first: without a leader, the node's own answer would say `applied=no`.
    with trio.move_on_after(max(timeout_s - ANSWER_S, min(ANSWER_S, 0.9 * timeout_s))):
        while True:
            result = await _step(node, request, voter, progress, since_ms=(trio.current_time() - began) * 1000)
            if isinstance(result, Answer):
                return result
            if result is not None and not may_pass(result, request.options):
                return errors.after_change(result, progress.change, "QUORUM SHOW") if progress.change else result
            if result is not None and result.maybe and not progress.change:
                progress.change = f"voter {voter} may have been removed or added"
            await trio.sleep(PAUSE_S)
    return timed_out(maybe=True, message=f"voter {voter} is not replaced yet; repeat the command to continue")


def may_pass(refusal: RefusedError, options: Options) -> bool:
    """Whether a refusal is temporary or its outcome unknown, so that the step should be tried again."""
    if refusal.code == "NOT_LEADER":
        return options.forward  # With `forward=false`, the client must ask the leader itself.
    return refusal.maybe or refusal.code in ("CHANGE_IN_PROGRESS", "NO_LEADER")


async def _step(node: LocalNode, request: Request, voter: int, progress: _Progress, since_ms: float) -> Result | None:
    """Make the next of the two changes.

    Returns None if the caller should call again, because the first change is done or nothing can be done yet.
    `since_ms` is the time since the command arrived.
    """
    seen = await leader_rows(node, trio.current_time() + wait_for_leader_s(node))
    if seen is None:
        return None
    voter_rows = [row.pairs for row in seen if row.kind == "voter"]
    old = next((row for row in voter_rows if row["id"] == voter), None)
    new = _newest([row for row in observers_without_namesakes(seen) if row["id"] == voter])
    voters = [int(str(row["id"])) for row in voter_rows]
    if new is not None and old is not None and _silence_ms(old) <= _silence_ms(new):
        new = None  # The node was started with the new disk once, and runs with the old one again.
    if new is None:
        if old is not None and old["directory"] is not None and _silence_ms(old) < since_ms:
            # A retry gets its earlier answer, by its request id. A new request is told that the node is already a
            # voter.
            added = AddVoter(voter, parse_uuid(str(old["directory"])))
            return await node.leadership.write(msgspec.structs.replace(request, command=added))
        if since_ms < MEET_MS + 1000 * node.link_delay_s:
            return None
        if old is None:
            return errors.voter_not_found(
                f"node {voter} is not a voter, and has not connected to the leader", voter, voters
            )
        return errors.unready_voter(
            f"the leader has not seen node {voter} with a new data directory: if its disk is lost, start the node "
            "with an empty data directory, and repeat this command",
            voter,
            hint="QUORUM SHOW",
        )
    added = AddVoter(voter, parse_uuid(str(new["directory"])))
    if old is None:
        # The first step has changed the voters, so `if-offset=` no longer holds. The quorum now lacks a voter, so one
        # late answer of the new disk must not end the command: `add_voter` tries until the time is up.
        left_ms = max(1, int(request.options.timeout_ms - since_ms - 1000 * ANSWER_S))
        options = msgspec.structs.replace(request.options, if_offset=None, timeout_ms=left_ms)
        return await add_voter(node, Request(added, request.origin, options))
    if not progress.catch_up.is_done(new, CAUGHT_UP_S + node.link_delay_s) and not request.options.check:
        return None  # Wait until the new disk has caught up: once the old one is removed, the quorum needs it soon.
    if (refusal := await _refusal_of_addition(node, request, added)) is not None:
        return refusal

    directory = old["directory"] or format_uuid(ZERO_UUID)
    removed = RemoveVoter(voter, parse_uuid(str(directory)))
    # The request id belongs to the second change, which completes the command.
    origin = msgspec.structs.replace(request.origin, request="")
    result = await node.leadership.write(msgspec.structs.replace(request, command=removed, origin=origin))
    if isinstance(result, RefusedError) or request.options.check:
        return result
    progress.change = f"voter {voter} was removed"
    return None


async def _refusal_of_addition(node: LocalNode, request: Request, added: AddVoter) -> RefusedError | None:
    """Why the leader would not add the new disk once the old one is removed, as far as a dry run shows that."""
    origin = msgspec.structs.replace(request.origin, request="")
    options = msgspec.structs.replace(request.options, check=True, if_offset=None)
    result = await node.leadership.write(Request(added, origin, options))
    if isinstance(result, Answer):
        return None  # Another command has removed the old disk meanwhile.

    return None if result.code == "DUPLICATE_VOTER" else result  # The old disk is the expected obstacle.


def _silence_ms(replica: Mapping[str, Value]) -> float:
    """Return the time since a replica's last fetch, rounded up; infinity if it has not fetched from this leader."""
    silent_ms = replica["last_fetch_ms"]
    return silent_ms + 1 if isinstance(silent_ms, int) else math.inf


def _newest(observers: list[Mapping[str, Value]]) -> Mapping[str, Value] | None:
    """The disk that has fetched last."""
    return min(observers, key=_silence_ms, default=None)
