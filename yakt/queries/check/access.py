"""The findings about stored ACLs, quotas and passwords.

Their remedies take a permission away, and only the operator knows who relies on it. So these are advice, not commands.
"""

from collections.abc import Iterator
from typing import TypeAlias

from yakt.image.state import State
from yakt.metadata import acls
from yakt.metadata.findings import Finding, NodeProfile, Risk
from yakt.metadata.records import AccessControlEntryRecord
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS
from yakt.queries.check.facts import Facts
from yakt.queries.check.names import NameSurvey, quoted

PIECE = 500
_ADVISED_MAX = 3
_COMMON_NAME_MAX = 64
_ANYONE = (acls.EVERYBODY, acls.ANONYMOUS)
_CONTROL_OF_CLUSTER = {acls.OPERATIONS[name] for name in ("ALTER", "ALTER_CONFIGS", "CLUSTER_ACTION")}
_CONTROL_OF_TOPICS = {acls.OPERATIONS[name] for name in ("READ", "WRITE", "DELETE", "ALTER", "ALTER_CONFIGS")}

_Prefix: TypeAlias = tuple[int, str]
"""A resource type, and the start of names."""


class AccessSurvey:
    """Goes through the ACLs of a state that does not change meanwhile. Exhaust `work_out`, and then call `findings`."""

    def __init__(self, state: State, facts: Facts, examples: int) -> None:
        self._state = state
        self._facts = facts
        self._names = NameSurvey(state, examples)
        self._has_acl = False
        self._has_cluster_acl = False
        self._open: list[AccessControlEntryRecord] = []
        self._owned: set[_Prefix] = set()
        self._denied: set[tuple[str, _Prefix]] = set()
        self._overlaps: list[tuple[str, _Prefix]] = []
        """Principals, each with another application's prefix that it can use."""

    def work_out(self) -> Iterator[None]:
        """Yields after each piece of work."""
        for count, (_, row) in enumerate(self._state.acls.each(), 1):
            self._note(row.record)
            if count % PIECE == 0:
                yield
        for count, prefix in enumerate(self._owned, 1):
            self._overlaps += [(principal, prefix) for principal in self._intruders(prefix)]
            if count % PIECE == 0:
                yield
        if self._facts.sees_settings:  # QUOTA LIST needs the same permission.
            for count, (_, quota) in enumerate(self._state.quotas.each(), 1):
                self._names.note_quota(quota.record)
                if count % PIECE == 0:
                    yield

    def _note(self, acl: AccessControlEntryRecord) -> None:
        self._has_acl = True
        self._has_cluster_acl |= _applies_to_cluster(acl)

        prefix = (acl.resource_type, acl.resource_name)
        if acl.permission_type != acls.ALLOW:
            self._names.note_denial(acl)
            if acl.pattern_type == acls.PREFIXED and acl.operation == acls.ALL and acl.host == acls.WILDCARD:
                self._denied.add((acl.principal, prefix))
        elif acl.principal in _ANYONE and _is_sweeping(acl):
            self._open.append(acl)
        elif _is_own_prefix(acl):
            self._owned.add(prefix)

    def _intruders(self, prefix: _Prefix) -> Iterator[str]:
        """The owners of shorter prefixes that contain this one, unless an ACL denies it to them."""
        kind, name = prefix
        starts = [(kind, name[: place + 1]) for place, character in enumerate(name) if character == "."]
        for start in starts[:-1]:
            owner = _owner_of(start[1])
            if start in self._owned and all((owner, denied) not in self._denied for denied in starts):
                yield owner

    def findings(self) -> Iterator[Finding]:
        """The caller has made sure that the user may describe the cluster."""
        yield from self._names.findings()
        if self._open:
            yield self._open_acls()
        if self._overlaps:
            yield self._overlapping_prefixes()
        if self._facts.sees_settings:
            yield from self._passwords()
            yield from self._first_acl()

    def _open_acls(self) -> Finding:
        resources = sorted({_resource(acl.resource_type, acl.resource_name) for acl in self._open})
        deletions = [
            f"ACL DELETE {quoted(_resource(acl.resource_type, acl.resource_name))} "
            f"pattern={acls.PATTERN_NAMES.get(acl.pattern_type)} principal={acl.principal} "
            f"operation={acls.OPERATION_NAMES[acl.operation]} permission=ALLOW"
            for acl in self._open[:_ADVISED_MAX]
        ]
        return Finding(
            Risk.ACLS_FOR_EVERYONE,
            "ACLs give sweeping permissions to every user, or to anonymous ones.",
            "Such a client can read, change or delete what belongs to others.",
            f"First give each application its own ACLs. Then run {_in_turn(deletions)}",
            count=len(resources),
            examples=resources,
        )

    def _overlapping_prefixes(self) -> Finding:
        resources = sorted({_resource(*prefix) for _, prefix in self._overlaps})
        denials = [
            f"ACL ADD {quoted(_resource(*prefix))} pattern=PREFIXED principal={quoted(principal)} operation=ALL "
            "permission=DENY"
            for principal, prefix in sorted(self._overlaps)[:_ADVISED_MAX]
        ]
        return Finding(
            Risk.ACL_PREFIXES_OVERLAP,
            "The prefix of one application lies within that of another.",
            "The application with the shorter name can read and write the other's data.",
            f"Unless that application needs the other's names, run {_in_turn(denials)}",
            count=len(resources),
            examples=resources,
        )

    def _passwords(self) -> Iterator[Finding]:
        users = [
            user
            for user in self._facts.certificate_super_users
            if any(self._state.scram.get((user, mechanism)) for mechanism in SCRAM_MECHANISMS)
        ]
        if users:
            deletions = [f"SCRAM DELETE {quoted(user)}" for user in users[:_ADVISED_MAX]]
            yield Finding(
                Risk.SUPER_USER_PASSWORD,
                "A super user that logs in by certificate also has a password.",
                "Whoever knows that password stays a super user after the CA is rotated.",
                f"Unless you have set that password yourself and still use it, run {_in_turn(deletions)}",
                count=len(users),
                examples=users,
            )

    def _first_acl(self) -> Iterator[Finding]:
        """Only the active controller knows the brokers' users, so this does not assume that they are super users."""
        nodes = [node for node, profile in self._facts.profiles.items() if _admits_until_first_acl(profile)]
        if self._has_cluster_acl or not nodes:
            return

        advice = (
            "First list the brokers and yourself in super_users, and restart the nodes one at a time. Then run "
            "ACL ADD cluster/ principal=User:BROKER operation=CLUSTER_ACTION for each user of the brokers, and add "
            "what other users need on the cluster."
        )
        if not self._has_acl:  # Otherwise, the setting would let users do what an ACL now forbids.
            advice += " If you want no ACLs, set ignore_acls = true in [access] instead, and restart in the same way."
        yield Finding(
            Risk.FIRST_ACL_LOCKS_OUT,
            "Any user can add the first ACL on the cluster, which would exclude all other users.",
            "Unless they are super users, brokers then exit, and administrators cannot delete that ACL.",
            advice,
            count=len(nodes),
            examples=nodes,
        )


