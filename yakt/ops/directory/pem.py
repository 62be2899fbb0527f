"""Finds certificates and keys in the text of a PEM file. Pure."""

import re
import ssl

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.+?-----END [A-Z ]*PRIVATE KEY-----", re.DOTALL)


def certificates(text: str) -> list[str]:
    """Each certificate, with a final line break."""
    return [f"{block}\n" for block in _CERTIFICATE.findall(text.replace("\r", ""))]


def keys(text: str) -> list[str]:
    """Each private key, with a final line break."""
    return [f"{block}\n" for block in _KEY.findall(text.replace("\r", ""))]


def is_encrypted(text: str) -> bool:
    """Whether a private key needs a passphrase, in the format of PKCS #8 or in the older one of OpenSSL."""
    return "BEGIN ENCRYPTED PRIVATE KEY" in text or "Proc-Type: 4,ENCRYPTED" in text


def is_foreign(text: str) -> bool:
    """Whether the first certificate is from a CA that YAKt has not created. This goes by name, and grants no trust."""
    try:
        return any(b"YAKt authority" not in ssl.PEM_cert_to_DER_cert(first) for first in certificates(text)[:1])
    except ValueError:
        return False
