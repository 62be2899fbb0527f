"""Finds brokers and topics by whatever name a client gives: an id, a uuid, or a topic's name."""

from collections.abc import Mapping, Sequence

import attrs

from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.problems import bad_field
from yakt.http.rest.records import integer_of
from yakt.metadata import errors
from yakt.metadata.answers import Row
from yakt.metadata.queries import FindUuids, ListBrokers, ShowTopic

_BROKER_KEYS = {"partition": "leader", "producer": "broker", "broker": "id"}
"""By the kind of a row: its key for the broker that a record may show by its uuid."""


@attrs.frozen
class Uuids:
    """Uuids by a broker's id and by a topic's name. See `yakt.http.rest.records.UuidLookup`."""

    found: Mapping[object, str]

    def broker_uuid(self, broker_id: int) -> str | None:
        """See `UuidLookup`."""
        return self.found.get(broker_id)

    def topic_uuid(self, name: str) -> str | None:
        """See `UuidLookup`."""
        return self.found.get(name)


async def find_uuids(request: ApiRequest, topics: Sequence[str] = (), brokers: Sequence[int] = ()) -> Uuids:
    """The uuids of these topics and brokers, as far as the client may see them."""
    rows = (await request.look_up(FindUuids(tuple(topics), tuple(brokers)))).rows if topics or brokers else ()
    return Uuids({row.pairs["given"]: str(row.pairs["uuid"]) for row in rows})


async def uuids_in(request: ApiRequest, rows: Sequence[Row]) -> Uuids:
    """The uuids that the records of these rows need, and that the rows do not have themselves."""
    topics = {str(row.pairs["topic"]) for row in rows if row.kind == "partition" and "topic_id" not in row.pairs}
    brokers = {row.pairs.get(_BROKER_KEYS.get(row.kind, "")) for row in rows if "uuid" not in row.pairs}
    return await find_uuids(request, tuple(topics), [one for one in brokers if isinstance(one, int)])


async def find_broker(request: ApiRequest, given: object, *, with_closed: bool = False) -> int:
    """The id of a registered broker, given by id or uuid. Raises RefusedError (UNKNOWN_BROKER).

    `with_closed`: also of one that was unregistered. Whoever may not see the brokers gets any id back: the command that
    follows is refused in the same words, whether or not there is such a broker.
    """
    text = "" if given is None else str(given)
    if not text:
        raise bad_field("brokerId", "is required")
    await request.wait_until_current()
    for row in (await request.look_up(FindUuids(brokers=(int(text) if _is_id(text) else text,)))).rows:
        if with_closed or not row.pairs["closed"]:
            return integer_of(row.pairs, "id")
    if _is_id(text) and not await request.may(ListBrokers()):
        return int(text)
    registered = await request.look_up(ListBrokers(limit=10))
    offset = integer_of(registered.pairs, "offset")
    if _is_id(text):
        raise errors.unknown_broker(int(text), offset, [integer_of(row.pairs, "id") for row in registered.rows])
    raise RefusedError(
        "UNKNOWN_BROKER",
        f"no broker {text[:64]} at offset {offset}",
        kafka=102,
        hint="BROKER LIST",
        details={"broker": text[:64]},
    )


async def find_brokers(request: ApiRequest, given: Sequence[object], field: str) -> tuple[int, ...]:
    """The ids of several brokers, each given by id or uuid. The controller decides whether an id may be used."""
    found: list[int] = []
    for one in given:
        if isinstance(one, int) and not isinstance(one, bool):
            found.append(one)
        elif isinstance(one, str):
            found.append(int(one) if _is_id(one) else await find_broker(request, one))
        else:
            raise bad_field(field, "must be a list of brokers")
    return tuple(found)


async def find_topic(request: ApiRequest, given: str) -> str:
    """The name of a topic, given by uuid or by the name itself. Raises RefusedError (UNKNOWN_TOPIC).

    Whoever may not see the topic gets back what was given: the command that follows is refused in the same words,
    whether or not there is such a topic, and no uuid tells a name.
    """
    await request.wait_until_current()
    found = await request.look_up(FindUuids(topics=(given,)))
    if found.rows:
        return str(found.rows[0].pairs["name"])
    if not await request.may(ShowTopic(given)):
        return given
    raise errors.unknown_topic(given[:256], integer_of(found.pairs, "offset"), ())


def _is_id(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 10
