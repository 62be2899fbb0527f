"""Loads certificates, keys and trusted CAs into an `ssl` context, for both nodes and clients.

OpenSSL says little about a file that it refuses, and not even which of two it is. So a rejected file is inspected here,
to say what it is and which command converts it.
"""

import re
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Literal, TypeAlias

from yakt.quoting import shell_path

Part: TypeAlias = Literal["certificate", "key", "authorities"]

VERIFY_FLAGS = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN
"""Trust every listed CA, even an intermediate one. The flags are explicit because Python's defaults vary by release."""
SIZE_MAX = 4 << 20
"""The maximum number of bytes of a file that are inspected."""

_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
_LABEL = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----")
_WEAK = {
    "CA_MD_TOO_WEAK": "is signed with SHA-1 or MD5, which TLS no longer accepts: have it issued again with SHA-256",
    "EE_KEY_TOO_SMALL": "is for a key that is too small: have one issued for RSA with 2048 bits or more, or for P-256",
    "CA_KEY_TOO_SMALL": "belongs to a CA whose key is too small: it needs RSA with 2048 bits or more, or P-256",
}
"""Explanations for weak certificates, by OpenSSL's name for the error."""
_MISMATCHES = ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED")


class CredentialsError(Exception):
    """What is wrong with one of the files, and what to do. `part` is its key in the table [tls]."""

    def __init__(self, part: Part, message: str) -> None:
        super().__init__(message)
        self.part: Part = part


def load_authorities(context: ssl.SSLContext, path: Path) -> None:
    """Make the context trust the CAs in this file. Raises CredentialsError."""
    try:
        context.load_verify_locations(path)
    except OSError:
        raise unusable("authorities", path) from None


def load_certificate(
    context: ssl.SSLContext, certificate: Path, key: Path, passphrase: Callable[[], str] | None = None
) -> None:
    """Make the context present this certificate; the key may be in the same file. Raises CredentialsError.

    Without a `passphrase` callback, OpenSSL asks for a key's passphrase at the terminal.
    """
    try:
        context.load_cert_chain(certificate, key, passphrase)
    except OSError as exc:
        reason = exc.reason if isinstance(exc, ssl.SSLError) else None
        if reason in _WEAK:
            raise CredentialsError("certificate", f'a certificate in "{certificate}" {_WEAK[reason]}') from None
        if reason in _MISMATCHES:
            order = ", in which the certificate has to come before its CA certificates"
            advice = order if len(certificates_in(certificate)) > 1 else ""
            raise CredentialsError("key", f'"{key}" is not the key of "{certificate}"{advice}') from None
        raise (
            unusable("key", key) if _has_certificates(certificate) else unusable("certificate", certificate)
        ) from None


def certificates_in(path: Path) -> list[str]:
    """The certificates in a file, each in PEM form; none if it cannot be read."""
    try:
        return [found.decode() for found in _CERTIFICATE.findall(_read(path))]
    except OSError:
        return []


def skipped_certificates(path: Path) -> str | None:
    """A warning if OpenSSL loads the file, but passes over some of its certificates. Kafka reads indented ones."""
    try:
        data = _read(path)
    except OSError:
        return None
    # Without its NULs, a part in UTF-16 is found too. A certificate that is commented out is meant to be skipped.
    present = re.findall(rb"(?m)^[^#\n]{0,200}?BEGIN.{1,12}CERTIFICATE(?! REQUEST)", data.replace(b"\0", b""))
    loaded = re.findall(rb"(?m)^(?:\xef\xbb\xbf)?-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[ \t\r]*$", data)
    if (count := len(present) - len(loaded)) <= 0:
        return None
    reformatted = "has a BEGIN line that is not alone on its line, or not in ASCII; copy that certificate again"
    cause = _damage(data, shell_path(path)) or reformatted
    return f'the node ignores {count} of the {len(present)} certificates in "{path}", because the file {cause}'


def _has_certificates(path: Path) -> bool:
    try:
        if not _LABEL.search(data := _read(path)) or b"CERTIFICATE-----" not in data:
            return False
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(path)
    except OSError:
        return False
    return True


def _read(path: Path) -> bytes:
    """Read a file for diagnosis; raises OSError. A pipe is treated as empty: OpenSSL has consumed it, and opening it
    again could block forever.
    """
    if path.is_fifo():
        return b""
    with path.open("rb") as file:
        return file.read(SIZE_MAX)


def unusable(part: Part, path: Path) -> CredentialsError:
    """Explain why OpenSSL rejected this file."""
    try:
        data = _read(path)
    except OSError as exc:
        return CredentialsError(part, f'"{path}" cannot be read: {exc.strerror}')
    file = shell_path(path)
    problem = _other_form(data, part, file) or _damage(data, file) or _other_contents(data, part, file)
    return CredentialsError(part, f'"{path}" {problem}')


