"""The routes of this API. The server and the OpenAPI document are generated from these lists."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import TypeAlias

import attrs

from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.problems import unknown_name
from yakt.http.rest import brokers, metadata_fetch, partitions, producers, topics
from yakt.http.rest.fields import Fields
from yakt.http.rest.replies import RouteReply
from yakt.http.rest.schemas import field_names
from yakt.line.common_options import PAGING, SHARED
from yakt.line.declarations import COMMANDS
from yakt.line.registry import Option


@attrs.frozen
class RouteInput:
    """The parts of the path by their names, and the fields of the body."""

    path: Mapping[str, str]
    fields: Fields


Handler: TypeAlias = Callable[[ApiRequest, RouteInput], Awaitable[RouteReply]]


@attrs.frozen(kw_only=True)
class RouteSpec:
    """One route.

    `command` is the line of the line protocol that does the same. The query parameters are the options which that line
    shares with others, those of its own that `options` names, `limit` and `after` if the answer is `paged`, and the
    route's own in `query`, with their descriptions. `record` names the schema of the body, `answers` that of the
    answer; `[]` after it means a list.
    """

    method: str
    path: str
    text: str
    handle: Handler
    command: str
    options: tuple[str, ...] = ()
    paged: bool = False
    status: int = 200
    record: str | None = None
    answers: str | None = None
    query: Mapping[str, str] = attrs.Factory(dict)
    is_alias: bool = False

    @property
    def line_options(self) -> list[Option]:
        """The options of the line that are query parameters here."""
        command = COMMANDS.get(self.command)
        own = [option for option in command.options if option.key in self.options]
        return [*own, *SHARED[command.kind].values(), *(PAGING.values() if self.paged else ())]

    def check_parameters(self, names: Iterable[str]) -> None:
        """Raises RefusedError (BAD_ARGUMENT) for a query parameter that the route does not have."""
        known = {*self.query, *(option.key for option in self.line_options)}
        free = COMMANDS.get(self.command).free
        for name in names:
            if name in known or (free is not None and name.startswith(free.prefix)):
                continue
            if free is not None and "." in name:
                known.add(f"{free.prefix}{name}")  # a config without its prefix
            is_field = self.record is not None and name in field_names(self.record)
            raise unknown_name(name, known, "parameter", "put it into the body" if is_field else "")


async def _refuse_deletion(request: ApiRequest, given: RouteInput) -> RouteReply:
    raise RefusedError("METHOD_NOT_ALLOWED", "a change of a broker cannot be deleted: the log keeps it")


async def fetch_for_client(request: ApiRequest, given: RouteInput) -> RouteReply:
    """A client's MetadataFetch. The position is in the query, or else in the body."""
    given.fields.check_names(field_names("MetadataFetch"))
    position = {key: given.fields.get(key) for key in ("offset", "timestamp") if given.fields.get(key) is not None}
    for key in ("offset", "timestamp"):
        value = request.take_parameter(key)
        if value is not None:
            position[key] = value
    return await metadata_fetch.fetch(request, Fields(position), view=True, heartbeat=False)


_ACTIVE = {"active": "true: only brokers that are ALIVE; false: only the others"}
_POSITION = {
    "offset": "the `offset` of the last answer",
    "timestamp": "a time instead: Unix seconds, ISO 8601 or an HTTP date",
}
_PARTITION_ID = {"partitionId": "the number of the partition"}
_WHICH = {"topicUUID": "the topic, by uuid or name", "topic": "an alias of `topicUUID`", **_PARTITION_ID}
_PARTITION_FILTERS = ("broker", "leader", "leaderless", "under-replicated")

