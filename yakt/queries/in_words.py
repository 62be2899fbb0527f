"""Says in plain English what a change was, from the row before and the row after."""

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from yakt.controller.replaced_disks import emptied_replicas
from yakt.image.describe import config_value, quota_value
from yakt.image.tables import Change
from yakt.metadata import acls
from yakt.metadata.demotion import DEMOTED, Demotion, parse_demotion
from yakt.metadata.records import (
    NO_LEADER,
    AccessControlEntryRecord,
    ClientQuotaRecord,
    DelegationTokenRecord,
    UserScramCredentialRecord,
)
from yakt.metadata.redaction import shown_value
from yakt.metadata.rows import BROKER_CONFIG, RECOVERING, BrokerRow, PartitionRow, entity_name
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS


def in_words(change: Change) -> str:
    """A sentence without a full stop: `orders:2 is now led by broker 1 (broker 3 was fenced)`."""
    key, row, old = change.key, change.row, change.old
    match change.kind:
        case "broker":
            return _broker(key, old, row)
        case "topic" if old is None and _is_from_zookeeper(change):
            return f"topic {key} came from ZooKeeper"
        case "topic":
            return f"topic {key} was {'deleted' if row is None else 'created' if old is None else 'changed'}"
        case "partition":
            return _partition(change)
        case "config" if change.part == DEMOTED and (said := _demotion(change)):
            return said
        case "config":
            value = config_value(change)
            entity = "all brokers" if key == (BROKER_CONFIG, "") else entity_name(key)
            assert change.part is not None, "see `yakt.image.reported`"
            if change.implied:
                return f"{change.part} of {entity} was deleted with the topic"
            if value is None:
                return f"{change.part} of {entity} has its default value again"
            return f"{change.part} of {entity} is now {shown_value(key[0], change.part, value.value)}"
        case "feature":
            return f"feature {key} is now {'off' if row is None else f'at level {row.level}'}"
        case "producer":
            if row is None:
                return f"the registration of producer {key} was deleted"
            return f"producer {key} was registered for broker {row.broker}"
    return _record((old if row is None else row).record, is_removed=row is None, is_new=old is None)


def _demotion(change: Change) -> str | None:
    """The start or the end of a broker's demotion; None for any other change of its config."""
    resource_type, name = change.key
    if resource_type != BROKER_CONFIG or not name:
        return None
    before, after = (
        {parse_demotion(one.value) for one in row or () if one.key == DEMOTED} for row in (change.old, change.row)
    )
    if Demotion.MANUAL in after:
        return f"broker {name} was demoted"
    if Demotion.AUTOMATIC in after:
        return f"broker {name} was demoted automatically"
    return f"broker {name} was promoted" if not after and before & {Demotion.MANUAL, Demotion.AUTOMATIC} else None


def _record(record: Any, *, is_removed: bool, is_new: bool) -> str:
    match record:
        case ClientQuotaRecord():
            entity = " and ".join(
                f"{part.entity_type} {part.entity_name}" if part.entity_name is not None else f"any {part.entity_type}"
                for part in sorted(record.entity, key=lambda one: one.entity_type != "user")
            )
            return f"{record.key} of {entity} {'has no limit' if is_removed else f'is now {quota_value(record.value)}'}"
        case UserScramCredentialRecord():
            mechanism = SCRAM_MECHANISMS.get(record.mechanism, record.mechanism)
            if is_removed:
                return f"user {record.name} can no longer log in with {mechanism}"
            return f"user {record.name} {'can now log in' if is_new else 'has a new password'} with {mechanism}"
        case AccessControlEntryRecord():
            return f"an ACL was {'deleted' if is_removed else 'added'}: {_acl(record)}"
        case DelegationTokenRecord():
            done = "deleted" if is_removed else "issued" if is_new else "renewed"
            return f"delegation token {record.token_id} of {record.owner} was {done}"
    return f"{type(record).__name__} was {'removed' if is_removed else 'written'}"


def _acl(record: AccessControlEntryRecord) -> str:
    """`User:alice may READ topic/orders from any host`."""
    may = "may" if record.permission_type == acls.ALLOW else "must not"
    operation = acls.OPERATION_NAMES.get(record.operation, record.operation)
    resource = acls.resource_text(record)
    if record.pattern_type == acls.PREFIXED:
        resource = f"every resource that starts with {resource}"
    host = "any host" if record.host == acls.WILDCARD else record.host
    return f"{record.principal} {may} {operation} {resource} from {host}"


def _broker(broker_id: int, old: BrokerRow | None, row: BrokerRow | None) -> str:
    if row is None:
        return f"broker {broker_id} was unregistered"
    point = row.end_points[0] if row.end_points else None
    address = f"{point.host}:{point.port}" if point else "no address"
    if old is None or old.incarnation != row.incarnation:
        again = "" if old is None else " again"
        return f"broker {broker_id} registered{again} at {address}, and is fenced until its first heartbeat"
    if old.fenced != row.fenced:
        return f"broker {broker_id} was fenced" if row.fenced else f"broker {broker_id} is alive"
    if row.shutting_down and not old.shutting_down:
        return f"broker {broker_id} is shutting down"
    if old.directories != row.directories:
        count = len(row.directories)
        return f"broker {broker_id} now has {count} log director{'y' if count == 1 else 'ies'} online"
    if old.cordoned != row.cordoned:
        if row.is_cordoned:
            return f"broker {broker_id} is cordoned, and gets no new replicas"
        count = len(row.cordoned)
        return f"broker {broker_id} now has {count or 'no'} cordoned log director{'y' if count == 1 else 'ies'}"
    return f"broker {broker_id} is now at {address}, in {f'rack {row.rack}' if row.rack else 'no rack'}"


