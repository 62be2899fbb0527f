"""Commands that a node forwards to the leader for its clients. Both ends are here: commands become lines for the frame
between the nodes, and results become replies.

This runs inside the driver's turn, where an exception ends the node. So a command that cannot be encoded, or does not
fit into a frame, is refused individually.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from functools import partial
from typing import cast

from yakt import budget
from yakt.errors import RefusedError
from yakt.ids import Epoch, Instant, NodeId, Offset
from yakt.line import grammar
from yakt.line.arguments import INT32_MAX
from yakt.line.formatting import format_request
from yakt.line.refusal_log import log_if_refused
from yakt.line.replies import ReplyLine, format_end, format_row, parse_reply_line, result_of
from yakt.logger import logger
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import AddVoter
from yakt.metadata.request import Origin, Request
from yakt.node.errors import failed_to_answer
from yakt.node.quorum.voter_addition import invite
from yakt.node.replica.environment import CannotForwardError
from yakt.node.replica.request_groups import WriteGroup
from yakt.node.service import NodeService
from yakt.peer.codec import FORWARD_LINES_MAX, FORWARD_SIZE_MAX, RESPONSE_SIZE_MAX
from yakt.peer.messages import ForwardRequest, ForwardResponse, ForwardResult

REPLIES_SIZE_MAX = RESPONSE_SIZE_MAX // 2
"""Bytes of data lines in one response. The rest of the frame is left for the last line of each reply."""
PIECE_ROWS = 200
"""Data lines that are formatted or parsed before other work gets its turn. A dry run can have one for each replica."""
PIECE_SIZE = 1 << 17
"""A response with more bytes is parsed in pieces. Those of ordinary writes are far smaller."""


def request_of(group: WriteGroup, leader: NodeId, now: Instant) -> ForwardRequest:
    """The frame for a group. Raises CannotForwardError if one frame cannot carry all of it."""
    origin = group.requests[0].origin
    lines: list[bytes] = []

    # If some commands fit, the error says how many, and the caller sends those first. Otherwise it has the refusal for
    # the first command.
    try:
        size = len(f"{origin.client}{origin.address}{origin.principal}".encode())
        for request in group.requests[:FORWARD_LINES_MAX]:
            line = format_request(request)
            size += len(line) + 4
            if size > FORWARD_SIZE_MAX:
                break
            lines.append(line)
    except Exception as exc:
        raise CannotForwardError(len(lines) or failed_to_answer(exc, group.requests[0].command)) from None
    if len(lines) < len(group.requests):
        raise CannotForwardError(len(lines) or _too_large(size, leader))

    return ForwardRequest(
        client=origin.client,
        address=origin.address,
        timeout_ms=max(1, min(int((group.deadline - now) * 1000), INT32_MAX)),
        lines=tuple(lines),
        principal=origin.principal,
        login=origin.login,
    )


def _too_large(size: int, leader: NodeId) -> RefusedError:
    return RefusedError(
        "TOO_LARGE",
        f"a node forwards at most {FORWARD_SIZE_MAX} bytes to the leader, and this command has {size}",
        hint=f"split it, or send it directly to node {leader}, the active controller",
        details={"leader": leader},
    )


def take_request(service: NodeService, request: ForwardRequest, reply: Callable[[ForwardResponse], None]) -> None:
    """Handle commands that another node has forwarded. Writes are answered as soon as they are decided; the node that
    forwarded them waits for the commit.
    """
    parsed = [
        grammar.parse_forwarded(
            line, client=request.client, address=request.address, principal=request.principal, login=request.login
        )
        for line in request.lines
    ]
    requests = [line for line in parsed if isinstance(line, Request)]

    def respond(results: Sequence[Result], ends: Sequence[int] = (), epoch: Epoch | None = None) -> None:
        # A new voter may be "not ready" only because this leader does not let it connect yet: `invite` allows that.
        # An AddVoter is always alone in its group (`next_group`).
        if requests and isinstance(requests[0].command, AddVoter):
            results = [invite(service.node, *answered) for answered in zip(requests, results, strict=True)]

        # The response has an entry for each line, in order. A line that could not be parsed is its own refusal. An
        # end of 0 says that no record was written.
        decided = zip(results, ends or [0] * len(results), strict=True)
        outcomes = [next(decided) if isinstance(line, Request) else (line, 0) for line in parsed]
        if logger.is_debugging:
            origin = Origin(address=request.address, principal=request.principal)
            for line, (result, _) in zip(parsed, outcomes, strict=True):
                log_if_refused("peer", origin, line, result)
        if sum(len(result.rows) for result in results if isinstance(result, Answer)) > PIECE_ROWS:
            service.start_task(partial(_reply_in_pieces, _response(outcomes, epoch), reply))
        else:
            *_, response = _response(outcomes, epoch)
            assert response is not None
            reply(response)

    def on_decided(group: WriteGroup) -> None:
        respond(group.results, group.ends, group.epoch)

    if requests:
        service.submissions.submit_forwarded(requests, request.timeout_ms, on_decided, respond)
    else:
        respond(())


def take_response(service: NodeService, leader: NodeId, response: ForwardResponse, correlation: int) -> None:
    """Pass the leader's results to the service. Raises RemoteProtocolError if a short result is not a reply."""
    if sum(len(result.text) for result in response.results) > PIECE_SIZE:
        service.start_task(partial(_take_in_pieces, service, leader, response, correlation))
        return
    results = [grammar.parse_result(result.text) for result in response.results]
    _take_results(service, leader, response, correlation, results)


