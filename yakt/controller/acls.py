"""Decides about ACLs (KIP-11). YAKt keeps them for Kafka's brokers, whose authorizers read them from the log."""

from yakt.controller.decision import Decision, DecisionContext, make_uuid
from yakt.image import describe
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.acls import Acl, check_acl, check_new_host
from yakt.metadata.answers import Row
from yakt.metadata.commands import AddAcls, DeleteAcls
from yakt.metadata.records import AccessControlEntryRecord, Record, RemoveAccessControlEntryRecord

COMPARISONS_MAX = 200_000
"""The limit on filters times ACLs in one deletion. This many take 0.1 s, during which no other client is served."""
ROWS_MAX = 10_000
"""Rows in the answer to a deletion, which has a row for each filter that selects an ACL."""


def add(state: State, command: AddAcls, context: DecisionContext) -> Decision:
    """ACL ADD, CreateAcls: write the ACLs that do not exist yet."""
    records: list[Record] = []
    seen: set[Acl] = set()
    for acl in command.acls:
        check_acl(acl)
        if acl not in seen and state.acl_ids.get(acl) is None:
            check_new_host(acl.host, state.metadata_version)
            seen.add(acl)
            records.append(
                AccessControlEntryRecord(
                    make_uuid(context.new_uuid),
                    acl.resource_type,
                    acl.resource_name,
                    acl.pattern,
                    acl.principal,
                    acl.host,
                    acl.operation,
                    acl.permission,
                )
            )
    return Decision(records, {"added": len(records), "skipped": len(command.acls) - len(records)})


def delete(state: State, command: DeleteAcls, context: DecisionContext) -> Decision:
    """ACL DELETE, DeleteAcls: delete each ACL that any filter selects. The answer lists them filter by filter."""
    records: dict[bytes, Record] = {}
    rows: list[Row] = []
    existing = [row.record for row in state.acls.rows()]
    if len(command.filters) * len(existing) > COMPARISONS_MAX:
        raise errors.policy_violation(
            f"{len(command.filters)} filters for {len(existing)} ACLs are too many for one operation; use fewer filters"
        )
    for number, wanted in enumerate(command.filters):
        for record in existing:
            if wanted.matches(record):
                records[record.id] = RemoveAccessControlEntryRecord(record.id)
                which = {"filter": number} if len(command.filters) > 1 else {}
                rows.append(Row("acl", {**which, **describe.acl(record), "deleted": True}))
                if len(rows) > ROWS_MAX:
                    raise errors.policy_violation(
                        f"the filters select more than {ROWS_MAX} ACLs, which are too many for one operation"
                    )
    return Decision([*records.values()], {"deleted": len(records)}, rows=rows)