ROUTES = (
    RouteSpec(
        method="POST", path="/v1/brokers", text="Register a broker. The broker is ALIVE immediately.", status=201,
        command="BROKER REGISTER", options=("incarnation",), record="RegisterBrokerRecord",
        answers="RegisterBrokerRecord",
        handle=lambda request, given: brokers.register(request, given.fields),
    ),
    RouteSpec(
        method="GET", path="/v1/brokers", text="List the registered brokers.", query=_ACTIVE,
        command="BROKER LIST", paged=True, options=("match", "counts"), answers="RegisterBrokerRecord[]",
        handle=lambda request, given: brokers.list_all(request),
    ),
    RouteSpec(
        method="GET", path="/v1/brokers/{id}", text="Show a broker by id or uuid, even if it was unregistered.",
        command="BROKER SHOW", options=("counts",), answers="RegisterBrokerRecord",
        handle=lambda request, given: brokers.show(request, given.path["id"]),
    ),
    RouteSpec(
        method="PATCH", path="/v1/brokers/{id}", text="Change a broker. This raises its epoch by one.",
        command="BROKER CHANGE", record="RegistrationChangeBrokerRecord", answers="RegistrationChangeBrokerRecord",
        handle=lambda request, given: brokers.change(request, given.path["id"], given.fields),
    ),
    RouteSpec(
        method="DELETE", path="/v1/brokers/{id}", text="Unregister a broker.",
        command="BROKER UNREGISTER", handle=lambda request, given: brokers.unregister(request, given.path["id"]),
    ),
    RouteSpec(
        method="GET", path="/v1/brokers/{id}/changes", text="List the changes of a broker that are still in the log.",
        command="HISTORY", answers="RegistrationChangeBrokerRecord[]",
        handle=lambda request, given: brokers.list_changes(request, given.path["id"]),
    ),
    RouteSpec(
        method="DELETE", path="/v1/brokers/{id}/changes", text="Always refused: a broker's history cannot be deleted.",
        status=405,
        command="STATUS", handle=_refuse_deletion,
    ),
    RouteSpec(
        method="POST", path="/v1/topics", text="Create a topic. Without `partitions` it has none.", status=201,
        command="TOPIC CREATE", record="TopicRecord", answers="TopicRecord",
        handle=lambda request, given: topics.create(request, given.fields),
    ),
    RouteSpec(
        method="GET", path="/v1/topics", text="List the topics.", query={"name": "only the topic with this name"},
        command="TOPIC LIST", paged=True, options=("match", "problems", "counts"), answers="TopicRecord[]",
        handle=lambda request, given: topics.list_all(request),
    ),
    RouteSpec(
        method="GET", path="/v1/topics/{name}", text="Show a topic by name or uuid, with its partitions.",
        command="TOPIC SHOW", paged=True, answers="TopicRecord",
        handle=lambda request, given: topics.show(request, given.path["name"]),
    ),
    RouteSpec(
        method="DELETE", path="/v1/topics/{name}", text="Delete a topic with its partitions and configs.",
        command="TOPIC DELETE", handle=lambda request, given: topics.delete(request, given.path["name"]),
    ),
    RouteSpec(
        method="POST", path="/v1/topics/{name}/partitions", text="Create the next partition, or one that was deleted.",
        status=201, command="PARTITION CREATE", record="PartitionRecord", answers="PartitionRecord",
        handle=lambda request, given: partitions.create(request, given.path["name"], given.fields),
    ),
    RouteSpec(
        method="GET", path="/v1/topics/{name}/partitions", text="List a topic's partitions.", query=_PARTITION_ID,
        command="PARTITION LIST", paged=True, options=_PARTITION_FILTERS, answers="PartitionRecord[]",
        handle=lambda request, given: partitions.list_all(request, given.path["name"]),
    ),
    RouteSpec(
        method="GET", path="/v1/topics/{name}/partitions/{partition}", text="Show a partition.",
        command="TOPIC SHOW", answers="PartitionRecord",
        handle=lambda request, given: partitions.show(request, given.path["name"], given.path["partition"]),
    ),
    RouteSpec(
        method="DELETE", path="/v1/topics/{name}/partitions/{partition}",
        text="Delete a partition. Its number is free to be created again.",
        command="PARTITION DELETE",
        handle=lambda request, given: partitions.delete(request, given.path["name"], given.path["partition"]),
    ),
    RouteSpec(
        method="PUT", path="/v1/topics/{name}/partitions/{partition}/replicas/{broker}",
        text="Add a replica. It is in `addingReplicas` until the leader has added it to the ISR.",
        command="PARTITION REASSIGN", answers="PartitionRecord",
        handle=lambda request, given: partitions.add_replica(
            request, given.path["name"], given.path["partition"], given.path["broker"]
        ),
    ),
    RouteSpec(
        method="DELETE", path="/v1/topics/{name}/partitions/{partition}/replicas/{broker}", text="Remove a replica.",
        command="PARTITION REASSIGN", answers="PartitionRecord",
        handle=lambda request, given: partitions.remove_replica(
            request, given.path["name"], given.path["partition"], given.path["broker"]
        ),
    ),
    RouteSpec(
        method="POST", path="/v1/partitions", text="Create a partition of the topic in `topicUUID`.", status=201,
        command="PARTITION CREATE", record="PartitionRecord", answers="PartitionRecord",
        handle=lambda request, given: partitions.create(request, None, given.fields),
    ),
    RouteSpec(
        method="GET", path="/v1/partitions", text="List the partitions of all topics, or of one.", query=_WHICH,
        command="PARTITION LIST", paged=True, options=_PARTITION_FILTERS, answers="PartitionRecord[]",
        handle=lambda request, given: partitions.list_all(request),
    ),
    RouteSpec(
        method="DELETE", path="/v1/partitions", text="Delete the partition that the query names.", query=_WHICH,
        command="PARTITION DELETE", handle=lambda request, given: partitions.delete(request, None, None),
    ),
    RouteSpec(
        method="POST", path="/v1/producers", text="Register a producer with a broker.", status=201,
        command="PRODUCER REGISTER", record="ProducerIdsRecord", answers="ProducerIdsRecord",
        handle=lambda request, given: producers.register(request, given.fields),
    ),
    RouteSpec(
        method="GET", path="/v1/producers", text="List the registered producers.",
        command="PRODUCER LIST", paged=True, answers="ProducerIdsRecord[]",
        handle=lambda request, given: producers.list_all(request),
    ),
    RouteSpec(
        method="GET", path="/v1/producers/{id}", text="Show a producer.", command="PRODUCER SHOW",
        answers="ProducerIdsRecord", handle=lambda request, given: producers.show(request, given.path["id"]),
    ),
    RouteSpec(
        method="DELETE", path="/v1/producers/{id}", text="Delete a producer.", command="PRODUCER DELETE",
        handle=lambda request, given: producers.delete(request, given.path["id"]),
    ),
    RouteSpec(
        method="POST", path="/v1/metadata/broker", text="Fetch what changed, as a broker. This is also its heartbeat.",
        command="FETCH", options=("wait", "epoch"), record="MetadataFetch", answers="MetadataFetched",
        handle=lambda request, given: metadata_fetch.fetch(request, given.fields, view=False, heartbeat=True),
    ),
    RouteSpec(
        method="GET", path="/v1/metadata/client",
        text="Fetch what changed, as a client: brokers, topics and partitions only.",
        query=_POSITION, command="VIEW", options=("wait",), answers="MetadataFetched", handle=fetch_for_client,
    ),
)  # fmt: skip