def _partition(change: Change) -> str:
    name, old, row = change.name, change.old, change.row
    if row is None or row.is_deleted:
        return f"{name} was deleted"
    if old is None or old.is_deleted:
        led = f"led by broker {row.leader}" if row.leader != NO_LEADER else "without a leader"
        if _is_from_zookeeper(change):
            return f"{name} came from ZooKeeper, on {brokers(row.replicas)}, {led}"
        return f"{name} was created on {brokers(row.replicas)}, {led}"
    said = []
    if old.leader != row.leader:
        why = _why_not_leader(change, old)
        if row.leader == NO_LEADER:
            said.append(f"{name} has no leader{why}")
        else:
            was = ""
            if row.leader in emptied_replicas(old):
                was = ", which has a new directory id"
            elif row.leader in old.elr:
                was = ", an eligible leader replica"
            elif row.leader not in old.isr and not _has_caught_up(old, row):
                was = ", which was out of sync"
            said.append(f"{name} is now led by broker {row.leader}{was}{why}")
    elif emptied := [one for one in emptied_replicas(row) if one not in emptied_replicas(old)]:
        said.append(f"the replica of {name} on {brokers(emptied)} has a new directory id, and may be empty")
    elif old.isr != row.isr:
        said += _isr(change, old, row)
    if (row.adding, row.removing) != (old.adding, old.removing):
        if row.adding or row.removing:
            target = [broker_id for broker_id in row.replicas if broker_id not in row.removing]
            said.append(f"{name} is moving to {brokers(target)}")
        else:
            said.append(f"{name} has moved to {brokers(row.replicas)}")
    elif row.replicas != old.replicas:
        said.append(f"{name} is now on {brokers(row.replicas)}")
    if not said and row.directories != old.directories:
        said.append(f"replicas of {name} are now in other log directories")
    if not said and row.elr != old.elr:
        who = f"only {brokers(row.elr)}" if row.elr else "no replica"
        said.append(f"{who} outside the in-sync replicas of {name} may lead it (ELR)")
    if not said and row.leader_epoch != old.leader_epoch:
        said.append(f"{name} is now at leader epoch {row.leader_epoch}")
    if not said and row == replace(old, partition_epoch=old.partition_epoch + 1, offset=row.offset):
        said.append(f"{name} is now at partition epoch {row.partition_epoch}, with the same leader and ISR")
    return "; ".join(said) or f"{name} was changed"


def _is_from_zookeeper(change: Change) -> bool:
    return change.offset == change.table.journal.circumstances.migration_offset


def _has_caught_up(old: PartitionRow, row: PartitionRow) -> bool:
    """Whether the new leader joined the ISR with this change, which ends a reassignment."""
    return bool(old.adding or old.removing) and not (row.adding or row.removing) and row.recovery != RECOVERING


def _isr(change: Change, old: PartitionRow, row: PartitionRow) -> list[str]:
    """Who left the ISR and why, and who joined it."""
    said = []
    for broker_id in old.isr:
        if broker_id in row.replicas and broker_id not in row.isr:
            why = _ISR_REASONS.get(_trouble(change, row, broker_id), "which had fallen behind")
            said.append(f"broker {broker_id}, {why}, left the in-sync replicas of {change.name}")
    joined = [broker_id for broker_id in row.isr if broker_id not in old.isr]
    if joined:
        said.append(f"{brokers(joined)} joined the in-sync replicas of {change.name}")
    if said or row.replicas != old.replicas:
        return said
    return [f"the in-sync replicas of {change.name} are now {numbers(row.isr)}"]


_ISR_REASONS = {"has its log directory offline": "with its log directory offline"} | {
    f"is {status}": status for status in ("unregistered", "fenced", "shutting down")
}
"""What `_trouble` returns, in the form that follows a broker between commas."""


def _why_not_leader(change: Change, old: PartitionRow) -> str:
    """In brackets, what happened to the previous leader, if that is why it no longer leads."""
    trouble = "" if old.leader == NO_LEADER else _trouble(change, old, old.leader)
    return f" (broker {old.leader} {trouble})" if trouble else ""


def _trouble(change: Change, row: PartitionRow, broker_id: int) -> str:
    """Why the broker could not lead the partition or be in sync at the time of the change; "" if it could."""
    then = change.table.journal.circumstances.broker_at(broker_id, change.offset)
    return next(filter(None, (_trouble_of(broker, row) for broker in then)), "")


def _trouble_of(broker: BrokerRow | None, row: PartitionRow) -> str:
    if broker is None:
        return "is unregistered"
    if broker.fenced:
        return "is fenced"
    if broker.shutting_down:
        return "is shutting down"
    if broker.id in row.replicas and not broker.is_online(row.directory_on(broker.id)):
        return "has its log directory offline"
    return ""


def numbers(ids: Iterable[int]) -> str:
    """`1, 2 and 3`, or `none`."""
    *others, last = [str(one) for one in ids] or ["none"]
    return f"{', '.join(others)} and {last}" if others else last


def brokers(ids: Iterable[int]) -> str:
    """`broker 1`, `brokers 1 and 2`, or `no broker`."""
    known = list(ids)
    return f"broker{'s'[: len(known) > 1]} {numbers(known)}" if known else "no broker"
