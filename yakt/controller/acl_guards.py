"""Refuses a change of ACLs that would leave access in place, or give access, although it looks like taking it away.

A user who lacks a permission complains. Nobody notices a DENY that matches nothing, or a deletion that has removed too
much or nothing. Kafka accepts all of these, so `acls` does not apply these guards to Kafka's protocol.
"""

from collections.abc import Collection, Iterator, Sequence
from itertools import chain

from yakt.errors import RefusedError
from yakt.ids import Uuid, format_uuid
from yakt.image.acl_table import PIECE_ACLS, candidate_subjects, candidates
from yakt.image.lookups import scram_credentials
from yakt.image.state import State
from yakt.metadata import acls, errors
from yakt.metadata.acls import ALLOW, ANY, MATCH, PREFIXED, WILDCARD, Acl, AclFilter, resource_text
from yakt.metadata.mistyped_names import Mistake, acl_mistakes, filter_mistakes, shown_name
from yakt.metadata.records import AccessControlEntryRecord

PIECE_RESOURCES = 50
"""How many resources `check_none_opened` looks at before other work gets its turn."""
_USER = "User:"


def check_denial(state: State, acl: Acl) -> None:
    """Raise RefusedError for a new DENY with a name that probably matches nobody."""
    if mistakes := acl_mistakes(acl) or _confused_principal(state, acl.principal):
        raise _mistyped("This DENY would probably deny nothing, so it was not added.", mistakes)


def check_empty_selection(state: State, wanted: AclFilter) -> Iterator[None]:
    """Raise RefusedError if a deletion has selected no ACL because of a mistyped name, or if a wider ALLOW remains.

    Otherwise such a deletion succeeds, so that a script can be repeated. This yields after each piece of work.
    """
    if mistakes := filter_mistakes(wanted) or _confused_principal(state, wanted.principal):
        raise _mistyped("No ACL matches, so no access was taken away.", mistakes)

    revokes_from_principal = wanted.principal is not None and wanted.id is None and wanted.permission in (ANY, ALLOW)
    if not revokes_from_principal:
        return
    pattern = wanted.pattern if wanted.resource_name is None else MATCH
    grants = AclFilter(wanted.resource_type, wanted.resource_name, pattern, wanted.principal, permission=ALLOW)
    for count, row in enumerate(candidates(state.acls, (grants,)), 1):
        if grants.matches(row.record) and _still_allows(row.record, wanted):
            raise _access_stays(row.record)
        if count % PIECE_ACLS == 0:
            yield


def check_something_is_named(wanted: AclFilter) -> None:
    """Raise RefusedError for what is left of a deletion if a variable is not set: `topic/`, or no name at all."""
    if wanted.resource_type != ANY and wanted.resource_name is None:
        raise errors.bad_argument(
            "resource",
            "The resource has no name, so nothing was deleted. Write the name after the slash. To delete the ACLs on "
            "all resources of this type, add override-policy=true",
        )
    if all(part is None for part in (wanted.resource_name, wanted.principal, wanted.host, wanted.id)):
        raise errors.bad_argument(
            "resource",
            "This selects ACLs of all users on all resources, so nothing was deleted. Name a resource, a principal, a "
            "host or an id. To delete all these ACLs, add override-policy=true",
        )


def check_lifting(wanted: AclFilter, selected: AccessControlEntryRecord) -> None:
    """Raise RefusedError if a deletion selects a DENY without asking for one."""
    asks_for_it = wanted.permission != ANY or wanted.id is not None
    if selected.permission_type != ALLOW and not asks_for_it:
        raise errors.bad_argument(
            "permission",
            f"These ACLs include a DENY, without which {shown_name(selected.principal)} may gain access to "
            f"{shown_name(resource_text(selected))}, so nothing was deleted. Add permission=ALLOW to take access away, "
            "or permission=DENY to lift the denial. To delete both kinds, send both commands",
        )


