"""QUORUM ENSURE: makes a node a voter with its current disk, or removes it. The command is idempotent, for scripts.

The node that was asked adds, replaces or removes the voter, whichever is needed. If the leader refuses because there is
nothing to do, that counts as success.
"""

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.metadata import errors
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import AddVoter, RemoveVoter
from yakt.metadata.queries import EnsureVoter
from yakt.metadata.request import DEFAULT_OPTIONS, ENSURE_EXTRA_MS, Options, Request
from yakt.node.local_node import LocalNode
from yakt.node.quorum.voter_addition import ANSWER_S, PAUSE_S, add_voter
from yakt.node.quorum.voter_replacement import may_pass, replace_voter

_REQUESTS_OF_REPLACEMENT = 7
"""The refused addition, three looks at the leader's replicas, a dry run, and the two changes."""


async def ensure_voter(node: LocalNode, request: Request, wanted: EnsureVoter) -> Result:
    """Retry until the wanted state is reached, the leader refuses permanently, or the timeout expires."""
    deadline = trio.current_time() + _timeout_s(node, request.options)
    # With a request id, a step would be answered as the first time, whatever has happened to the voter since.
    request = msgspec.structs.replace(request, origin=msgspec.structs.replace(request.origin, request=""))
    may_have_changed = False
    while True:
        result = await _change(node, request, wanted, deadline)
        if isinstance(result, Answer):
            return Answer({**result.pairs, "changed": True}, result.rows)

        # From now on, no refusal may say `applied=no`. So this command must end before the node's own timeout does.
        if result.maybe and not may_have_changed:
            may_have_changed = True
            deadline -= ANSWER_S

        if result.code == ("DUPLICATE_VOTER" if wanted.votes else "VOTER_NOT_FOUND"):
            try:
                await node.confirm(_until(deadline, Options()))
            except RefusedError as refusal:
                result = refusal
                break
            voters = list(node.driver.core.voter_ids)
            return Answer({"offset": node.driver.loader.end_offset, "voters": voters, "changed": may_have_changed})

        may_come = result.code == "VOTER_NOT_READY" and not request.options.check
        may_succeed = may_come or may_pass(result, request.options)
        has_time = trio.current_time() + PAUSE_S + 2 * ANSWER_S + node.majority_delay_s < deadline
        if not may_succeed or not has_time:
            break
        await trio.sleep(PAUSE_S)

    if may_have_changed and not result.maybe:
        return errors.after_change(result, f"voter {wanted.id} may have been removed or added", "QUORUM SHOW")
    return result


def _timeout_s(node: LocalNode, options: Options) -> float:
    """The default timeout allows for a replacement on long links. On short ones, that would only delay refusals."""
    timeout_s = options.timeout_ms / 1000
    if options.timeout_ms != DEFAULT_OPTIONS.timeout_ms + ENSURE_EXTRA_MS:
        return timeout_s
    return min(timeout_s, DEFAULT_OPTIONS.timeout_ms / 1000 + _REQUESTS_OF_REPLACEMENT * node.link_delay_s)


async def _change(node: LocalNode, request: Request, wanted: EnsureVoter, deadline: float) -> Result:
    def step(command: AddVoter | RemoveVoter | EnsureVoter) -> Request:
        return Request(command, request.origin, _until(deadline, request.options))

    if not wanted.votes:
        return await node.leadership.write(step(RemoveVoter(wanted.id)))
    result = await add_voter(node, step(AddVoter(wanted.id, address=wanted.address)))
    if isinstance(result, Answer) or result.code != "DUPLICATE_VOTER":
        return result
    return await replace_voter(node, step(wanted), wanted.id)


def _until(deadline: float, options: Options) -> Options:
    return msgspec.structs.replace(options, timeout_ms=max(1, int((deadline - trio.current_time()) * 1000)))
