"""The fields of this API's bodies and answers, by record. The OpenAPI document and the check of bodies use them."""

from typing import Any

Json = dict[str, Any]

_ID = {"type": "integer", "minimum": 0, "maximum": 2**31 - 1}
_BROKER = {"anyOf": [_ID, {"type": "string"}], "description": "by id or uuid"}
_IDS = {"type": "array", "items": _ID}
TEXT: Json = {"type": "string"}
COUNT: Json = {"type": "integer", "minimum": 0}
_NEW = {"type": "string", "maxLength": 249, "pattern": "^[A-Za-z0-9._-]+$"}

BODIES: dict[str, tuple[Json, tuple[str, ...]]] = {
    "RegisterBrokerRecord": (
        {
            "brokerId": _ID,
            "brokerHost": {"type": "string", "minLength": 1, "maxLength": 255},
            "brokerPort": {"anyOf": [{"type": "integer", "minimum": 0, "maximum": 65535}, {"type": "string"}]},
            "securityProtocol": TEXT,
            "rackId": TEXT,
            "sessionMs": {"type": "integer", "minimum": 1, "maximum": 86_400_000},
        },
        ("brokerId", "brokerHost"),
    ),
    "TopicRecord": ({"name": _NEW, "partitions": COUNT, "replication": {"type": "integer", "minimum": 1}}, ("name",)),
    "PartitionRecord": (
        {
            "partitionId": COUNT,
            "topicUUID": TEXT,
            "replicas": _IDS,
            "ISR": _IDS,
            "leader": _BROKER,
            "addingReplicas": _IDS,
            "removingReplicas": _IDS,
        },
        (),
    ),
    "ProducerIdsRecord": (
        {"brokerId": _BROKER, "brokerEpoch": {"type": "integer"}, "producerId": {**COUNT, "maximum": 2**53 - 1}},
        ("brokerId",),
    ),
    "RegistrationChangeBrokerRecord": (
        {
            "brokerHost": {"type": "string", "minLength": 1, "maxLength": 255},
            "brokerPort": {"anyOf": [{"type": "integer", "minimum": 0, "maximum": 65535}, {"type": "string"}]},
            "securityProtocol": TEXT,
            "brokerStatus": {"enum": ["INIT", "ALIVE", "FENCED", "UNFENCED"]},
            "rackId": {"type": ["string", "null"]},
        },
        (),
    ),
    "BrokerKey": ({"brokerId": _BROKER, "internalUUID": TEXT}, ()),
    "TopicKey": ({"topic_name": TEXT, "name": TEXT}, ()),
    "MetadataFetch": (
        {"brokerId": _BROKER, "offset": COUNT, "timestamp": {"anyOf": [{"type": "number"}, {"type": "string"}]}},
        (),
    ),
}
"""The properties of each body, and which of them are required."""

_ALWAYS = (
    "internalUUID", "brokerId", "topic", "topicUUID", "topicName", "topic_name", "fields", "name", "type", "timestamp"
)  # fmt: skip
"""Fields that any body may have: ids under the names that existing clients use, and those of an envelope."""

ANSWERS: dict[str, Json] = {
    "RegisterBrokerRecord": {
        "internalUUID": TEXT,
        "brokerId": _ID,
        "brokerHost": TEXT,
        "brokerPort": TEXT,
        "securityProtocol": TEXT,
        "brokerStatus": {"enum": ["ALIVE", "FENCED", "CLOSED"]},
        "rackId": TEXT,
        "epoch": COUNT,
        "brokerEpoch": COUNT,
    },
    "TopicRecord": {"topicUUID": TEXT, "name": TEXT},
    "PartitionRecord": {
        "partitionId": COUNT,
        "topicUUID": TEXT,
        "topicName": TEXT,
        "replicas": _IDS,
        "ISR": _IDS,
        "removingReplicas": _IDS,
        "addingReplicas": _IDS,
        "leader": {"type": "string", "description": "the uuid of the leading broker; empty if there is none"},
        "leaderId": {"type": "integer", "minimum": -1},
        "partitionEpoch": COUNT,
    },
    "ProducerIdsRecord": {"brokerId": TEXT, "brokerEpoch": COUNT, "producerId": COUNT},
    "RegistrationChangeBrokerRecord": {
        "brokerId": TEXT,
        "brokerHost": TEXT,
        "brokerPort": TEXT,
        "securityProtocol": TEXT,
        "brokerStatus": {"enum": ["ALIVE", "FENCED", "CLOSED"]},
        "epoch": COUNT,
    },
}


_SENT_BACK = {
    "RegistrationChangeBrokerRecord": "RegisterBrokerRecord",
    "BrokerKey": "RegisterBrokerRecord",
    "MetadataFetch": "RegisterBrokerRecord",
    "TopicKey": "TopicRecord",
}
"""Clients may send a whole record where only some of its fields are read."""


def field_names(record: str) -> frozenset[str]:
    """All fields that a body with this record may have: those that are read, and those that answers show."""
    names = {*BODIES[record][0], *ANSWERS.get(record, ()), *_ALWAYS}
    if record in _SENT_BACK:
        names |= field_names(_SENT_BACK[record])
    return frozenset(names)