def check_none_opened(state: State, selected: Sequence[AccessControlEntryRecord]) -> Iterator[None]:
    """Raise RefusedError if a resource would lose its last ACL, which with `allow_without_acl` opens it to everybody.

    Whoever lifts a DENY means to give access, so only an ALLOW counts. This yields after each piece of work.
    """
    deleted = {acl.id for acl in selected}
    grants = (acl for acl in selected if acl.permission_type == ALLOW)
    by_resource = {(acl.resource_type, acl.pattern_type, acl.resource_name): acl for acl in grants}
    for count, acl in enumerate(by_resource.values(), 1):
        if not _stays_covered(state, acl, deleted):
            raise errors.policy_violation(
                f"{shown_name(resource_text(acl))} would lose its last ACL, and allow_without_acl would then open it "
                "to every user, so nothing was deleted. First add an ACL on that resource for an administrator. To "
                "open the resource, add override-policy=true"
            )
        if count % PIECE_RESOURCES == 0:
            yield


def _stays_covered(state: State, acl: AccessControlEntryRecord, deleted: Collection[Uuid]) -> bool:
    """Whether an ACL remains for each resource that `acl` applies to."""
    # For a pattern, try a name that it covers, and that no longer prefix or other name does.
    is_pattern = acl.pattern_type == PREFIXED or acl.resource_name == WILDCARD
    name = f"{acl.resource_name}\0" if is_pattern else acl.resource_name
    covering = AclFilter(acl.resource_type, name, MATCH)
    others = (row.record for row in candidates(state.acls, (covering,)) if row.record.id not in deleted)
    return any(map(covering.matches, others))


def _still_allows(grant: AccessControlEntryRecord, wanted: AclFilter) -> bool:
    """Whether an ALLOW applies to the operation and the host of a deletion. People write ALL for every operation."""
    implying = acls.IMPLYING.get(wanted.operation, (wanted.operation,))
    has_operation = wanted.operation in (ANY, acls.ALL) or grant.operation in (acls.ALL, *implying)
    has_host = wanted.host is None or acls.is_host_of(acls.comparable_host(wanted.host), grant.host)
    return has_operation and has_host


def _access_stays(grant: AccessControlEntryRecord) -> RefusedError:
    return errors.policy_violation(
        f"No ACL matches, and {shown_name(grant.principal)} keeps access through the ALLOW of "
        f"{acls.OPERATION_NAMES.get(grant.operation)} on {shown_name(resource_text(grant))} with "
        f"pattern={acls.PATTERN_NAMES.get(grant.pattern_type)} and the host {shown_name(grant.host)}. Delete that ACL "
        f"with id={format_uuid(grant.id)} as the only filter, or add a DENY instead. If that access is to stay, add "
        "override-policy=true"
    )


def _confused_principal(state: State, principal: str | None) -> list[Mistake]:
    """The certificate `shop` is User:CN=shop or User:CN=shop,O=Acme, or with a mapping rule User:shop.

    People write one for the other.
    """
    if principal is None or not principal.startswith(_USER):
        return []
    user = principal.removeprefix(_USER)
    if user == WILDCARD or _has_grant(state, principal) or scram_credentials(state, user):
        return []
    name = user.removeprefix("CN=")
    for other in chain([_USER + name], candidate_subjects(state.acls, name)):
        if _has_grant(state, other):
            problem = f"has no ALLOW and no password, so you may mean {shown_name(other)}"
            return [Mistake("principal", principal, problem)]
    return []


def _has_grant(state: State, principal: str) -> bool:
    grants = AclFilter(principal=principal, permission=ALLOW)
    return any(grants.matches(row.record) for row in candidates(state.acls, (grants,)))


def _mistyped(effect: str, mistakes: Sequence[Mistake]) -> RefusedError:
    sentences = " ".join(mistake.sentence for mistake in mistakes)
    key = mistakes[0].part.removesuffix("_name")
    return errors.bad_argument(key, f"{effect} {sentences} If the name is right as it is, add override-policy=true")
