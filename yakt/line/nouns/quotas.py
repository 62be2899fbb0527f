"""QUOTA …: set, list and delete quotas of clients."""

from collections.abc import Mapping, Sequence

from yakt.line.arguments import Choice, KeysError, Number, Text
from yakt.line.common_options import FULL
from yakt.line.registry import Argument, CommandSpec, Example, JointField, Option
from yakt.metadata.commands import AlterQuota, DeleteQuotas, QuotaChange
from yakt.metadata.queries import ListQuotas

_CLIENT = (
    Option(
        key="user",
        type=Text(32767),
        text="the user; user= without a value is the default for users without their own quota",
    ),
    Option(
        key="client-id",
        type=Text(32767),
        text="the client id; client-id= without a value is the default for all other client ids",
    ),
    Option(key="ip", type=Text(256), text="the IP address; ip= without a value is the default for all other addresses"),
)
"""The parts of the entity that a quota belongs to."""
_QUOTAS = (
    Option(key="producer_byte_rate", type=Number(), text="the maximum produce rate, in bytes per second"),
    Option(key="consumer_byte_rate", type=Number(), text="the maximum fetch rate, in bytes per second"),
    Option(
        key="request_percentage",
        type=Number(),
        text="the percentage of a broker's request handling time that may be used",
    ),
    Option(
        key="controller_mutation_rate",
        type=Number(),
        text="the maximum number of partitions created or deleted per second",
    ),
    Option(
        key="connection_creation_rate",
        type=Number(),
        text="the maximum number of new connections per second; only with ip=",
    ),
)
_QUOTA_KEYS = tuple(option.key for option in _QUOTAS)


def _join_entity(**names: str) -> tuple[tuple[str, str | None], ...]:
    """The parts in the order of their declaration. An empty name stands for the default, which is None."""
    return tuple((part.key, names[part.fields[0]] or None) for part in _CLIENT if part.fields[0] in names)


def _split_entity(entity: Sequence[tuple[str, str | None]]) -> Mapping[str, object]:
    return {kind.replace("-", "_"): name or "" for kind, name in entity}


_ENTITY = JointField(
    field="entity", parts=tuple(part.fields[0] for part in _CLIENT), join=_join_entity, split=_split_entity
)
_CHANGES = JointField(
    field="changes",
    parts=_QUOTA_KEYS,
    join=lambda **quotas: tuple(QuotaChange(key, value) for key, value in quotas.items()),
    split=lambda changes: {change.key: change.value for change in changes},
)


def _refuse_without_entity(fields: Mapping[str, object]) -> None:
    if not any(part.fields[0] in fields for part in _CLIENT):
        raise KeysError("user", ", client-id= or ip= is needed to select the quota entity")


def _refuse_without_quota(fields: Mapping[str, object]) -> None:
    _refuse_without_entity(fields)
    if not any(key in fields for key in _QUOTA_KEYS):
        raise KeysError("producer_byte_rate", f" or another quota is needed: {', '.join(_QUOTA_KEYS[1:])}")


QUOTAS = (
    CommandSpec(
        name="QUOTA SET",
        kind="write",
        text="Set client quotas for a user, a client id or an IP address. Each broker enforces them separately.",
        command=AlterQuota,
        joint=(_ENTITY, _CHANGES),
        options=_CLIENT + _QUOTAS,
        refuse=_refuse_without_quota,
        reply=("offset",),
        notes=(
            "user= and client-id= together mean this client id of this user. ip= cannot be combined with them.",
            "An empty name, as in user=, is the default for entities that have no quota of their own.",
        ),
        examples=(
            Example(line="QUOTA SET user=alice producer_byte_rate=1048576", text="1 MiB per second"),
            Example(
                line="QUOTA SET user= client-id=batch request_percentage=50", text="the client id batch, of any user"
            ),
        ),
    ),
    CommandSpec(
        name="QUOTA LIST",
        kind="read",
        text="List the quotas.",
        command=ListQuotas,
        joint=(_ENTITY,),
        options=(*_CLIENT, FULL),
        paged=True,
        rows=("quota",),
        reply=("count", "offset"),
        notes=(
            'In a row, the user, client id or IP address is null if the quota does not use it, and "" for a default.',
        ),
        examples=(Example(line="QUOTA LIST user=alice", text="all quotas of alice, with or without a client id"),),
    ),
    CommandSpec(
        name="QUOTA DELETE",
        kind="write",
        text="Delete the named quotas, or all quotas, of a user, a client id or an IP address.",
        command=DeleteQuotas,
        joint=(_ENTITY,),
        arguments=(
            Argument(
                name="KEY",
                type=Choice(_QUOTA_KEYS),
                text="the quota to delete (default: all; required if the entity has an empty name)",
                fields=("keys",),
                required=False,
                repeated=True,
            ),
        ),
        options=_CLIENT,
        refuse=_refuse_without_entity,
        reply=("offset", "deleted"),
        examples=(Example(line="QUOTA DELETE user=alice producer_byte_rate", text="one quota"),),
    ),
)
