"""Decides about SCRAM credentials (RFC 5802). The log holds keys derived from passwords, never the passwords."""

import hashlib

from msgspec.structs import replace

from yakt.controller.decision import Decision, DecisionContext
from yakt.errors import RefusedError
from yakt.image.lookups import scram_credentials
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.commands import DeleteScramCredentials, SetScramCredential, UpsertScramCredential
from yakt.metadata.mistyped_names import scram_mistake
from yakt.metadata.records import Record, RemoveUserScramCredentialRecord
from yakt.metadata.scram import check_credential, credential_of, derive_credential, no_credential
from yakt.metadata.scram_mechanisms import DEFAULT_MECHANISM, SCRAM_MECHANISMS

TURN_ITERATIONS_MAX = 65_536
"""The limit on hash iterations for all passwords in one turn: about 40 ms, during which no other client is served."""


def set_password(state: State, command: SetScramCredential, context: DecisionContext) -> Decision:
    """SCRAM SET: derive each credential from a password with a new salt, as Kafka's own tool does."""
    check_credential(command)
    if not context.origin.override_policy:
        _check_not_mistyped(state, command.user)
    mechanisms = _mechanisms_to_set(state, command)
    _count_iterations(context, command.iterations * len(mechanisms))
    records: list[Record] = []
    for mechanism in mechanisms:
        # Hashing removes the fixed bits of the UUIDs, which would distinguish this salt from the fake salt of an
        # unknown user.
        salt = hashlib.sha256(context.new_uuid() + context.new_uuid()).digest()
        records.append(derive_credential(replace(command, mechanism=mechanism), salt))
    return Decision(records, {})


def _check_not_mistyped(state: State, user: str) -> None:
    """Raise RefusedError for a name such as `User:alice`, which would leave the old password of alice valid."""
    mistake = scram_mistake(user)
    if mistake is not None and any(scram_credentials(state, meant) for meant in mistake.meant):
        raise errors.bad_argument(
            "user",
            f"{mistake.sentence} That user would keep the old password, so nothing was set. If the name is right as it "
            "is, add override-policy=true",
        )


def _mechanisms_to_set(state: State, command: SetScramCredential) -> list[int]:
    """Without a mechanism, all that the user has: a credential that is left would keep the old password valid."""
    if command.mechanism is not None:
        return [command.mechanism]
    return [credential.mechanism for credential in scram_credentials(state, command.user)] or [DEFAULT_MECHANISM]


def _count_iterations(context: DecisionContext, iterations: int) -> None:
    """Raise RefusedError (OVERLOADED) if this turn has no time left for so many hash iterations."""
    if context.hashed_at != context.now:
        context.hashed_at = context.now
        context.hash_iterations = 0
    if context.hash_iterations + iterations > TURN_ITERATIONS_MAX:
        raise RefusedError("OVERLOADED", "too many passwords are being set at the same time; try again", retry=True)
    context.hash_iterations += iterations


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
