"""Replays ACLs, SCRAM credentials and delegation tokens."""

from collections.abc import Iterator

from yakt.errors import ReplayError
from yakt.image.acl_table import AclTable
from yakt.image.replay.function import Run, put_record, remove, untagged
from yakt.image.row_records import hash_record, hash_value
from yakt.image.state import State
from yakt.image.tables import Change
from yakt.metadata import records as r
from yakt.metadata.acls import acl_of
from yakt.metadata.rows import RecordRow


def acls(state: State, run: Run) -> None:
    rows, ids = state.acls, state.acl_ids
    row_table, id_table = rows.base, ids.base
    assert isinstance(row_table, AclTable)
    unreported_ids = None if rows.unreported_items() is None else ids.unreported_items()
    for record, offset, value in run:
        if rows.get(record.id) is not None:
            raise ReplayError("an ACL is added with the id of an existing one")
        row = RecordRow(untagged(record), offset)
        hashed = hash_record(row.record) if value is None else hash_value(value)

        acl = acl_of(record)
        if unreported_ids is None:
            rows.apply((Change(offset, row_table, record.id, row, None, None, hashed),))
            ids.apply((Change(offset, id_table, acl, record.id, ids.get(acl)),))
        else:
            row_table.add_unreported(row, hashed)
            unreported_ids[acl] = record.id


def remove_acls(state: State, run: Run) -> None:
    state.acls.apply(_removed_acls(state, run))


def _removed_acls(state: State, run: Run) -> Iterator[Change]:
    rows, ids = state.acls, state.acl_ids
    row_table, id_table = rows.base, ids.base
    for record, offset, _ in run:
        row = rows.get(record.id)
        if row is None:
            raise ReplayError("an ACL is removed, but does not exist")
        yield Change(offset, row_table, record.id, None, row, None, -hash_record(row.record), removed=True)

        acl = acl_of(row.record)
        if ids.get(acl) == record.id:
            ids.apply((Change(offset, id_table, acl, None, record.id, removed=True),))


def scram(state: State, record: r.UserScramCredentialRecord, offset: int) -> None:
    put_record(state.scram, (record.name, record.mechanism), record, offset)


def remove_scram(state: State, record: r.RemoveUserScramCredentialRecord, offset: int) -> None:
    remove(state.scram, (record.name, record.mechanism), f"a SCRAM credential of user {record.name}", offset)


def token(state: State, record: r.DelegationTokenRecord, offset: int) -> None:
    put_record(state.tokens, record.token_id, record, offset)


def remove_token(state: State, record: r.RemoveDelegationTokenRecord, offset: int) -> None:
    remove(state.tokens, record.token_id, f"delegation token {record.token_id}", offset)
