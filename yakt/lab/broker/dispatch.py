"""Answers one request: by its handler, or by the controller. It knows frames, but no socket."""

import inspect
import struct
from collections.abc import Callable
from functools import partial
from typing import Any

import attrs
import msgspec
import trio

from yakt.errors import CodecError
from yakt.ids import ZERO_UUID
from yakt.kafka import codec
from yakt.kafka.apis import BEFORE_LOGIN, Api
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.handlers import HANDLERS as CONTROLLER_HANDLERS
from yakt.kafka.messages.connections import ApiVersion, ApiVersionsResponse, SaslAuthenticateRequest
from yakt.kafka.plan import Plan, error_response, refusal
from yakt.lab.broker import apis
from yakt.lab.broker.access import ConnectedClient
from yakt.lab.broker.call import Call, Shared
from yakt.lab.broker.errors import DisconnectError
from yakt.lab.broker.handlers import (
    consumer_groups,
    fetch,
    forwarded,
    groups,
    logins,
    metadata,
    offsets,
    produce,
    settings,
    transactions,
)
from yakt.lab.broker.injected_states import bring_about
from yakt.lab.broker.orders import DISCONNECT, GROUP_LIST_APIS, INJECTED, ONE_GROUP_APIS, TOPIC_FIELDS, Failures

FORWARD_S = 60.0
"""How long a request waits for a controller, as at a real broker."""
REQUEST_SIZE_MAX = 4 * 1024 * 1024 - 1024
"""Of any request but Produce. With its Envelope, it is within the limit of a node."""

DESCRIPTIONS: dict[Api, Callable[[Any, Call], Any]] = {
    apis.API_VERSIONS: metadata.api_versions,
    apis.METADATA: metadata.metadata,
    apis.DESCRIBE_CLUSTER: metadata.describe_cluster,
    apis.DESCRIBE_TOPIC_PARTITIONS: metadata.describe_topic_partitions,
    apis.DESCRIBE_CONFIGS: settings.describe_configs,
    apis.LIST_CONFIG_RESOURCES: settings.list_config_resources,
    apis.DESCRIBE_ACLS: settings.describe_acls,
    apis.DESCRIBE_CLIENT_QUOTAS: settings.describe_client_quotas,
    apis.DESCRIBE_USER_SCRAM_CREDENTIALS: settings.describe_user_scram_credentials,
    apis.DESCRIBE_LOG_DIRS: fetch.describe_log_dirs,
    apis.LIST_GROUPS: groups.list_groups,
    apis.LIST_TRANSACTIONS: transactions.list_transactions,
    apis.SASL_HANDSHAKE: logins.sasl_handshake,
    apis.SASL_AUTHENTICATE: logins.sasl_authenticate,
}
"""The handlers that change nothing when a request is to fail. Its error is put into their response afterwards."""
HANDLERS: dict[Api, Callable[[Any, Call], Any]] = {
    **DESCRIPTIONS,
    apis.PRODUCE: produce.produce,
    apis.DELETE_RECORDS: produce.delete_records,
    apis.FETCH: fetch.fetch,
    apis.LIST_OFFSETS: fetch.list_offsets,
    apis.OFFSET_FOR_LEADER_EPOCH: fetch.offset_for_leader_epoch,
    apis.FIND_COORDINATOR: groups.find_coordinator,
    apis.JOIN_GROUP: groups.join_group,
    apis.SYNC_GROUP: groups.sync_group,
    apis.HEARTBEAT: groups.heartbeat,
    apis.LEAVE_GROUP: groups.leave_group,
    apis.DESCRIBE_GROUPS: groups.describe_groups,
    apis.DELETE_GROUPS: groups.delete_groups,
    apis.OFFSET_COMMIT: offsets.offset_commit,
    apis.OFFSET_FETCH: offsets.offset_fetch,
    apis.OFFSET_DELETE: offsets.offset_delete,
    apis.TXN_OFFSET_COMMIT: offsets.txn_offset_commit,
    apis.CONSUMER_GROUP_HEARTBEAT: consumer_groups.consumer_group_heartbeat,
    apis.CONSUMER_GROUP_DESCRIBE: consumer_groups.consumer_group_describe,
    apis.SHARE_GROUP_HEARTBEAT: consumer_groups.share_group_heartbeat,
    apis.INIT_PRODUCER_ID: transactions.init_producer_id,
    apis.ADD_PARTITIONS_TO_TXN: transactions.add_partitions_to_txn,
    apis.ADD_OFFSETS_TO_TXN: transactions.add_offsets_to_txn,
    apis.END_TXN: transactions.end_txn,
    apis.WRITE_TXN_MARKERS: transactions.write_txn_markers,
    apis.DESCRIBE_PRODUCERS: transactions.describe_producers,
    apis.DESCRIBE_TRANSACTIONS: transactions.describe_transactions,
}
"""A handler returns the response, or None if there is none; one that may wait is an async function."""

_HEAD = struct.Struct(">hhi")
"""API key, version and correlation id."""
_BEFORE_LOGIN = {api.key for api in BEFORE_LOGIN}


