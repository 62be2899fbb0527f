"""Finds the ACLs that many filters select, without comparing each filter with each ACL.

A filter's *shape* says which parts of an ACL it specifies. The filters of one shape are kept in a dict by the values of
those parts, so each ACL needs one lookup for each shape. The filters of a request usually all have the same shape.

A filter with the pattern MATCH also selects the wildcard and the prefixes of its resource name. Those filters are kept
in the order of their names, in which all names that start with an ACL's prefix are neighbours.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import compress
from typing import TypeAlias

from yakt.metadata.acls import ANY, MATCH, PREFIXED, WILDCARD, AclFilter, comparable_host
from yakt.metadata.records import AccessControlEntryRecord

_Entry: TypeAlias = tuple[str, int]
"""The resource name of a filter, and the number of the filter."""


def select_acls(
    existing: Iterable[AccessControlEntryRecord], filters: Sequence[AclFilter], *, compares_addresses: bool = False
) -> Iterator[tuple[int, AccessControlEntryRecord] | None]:
    """Yield each selected ACL with the number of its filter, and None after each other step, where one can pause.

    With `compares_addresses`, this selects as `AclFilter.selects` does, and otherwise as `AclFilter.matches`.
    """
    host_key = comparable_host if compares_addresses else str
    shapes: dict[tuple[tuple[bool, ...], bool], dict[tuple[object, ...], list[_Entry]]] = {}
    for number, one in sorted(enumerate(filters), key=lambda pair: pair[1].resource_name or ""):
        is_match = one.pattern == MATCH and one.resource_name is not None
        resource = (None, ANY) if one.pattern == MATCH else (one.resource_name, one.pattern)
        host = None if one.host is None else host_key(one.host)
        wanted = (one.resource_type, *resource, one.principal, host, one.operation, one.permission, one.id)
        shape = tuple(part not in (None, ANY) for part in wanted)
        entries = shapes.setdefault((shape, is_match), {}).setdefault(tuple(compress(wanted, shape)), [])
        entries.append((one.resource_name or "", number))
        yield None
    for acl in existing:
        resource = (acl.resource_name, acl.pattern_type)
        host = host_key(acl.host)
        parts = (acl.resource_type, *resource, acl.principal, host, acl.operation, acl.permission_type, acl.id)
        for (shape, is_match), by_values in shapes.items():
            entries = by_values.get(tuple(compress(parts, shape)), [])
            for _, number in _covered(entries, acl) if is_match else entries:
                yield number, acl
            yield None


def _covered(entries: list[_Entry], acl: AccessControlEntryRecord) -> list[_Entry]:
    """The entries to whose resource name the pattern of the ACL applies."""
    name, is_prefix = acl.resource_name, acl.pattern_type == PREFIXED
    if name == WILDCARD and not is_prefix:
        return entries
    start = end = bisect_left(entries, (name, 0))
    while end < len(entries) and (entries[end][0].startswith(name) if is_prefix else entries[end][0] == name):
        end += 1
    return entries[start:end]
