"""MetadataFetch: what changed since an offset or a time, or the whole state if that is too long ago."""

import re
from collections import defaultdict

from yakt import budget
from yakt.http.api_request import ApiRequest
from yakt.http.problems import bad_value
from yakt.http.rest.fields import Fields, read_number
from yakt.http.rest.lookup import find_broker, uuids_in
from yakt.http.rest.records import RECORD_OF, Envelope, envelope, fields_of, integer_of, key_of
from yakt.http.rest.replies import RouteReply, read_times
from yakt.http.timestamps import parse_timestamp
from yakt.metadata.answers import Answer
from yakt.metadata.commands import HeartbeatBroker
from yakt.metadata.queries import FetchChanges, FindChange, FindOffset, FindTimes, ShowQuorum

AGE_MAX_MS = 600_000
"""A client that is further behind gets the whole state instead of the changes."""
CHANGES_MAX = 10_000
"""The changes in one answer. The next request goes on from its `offset`."""

_SECONDS_SINCE_2001 = 1_000_000_000
_DECIMAL = re.compile(r"[0-9]+(\.[0-9]*)?")


def is_old(now_ms: int, time_ms: int) -> bool:
    """Whether a client that is behind since `time_ms` gets the whole state."""
    return now_ms - time_ms > AGE_MAX_MS


async def fetch(request: ApiRequest, fields: Fields, *, view: bool, heartbeat: bool) -> RouteReply:
    """Answer with the changes since the `offset` or `timestamp` in `fields`, or with the whole state.

    `view`: brokers, topics and partitions only. `heartbeat`: the request is also a heartbeat of the broker in
    `brokerId`, which has applied everything below that offset, or simply everything if there is none.
    """
    broker_id = await find_broker(request, fields.get("brokerId", "internalUUID")) if heartbeat else None
    position, given_ms = await _read_position(request, fields)
    if broker_id is not None and position is None:
        # check the parameters first, so that an invalid one is not noticed too late
        request.prepare(FetchChanges(0, limit=CHANGES_MAX, view=view, full=True))
        await request.run_related(HeartbeatBroker(broker_id))
        broker_id = None
    since = position or 0
    query = FetchChanges(since, limit=CHANGES_MAX, broker=broker_id, view=view, full=True)
    answer = await request.run(query)
    # A broker sends its next heartbeat only after this reply, which therefore does not wait for lists.
    state_work = budget.CATCHING_UP if heartbeat else budget.BULK
    if answer.pairs.get("snapshot"):
        return await _state_reply(request, answer, answer.pairs.get("reason"), state_work)
    if answer.rows and await _is_too_old(request, since, given_ms):
        state = await request.run_related(FetchChanges(None, view=view, full=True))
        return await _state_reply(request, state, "old", state_work)
    return await _changes_reply(request, answer, budget.FETCHES if heartbeat else budget.BULK)


async def _read_position(request: ApiRequest, fields: Fields) -> tuple[int | None, int | None]:
    """The offset to go on from, or None, and the time in ms if the client sent a time."""
    offset, timestamp = fields.get("offset"), fields.get("timestamp")
    if offset is not None:
        position = read_offset(offset)
        if position is not None:
            return position, None
        given_ms = parse_timestamp(offset, "offset")
    elif timestamp is not None:
        given_ms = parse_timestamp(timestamp)
    else:
        return None, None
    return integer_of((await request.run_related(FindOffset(given_ms))).pairs, "offset"), given_ms


def read_offset(value: object) -> int | None:
    """The value of `offset`, or None if it is a time, which existing clients send there too.

    A number with a fraction is a time if it can be one of this century, in Unix seconds. Raises RefusedError.
    """
    if isinstance(value, str) and _DECIMAL.fullmatch(value.strip()):
        value = float(value) if "." in value else int(value)
    if isinstance(value, float) and value < _SECONDS_SINCE_2001:
        value = read_number(value, "offset")
    if not isinstance(value, int) or isinstance(value, bool):
        return None
    if not 0 <= value < 2**63:
        raise bad_value("offset", "must be an offset of 0 or more", value)
    return value


async def _is_too_old(request: ApiRequest, since: int, given_ms: int | None) -> bool:
    """Whether the given time, or else the first change at or after `since`, is too long ago by the leader's clock."""
    if given_ms is None:
        change = (await request.look_up(FindChange(since))).pairs
        if change.get("first") is None:
            return "first" not in change
        found = (await request.run_related(FindTimes((integer_of(change, "first"),)))).pairs["times"]
        assert isinstance(found, list)
        given_ms = int(found[0])
    return is_old(integer_of((await request.run_for_node(ShowQuorum())).pairs, "time"), given_ms)


async def _state_reply(request: ApiRequest, answer: Answer, reason: object, work: budget.Work) -> RouteReply:
    body: dict[str, object] = {"kind": "snapshot", "offset": answer.pairs["next"]}
    if reason is not None:
        body["reason"] = reason
    upserted, _ = await _by_record(request, answer, work)
    return RouteReply({**body, "state": upserted})


async def _changes_reply(request: ApiRequest, answer: Answer, work: budget.Work) -> RouteReply:
    upserted, deleted = await _by_record(request, answer, work)
    body: dict[str, object] = {"kind": "diff", "offset": answer.pairs["next"]}
    if answer.pairs["next"] != answer.pairs["high_watermark"]:
        body["more"] = True
    return RouteReply({**body, "upserted": upserted, "deleted": deleted})


async def _by_record(
    request: ApiRequest, answer: Answer, work: budget.Work
) -> tuple[dict[str, list[Envelope]], dict[str, list[Envelope]]]:
    """The envelopes of what exists and of what was deleted, each by the name of the record."""
    upserted: dict[str, list[Envelope]] = defaultdict(list)
    deleted: dict[str, list[Envelope]] = defaultdict(list)
    times = await read_times(request, answer.rows)
    uuids = await uuids_in(request, answer.rows)
    for row, time_ms in zip(answer.rows, times, strict=True):
        await budget.wait(work)
        record = RECORD_OF[row.kind]
        is_deleted = bool(row.pairs.get("deleted"))
        fields = (key_of if is_deleted else fields_of)(row.kind, row.pairs, uuids)
        group = deleted if is_deleted else upserted
        group[record].append(envelope(record, fields, integer_of(row.pairs, "offset"), time_ms))
    return upserted, deleted