def _other_form(data: bytes, part: Part, file: str) -> str | None:
    """Identify a file that is not in PEM format by its first bytes, and say how to convert it."""
    convert = f"not in PEM form; convert it: {'umask 077; ' if part == 'key' else ''}"
    if re.match(rb"(?s)0(\x80|\x82..|\x83...)\x02\x01\x03", data):  # a sequence that starts with version 3
        return f"is PKCS#12, {convert}{_from_pkcs12(part, file)}"
    if data.startswith((b"\xfe\xed\xfe\xed", b"\xce\xce\xce\xce")):
        return (
            f"is a Java keystore, {convert}keytool -importkeystore -srckeystore {file} -destkeystore store.p12 "
            f"-deststoretype PKCS12; {_from_pkcs12(part, 'store.p12')}"
        )
    if re.match(rb"(?s)0(\x80|\x82..)\x06\x09", data):  # a sequence that starts with an object identifier
        return f"is PKCS#7, {convert}openssl pkcs7 -inform DER -in {file} -print_certs -out {part}.pem"
    if data.startswith(b"0") and not data.isascii():
        tool = "pkey" if part == "key" else "x509"
        return f"seems to be DER, {convert}openssl {tool} -inform DER -in {file} -out {part}.pem"
    if data.startswith((b"\xff\xfe", b"\xfe\xff")):
        return f"is in UTF-16, {convert}iconv -f UTF-16 -t ASCII {file} > {part}.pem"
    if data.startswith(b"LS0tLS1CRUdJTi"):
        return f"has an extra layer of base64 encoding, {convert}base64 -d {file} > {part}.pem"
    return None


def _from_pkcs12(part: Part, file: str) -> str:
    """The commands that convert a PKCS#12 file. It holds a certificate with its key, so both are extracted."""
    if part == "authorities":
        return pkcs12_command(file, "authorities.pem", "-nokeys -cacerts")
    chain = pkcs12_command(file, "certificate.pem", "-nokeys -clcerts", "-nokeys -cacerts")
    return f"{chain}; (umask 077; {pkcs12_command(file, 'key.pem', '-nocerts -nodes')})"


def pkcs12_command(source: str, target: str, *selections: str) -> str:
    """The shell command that writes parts of a PKCS#12 file in this order. In the file, a CA may precede the key.

    OpenSSL 3 needs -legacy for old ciphers, but OpenSSL 1 and LibreSSL reject that option, so it is the second attempt.
    """
    commands = [f"openssl pkcs12 -in {source} {selection}" for selection in selections]
    return f"({'; '.join(f'{command} || {command} -legacy' for command in commands)}) > {target}"


def _damage(data: bytes, file: str) -> str | None:
    """Diagnose a PEM file that was mangled when it was copied, and say how to repair it."""
    if b"----------BEGIN" in data:
        return f"has no newline between two PEM blocks; add it: perl -pi -e 's/-{{10}}/-----\\n-----/g' {file}"
    if b"-----\\n" in data:
        return f"has \\n instead of newlines; replace them: perl -pi -e 's/\\\\n/\\n/g' {file}"
    if re.search(rb"(?m)^[ \t]+-----(BEGIN|END)", data):
        return f"has lines with leading spaces; remove them: perl -pi -e 's/^[ \\t]+//' {file}"
    if data.count(b"-----BEGIN") != data.count(b"-----END"):
        return "is truncated: a BEGIN line has no matching END line; copy it again"
    return None


def _other_contents(data: bytes, part: Part, file: str) -> str:
    labels = [label.decode() for label in dict.fromkeys(_LABEL.findall(data))]
    what, wanted = ("private key", "PRIVATE KEY") if part == "key" else ("certificate", "CERTIFICATE")
    if "PKCS7" in labels and part != "key":
        return f"is PKCS#7; convert it: openssl pkcs7 -in {file} -print_certs -out {part}.pem"
    if part == "key" and b"ENCRYPTED" in data:
        return f"needs a passphrase, and the right one was not given; to remove it: {removal_of_passphrase(file)}"
    if any(label.endswith(wanted) and not label.startswith("OPENSSH") for label in labels):
        return f"is damaged: a {what} in it cannot be read; copy it again"
    return f"has no {what} in PEM form" + (
        f", only: {', '.join(labels[:3])}" if labels else "" if data else ": it is empty"
    )


def removal_of_passphrase(file: str) -> str:
    """The command that writes a key without its passphrase."""
    return f"umask 077; openssl pkey -in {file} -out key.pem"
