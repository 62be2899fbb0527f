"""Aliases of the REST routes, under the names that existing request collections use.

What `yakt.http.rest.routes` has in the path, these routes have in the body.
"""

from collections.abc import Awaitable, Iterator, Mapping

import attrs

from yakt.http.api_request import ApiRequest
from yakt.http.rest import brokers, metadata_fetch, partitions, producers, topics
from yakt.http.rest.fields import Fields
from yakt.http.rest.replies import RouteReply
from yakt.http.rest.routes import ROUTES, Handler, RouteInput, RouteSpec, fetch_for_client

_ROUTES = {f"{spec.method} {spec.path}": spec for spec in ROUTES}
_REPLICA = "/v1/topics/{name}/partitions/{partition}/replicas/{broker}"


def _broker_of(fields: Fields) -> object:
    return fields.get("brokerId", "internalUUID")


def _fetch_for_broker(request: ApiRequest, given: RouteInput) -> Awaitable[RouteReply]:
    is_heartbeat = _broker_of(given.fields) is not None
    return metadata_fetch.fetch(request, given.fields, view=False, heartbeat=is_heartbeat)


def _unregister(request: ApiRequest, given: RouteInput) -> Awaitable[RouteReply]:
    return brokers.unregister(request, _broker_of(given.fields))


def _show_topic(request: ApiRequest, given: RouteInput) -> Awaitable[RouteReply]:
    return topics.show(request, given.fields.required_text("topic_name", "name", "topicUUID"))


def _like(
    route: str,
    paths: tuple[str, ...],
    handle: Handler,
    *,
    record: str | None = None,
    method: str = "POST",
    query: Mapping[str, str] | None = None,
) -> Iterator[RouteSpec]:
    """Alias paths for `route`, which is a method and a path. `record` and `query` are as in `RouteSpec`."""
    like = _ROUTES[route]
    for path in paths:
        yield attrs.evolve(
            like,
            method=method,
            path=path,
            text=f"{like.text} (As {route}.)",
            record=record,
            handle=handle,
            query=like.query if query is None else query,
            is_alias=True,
        )


ALIASES = (
    *_like(
        "POST /v1/brokers", ("/register_broker", "/register-broker-record"), record="RegisterBrokerRecord",
        handle=lambda request, given: brokers.register(request, given.fields),
    ),
    *_like(
        "POST /v1/topics", ("/create_topic", "/register-topic-record"), record="TopicRecord",
        handle=lambda request, given: topics.create(request, given.fields),
    ),
    *_like(
        "POST /v1/partitions", ("/create_partition", "/partition-record"), record="PartitionRecord",
        handle=lambda request, given: partitions.create(request, None, given.fields),
    ),
    *_like(
        "POST /v1/producers", ("/record_producer", "/register-producer-record"), record="ProducerIdsRecord",
        handle=lambda request, given: producers.register(request, given.fields),
    ),
    *_like(
        "PATCH /v1/brokers/{id}", ("/register_broker_change", "/register-broker-change"),
        record="RegistrationChangeBrokerRecord",
        handle=lambda request, given: brokers.change(request, _broker_of(given.fields), given.fields),
    ),
    *_like("DELETE /v1/brokers/{id}", ("/unregister_broker",), _unregister, record="BrokerKey", method="DELETE"),
    *_like("DELETE /v1/brokers/{id}", ("/delete-broker-record",), _unregister, record="BrokerKey"),
    *_like(
        "GET /v1/brokers/{id}", ("/get_broker_by_id",), record="BrokerKey",
        handle=lambda request, given: brokers.show(request, _broker_of(given.fields)),
    ),
    *_like("GET /v1/topics/{name}", ("/get_topic_by_name",), _show_topic, record="TopicKey"),
    *_like(
        "POST /v1/metadata/broker", ("/broker_mgmt", "/metadata-fetch-broker"), _fetch_for_broker,
        record="MetadataFetch",
    ),
    *_like("GET /v1/metadata/client", ("/client_mgmt",), fetch_for_client, record="MetadataFetch"),
    *_like("GET /v1/metadata/client", ("/metadata-fetch-client",), fetch_for_client, method="GET"),
    *_like(
        "GET /v1/brokers", ("/get_active_brokers",), method="GET", query={},
        handle=lambda request, given: brokers.list_all(request, only_active=True),
    ),
    *_like(
        f"PUT {_REPLICA}", ("/add_replica",), record="PartitionRecord",
        handle=lambda request, given: partitions.change_replicas(request, given.fields, "addingReplicas"),
    ),
    *_like(
        f"DELETE {_REPLICA}", ("/remove_replica",), record="PartitionRecord",
        handle=lambda request, given: partitions.change_replicas(request, given.fields, "removingReplicas"),
    ),
)  # fmt: skip
