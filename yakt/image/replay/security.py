"""Replays ACLs, SCRAM credentials and delegation tokens."""

from yakt.errors import ReplayError
from yakt.image.replay.function import put_record, remove
from yakt.image.state import State
from yakt.metadata import records as r
from yakt.metadata.acls import acl_of


def acl(state: State, record: r.AccessControlEntryRecord, offset: int) -> None:
    if state.acls.get(record.id) is not None:
        raise ReplayError("an ACL is added with the id of an existing one")
    put_record(state.acls, record.id, record, offset)
    state.acl_ids.put(acl_of(record), record.id, offset)


def remove_acl(state: State, record: r.RemoveAccessControlEntryRecord, offset: int) -> None:
    row = state.acls.get(record.id)
    remove(state.acls, record.id, "an ACL", offset)
    assert row is not None
    key = acl_of(row.record)
    if state.acl_ids.get(key) == record.id:
        state.acl_ids.put(key, None, offset)


def scram(state: State, record: r.UserScramCredentialRecord, offset: int) -> None:
    put_record(state.scram, (record.name, record.mechanism), record, offset)


def remove_scram(state: State, record: r.RemoveUserScramCredentialRecord, offset: int) -> None:
    remove(state.scram, (record.name, record.mechanism), f"a SCRAM credential of user {record.name}", offset)


def token(state: State, record: r.DelegationTokenRecord, offset: int) -> None:
    put_record(state.tokens, record.token_id, record, offset)


def remove_token(state: State, record: r.RemoveDelegationTokenRecord, offset: int) -> None:
    remove(state.tokens, record.token_id, f"delegation token {record.token_id}", offset)