async def answer(
    shared: Shared, failures: Failures, broker_id: int, client: ConnectedClient, frame: bytes
) -> bytes | None:
    """The response to a request, if it has one. Raises CodecError and DisconnectError, which end the connection."""
    if client.login is not None and client.sends_bare_tokens:
        said = await client.login.authenticate(SaslAuthenticateRequest(frame))
        client.sends_bare_tokens = not client.is_admitted
        return None if said.error_code else said.auth_bytes
    if len(frame) >= _HEAD.size:
        key, version, correlation = _HEAD.unpack_from(frame)
        is_offered = key in apis.APIS and version >= apis.APIS[key].min_version
        if key in apis.LEFT_OUT and not is_offered:
            raise DisconnectError(shared.leave_out(apis.LEFT_OUT[key]))
        if key == apis.API_VERSIONS.key and version > apis.API_VERSIONS.max_version:
            api = apis.API_VERSIONS
            refused = ApiVersionsResponse(ErrorCode.UNSUPPORTED_VERSION, (ApiVersion(key, 0, api.max_version),))
            return codec.encode_unsupported(codec.Header(api, version, correlation, None, 0), refused)
    header = codec.decode_header(frame, apis.APIS)
    if not header.is_supported:
        raise CodecError(f"{header.api.name} version {header.version} is not supported")
    if client.login is not None:
        if not client.is_admitted and header.api.key not in _BEFORE_LOGIN:
            raise CodecError(f"{header.api.name} came before the login; check the client's security.protocol")
        if header.api is not apis.API_VERSIONS and client.login.refuse(header.api) is not None:
            return None
    if len(frame) > REQUEST_SIZE_MAX and header.api is not apis.PRODUCE:
        raise CodecError(f"a {header.api.name} request has {len(frame)} bytes, but {REQUEST_SIZE_MAX} are the limit")
    # Kafka ignores bytes after the body, and some releases of librdkafka send a few.
    body, end = header.api.request_codec(header.version).read(frame, header.body_at, len(frame))
    call = Call(shared, broker_id, client, header, shared.viewer(client))
    return await _obey(failures, body, frame[:end], call)


async def _obey(failures: Failures, body: Any, frame: bytes, call: Call) -> bytes | None:
    """Respond as the orders to fail demand, if there are any."""
    api = call.header.api
    items = _groups(body, call) if api in GROUP_LIST_APIS else _topics(body, call)
    group = body.group_id if api in ONE_GROUP_APIS else None
    orders = failures.find(call.broker_id, api, items, group=group)
    disconnects = any(order.failure == DISCONNECT for order in orders.values())
    errors = {item: order.failure for item, order in orders.items() if isinstance(order.failure, ErrorCode)}
    for item in orders:
        if not (disconnects and item in errors):  # the client will not see this error, so its order stays
            failures.take(call.broker_id, api, item, group)

    if orders.keys() == {None}:
        call = attrs.evolve(call, failure=errors.get(None))
    elif errors:
        by_item = {item: code for item in items if (code := errors.get(item if item in orders else None))}
        if api in GROUP_LIST_APIS:
            call = attrs.evolve(call, group_failures=by_item)
        else:
            call = attrs.evolve(call, topic_failures=by_item)
    if api is apis.FETCH:
        call = attrs.evolve(call, new_orders=partial(failures.find, call.broker_id, api, items, failures.last_number))

    response = await (_forward(body, frame, call) if api.is_forwardable else _handle(body, call))
    if orders:
        bring_about(body, call)
        await trio.sleep(max(order.delay_s for order in orders.values()))
    if disconnects:
        raise DisconnectError("the order `fail` has asked for it")
    return response


def _topics(body: Any, call: Call) -> set[str]:
    """The topics for which a request can fail. A Metadata request without a list is about all topics."""
    if call.header.api not in TOPIC_FIELDS:
        return set()
    list_field, name_field = TOPIC_FIELDS[call.header.api]
    entries = getattr(body, list_field)
    if entries is None or (call.header.api is apis.METADATA and call.version == 0 and not entries):
        return {topic.name for topic in call.image.topics.rows()}
    return {call.topic_name(getattr(one, name_field), getattr(one, "topic_id", ZERO_UUID)) for one in entries}


def _groups(body: Any, call: Call) -> set[str]:
    """The groups that a request of one of the GROUP_LIST_APIS names."""
    match call.header.api:
        case apis.FIND_COORDINATOR if body.key_type != groups.GROUP_KEY:
            return set()
        case apis.FIND_COORDINATOR:
            return set(body.coordinator_keys) or {body.key}
        case apis.OFFSET_FETCH:
            return {asked.group_id for asked in body.groups} or {body.group_id}
        case apis.DESCRIBE_GROUPS:
            return set(body.groups)
        case apis.DELETE_GROUPS:
            return set(body.groups_names)
        case _:
            return set(body.group_ids)


async def _handle(body: Any, call: Call) -> bytes | None:
    api = call.header.api
    response = HANDLERS[api](body, call)
    if inspect.isawaitable(response):
        response = await response
    if call.failure is not None and api in DESCRIPTIONS:
        response = _with_error(response, call.failure)
    return None if response is None else codec.encode_response(call.header, response)


async def _forward(body: Any, frame: bytes, call: Call) -> bytes:
    if call.failure is None:
        with trio.move_on_after(FORWARD_S):
            return await forwarded.forward(body, frame, call)
        refused = refusal(ErrorCode.REQUEST_TIMED_OUT, f"No controller has answered within {FORWARD_S:g} seconds.")
    else:
        refused = refusal(call.failure, INJECTED)
    api = call.header.api
    plan = CONTROLLER_HANDLERS[api.key](body, call.context())
    return codec.encode_response(call.header, error_response(api, plan if isinstance(plan, Plan) else None, refused))


def _with_error(value: Any, code: ErrorCode) -> Any:
    """A response with this error in every field for one."""
    if isinstance(value, tuple):
        return tuple(_with_error(one, code) for one in value)
    if not isinstance(value, msgspec.Struct):
        return value
    fields = msgspec.structs.asdict(value)
    return type(value)(
        **{name: code if name == "error_code" else _with_error(one, code) for name, one in fields.items()}
    )