async def _take_in_pieces(service: NodeService, leader: NodeId, response: ForwardResponse, correlation: int) -> None:
    """A follower that parsed a large dry run at once would stop fetching, and could cost the leader its majority."""
    results = []
    for forwarded in response.results:
        texts = forwarded.text.removesuffix(b"\n").split(b"\n")
        lines: list[ReplyLine] = []
        for start in range(0, len(texts), PIECE_ROWS):
            await budget.wait(budget.BULK, is_begun=True)
            lines += map(parse_reply_line, texts[start : start + PIECE_ROWS])
        results.append(result_of(lines))
    _take_results(service, leader, response, correlation, results)
    service.end_turn()


def _take_results(
    service: NodeService, leader: NodeId, response: ForwardResponse, correlation: int, parsed: Sequence[Result]
) -> None:
    results = [_explain(service, leader, result) for result in parsed]
    if service.node.leadership.answered(correlation, results):
        return
    ends = [0 if result.offset is None else result.offset + 1 for result in response.results]
    epochs = [result.epoch for result in response.results if result.epoch is not None]
    service.driver.forward_answered(correlation, results, ends, epochs[0] if epochs else Epoch(-1))


def _explain(service: NodeService, leader: NodeId, result: Result) -> Result:
    """Explain an unknown-command error from the leader. This node knew the command, so the leader runs an earlier
    release.
    """
    if not isinstance(result, RefusedError) or result.code != "UNKNOWN_COMMAND":
        return result
    return RefusedError(
        result.code,
        f"node {leader} is the active controller, and its release does not have this command: upgrade it, or transfer "
        "leadership to another node",
        hint=f"QUORUM TRANSFER to={service.driver.core.me.id}",
        details=result.details,
    )


async def _reply_in_pieces(pieces: Iterator[ForwardResponse | None], reply: Callable[[ForwardResponse], None]) -> None:
    for response in pieces:
        if response is None:
            await budget.wait(budget.BULK, is_begun=True)
        else:
            reply(response)


def _response(decided: Sequence[tuple[Result, int]], epoch: Epoch | None) -> Iterator[ForwardResponse | None]:
    """Yield None before each piece of rows, and then the frame for the results, each with the end of its records."""
    results, room = [], REPLIES_SIZE_MAX
    for result, end in decided:
        try:
            has_rows = isinstance(result, Answer) and result.rows
            text = (yield from _format_rows(cast(Answer, result), room)) if has_rows else grammar.format_result(result)
        except Exception as exc:
            text = grammar.format_result(failed_to_answer(exc, result))
        room -= len(text)
        results.append(ForwardResult(text, Offset(end - 1), epoch) if end else ForwardResult(text))
    yield ForwardResponse(tuple(results))


def _format_rows(answer: Answer, room: int) -> Generator[None, None, bytes]:
    """The reply, without its data lines if it would have more than `room` bytes. `cut=` then says so."""
    last_line = format_end(answer).encode()
    room -= len(last_line)
    pieces = []
    for start in range(0, len(answer.rows), PIECE_ROWS):
        yield None
        pieces.append("".join(map(format_row, answer.rows[start : start + PIECE_ROWS])).encode())
        room -= len(pieces[-1])
        if room < 0:
            return grammar.format_result(Answer({**answer.pairs, "cut": ["rows"]}))
    return b"".join([*pieces, last_line])
