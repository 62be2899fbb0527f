"""Decides about client quotas (KIP-546)."""

import ipaddress
from itertools import starmap

from yakt.controller.decision import Decision, DecisionContext
from yakt.errors import RefusedError
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.commands import AlterQuota, DeleteQuotas
from yakt.metadata.limits import is_too_long
from yakt.metadata.records import ClientQuotaRecord, EntityData, Record
from yakt.metadata.rows import quota_entity
from yakt.metadata.start_risks import needs_lookup
from yakt.wire.schema import STRING_SIZE_MAX

EntityParts = tuple[tuple[str, str | None], ...]
"""An entity as commands have it: types and names, None for the default of a type."""
IP = "ip"
KINDS = ("user", "client-id", IP)
CLIENT_KEYS = ("producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate")
IP_KEYS = ("connection_creation_rate",)
WHOLE_NUMBER_KEYS = ("producer_byte_rate", "consumer_byte_rate", "connection_creation_rate")
WHOLE_NUMBER_MAX = 2.0**63
"""Java's Long.MAX_VALUE as a double, which rounds it up. Clients set this value to exempt somebody from a default."""


def alter(state: State, command: AlterQuota, context: DecisionContext) -> Decision:
    """AlterClientQuotas of one entity. The last change of a key wins, and values that do not change are not written."""
    _check_entity(command.entity)
    keys = _keys_for(command.entity)
    entity = tuple(starmap(EntityData, sorted(command.entity)))  # in the order of Kafka's snapshots
    named = quota_entity(command.entity)
    records: list[Record] = []
    for key, value in {change.key: change.value for change in command.changes}.items():
        if key not in keys:
            raise _unknown_key(key, keys)
        row = state.quotas.get((named, key))
        before = None if row is None else row.record.value
        if value is not None:
            _check_value(key, value)
        if value != before:
            records.append(ClientQuotaRecord(entity, key, value or 0.0, value is None))

    decision = Decision(records, {})
    kind, name = command.entity[0]  # An ip is never combined with another part.
    if kind == IP and name and needs_lookup(name) and any(change.value for change in command.changes):
        decision.pairs["warning"] = (
            "A broker without the network interface after the % cannot apply this quota, and logs errors when it "
            "publishes metadata. Delete the quota, and set it for the address alone."
        )
    return decision


def delete(state: State, command: DeleteQuotas, context: DecisionContext) -> Decision:
    """QUOTA DELETE: the given quotas of one entity as far as they are set, or all of them."""
    _check_entity(command.entity)
    keys = _keys_for(command.entity)
    for key in command.keys:
        if key not in keys:
            raise _unknown_key(key, keys)
    entity = tuple(EntityData(kind, name) for kind, name in command.entity)
    named = quota_entity(command.entity)
    wanted = [key for key in keys if not command.keys or key in command.keys]
    records: list[Record] = [
        ClientQuotaRecord(entity, key, 0.0, True) for key in wanted if state.quotas.get((named, key)) is not None
    ]

    # `user=$NAME` selects the default if the variable is not set. Whoever means the default can name its quotas.
    defaults = [kind for kind, name in command.entity if name is None]
    if defaults and records and not command.keys:
        stored = " ".join(key for key in keys if state.quotas.get((named, key)) is not None)
        raise errors.bad_argument(
            defaults[0],
            f"{defaults[0]}= is empty, which selects a default for many clients, so nothing was deleted. Write a name "
            f"after it. If you mean the default, name the quotas to delete: {stored}",
        )
    return Decision(records, {"deleted": len(records)})


def changed_offset(state: State, entity: EntityParts) -> int | None:
    """The offset of the last known change of any of the entity's quotas."""
    named = quota_entity(entity)
    offsets = [state.quotas.changed_offset((named, key)) for key in CLIENT_KEYS + IP_KEYS]
    return max((offset for offset in offsets if offset is not None), default=None)


def _keys_for(entity: EntityParts) -> tuple[str, ...]:
    return IP_KEYS if IP in dict(entity) else CLIENT_KEYS


def _unknown_key(key: str, keys: tuple[str, ...]) -> RefusedError:
    return errors.invalid_request(
        f"Invalid configuration key {key}: this entity can have {', '.join(keys)}",
        key=key,
        near=errors.nearest(key, keys),
    )


def _check_entity(entity: EntityParts) -> None:
    kinds = dict(entity)
    if not kinds:
        raise errors.invalid_request("Invalid empty client quota entity")
    if len(kinds) != len(entity):
        raise errors.invalid_request("the entity has two parts of the same type")
    for kind, name in entity:
        if kind not in KINDS:
            raise errors.invalid_request(f"Unhandled client quota entity type: {kind}; known are {', '.join(KINDS)}")
        if name is not None and not name:
            raise errors.invalid_request(f"Empty {kind} not supported")
        if name is not None and is_too_long(name):
            raise errors.invalid_request(f"{kind} is longer than {STRING_SIZE_MAX} bytes")
        if kind == IP and len(kinds) > 1:
            raise errors.invalid_request(
                "Invalid quota entity combination: an ip cannot be combined with a user or client-id"
            )
        if kind == IP and name is not None:
            try:
                ipaddress.ip_address(name)
            except ValueError:
                raise errors.invalid_request(f"{name} is not a valid IP or resolvable host.") from None


def _check_value(key: str, value: float) -> None:
    if not value > 0:
        raise errors.invalid_request(f"Quota {key} must be greater than 0, not {value:g}", key=key)
    if key in WHOLE_NUMBER_KEYS and (value > WHOLE_NUMBER_MAX or value != int(value)):
        raise errors.invalid_request(f"{key} cannot be a fractional value, or more than 2^63: {value!r} is", key=key)
