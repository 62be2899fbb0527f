"""Reads Java's key stores of the types JKS and JCEKS, as `sun.security.provider.JavaKeyStore` writes them. Pure.

    store:        magic, version, number of entries (4 bytes each), entries, SHA-1 digest
    entry:        tag (4), alias, creation time (8), and then a key or a certificate
    key:          protected key, number of certificates (4), certificates
    certificate:  type (not in version 1), DER

Numbers are big-endian. Texts have a length of 2 bytes before them, and binary fields one of 4 bytes. Every entry and
every certificate consumes input, so the work is bounded by the size of the file, whatever its counts claim.

All functions raise ValueError, whose message the caller prefixes with the name of the file.
"""

import hashlib
from typing import NamedTuple

MAGICS = (b"\xfe\xed\xfe\xed", b"\xce\xce\xce\xce")
"""The first bytes of JKS and of JCEKS."""
KEY_SIZE_MAX = 10_000
"""Bytes of a protected key. An RSA key of 16,384 bits fits."""
_PRIVATE_KEY, _TRUSTED_CERTIFICATE, _SECRET_KEY = 1, 2, 3
_DIGEST_SIZE = 20
_DIGEST_SALT = b"Mighty Aphrodite"
_KEY_PROTECTOR = bytes.fromhex("060a2b060104012a02110101")
"""The object identifier of the cipher of JKS, 1.3.6.1.4.1.42.2.17.1.1, in DER."""


class WrongPasswordError(ValueError):
    """A digest does not match. Damage has the same effect as a wrong password."""


class UnsupportedError(ValueError):
    """The store uses a feature of JCEKS that only Java reads."""


class Entry(NamedTuple):
    """A trusted certificate, or a key with its chain. The certificates are in DER."""

    alias: str
    certificates: list[bytes]
    protected_key: bytes | None


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self.position = 0

    def take(self, size: int) -> bytes:
        start = self.position
        self.position += size
        if self.position > len(self._data):
            raise ValueError("is truncated or damaged: copy it again, as a binary file")
        return self._data[start : self.position]

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size))

    def field(self, length_size: int) -> bytes:
        return self.take(self.number(length_size))

    def der_value(self) -> bytes:
        """The contents of the next DER value, whatever its tag."""
        self.take(1)
        length = self.number(1)
        return self.take(length) if length < 0x80 else self.field(length - 0x80)


def read_entries(data: bytes, password: str) -> list[Entry]:
    """The entries of a store. As in Java, its integrity is checked only if there is a password."""
    reader = _Reader(data)
    reader.take(len(MAGICS[0]))
    version = reader.number(4)
    if version not in (1, 2):
        raise ValueError(f"is damaged, since JKS has no version {version}: copy it again, as a binary file")
    entries = [_read_entry(reader, version) for _ in range(reader.number(4))]
    contents = data[: reader.position]
    digest = reader.take(_DIGEST_SIZE)
    if password and digest != _digest(password, _DIGEST_SALT + contents):
        raise WrongPasswordError("has another password, or is damaged")
    return entries


def _read_entry(reader: _Reader, version: int) -> Entry:
    tag = reader.number(4)
    if tag == _SECRET_KEY:
        raise UnsupportedError("has a secret key, which only Java reads")
    if tag not in (_PRIVATE_KEY, _TRUSTED_CERTIFICATE):
        raise ValueError(f"is damaged, since JKS has no entries of type {tag}: copy it again, as a binary file")
    alias = reader.field(2).decode(errors="replace")
    reader.take(8)
    key = reader.field(4) if tag == _PRIVATE_KEY else None
    certificates = []
    for _ in range(1 if key is None else reader.number(4)):
        if version > 1:
            reader.field(2)
        certificates.append(reader.field(4))
    return Entry(alias, certificates, key)


def decrypt_key(protected_key: bytes, password: str) -> bytes:
    """The private key in the DER of PKCS #8.

    A protected key is an EncryptedPrivateKeyInfo (RFC 5208). Its data has a salt, the key combined by XOR with a chain
    of digests that starts from the salt, and a digest of the plain key.
    """
    if len(protected_key) > KEY_SIZE_MAX:
        raise UnsupportedError(f"has a key of more than {KEY_SIZE_MAX} bytes")
    info = _Reader(_Reader(protected_key).der_value())
    if not info.der_value().startswith(_KEY_PROTECTOR):
        raise UnsupportedError("has a key in the encryption of JCEKS, which only Java reads")
    data = info.der_value()
    block = data[:_DIGEST_SIZE]
    encrypted = data[_DIGEST_SIZE:-_DIGEST_SIZE]
    stream = b""
    while len(stream) < len(encrypted):
        block = _digest(password, block)
        stream += block
    key = bytes(one ^ other for one, other in zip(encrypted, stream, strict=False))
    if _digest(password, key) != data[-_DIGEST_SIZE:]:
        raise WrongPasswordError("has a key with another password")
    return key


def _digest(password: str, data: bytes) -> bytes:
    return hashlib.sha1(password.encode("utf-16-be", "surrogatepass") + data).digest()
