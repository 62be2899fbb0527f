"""Who should have which access, by the manual and by Kafka's rules. This oracle uses none of YAKt's code."""

import itertools
from typing import NamedTuple

import attrs

USERS = ("ann", "bob", "CN=shop,O=Acme")
"""The last logs in with a certificate."""
TOPICS = ("orders", "pay", "payroll", "payroll-eu")
OPERATIONS = ("DESCRIBE", "DESCRIBE_CONFIGS", "CREATE")
"""The operations that are tried. ACLs also have others, which imply some of these."""
MECHANISMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")
SPELLINGS = {
    "10.0.0.7": ("10.0.0.7", "::ffff:10.0.0.7"),
    "2001:db8::7": ("2001:db8::7", "2001:db8:0:0:0:0:0:7", "2001:DB8::0007"),
    "2001:db8::8": ("2001:db8::8", "2001:db8:0:0:0:0:0:8"),
}
"""The ways to write each address that clients have."""
_IMPLIED = {"READ": "DESCRIBE", "ALTER_CONFIGS": "DESCRIBE_CONFIGS"}


class Acl(NamedTuple):
    """An ACL on topics. `host` is `*` or an address in `SPELLINGS`; any other text is nobody's address."""

    user: str
    name: str
    pattern: str
    host: str
    operation: str
    permission: str

    def covers(self, topic):
        return topic.startswith(self.name) if self.pattern == "PREFIXED" else self.name in (topic, "*")


class Permission(NamedTuple):
    user: str
    host: str
    operation: str
    topic: str


class Password(NamedTuple):
    user: str
    mechanism: str
    text: str


ALL_PERMISSIONS = tuple(itertools.starmap(Permission, itertools.product(USERS, SPELLINGS, OPERATIONS, TOPICS)))


@attrs.frozen
class Access:
    """All that gives or denies access. `tokens` are ids of delegation tokens."""

    allows_without_acl: bool
    acls: frozenset[Acl] = frozenset()
    passwords: frozenset[Password] = frozenset()
    tokens: frozenset[str] = frozenset()

    def permissions(self):
        return set(filter(self._is_permitted, ALL_PERMISSIONS))

    def _is_permitted(self, wanted):
        on_topic = [acl for acl in self.acls if acl.covers(wanted.topic)]
        if not on_topic:
            return self.allows_without_acl
        own = [acl for acl in on_topic if acl.user in (wanted.user, "*") and acl.host in (wanted.host, "*")]
        denied = {acl.operation for acl in own if acl.permission == "DENY"}
        allowed = {acl.operation for acl in own if acl.permission == "ALLOW"}
        allowed |= {_IMPLIED.get(operation) for operation in allowed}
        needed = {wanted.operation, "ALL"}
        return bool(needed & allowed) and not needed & denied

    def opens_a_topic(self, deleted):
        """Whether some topic, existing or not, would be open to everybody without these ACLs."""
        names = {f"{acl.name}~" if acl.pattern == "PREFIXED" or acl.name == "*" else acl.name for acl in deleted}
        kept = self.acls - deleted
        return self.allows_without_acl and any(not any(acl.covers(name) for acl in kept) for name in names)
