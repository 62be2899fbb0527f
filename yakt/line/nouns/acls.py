"""ACL …: add, list and delete ACLs."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from yakt.line.arguments import AclHost, AclResource, Choice, Choices, KeysError, Text, UuidText
from yakt.line.common_options import FULL
from yakt.line.registry import Argument, CommandSpec, Example, JointField, Option
from yakt.metadata import acls
from yakt.metadata.acls import Acl, AclFilter
from yakt.metadata.commands import AddAcls, DeleteAcls
from yakt.metadata.queries import ListAcls

_PRINCIPAL = Text(32767, low=1, form="TYPE:NAME")
_PERMISSION = Choice.of_numbers(acls.PERMISSIONS)
_RESOURCE = ("resource_type", "resource_name")
_WHERE = Argument(
    name="resource",
    type=AclResource(is_open=True),
    text="only ACLs on this resource; topic/ without a name matches the ACLs on any topic",
    fields=_RESOURCE,
    required=False,
)
_FILTER = (
    Option(key="id", type=UuidText(), text="only the ACL with this id"),
    Option(
        key="pattern",
        type=Choice.of_numbers({**acls.PATTERNS, "MATCH": acls.MATCH}),
        text="only this pattern type; MATCH: all ACLs that apply to the resource, including wildcard and prefixed ones",
    ),
    Option(key="principal", type=_PRINCIPAL, text="only this principal, such as User:alice"),
    Option(key="host", type=AclHost(is_filter=True), text="only this host, in any spelling of its address"),
    Option(key="operation", type=Choice.of_numbers(acls.OPERATIONS), text="only this operation"),
    Option(key="permission", type=_PERMISSION, text="only ACLs that allow, or only those that deny"),
)
_FILTER_PARTS = (*_RESOURCE, *(option.key for option in _FILTER))
_ADDED_DEFAULTS: Mapping[str, object] = {"host": acls.WILDCARD, "pattern": acls.LITERAL, "permission": acls.ALLOW}


def _join_acls(operation: Sequence[int], **parts: Any) -> tuple[Acl, ...]:
    """One ACL for each operation."""
    return tuple(Acl(operation=one, **{**_ADDED_DEFAULTS, **parts}) for one in operation)


def _split_acls(added: Sequence[Acl]) -> Mapping[str, object]:
    parts = msgspec.structs.asdict(added[0])
    given = {name: value for name, value in parts.items() if value != _ADDED_DEFAULTS.get(name)}
    return {**given, "operation": tuple(one.operation for one in added)}


def _split_filter(wanted: AclFilter) -> Mapping[str, object]:
    parts = msgspec.structs.asdict(wanted)
    return {
        name: parts[name]
        for name in _FILTER_PARTS
        if parts[name] not in (None, acls.ANY) or (name == "resource_name" and wanted.resource_type != acls.ANY)
    }


def _refuse_without_filter(fields: Mapping[str, object]) -> None:
    if not any(name in fields for name in _FILTER_PARTS):
        raise KeysError("principal", ", a resource or another filter is needed to select the ACLs")


ACLS = (
    CommandSpec(
        name="ACL ADD",
        kind="write",
        text="Allow or deny operations on a resource.",
        command=AddAcls,
        joint=(
            JointField(
                field="acls",
                parts=(*_RESOURCE, "principal", "operation", "permission", "host", "pattern"),
                join=_join_acls,
                split=_split_acls,
            ),
        ),
        arguments=(
            Argument(
                name="resource",
                type=AclResource(),
                text="topic/NAME, group/NAME, cluster/, transactional-id/NAME, delegation-token/ID, user/NAME",
                fields=_RESOURCE,
            ),
        ),
        options=(
            Option(
                key="principal",
                type=_PRINCIPAL,
                text="the principal that the ACL applies to, such as User:alice; User:* means everyone",
                required=True,
            ),
            Option(
                key="operation",
                type=Choices(acls.OPERATIONS),
                text="the operations to allow or deny, such as READ,WRITE",
                required=True,
            ),
            Option(
                key="permission",
                type=_PERMISSION,
                text="whether to allow or deny; a DENY overrides any ALLOW (default: ALLOW)",
            ),
            Option(
                key="host",
                type=AclHost(),
                text=(
                    "the client address that the ACL applies to; with metadata.version 32 or later, also a CIDR "
                    "range such as 10.0.0.0/8 (default: *)"
                ),
            ),
            Option(
                key="pattern",
                type=Choice.of_numbers(acls.PATTERNS),
                text="PREFIXED: apply to all resources whose names start with the given name (default: LITERAL)",
            ),
        ),
        reply=("offset", "added", "skipped"),
        notes=(
            "One ACL is created for each operation. If any is refused, none is added. ACLs that already exist "
            "are skipped.",
            "Brokers enforce ACLs only if they have an authorizer. The nodes enforce them for the requests that "
            "brokers forward, even without one: see docs/kafka.md#authorization.",
            "A DENY with a name that looks mistyped needs override-policy=true.",
        ),
        examples=(
            Example(line="ACL ADD topic/orders principal=User:alice operation=READ,WRITE", text="adds two ACLs"),
            Example(
                line="ACL ADD group/app- principal=User:alice operation=READ pattern=PREFIXED",
                text="for all groups whose names start with app-",
            ),
        ),
    ),
    CommandSpec(
        name="ACL LIST",
        kind="read",
        text="List the ACLs.",
        command=ListAcls,
        joint=(JointField(field="filter", parts=_FILTER_PARTS, join=AclFilter, split=_split_filter),),
        arguments=(_WHERE,),
        options=(*_FILTER, FULL),
        paged=True,
        rows=("acl",),
        reply=("count", "offset"),
        examples=(
            Example(line="ACL LIST topic/orders pattern=MATCH", text="all ACLs that apply to the topic orders"),
            Example(line="ACL LIST principal=User:alice", text="all ACLs of alice"),
        ),
    ),
    CommandSpec(
        name="ACL DELETE",
        kind="write",
        text="Delete the matching ACLs. To preview them, run ACL LIST with the same arguments.",
        command=DeleteAcls,
        joint=(
            JointField(
                field="filters",
                parts=_FILTER_PARTS,
                join=lambda **parts: (AclFilter(**parts),),
                split=lambda filters: _split_filter(filters[0]),
            ),
        ),
        arguments=(msgspec.structs.replace(_WHERE, text="only ACLs on this resource"),),
        options=_FILTER,
        refuse=_refuse_without_filter,
        rows=("acl",),
        reply=("offset", "deleted"),
        notes=(
            "A DENY is deleted only with permission=DENY or id=, because its principal may gain access.",
            "These need override-policy=true: topic/ without a name, which means every topic; no resource, principal, "
            "host or id; no match, if a name looks mistyped or the principal keeps that access through another ALLOW; "
            "and with allow_without_acl, the last ALLOW of a resource.",
        ),
        examples=(
            Example(line="ACL DELETE topic/orders principal=User:alice", text="the ACLs of alice for this topic"),
        ),
    ),
)
