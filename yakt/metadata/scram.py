"""SCRAM credentials as values: their keys, and the checks that need no state (KIP-554)."""

import hashlib
import hmac

from yakt.errors import RefusedError
from yakt.metadata import errors
from yakt.metadata.commands import DeleteScramCredentials, SetScramCredential, UpsertScramCredential
from yakt.metadata.limits import is_too_long
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.scram_mechanisms import HASHES, ITERATIONS_MAX, ITERATIONS_MIN, SCRAM_MECHANISMS
from yakt.wire.schema import STRING_SIZE_MAX


def stored_key_of(salted_password: bytes, mechanism: int) -> bytes:
    """StoredKey, by which a server recognizes a password (RFC 5802, section 3)."""
    hash_name = HASHES[mechanism]
    return hashlib.new(hash_name, hmac.digest(salted_password, b"Client Key", hash_name)).digest()


def credential_of(
    user: str, mechanism: int, salt: bytes, salted_password: bytes, iterations: int
) -> UserScramCredentialRecord:
    """Keep StoredKey and ServerKey, which are all that a server needs (RFC 5802, section 3)."""
    stored_key = stored_key_of(salted_password, mechanism)
    server_key = hmac.digest(salted_password, b"Server Key", HASHES[mechanism])
    return UserScramCredentialRecord(user, mechanism, salt, stored_key, server_key, iterations)


def derive_credential(command: SetScramCredential, salt: bytes) -> UserScramCredentialRecord:
    """The credential for a password, from a command that names its mechanism. This takes milliseconds."""
    assert command.mechanism is not None
    salted = hashlib.pbkdf2_hmac(HASHES[command.mechanism], command.password.encode(), salt, command.iterations)
    return credential_of(command.user, command.mechanism, salt, salted, command.iterations)


def is_password(password: str, credential: UserScramCredentialRecord) -> bool:
    """Whether the credential was derived from this password. This takes milliseconds: call it in a thread.

    A password that was read from a file may still have its line end, which `yakt scram set` leaves out.
    """
    return any(_is_exactly(one, credential) for one in dict.fromkeys((password, password.rstrip("\r\n"))))


def _is_exactly(password: str, credential: UserScramCredentialRecord) -> bool:
    encoded = password.encode("utf-8", "surrogatepass")
    hash_name = HASHES[credential.mechanism]
    salted = hashlib.pbkdf2_hmac(hash_name, encoded, credential.salt, credential.iterations)
    return hmac.compare_digest(stored_key_of(salted, credential.mechanism), credential.stored_key)


def check_credential(command: SetScramCredential | UpsertScramCredential | DeleteScramCredentials) -> None:
    """Raise RefusedError, with Kafka's error number 33 or 93, for a command that is wrong whatever the state is."""
    if not command.user:
        raise errors.unacceptable_credential("Username must not be empty", key="user")
    if is_too_long(command.user):
        raise errors.unacceptable_credential(f"the user's name is longer than {STRING_SIZE_MAX} bytes", key="user")
    if command.mechanism is not None and command.mechanism not in SCRAM_MECHANISMS:
        known = ", ".join(f"{number} ({name})" for number, name in SCRAM_MECHANISMS.items())
        raise RefusedError(
            "UNSUPPORTED_SASL_MECHANISM", f"Unknown SCRAM mechanism {command.mechanism}: known are {known}", kafka=33
        )
    if isinstance(command, DeleteScramCredentials):
        return
    if command.iterations < ITERATIONS_MIN:
        raise errors.unacceptable_credential(
            f"Too few iterations: {command.iterations}, at least {ITERATIONS_MIN} are required",
            key="iterations",
            least=ITERATIONS_MIN,
        )
    if command.iterations > ITERATIONS_MAX:
        raise errors.unacceptable_credential(
            f"Too many iterations: {command.iterations}, at most {ITERATIONS_MAX} are allowed",
            key="iterations",
            most=ITERATIONS_MAX,
        )


def no_credential(user: str) -> RefusedError:
    """The refusal to delete credentials of a user who has none, with Kafka's error number 91."""
    return errors.resource_not_found(
        "Attempt to delete a user credential that does not exist", hint="SCRAM LIST", user=user
    )