def _admits_until_first_acl(profile: NodeProfile) -> bool:
    """A node that requires no login does not authorize the brokers' own requests."""
    return profile.requires_login and profile.allows_without_acl and not profile.ignores_acls


def _applies_to_cluster(acl: AccessControlEntryRecord) -> bool:
    if acl.resource_type != acls.CLUSTER_TYPE:
        return False
    if acl.pattern_type == acls.PREFIXED:
        return acls.CLUSTER_NAME.startswith(acl.resource_name)
    return acl.resource_name in (acls.CLUSTER_NAME, acls.WILDCARD)


def _is_sweeping(acl: AccessControlEntryRecord) -> bool:
    """Letting everybody read one topic, describe all, or use any group is a common choice, and does not count."""
    if acl.operation == acls.ALL:
        return True
    if acl.resource_type == acls.CLUSTER_TYPE:
        return acl.operation in _CONTROL_OF_CLUSTER
    is_for_all_names = acl.pattern_type == acls.LITERAL and acl.resource_name == acls.WILDCARD
    return is_for_all_names and acl.resource_type == acls.TOPIC_TYPE and acl.operation in _CONTROL_OF_TOPICS


def _is_own_prefix(acl: AccessControlEntryRecord) -> bool:
    """Whether the ACL has the form that `yakt init` prints. Other nested prefixes, such as an auditor's, are meant."""
    name = acl.resource_name
    is_name_and_dot = name.endswith(".") and len(name) <= _COMMON_NAME_MAX + 1
    return acl.pattern_type == acls.PREFIXED and is_name_and_dot and acl.principal == _owner_of(name)


def _owner_of(prefix: str) -> str:
    return f"User:CN={prefix.removesuffix('.')}"


def _resource(kind: int, name: str) -> str:
    return f"{acls.RESOURCE_TYPE_NAMES.get(kind, kind)}/{name}"


def _in_turn(commands: list[str]) -> str:
    return f"{' and '.join(commands)} and check again."
