"""Rows of the metadata as the records of this API: fields with its own names, in an envelope."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from yakt.http.timestamps import format_timestamp
from yakt.metadata.answers import Pairs, Row

RECORD_OF = {
    "broker": "RegisterBrokerRecord",
    "topic": "TopicRecord",
    "partition": "PartitionRecord",
    "producer": "ProducerIdsRecord",
    "config": "ConfigRecord",
    "feature": "FeatureLevelRecord",
    "quota": "ClientQuotaRecord",
    "scram": "UserScramCredentialRecord",
    "acl": "AccessControlEntryRecord",
    "token": "DelegationTokenRecord",
}
CHANGE_RECORD = "RegistrationChangeBrokerRecord"
STATUS = {"ALIVE": "ALIVE", "SHUTTING_DOWN": "ALIVE", "FENCED": "FENCED", "CLOSED": "CLOSED"}
"""A broker's status as the line protocol and as this API name it. A broker in controlled shutdown still sends
heartbeats.
"""

Envelope = dict[str, object]


class UuidLookup(Protocol):
    """Finds the uuids that this API shows where rows have a broker's id or a topic's name."""

    def broker_uuid(self, broker_id: int) -> str | None:
        """The uuid of its current or last registration; None if it never registered."""
        ...

    def topic_uuid(self, name: str) -> str | None:
        """None if there is no such topic."""
        ...


def fields_of(kind: str, pairs: Mapping[str, Any], uuids: UuidLookup) -> dict[str, object]:
    """The fields of one record, from the pairs of its row."""
    match kind:
        case "broker":
            return {
                "internalUUID": pairs["uuid"],
                "brokerId": pairs["id"],
                "brokerHost": pairs["host"],
                "brokerPort": _text(pairs["port"]),
                "securityProtocol": pairs["protocol"],
                "brokerStatus": STATUS.get(pairs["status"], pairs["status"]),
                "rackId": pairs["rack"] or "",
                "epoch": pairs["changes"],
                "brokerEpoch": pairs["epoch"],
            }
        case "topic":
            return {"topicUUID": pairs["id"], "name": pairs["name"]}
        case "partition":
            leader = pairs["leader"]
            return {
                "partitionId": pairs["partition"],
                "topicUUID": pairs.get("topic_id") or uuids.topic_uuid(pairs["topic"]),
                "topicName": pairs["topic"],
                "replicas": pairs["replicas"],
                "ISR": pairs["isr"],
                "removingReplicas": pairs["removing"],
                "addingReplicas": pairs["adding"],
                "leader": "" if leader < 0 else uuids.broker_uuid(leader) or str(leader),
                "leaderId": leader,
                "partitionEpoch": pairs["partition_epoch"],
            }
        case "producer":
            broker = pairs["broker"]
            return {
                "brokerId": uuids.broker_uuid(broker) or str(broker),
                "brokerEpoch": pairs["broker_epoch"],
                "producerId": pairs["producer"],
            }
        case "config":
            return {"entity": pairs["entity"], "key": pairs["key"], "value": pairs["value"]}
        case "feature":
            return {"name": pairs["name"], "level": pairs["level"]}
        case "quota" | "scram" | "acl" | "token":  # this API has no names of its own for these
            return {key: value for key, value in pairs.items() if key != "offset"}
    raise AssertionError(kind)


def change_fields(pairs: Mapping[str, Any]) -> dict[str, object]:
    """The fields of a RegistrationChangeBrokerRecord: the broker as it is after the change."""
    return {
        "brokerId": str(pairs["id"]),
        "brokerHost": pairs["host"],
        "brokerPort": _text(pairs["port"]),
        "securityProtocol": pairs["protocol"],
        "brokerStatus": STATUS.get(pairs["status"], pairs["status"]),
        "epoch": pairs["changes"],
    }


def key_of(kind: str, pairs: Mapping[str, Any], uuids: UuidLookup) -> dict[str, object]:
    """The fields that identify a record that was deleted."""
    match kind:
        case "broker":
            return {"brokerId": pairs["id"], "internalUUID": uuids.broker_uuid(pairs["id"])}
        case "topic":
            return {"topicUUID": pairs["id"], "name": pairs["name"]}
        case "partition":
            return {
                "topicUUID": pairs["topic_id"],
                "topicName": pairs["topic"],
                "partitionId": pairs["partition"],
            }
        case "producer":
            return {"producerId": pairs["producer"]}
        case "config":
            return {"entity": pairs["entity"], "key": pairs["key"]}
        case "quota" | "scram" | "acl" | "token":
            return {key: value for key, value in pairs.items() if key not in ("offset", "deleted")}
    return {"name": pairs["name"]}


def envelope(record: str, fields: dict[str, object], offset: int, time_ms: int) -> Envelope:
    """A record as this API shows it. `time_ms` is in ms since 1970."""
    return {
        "type": "metadata",
        "name": record,
        "fields": fields,
        "timestamp": format_timestamp(time_ms),
        "offset": offset,
    }


def envelopes(rows: Sequence[Row], times: Sequence[int], uuids: UuidLookup) -> list[Envelope]:
    """An envelope for each row; `times` are in ms since 1970. The rows must have their `offset`."""
    return [
        envelope(RECORD_OF[row.kind], fields_of(row.kind, row.pairs, uuids), integer_of(row.pairs, "offset"), time_ms)
        for row, time_ms in zip(rows, times, strict=True)
    ]


def with_top_level_ids(found: Envelope) -> Envelope:
    """The envelope with its ids repeated at the top level, where existing clients of this API look for them."""
    fields = found["fields"]
    assert isinstance(fields, dict)
    return {**found, **{key: fields[key] for key in ("internalUUID", "brokerId", "topicUUID") if key in fields}}


def integer_of(pairs: Pairs, key: str) -> int:
    """A value that is known to be a whole number."""
    number = pairs[key]
    assert isinstance(number, int)
    return number


def _text(value: object) -> str:
    return "" if value is None else str(value)
