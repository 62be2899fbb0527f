"""Finds the access that was taken away after a backup, and that a restore gives back, and the reverse. Pure."""

from collections.abc import Iterator

import attrs

from yakt.image.image import MetadataImage
from yakt.metadata import acls
from yakt.metadata.broker_configs import decides_logins
from yakt.metadata.records import AccessControlEntryRecord
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS

_VITAL_OPERATIONS = (acls.ALL, acls.OPERATIONS["CLUSTER_ACTION"], acls.OPERATIONS["ALTER"])


@attrs.frozen
class RegainedAccess:
    """Descriptions in alphabetical order. None has a secret."""

    deleted_acls: list[str]
    later_denials: list[str]
    """The DENY ACLs that only the newer metadata has."""
    later_grants: list[str]
    """The ALLOW ACLs that only the newer metadata has."""
    later_cluster_users: list[str]
    """The principals whom one of these lets act as a broker or as an administrator."""
    opens_resources: bool
    """Whether one of these is on a resource that has no ACL in the backup."""
    deleted_users: list[str]
    former_passwords: list[str]
    """The SCRAM credentials that were replaced."""
    revoked_tokens: list[str]
    """Delegation tokens that were removed or shortened, unless they have expired anyway."""
    former_logins: list[str]
    """The brokers' configs of listeners and logins that were changed. They hold passwords and trusted CAs."""

    def lets_in(self, *, allows_without_acl: bool) -> bool:
        """Whether somebody who was locked out could have access again.

        With `allows_without_acl`, the first ALLOW on a resource has locked out everybody else.
        """
        of_acls = self.deleted_acls or self.later_denials or (allows_without_acl and self.opens_resources)
        of_logins = self.deleted_users or self.former_passwords or self.revoked_tokens or self.former_logins
        return bool(of_acls or of_logins)


def regained_access(backup: MetadataImage, newer: MetadataImage) -> RegainedAccess:
    """Compare the ACLs, SCRAM credentials, delegation tokens and logins of a backup with those of a later state."""
    later = list(_acls_only_in(newer, backup))
    denials = [acl for acl in later if acl.permission_type != acls.ALLOW]
    grants = [acl for acl in later if acl.permission_type == acls.ALLOW]
    vital = (acl for acl in grants if acl.resource_type == acls.CLUSTER_TYPE and acl.operation in _VITAL_OPERATIONS)
    guarded = {_resource_of(row.record) for row in backup.acls.rows()}

    deleted_users = []
    former_passwords = []
    for key, saved in backup.scram.each():
        user = f"{saved.record.name} ({SCRAM_MECHANISMS.get(saved.record.mechanism, 'an unknown mechanism')})"
        current = newer.scram.get(key)
        if current is None:
            deleted_users.append(user)
        elif current.record.stored_key != saved.record.stored_key:
            former_passwords.append(user)

    return RegainedAccess(
        deleted_acls=sorted(map(_describe, _acls_only_in(backup, newer))),
        later_denials=sorted(map(_describe, denials)),
        later_grants=sorted(map(_describe, grants)),
        later_cluster_users=sorted({acl.principal for acl in vital}),
        opens_resources=any(_resource_of(acl) not in guarded for acl in grants),
        deleted_users=sorted(deleted_users),
        former_passwords=sorted(former_passwords),
        revoked_tokens=sorted(_revoked_tokens(backup, newer)),
        former_logins=sorted(_former_logins(backup, newer)),
    )


def _resource_of(acl: AccessControlEntryRecord) -> tuple[int, str, int]:
    return acl.resource_type, acl.resource_name, acl.pattern_type


def _former_logins(backup: MetadataImage, newer: MetadataImage) -> Iterator[str]:
    for broker in ("", *map(str, newer.broker_ids())):
        saved = backup.configs_set(BROKER_CONFIG, broker)
        current = newer.configs_set(BROKER_CONFIG, broker)
        changed = {key for key, _ in saved.items() ^ current.items()}
        yield from (f"{key} of broker/{broker}" for key in changed if decides_logins(key))


def _acls_only_in(image: MetadataImage, other: MetadataImage) -> Iterator[AccessControlEntryRecord]:
    """ACLs are compared without their ids, because one that was deleted and added again has a new id."""
    in_other = {acls.acl_of(row.record) for row in other.acls.rows()}
    return (row.record for row in image.acls.rows() if acls.acl_of(row.record) not in in_other)


def _describe(acl: AccessControlEntryRecord) -> str:
    permission = acls.PERMISSION_NAMES.get(acl.permission_type, acl.permission_type)
    operation = acls.OPERATION_NAMES.get(acl.operation, acl.operation)
    prefix = "the prefix " if acl.pattern_type == acls.PREFIXED else ""
    host = "" if acl.host == acls.WILDCARD else f" from {acl.host}"
    return f"{permission} {operation} on {prefix}{acls.resource_text(acl)} for {acl.principal}{host}"


def _revoked_tokens(backup: MetadataImage, newer: MetadataImage) -> Iterator[str]:
    for token_id, saved in backup.tokens.each():
        current = newer.tokens.get(token_id)
        valid_until_ms = max(newer.timestamp_ms, 0 if current is None else current.record.expiration_timestamp)
        if saved.record.expiration_timestamp > valid_until_ms:
            yield f"{token_id} of {saved.record.owner}"
