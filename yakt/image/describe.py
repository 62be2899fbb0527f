"""Rows as the keys and values of data lines, in the order in which `yakt/line/PROTOCOL.md` lists them."""

from typing import Any

from yakt.ids import Uuid, format_uuid
from yakt.image.tables import Change
from yakt.metadata import acls
from yakt.metadata.answers import Pairs
from yakt.metadata.features import OFF, SUPPORTED
from yakt.metadata.records import (
    AccessControlEntryRecord,
    ClientQuotaRecord,
    DelegationTokenRecord,
    RegisterControllerRecord,
    UserScramCredentialRecord,
)
from yakt.metadata.redaction import shown_value
from yakt.metadata.rows import (
    BrokerRow,
    ClosedBroker,
    ConfigKey,
    ConfigValue,
    FeatureRow,
    PartitionRow,
    ProducerRow,
    TopicRow,
    entity_name,
)
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS


def broker(row: BrokerRow) -> Pairs:
    """Describe a broker. The keys about cordoning are omitted unless a log directory is cordoned."""
    point = row.end_points[0] if row.end_points else None
    pairs: Pairs = {
        "id": row.id,
        "epoch": row.epoch,
        "host": point.host if point else None,
        "port": point.port if point else None,
        "rack": row.rack,
        "fenced": row.fenced,
        "uuid": format_uuid(row.incarnation),
        "status": row.status,
        "protocol": row.protocol_name,
        "changes": row.changes,
    }
    if row.cordoned:
        pairs["cordoned"] = row.is_cordoned
        pairs["cordoned_dirs"] = len(row.cordoned)
    return pairs


def closed_broker(row: ClosedBroker) -> Pairs:
    return {
        "id": row.id,
        "epoch": row.epoch,
        "host": row.host,
        "port": row.port,
        "rack": row.rack,
        "fenced": True,
        "uuid": format_uuid(row.incarnation),
        "status": "CLOSED",
        "protocol": row.protocol,
        "changes": row.changes,
    }


def topic(row: TopicRow) -> Pairs:
    return {
        "name": row.name,
        "id": format_uuid(row.id),
        "partitions": row.partitions,
        "replication": row.replication,
    }


def partition(row: PartitionRow) -> Pairs:
    """Describe a partition. The eligible leader replicas are omitted if there are none."""
    pairs: Pairs = {
        "topic": row.topic,
        "partition": row.partition,
        "leader": row.leader,
        "leader_epoch": row.leader_epoch,
        "partition_epoch": row.partition_epoch,
        "replicas": row.replicas,
        "isr": row.isr,
        "adding": row.adding,
        "removing": row.removing,
    }
    if row.elr:
        pairs["elr"] = row.elr
    if row.last_known_elr:
        pairs["last_known_elr"] = row.last_known_elr
    return pairs


def deleted_partition(topic_name: str, topic_id: Uuid, number: int) -> Pairs:
    return {"topic": topic_name, "partition": number, "deleted": True, "topic_id": format_uuid(topic_id)}


def config(key: ConfigKey, value: ConfigValue) -> Pairs:
    return {"entity": entity_name(key), "key": value.key, "value": shown_value(key[0], value.key, value.value)}


def feature(row: FeatureRow) -> Pairs:
    return feature_level(row.name, row.level)


def feature_level(name: str, level: int) -> Pairs:
    least, most = SUPPORTED.get(name, OFF)
    return {"name": name, "level": level, "min": least, "max": most}


def controller(record: RegisterControllerRecord) -> Pairs:
    point = record.end_points[0] if record.end_points else None
    return {
        "id": record.controller_id,
        "uuid": format_uuid(record.incarnation_id),
        "host": point.host if point else None,
        "port": point.port if point else None,
    }


def producer(row: ProducerRow) -> Pairs:
    return {"producer": row.id, "broker": row.broker, "broker_epoch": row.broker_epoch}


def quota(record: ClientQuotaRecord) -> Pairs:
    """Describe a quota. A part that the entity does not have is null, and the name of a default entity is empty."""
    return {**_quota_key(record), "value": quota_value(record.value)}


def quota_value(value: float) -> int | float:
    """Whole numbers are shown without a fraction. From 2^53 on, not every whole number can be stored."""
    return int(value) if value.is_integer() and abs(value) < 2**53 else value


def _quota_key(record: ClientQuotaRecord) -> Pairs:
    parts = {part.entity_type: part.entity_name or "" for part in record.entity}
    return {"user": parts.get("user"), "client_id": parts.get("client-id"), "ip": parts.get("ip"), "key": record.key}


