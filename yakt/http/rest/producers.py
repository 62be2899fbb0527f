"""Producers, each registered with a broker."""

from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.rest.fields import Fields, read_number
from yakt.http.rest.lookup import find_broker
from yakt.http.rest.records import integer_of
from yakt.http.rest.replies import RouteReply, dry_run_reply, list_reply, record_reply
from yakt.metadata.commands import DeleteProducer, RegisterProducer
from yakt.metadata.queries import ListProducers, ShowBroker, ShowProducer


async def register(request: ApiRequest, fields: Fields) -> RouteReply:
    """Register a producer, with the given id or the first one of a new block.

    `brokerEpoch` may be Kafka's broker epoch or the `epoch` that this API counts.
    """
    broker_id = await find_broker(request, fields.get("brokerId", "internalUUID"))
    given = fields.number("brokerEpoch")
    epoch = await _epoch_of(request, broker_id, given)
    answer = await request.run(RegisterProducer(broker_id, epoch, fields.number("producerId")))
    dry_run = await dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    producer_id, offset = integer_of(answer.pairs, "producer"), integer_of(answer.pairs, "offset")
    written = await request.run_related(ShowProducer(producer_id, full=True), min_offset=offset)
    return await record_reply(request, written, 201)


async def _epoch_of(request: ApiRequest, broker_id: int, given: int | None) -> int:
    """Return Kafka's epoch of the broker. The broker need not have DESCRIBE permission, and sees it only in its
    producer.
    """
    try:
        [row] = (await request.run_for_node(ShowBroker(broker_id))).rows
    except RefusedError as refusal:
        if refusal.code != "UNKNOWN_BROKER":
            raise
        return given or 0  # the client may not see that, and its command is refused
    return integer_of(row.pairs, "epoch") if given is None or given == row.pairs["changes"] else given


async def list_all(request: ApiRequest) -> RouteReply:
    """All registered producers."""
    return await list_reply(request, await request.run(ListProducers(full=True)), "/v1/producers")


async def show(request: ApiRequest, given: object) -> RouteReply:
    """One producer by its id."""
    producer_id = read_number(given, "producerId")
    return await record_reply(request, await request.run(ShowProducer(producer_id, full=True)))


async def delete(request: ApiRequest, given: object) -> RouteReply:
    """Delete a producer. Its id is not assigned again, but a client may register it."""
    producer_id = read_number(given, "producerId")
    answer = await request.run(DeleteProducer(producer_id))
    return await dry_run_reply(answer) or RouteReply({"producerId": producer_id, "offset": answer.pairs["offset"]})
