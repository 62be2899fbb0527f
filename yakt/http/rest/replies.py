"""What a handler answers with, and how the answers of commands become records in envelopes."""

from collections.abc import Mapping, Sequence
from urllib.parse import urlencode

import attrs
import msgspec

from yakt import budget
from yakt.http.api_request import ApiRequest
from yakt.http.rest.lookup import uuids_in
from yakt.http.rest.records import Envelope, envelopes, integer_of, with_top_level_ids
from yakt.metadata.answers import Answer, Row
from yakt.metadata.queries import FindTimes

PIECE_ROWS = 200


@attrs.frozen
class RouteReply:
    """`body` is sent as JSON."""

    body: object
    status: int = 200
    headers: Mapping[str, str] = attrs.Factory(dict)


def with_warnings(reply: RouteReply, warnings: Sequence[str]) -> RouteReply:
    """The reply with the warnings of its commands as `warning`. Every write is answered with a JSON object."""
    if not warnings:
        return reply
    assert isinstance(reply.body, Mapping)
    return attrs.evolve(reply, body={**reply.body, "warning": " ".join(warnings)})


async def list_reply(request: ApiRequest, answer: Answer, path: str) -> RouteReply:
    """An array of envelopes. If there are more, a Link header leads to the next page."""
    return RouteReply(await read_envelopes(request, answer.rows), headers=page_headers(request, answer, path))


def page_headers(request: ApiRequest, answer: Answer, path: str) -> dict[str, str]:
    """The headers of a page of the list at `path`: its offset, and the way to the next page if there is one."""
    headers = {"YAKt-Offset": str(answer.pairs.get("offset", ""))}
    following = answer.pairs.get("next")
    if following is not None:
        headers["YAKt-Next"] = str(following)
        query = urlencode({**request.route_parameters, **request.parameters, "after": str(following)})
        headers["Link"] = f'<{path}?{query}>; rel="next"'
    return headers


async def record_reply(request: ApiRequest, answer: Answer, status: int = 200) -> RouteReply:
    """The envelope of an answer that has one row."""
    (found,) = await read_envelopes(request, answer.rows)
    return envelope_reply(found, answer, status)


def envelope_reply(found: Envelope, answer: Answer, status: int = 200) -> RouteReply:
    """One envelope, with the record's ids also at the top level."""
    return RouteReply(with_top_level_ids(found), status, {"YAKt-Offset": str(answer.pairs.get("offset", ""))})


async def dry_run_reply(answer: Answer) -> RouteReply | None:
    """For a request with `check=true`, the records that it would write; None for any other.

    There can be one for each replica of a broker, so they are encoded in pieces.
    """
    if answer.pairs.get("check") is not True:
        return None
    pieces = []
    for start in range(0, len(answer.rows), PIECE_ROWS):
        if start:
            await budget.wait(budget.BULK, is_begun=True)
        array = msgspec.json.encode([row.pairs for row in answer.rows[start : start + PIECE_ROWS]])
        pieces.append(array[1:-1])
    return RouteReply({**answer.pairs, "records": msgspec.Raw(b"[%b]" % b",".join(pieces))})


async def read_envelopes(request: ApiRequest, rows: Sequence[Row]) -> list[Envelope]:
    """The rows as this API shows them. They must have their `offset`."""
    times = await read_times(request, rows)
    return envelopes(rows, times, await uuids_in(request, rows))


async def read_times(request: ApiRequest, rows: Sequence[Row]) -> Sequence[int]:
    """When each of these rows changed last, in ms since 1970."""
    if not rows:
        return ()
    offsets = tuple(integer_of(row.pairs, "offset") for row in rows)
    found = (await request.run_for_node(FindTimes(offsets))).pairs["times"]
    assert isinstance(found, list)
    return found
