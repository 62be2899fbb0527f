"""Brokers: register, list, show, change and unregister them, and list their changes."""

from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.problems import bad_field
from yakt.http.rest.fields import Fields
from yakt.http.rest.lookup import find_broker, find_uuids
from yakt.http.rest.records import CHANGE_RECORD, change_fields, envelope, integer_of, with_top_level_ids
from yakt.http.rest.replies import (
    RouteReply,
    dry_run_reply,
    envelope_reply,
    list_reply,
    read_envelopes,
    read_times,
    record_reply,
)
from yakt.metadata.answers import Answer, Row
from yakt.metadata.commands import ChangeBroker, FenceBroker, HeartbeatBroker, RegisterBroker, UnregisterBroker
from yakt.metadata.entities import Entity
from yakt.metadata.properties import ROWS_MAX
from yakt.metadata.queries import ListBrokers, ReadHistory, ShowBroker

_STATUSES = ("INIT", "ALIVE", "FENCED", "UNFENCED", "CLOSED")


async def register(request: ApiRequest, fields: Fields) -> RouteReply:
    """Register a broker. The registration counts as its first heartbeat, so it is ALIVE at once."""
    broker_id = fields.required_number("brokerId")
    _read_status(fields)
    command = RegisterBroker(
        broker_id,
        fields.required_text("brokerHost"),
        _read_port(fields),
        rack=fields.text("rackId"),
        protocol=fields.text("securityProtocol") or "PLAINTEXT",
        session_ms=fields.number("sessionMs"),
        alive=True,
    )
    answer = await request.run(command)
    dry_run = await dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    row = await _read_back(request, broker_id, answer)
    (found,) = await read_envelopes(request, (row,))
    hint = {"hint": answer.pairs["hint"]} if "hint" in answer.pairs else {}
    return envelope_reply({**found, **hint}, answer, 201)


async def list_all(request: ApiRequest, *, only_active: bool = False) -> RouteReply:
    """The registered brokers; with `active=true` only those that are ALIVE, with `active=false` only the others."""
    if only_active:
        request.parameters["active"] = "true"  # The link to the next page keeps the filter.
    active = request.take_parameter("active")
    if active not in (None, "true", "false"):
        raise bad_field("active", "must be true or false")
    fenced = None if active is None else active != "true"
    return await list_reply(request, await request.run(ListBrokers(fenced=fenced, full=True)), "/v1/brokers")


async def show(request: ApiRequest, given: object) -> RouteReply:
    """One broker by its id or uuid. Its status is CLOSED once it is unregistered."""
    broker_id = await find_broker(request, given, with_closed=True)
    return await record_reply(request, await request.run(ShowBroker(broker_id, full=True)))


async def change(request: ApiRequest, given: object, fields: Fields) -> RouteReply:
    """Change the given fields of a broker, which raises its `epoch` by one. A `rackId` of null removes the rack."""
    status = _read_status(fields)
    if status == "CLOSED":
        raise RefusedError("BAD_ARGUMENT", "a broker is unregistered by DELETE", details={"key": "brokerStatus"})
    broker_id = await find_broker(request, given)
    command = ChangeBroker(
        broker_id,
        host=fields.text("brokerHost"),
        port=fields.number("brokerPort"),
        protocol=fields.text("securityProtocol"),
        rack="" if fields.is_null("rackId") else fields.text("rackId"),
    )
    second = None if status is None else FenceBroker(broker_id) if status == "FENCED" else HeartbeatBroker(broker_id)
    if second is not None:
        await request.require(command, second)
    answer = await request.run(command)
    dry_run = await dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    if second is not None:
        try:
            answer = await request.run_related(second)
        except RefusedError as refusal:
            refusal.message = f"the other fields were changed, but not brokerStatus: {refusal.message}"
            refusal.maybe = True
            raise
    row = await _read_back(request, broker_id, answer)
    (time_ms,) = await read_times(request, (row,))
    found = envelope(CHANGE_RECORD, change_fields(row.pairs), integer_of(row.pairs, "offset"), time_ms)
    return RouteReply({**with_top_level_ids(found), "internalUUID": row.pairs["uuid"], "brokerId": str(broker_id)})


async def unregister(request: ApiRequest, given: object) -> RouteReply:
    """Unregister a broker and answer with its uuid. Its id may register again."""
    broker_id = await find_broker(request, given)
    uuid = (await find_uuids(request, brokers=[broker_id])).broker_uuid(broker_id)
    answer = await request.run(UnregisterBroker(broker_id))
    dry_run = await dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    return RouteReply({"internalUUID": uuid, "brokerId": broker_id, "offset": answer.pairs["offset"]})


async def list_changes(request: ApiRequest, given: object) -> RouteReply:
    """The changes of all registrations of this id that the log still has, oldest first."""
    broker_id = await find_broker(request, given, with_closed=True)
    changes, note = await _read_changes(request, Entity("broker", str(broker_id)))
    return RouteReply(
        [
            envelope(
                CHANGE_RECORD,
                change_fields(row.pairs),
                integer_of(row.pairs, "offset"),
                integer_of(row.pairs, "time"),
            )
            for row in changes
        ],
        headers={"YAKt-Note": note} if note else {},
    )


async def _read_changes(request: ApiRequest, broker: Entity) -> tuple[list[Row], str]:
    """The rows of a broker's history that change a registration, and the note about what the log has lost, or ""."""
    changes: list[Row] = []
    previous: Row | None = None
    after: str | None = None
    while True:
        page = await request.run(ReadHistory(broker, limit=ROWS_MAX, after=after))
        for row in page.rows:
            if row.kind != "broker":
                continue
            if row.pairs.get("deleted"):
                previous = None
                continue
            if previous is not None and _is_change_of(previous, row):
                changes.append(row)
            previous = row
        if "next" not in page.pairs:
            return changes, str(page.pairs.get("note", ""))
        after = str(page.pairs["next"])


def _is_change_of(previous: Row, row: Row) -> bool:
    """Whether `row` is the same registration after BROKER CHANGE, and not only fenced or unfenced."""
    return previous.pairs["uuid"] == row.pairs["uuid"] and previous.pairs["changes"] != row.pairs["changes"]


def _read_port(fields: Fields) -> int:
    port = fields.number("brokerPort")
    return 0 if port is None else port


def _read_status(fields: Fields) -> str | None:
    """The status that is meant: UNFENCED is ALIVE, and INIT is FENCED."""
    status = fields.text("brokerStatus")
    if status is None:
        return None
    if status not in _STATUSES:
        raise bad_field("brokerStatus", f"must be one of {', '.join(_STATUSES)}")
    return {"UNFENCED": "ALIVE", "INIT": "FENCED"}.get(status, status)


async def _read_back(request: ApiRequest, broker_id: int, answer: Answer) -> Row:
    """The broker after the write whose answer is `answer`. Waits until this node has applied that."""
    offset = integer_of(answer.pairs, "offset")
    return (await request.run_related(ShowBroker(broker_id, full=True), min_offset=offset)).rows[0]