def scram(record: UserScramCredentialRecord) -> Pairs:
    """Describe a credential: its user and mechanism, without the keys that are derived from the password."""
    return {**_scram_key(record), "iterations": record.iterations}


def _scram_key(record: UserScramCredentialRecord) -> Pairs:
    return {"user": record.name, "mechanism": SCRAM_MECHANISMS.get(record.mechanism, str(record.mechanism))}


def acl(record: AccessControlEntryRecord) -> Pairs:
    return {
        "id": format_uuid(record.id),
        "resource": acls.resource_text(record),
        "pattern": acls.PATTERN_NAMES.get(record.pattern_type, str(record.pattern_type)),
        "principal": record.principal,
        "host": record.host,
        "operation": acls.OPERATION_NAMES.get(record.operation, str(record.operation)),
        "permission": acls.PERMISSION_NAMES.get(record.permission_type, str(record.permission_type)),
    }


def token(record: DelegationTokenRecord) -> Pairs:
    """Describe a delegation token. Times are in ms since 1970."""
    return {
        "id": record.token_id,
        "owner": record.owner,
        "requester": record.requester,
        "renewers": record.renewers,
        "issued": record.issue_timestamp,
        "expires": record.expiration_timestamp,
        "max": record.max_timestamp,
    }


def describe_event(change: Change) -> Pairs:
    """As `describe`, for the feeds that follow the log record by record.

    The record of a new topic precedes those of its partitions, so their number and replication factor are left out.
    A change that starts, alters or ends the reassignment of a partition has `reassigned=true`.
    """
    if change.kind == "topic" and change.row is not None:
        return {"name": change.row.name, "id": format_uuid(change.row.id)}
    if change.kind == "partition" and _is_reassigned(change.old, change.row):
        return {**describe(change), "reassigned": True}
    return describe(change)


def _is_reassigned(old: PartitionRow | None, new: PartitionRow | None) -> bool:
    if old is None or new is None or old.is_deleted or new.is_deleted:
        return False
    return old.replicas != new.replicas or old.adding != new.adding or old.removing != new.removing


def describe(change: Change) -> Pairs:
    """The entity as it is after this change, or its key with `deleted=true`; without its offset.

    A deleted topic or partition has the topic's id, because another topic may have the same name by now.
    """
    key, row = change.key, change.row
    match change.kind:
        case "config":
            value = config_value(change)
            if value is not None:
                return config(key, value)
            return {"entity": entity_name(key), "key": change.part, "deleted": True}
        case "broker":
            return {"id": key, "deleted": True} if row is None else broker(row)
        case "topic":
            return {"name": key, "deleted": True, "id": format_uuid(change.old.id)} if row is None else topic(row)
        case "partition":
            if row is None or row.is_deleted:
                known = change.old if row is None else row
                return deleted_partition(known.topic, known.topic_id, known.partition)
            return partition(row)
        case "feature":
            return {"name": key, "deleted": True} if row is None else feature(row)
        case "producer":
            return {"producer": key, "deleted": True} if row is None else producer(row)
    record = (change.old if row is None else row).record
    return _deleted_record(record) if row is None else describe_record(record)


def describe_record(record: Any) -> Pairs:
    """A quota, credential, ACL or token, of which the record itself is the row."""
    match record:
        case ClientQuotaRecord():
            return quota(record)
        case UserScramCredentialRecord():
            return scram(record)
        case AccessControlEntryRecord():
            return acl(record)
        case DelegationTokenRecord():
            return token(record)
    raise AssertionError(f"changes of {type(record).__name__} are not reported")


def _deleted_record(record: Any) -> Pairs:
    """The key of what was deleted. An ACL is shown with all its parts, since its id means nothing to people, and a
    token with those who may see it."""
    match record:
        case ClientQuotaRecord():
            key = _quota_key(record)
        case UserScramCredentialRecord():
            key = _scram_key(record)
        case AccessControlEntryRecord():
            key = acl(record)
        case DelegationTokenRecord():
            key = {"id": record.token_id, "owner": record.owner, "requester": record.requester}
            key["renewers"] = record.renewers
        case _:
            raise AssertionError(f"changes of {type(record).__name__} are not reported")
    return {**key, "deleted": True}


def config_value(change: Change) -> ConfigValue | None:
    """The new value of the config that changed; None if it was deleted."""
    if change.removed:
        return None
    found: ConfigValue = next(value for value in change.row if value.key == change.part)
    return found
