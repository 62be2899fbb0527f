"""Refuses a change of ACLs that would leave access in place, or give access, although it looks like taking it away.

A user who lacks a permission complains. Nobody notices a DENY that matches nothing, or a deletion that has removed too
much or nothing. Kafka accepts all of these, so `acls` does not apply these guards to Kafka's protocol.
"""

from collections.abc import Collection, Iterator, Sequence

from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.image.acl_table import candidates
from yakt.image.lookups import scram_credentials
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.acls import ALLOW, ANY, MATCH, PREFIXED, WILDCARD, Acl, AclFilter, resource_text
from yakt.metadata.mistyped_names import Mistake, acl_mistakes, filter_mistakes, shown_name
from yakt.metadata.records import AccessControlEntryRecord

PIECE_RESOURCES = 50
"""How many resources `check_none_opened` looks at before other work gets its turn."""
_USER = "User:"
_CERTIFICATE = "User:CN="


def check_denial(state: State, acl: Acl) -> None:
    """Raise RefusedError for a new DENY with a name that probably matches nobody."""
    if mistakes := acl_mistakes(acl) or _confused_principal(state, acl.principal):
        raise _mistyped("This DENY would probably deny nothing, so it was not added.", mistakes)


def check_empty_selection(state: State, wanted: AclFilter) -> None:
    """Raise RefusedError if a mistyped name is probably the reason why a deletion has selected no ACL.

    With plausible names, such a deletion succeeds, so that a script can be repeated.
    """
    if mistakes := filter_mistakes(wanted) or _confused_principal(state, wanted.principal):
        raise _mistyped("No ACL matches, so no access was taken away.", mistakes)


def check_resource_is_named(wanted: AclFilter) -> None:
    """Raise RefusedError for `topic/`, which is what `topic/$NAME` becomes if the variable is not set."""
    if wanted.resource_type != ANY and wanted.resource_name is None:
        raise errors.bad_argument(
            "resource",
            "The resource has no name, so nothing was deleted. Write the name after the slash. To delete the ACLs on "
            "all resources of this type, add override-policy=true",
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


def _confused_principal(state: State, principal: str | None) -> list[Mistake]:
    """The certificate `shop` is User:CN=shop, or with a mapping rule User:shop. People write one for the other."""
    if principal is None or not principal.startswith(_USER):
        return []
    user = principal.removeprefix(_USER)
    is_certificate = principal.startswith(_CERTIFICATE)
    other = _USER + principal.removeprefix(_CERTIFICATE) if is_certificate else _CERTIFICATE + user
    if user == WILDCARD or not _has_grant(state, other):
        return []
    if _has_grant(state, principal) or scram_credentials(state, user):
        return []
    return [Mistake("principal", principal, f"has no ALLOW and no password, so you may mean {shown_name(other)}")]


def _has_grant(state: State, principal: str) -> bool:
    grants = AclFilter(principal=principal, permission=ALLOW)
    return any(grants.matches(row.record) for row in candidates(state.acls, (grants,)))


def _mistyped(effect: str, mistakes: Sequence[Mistake]) -> RefusedError:
    sentences = " ".join(mistake.sentence for mistake in mistakes)
    key = mistakes[0].part.removesuffix("_name")
    return errors.bad_argument(key, f"{effect} {sentences} If the name is right as it is, add override-policy=true")
