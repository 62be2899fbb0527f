"""Checks the password of a PKCS12 store by its MAC (RFC 7292, section 4 and appendix B). Pure.

`cryptography` raises the same error for a wrong password as for a key with a password of its own, which Java can read.
"""

import hashlib
import hmac

_DIGESTS = {
    bytes.fromhex("2b0e03021a"): "sha1",
    bytes.fromhex("608648016503040201"): "sha256",
    bytes.fromhex("608648016503040202"): "sha384",
    bytes.fromhex("608648016503040203"): "sha512",
}
_ITERATIONS_MAX = 1_000_000
_MAC_KEY_ID = b"\x03"
_FIELDS_MAX = 3


def has_password(store: bytes, password: str) -> bool | None:
    """False also if the contents are damaged. None if the store has no MAC that this module can read."""
    try:
        _, content_info, mac_data = _fields(_fields(store)[0])
        [contents] = _fields(_fields(content_info)[1])
        digest_info, salt, *count = _fields(mac_data)
        algorithm, mac = _fields(digest_info)
        digest = _DIGESTS[_fields(algorithm)[0]]
    except (ValueError, LookupError):
        return None
    iterations = int.from_bytes(count[0]) if count else 1
    if iterations > _ITERATIONS_MAX:
        return None

    block_size = hashlib.new(digest).block_size
    encoded = f"{password}\0".encode("utf-16-be", "surrogatepass")
    key = b"".join(_fill_blocks(part, block_size) for part in (_MAC_KEY_ID, salt, encoded))
    for _ in range(iterations):
        key = hashlib.new(digest, key).digest()
    return hmac.digest(key, contents, digest) == mac


def _fill_blocks(data: bytes, block_size: int) -> bytes:
    missing = -len(data) % block_size
    return data + (data[:block_size] * block_size)[:missing]


def _fields(der: bytes) -> list[bytes]:
    """The contents of the first consecutive DER values."""
    fields: list[bytes] = []
    while der and len(fields) < _FIELDS_MAX:
        start = 2 + max(der[1] - 0x80, 0)
        length = der[1] if der[1] < 0x80 else int.from_bytes(der[2:start])
        if der[1] == 0x80 or der[0] == 0x24 or start + length > len(der):
            raise ValueError("the value is truncated, or is in BER")
        fields.append(der[start : start + length])
        der = der[start + length :]
    return fields
