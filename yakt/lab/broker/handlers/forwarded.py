"""The requests that brokers forward to the controller, and what they check first (Kafka's ConfigAdminManager)."""

from collections import Counter
from typing import Any

import msgspec

from yakt.kafka import apis, codec
from yakt.kafka.configs import OPERATIONS
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import cluster, configs, topics
from yakt.lab.broker.apis import CREATE_TOPICS, TRANSACTION_VERSION
from yakt.lab.broker.call import Call
from yakt.lab.broker.orders import INJECTED
from yakt.lab.broker.permissions import CLUSTER, TOPIC
from yakt.metadata.broker_configs import refusal_of_broker
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

REMOVED = ("message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms")
"""Configs of topics that Kafka 4.0 has removed. The controller takes them, since it also serves brokers of 3.9."""

_DELETE = OPERATIONS.index("delete")


async def forward(request: Any, frame: bytes, call: Call) -> bytes:
    """The response. What the broker refuses by itself is left out of the request that the controller gets.

    The controller authorizes the client. Where Kafka leaves a check to the controller, a denial comes before it, so the
    broker makes that check only for a client that has the permission.
    """
    api, header, client = call.header.api, call.header, call.client
    if (
        api is apis.UPDATE_FEATURES
        and call.may(CLUSTER)
        and any(one.feature == TRANSACTION_VERSION and one.max_version_level > 1 for one in request.feature_updates)
    ):
        why = call.shared.leave_out(f"{TRANSACTION_VERSION}=2")
        return codec.encode_response(header, cluster.UpdateFeaturesResponse(0, ErrorCode.INVALID_UPDATE_VERSION, why))
    asked, answered = ("topics", "topics") if api is CREATE_TOPICS else ("resources", "responses")
    refusals: list[Any] = []
    if api is CREATE_TOPICS:
        refusals = [_refuse_topic(topic, call) if call.may(TOPIC, topic.name) else None for topic in request.topics]
    elif api in (apis.ALTER_CONFIGS, apis.INCREMENTAL_ALTER_CONFIGS):
        counts = Counter((one.resource_type, one.resource_name) for one in request.resources)
        result = configs.AlterConfigsResult if api is apis.ALTER_CONFIGS else configs.IncrementalAlterConfigsResult
        for one in request.resources:
            resource = one.resource_type, one.resource_name
            found = _check_resource(one, counts[resource], call)
            refusals.append(found and result(*found, *resource))
    if not any(refusals):
        return await call.shared.controller.forward(frame, client.principal, client.host)
    passed = tuple(one for one, refused in zip(getattr(request, asked), refusals, strict=True) if not refused)
    request = msgspec.structs.replace(request, **{asked: passed})
    frame = codec.encode_request(api, header.version, header.correlation, header.client_id, request)
    frame = await call.shared.controller.forward(frame, client.principal, client.host)
    _, response = codec.decode_response(api, header.version, frame)
    results = iter(getattr(response, answered))
    merged = (*filter(None, [refused or next(results, None) for refused in refusals]), *results)
    return codec.encode_response(header, msgspec.structs.replace(response, **{answered: merged}))


def _refuse_topic(topic: topics.CreatableTopic, call: Call) -> topics.CreatableTopicResult | None:
    if code := call.topic_failures.get(topic.name):
        return topics.CreatableTopicResult(topic.name, error_code=code, error_message=INJECTED)
    for config in topic.configs:
        if config.name in REMOVED:
            why = f"Unknown topic config name: {config.name}"
            return topics.CreatableTopicResult(topic.name, error_code=ErrorCode.INVALID_CONFIG, error_message=why)
    return None


def _check_resource(resource: Any, count: int, call: Call) -> tuple[ErrorCode, str] | None:
    """The error for a resource of AlterConfigs or IncrementalAlterConfigs, which the request names `count` times."""
    kind, name = resource.resource_type, resource.resource_name
    values = {one.name: one.value for one in resource.configs if getattr(one, "config_operation", 0) != _DELETE}
    if count > 1:
        return ErrorCode.INVALID_REQUEST, "Each resource must appear at most once."
    if len({one.name for one in resource.configs}) < len(resource.configs):
        return ErrorCode.INVALID_REQUEST, "Error due to duplicate config keys"
    for key, value in values.items():
        if value is None:
            return ErrorCode.INVALID_REQUEST, f"Null value not supported for : {key[:255]}"
    if kind == BROKER_CONFIG and (code := call.denial(CLUSTER)):
        return code, "Cluster authorization failed."
    if kind == BROKER_CONFIG and name not in ("", str(call.broker_id)):
        return ErrorCode.INVALID_REQUEST, f"Unexpected broker id, expected {call.broker_id}, but received {name[:100]}"
    for key, value in values.items():
        if kind == TOPIC_CONFIG and key in REMOVED and call.may(TOPIC, name):
            return ErrorCode.INVALID_CONFIG, f"Unknown topic config name: {key}"
        if kind == BROKER_CONFIG and (why := refusal_of_broker(key, value, is_for_all=not name)):
            return ErrorCode.INVALID_REQUEST, why[:1000]
    return None
