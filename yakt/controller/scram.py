"""Decides about SCRAM credentials (RFC 5802). The log holds keys derived from passwords, never the passwords."""

import hashlib

from yakt.controller.decision import Decision, DecisionContext
from yakt.errors import RefusedError
from yakt.image.state import State
from yakt.metadata.commands import DeleteScramCredentials, SetScramCredential, UpsertScramCredential
from yakt.metadata.records import Record, RemoveUserScramCredentialRecord
from yakt.metadata.scram import check_credential, credential_of, derive_credential, no_credential
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS

TURN_ITERATIONS_MAX = 65_536
"""The limit on hash iterations for all passwords in one turn: about 40 ms, during which no other client is served."""


def set_password(state: State, command: SetScramCredential, context: DecisionContext) -> Decision:
    """SCRAM SET: derive the credential from a password with a new salt, as Kafka's own tool does."""
    check_credential(command)
    if context.hashed_at != context.now:
        context.hashed_at, context.hash_iterations = context.now, 0
    if context.hash_iterations + command.iterations > TURN_ITERATIONS_MAX:
        raise RefusedError("OVERLOADED", "too many passwords are being set at the same time; try again", retry=True)
    context.hash_iterations += command.iterations
    # Hashing removes the fixed bits of the UUIDs, which would distinguish this salt from the fake salt of an unknown
    # user.
    salt = hashlib.sha256(context.new_uuid() + context.new_uuid()).digest()
    return Decision([derive_credential(command, salt)], {})


def upsert(state: State, command: UpsertScramCredential, context: DecisionContext) -> Decision:
    """One upsertion of AlterUserScramCredentials."""
    check_credential(command)
    record = credential_of(command.user, command.mechanism, command.salt, command.salted_password, command.iterations)
    return Decision([record], {})


def delete(state: State, command: DeleteScramCredentials, context: DecisionContext) -> Decision:
    """SCRAM DELETE, and one deletion of AlterUserScramCredentials."""
    check_credential(command)
    records: list[Record] = [
        RemoveUserScramCredentialRecord(command.user, mechanism)
        for mechanism in _mechanisms(command.mechanism)
        if state.scram.get((command.user, mechanism)) is not None
    ]
    if not records:
        raise no_credential(command.user)
    return Decision(records, {"deleted": len(records)})


def changed_offset(state: State, user: str, mechanism: int | None) -> int | None:
    """The offset of the last known change of the user's credential, or of any of them without `mechanism`."""
    offsets = [state.scram.changed_offset((user, number)) for number in _mechanisms(mechanism)]
    return max((offset for offset in offsets if offset is not None), default=None)


def _mechanisms(wanted: int | None) -> list[int]:
    return [number for number in SCRAM_MECHANISMS if wanted in (None, number)]
