"""The messages of SCRAM as a client writes and reads them (RFC 5802); `yakt.kafka.sasl` has the server's. Pure."""

import base64
import hashlib
import hmac
import re

from yakt.metadata.scram import stored_key_of
from yakt.metadata.scram_mechanisms import HASHES, ITERATIONS_MAX, ITERATIONS_MIN, SCRAM_MECHANISMS

_NUMBERS = {name: number for number, name in SCRAM_MECHANISMS.items()}
_CHALLENGE = re.compile(rb"r=([^,]+),s=([^,]+),i=([0-9]{1,9})(,.*)?")
_HEADER = b"n,,"


def first_message(user: str, nonce: str) -> bytes:
    """The client's first SCRAM message."""
    return _HEADER + f"n={user.replace('=', '=3D').replace(',', '=2C')},r={nonce}".encode()


def final_messages(mechanism: str, password: str, first: bytes, challenge: bytes) -> tuple[bytes, bytes]:
    """The client's proof, and the answer of a server that knows the user. Raises ValueError for a bad challenge."""
    found = _CHALLENGE.fullmatch(challenge)
    nonce = first.rpartition(b",r=")[2].partition(b",")[0]
    if found is None or not found[1].startswith(nonce):
        raise ValueError("its challenge does not belong to this login")
    if not ITERATIONS_MIN <= int(found[3]) <= ITERATIONS_MAX:
        raise ValueError(f"it asks for {int(found[3])} iterations, not {ITERATIONS_MIN} to {ITERATIONS_MAX}")
    number = _NUMBERS[mechanism]
    hash_name = HASHES[number]
    salted = hashlib.pbkdf2_hmac(hash_name, password.encode(), base64.b64decode(found[2]), int(found[3]))
    unproven = b"c=" + base64.b64encode(_HEADER) + b",r=" + found[1]
    said = b",".join((first.removeprefix(_HEADER), challenge, unproven))
    client_key = hmac.digest(salted, b"Client Key", hash_name)
    signature = hmac.digest(stored_key_of(salted, number), said, hash_name)
    proof = bytes(one ^ other for one, other in zip(client_key, signature, strict=True))
    server_signature = hmac.digest(hmac.digest(salted, b"Server Key", hash_name), said, hash_name)
    return unproven + b",p=" + base64.b64encode(proof), b"v=" + base64.b64encode(server_signature)
