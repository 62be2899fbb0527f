"""Creates a TLS context from the `ssl.*` properties of Kafka's clients, or of librdkafka.

A store is recognized by its contents and not by `ssl.*.type`, as Java also reads PKCS12 under the type JKS.
"""

import re
import secrets
import shlex
import ssl
import tempfile
from collections.abc import Mapping
from pathlib import Path

from yakt.net.pem_files import SIZE_MAX, VERIFY_FLAGS, load_authorities, load_certificate

_JKS = (b"\xfe\xed\xfe\xed", b"\xce\xce\xce\xce")
_PKCS12 = re.compile(rb"(?s)0(\x80|\x81.|\x82..|\x83...)\x02\x01\x03")
_PEM_BLOCK = re.compile(r"(-----BEGIN [A-Z0-9 ]+-----)([^-]*)(-----END [A-Z0-9 ]+-----)")


def tls_context(properties: Mapping[str, str]) -> ssl.SSLContext:
    """Create the client's TLS context. Without a truststore, the system's CAs are trusted. Raises ValueError and
    CredentialsError.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags = VERIFY_FLAGS
    context.check_hostname = properties.get("ssl.endpoint.identification.algorithm") not in ("", "none")
    _trust(context, properties)
    _identify(context, properties)
    return context


def _trust(context: ssl.SSLContext, properties: Mapping[str, str]) -> None:
    if written := properties.get("ssl.truststore.certificates"):
        pem = _with_line_ends(written)
    elif (location := properties.get("ssl.truststore.location", "")) not in ("", "probe"):
        data = _read_pkcs12(location)
        if data is None:
            load_authorities(context, Path(location))
            return
        pem = _pkcs12_to_pem(data, "ssl.truststore", properties, None)
    else:
        context.load_default_certs()
        return
    try:
        context.load_verify_locations(cadata=pem)
    except (ssl.SSLError, ValueError, TypeError):
        raise ValueError(
            "the truststore has no certificate that can be read: specify one with the certificate of Kafka's CA"
        ) from None


def _identify(context: ssl.SSLContext, properties: Mapping[str, str]) -> None:
    passphrase = properties.get("ssl.key.password", "")
    if key := properties.get("ssl.keystore.key"):
        pem = _with_line_ends(key + properties.get("ssl.keystore.certificate.chain", ""))
    elif location := properties.get("ssl.keystore.location"):
        data = _read_pkcs12(location)
        if data is None:
            load_certificate(context, Path(location), Path(location), lambda: passphrase)
            return
        passphrase = secrets.token_hex()
        pem = _pkcs12_to_pem(data, "ssl.keystore", properties, passphrase)
    else:
        if certificate := properties.get("ssl.certificate.location"):
            key = properties.get("ssl.key.location", certificate)
            load_certificate(context, Path(certificate), Path(key), lambda: passphrase)
        return
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:  # `ssl` reads keys only from files
        file.write(pem)
        file.flush()
        try:
            context.load_cert_chain(file.name, password=lambda: passphrase)
        except ssl.SSLError:
            raise ValueError(
                "the keystore needs a private key and its certificate: check them, and ssl.key.password"
            ) from None


def _with_line_ends(text: str) -> str:
    """Restore the line breaks of PEM text that was written into a property, which joins its lines."""
    return "".join("\n".join((begin, *body.split(), end, "")) for begin, body, end in _PEM_BLOCK.findall(text))


def _read_pkcs12(location: str) -> bytes | None:
    """The contents of a PKCS12 store; None for a file that may be PEM."""
    try:
        with open(location, "rb") as file:
            data = file.read(SIZE_MAX)
    except OSError as exc:
        raise ValueError(f"{location} cannot be read: {exc.strerror}") from None
    if data.startswith(_JKS):
        converted = shlex.quote(str(Path(location).with_suffix(".converted.p12")))
        raise ValueError(
            f"{location} is a JKS store, which only Java reads; convert it, and name the new file: keytool "
            f"-importkeystore -srckeystore {shlex.quote(location)} -destkeystore {converted} -deststoretype PKCS12"
        )
    return data if _PKCS12.match(data) else None


def _pkcs12_to_pem(data: bytes, store: str, properties: Mapping[str, str], passphrase: str | None) -> str:
    """The certificates of a store; with a `passphrase` also its key, encrypted with that."""
    try:
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.serialization import pkcs12
    except ImportError:
        raise ValueError(
            f"{store}.location is a PKCS12 store, which needs another package: pip install cryptography"
        ) from None
    try:
        password = properties.get(f"{store}.password", "").encode() or None
        key, own, others = pkcs12.load_key_and_certificates(data, password)
    except ValueError:
        raise ValueError(f"{properties[f'{store}.location']} cannot be opened: check {store}.password") from None
    encoding = serialization.Encoding.PEM
    parts = [one.public_bytes(encoding) for one in (own, *others) if one is not None]
    if passphrase is not None and key is not None:
        encryption = serialization.BestAvailableEncryption(passphrase.encode())
        parts.append(key.private_bytes(encoding, serialization.PrivateFormat.PKCS8, encryption))
    return b"".join(parts).decode()
