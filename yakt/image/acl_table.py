"""The table of ACLs, with a cache of what they permit each principal."""

from collections.abc import Iterable
from itertools import chain

from yakt.ids import Uuid
from yakt.image.tables import Change, Journal, RowHash, Table
from yakt.metadata.acls import EVERYBODY, Rights
from yakt.metadata.records import AccessControlEntryRecord
from yakt.metadata.rows import AclRow

RIGHTS_MAX = 4096
"""The maximum number of (principal, host) pairs whose rights are cached until the next ACL change."""
RIGHTS_SIZE_MAX = 200_000
"""The limit on ACLs in all cached rights together, about 50 MB. ACLs for `User:*` count once in every entry."""


class AclTable(Table[Uuid, AclRow]):
    """The table of ACLs, with an index by principal and a cache of rights.

    A client's rights follow from the ACLs of its principal and those of `User:*`, which the index finds. The index
    is built at the first lookup, so that a cluster that checks no permissions does not pay for it. Rights are
    cached until an ACL changes.
    """

    __slots__ = ("_all", "_by_principal", "_rights", "_rights_size")

    def __init__(self, journal: Journal, hash_of: RowHash) -> None:
        super().__init__("acl", journal, hash_of=hash_of, watched=True)
        self._by_principal: dict[str, dict[Uuid, AccessControlEntryRecord]] | None = None
        self._rights: dict[tuple[str, str], Rights] = {}
        self._rights_size = 0
        self._all: Rights | None = None

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            super().apply((change,))
            self._index(change)

    def _index(self, change: Change) -> None:
        self._all = None
        if self._by_principal is None:
            return
        self._forget_rights()
        if change.old is not None:
            principal = change.old.record.principal
            self._by_principal[principal].pop(change.key, None)
            if not self._by_principal[principal]:
                del self._by_principal[principal]
        if change.row is not None:
            self._add(change.key, change.row.record)

    def _add(self, key: Uuid, record: AccessControlEntryRecord) -> None:
        assert self._by_principal is not None
        self._by_principal.setdefault(record.principal, {})[key] = record

    def rights(self, principal: str, host: str) -> Rights:
        """What the ACLs permit this principal at this host now. Do not keep the result."""
        found = self._rights.get((principal, host))
        if found is None:
            if self._by_principal is None:
                self._by_principal = {}
                for key, row in self.items.items():
                    self._add(key, row.record)
            if len(self._rights) >= RIGHTS_MAX or self._rights_size >= RIGHTS_SIZE_MAX:
                self._forget_rights()
            records = chain.from_iterable(
                self._by_principal.get(one, {}).values() for one in dict.fromkeys((principal, EVERYBODY))
            )
            found = self._rights[principal, host] = Rights(records, principal, host)
            self._rights_size += found.size
        return found

    def has_acl(self, resource_type: int, resource_name: str) -> bool:
        """Whether an ACL of any principal applies to this resource."""
        if self._all is None:
            self._all = Rights((row.record for row in self.items.values()), None)
        return self._all.has_acl(resource_type, resource_name)

    def _forget_rights(self) -> None:
        self._rights.clear()
        self._rights_size = 0
