"""Decoy credentials for unknown users, so that a login attempt does not reveal which users exist.

A client that starts a SCRAM login is told a salt and a number of iterations. For an unknown name, these are modelled on
the credential of a real user: the same iterations, and a salt of the same form that is derived from its ServerKey. So
every node gives the same answer, also after a restart, and nobody can compute it without a secret from the log. Names
are spread over the models by consistent hashing: when one user changes, most unknown names keep their salt, as most
real ones do.
"""

import hashlib
import hmac
import secrets
from bisect import bisect_left

from yakt.image.image import MetadataImage
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.scram_mechanisms import ITERATIONS_MIN

_BASE_36 = b"0123456789abcdefghijklmnopqrstuvwxyz"
"""Kafka's tools generate salts as numbers in base 36."""
_NO_MODEL = UserScramCredentialRecord("", 1, bytes(32), b"", b"", ITERATIONS_MIN)


class Decoys:
    """Creates the decoy credentials. Each node has one instance."""

    def __init__(self) -> None:
        self._no_key = secrets.token_bytes(32)
        self._made_from: tuple[object, int] | None = None
        self._ring: list[tuple[bytes, str, int]] = []
        """The hash ring: the position, the user and the mechanism of each credential, sorted."""

    def credential(self, image: MetadataImage, user: str, mechanism: int) -> UserScramCredentialRecord:
        """Return a decoy credential for `user`. No password matches it, because its StoredKey has no known preimage."""
        name = f"{mechanism} {user}".encode("utf-8", "surrogatepass")
        model = self._model(image, name)
        salt = hashlib.shake_256(hmac.digest(model.server_key, name, "sha256")).digest(len(model.salt))
        if not model.salt.strip(_BASE_36):
            salt = bytes(_BASE_36[byte % 36 if place else 1 + byte % 35] for place, byte in enumerate(salt))
        return UserScramCredentialRecord(user, mechanism, salt, self._no_key, self._no_key, model.iterations)

    def _model(self, image: MetadataImage, name: bytes) -> UserScramCredentialRecord:
        table = image.scram_table
        if self._made_from != (table, table.changes):
            self._made_from = table, table.changes
            self._ring = sorted((_place(row.record.server_key), *key) for key, row in table.items.items())
        if not self._ring:
            return _NO_MODEL
        _, user, mechanism = self._ring[bisect_left(self._ring, (_place(name),)) % len(self._ring)]
        return table.items[user, mechanism].record


def _place(text: bytes) -> bytes:
    return hashlib.sha256(text).digest()
