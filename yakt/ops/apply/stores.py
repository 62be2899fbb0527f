"""Checks the user's own key stores, trust stores and keytabs as the server will read them. No text has a secret."""

import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from tempfile import NamedTemporaryFile

from yakt.metadata.certificates import NOTICE_MAX_S
from yakt.net.certificates import expiry_of
from yakt.net.chain import format_time
from yakt.ops.apply.goal import Setup
from yakt.ops.command_config import jks
from yakt.ops.directory import broker_files, pem

_KEYTAB_MAGICS = (b"\x05\x01", b"\x05\x02")
_DER_SEQUENCE = b"\x30"


def problems(setup: Setup) -> dict[Path, str]:
    """Why the server could not use each of its own files. A node's release checks its other files on the host."""
    found = {}
    for path in setup.own_paths:
        data = _bytes(setup.files[path])
        if not data.strip():
            found[path] = "is empty: copy it again"
        elif path.suffix == ".keytab" and not data.startswith(_KEYTAB_MAGICS):
            found[path] = "is no keytab: copy it again, as a binary file"

    for listener, store, path in used_stores(setup.properties):
        if path in setup.own_paths and path not in found:
            keys = (f"{store}.type", f"{store}.password", "ssl.key.password")
            settings = {key: broker_files.of_listener(setup.properties, listener, key) for key in keys}
            if problem := _store_problem(setup.files[path], store, settings, f"listener.name.{listener.lower()}."):
                found[path] = problem
    return found


def used_stores(properties: Mapping[str, str]) -> Iterator[tuple[str, str, Path]]:
    """Each of a broker's listeners with TLS, with `ssl.keystore` or `ssl.truststore`, and the path of that store."""
    for listener in broker_files.listener_names(properties):
        if broker_files.protocol_of(properties, listener).endswith("SSL"):
            for store in ("ssl.keystore", "ssl.truststore"):
                if location := broker_files.of_listener(properties, listener, f"{store}.location"):
                    yield listener, store, Path(location)


def expiry_warning(text: str, now: float) -> str | None:
    """The end of a sentence about a PEM file, if a certificate in it has ended, or ends within two weeks."""
    end = min(_ends(text), default=None)
    if end is None or end - now > NOTICE_MAX_S:
        return None
    return f"has a certificate that {'expires' if end > now else 'has expired'} at {format_time(end)}"


def _ends(text: str) -> Iterator[float]:
    for certificate in pem.certificates(text):
        with suppress(ValueError, IndexError, StopIteration):
            yield expiry_of(ssl.PEM_cert_to_DER_cert(certificate))


def _store_problem(text: str, store: str, settings: Mapping[str, str], prefix: str) -> str | None:
    """`prefix` starts the names of the listener's own settings. A placeholder is not judged."""
    kind = settings[f"{store}.type"].upper() or "JKS"
    password = settings[f"{store}.password"]
    data = _bytes(text)
    is_binary = data.startswith((*jks.MAGICS, _DER_SEQUENCE)) and b"-----BEGIN" not in data

    if kind == "PEM":
        if is_binary:
            actual = "JKS" if data.startswith(jks.MAGICS) else "PKCS12"
            return f"is binary, but the listener's store type is PEM: convert it, or set {prefix}{store}.type={actual}"
        if password:
            return f"is a PEM file, for which Kafka refuses {store}.password: remove that setting"
        return (
            _key_problem(text, settings["ssl.key.password"], prefix) if store == "ssl.keystore" else _ca_problem(text)
        )
    if kind not in ("JKS", "PKCS12"):
        return None
    if not is_binary:
        return f"is no store of the type {kind}: copy it again, or for a PEM file set {prefix}{store}.type=PEM"
    if store == "ssl.keystore" and not password:
        return f"needs a password: set {prefix}{store}.password"
    return _binary_problem(data, "" if "${" in password else password, f"{prefix}{store}.password")


def _ca_problem(text: str) -> str | None:
    certificates = pem.certificates(text)
    if not certificates or len(certificates) != text.count("-----BEGIN CERTIFICATE"):
        return "has no certificate, or an incomplete one: copy the CA's certificate again"
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata="".join(certificates))
    except ssl.SSLError:
        return "has a damaged certificate: copy the CA's certificate again"
    return None


def _key_problem(text: str, password: str, prefix: str) -> str | None:
    certificates = pem.certificates(text)
    keys = pem.keys(text)
    if not certificates or not keys:
        return f"lacks its {'private key' if certificates else 'certificate'}: Kafka reads both from this one file"
    if not keys[0].startswith(("-----BEGIN PRIVATE", "-----BEGIN ENCRYPTED")):
        return (
            "has a key that is not in PKCS #8, which Kafka cannot read: convert it with `openssl pkcs8 -topk8 -nocrypt`"
        )
    if pem.is_encrypted(text) != bool(password):
        problem = "has no encrypted key, so remove" if password else "has an encrypted key, so set"
        return f"{problem} {prefix}ssl.key.password"

    with NamedTemporaryFile(buffering=0) as file:
        file.write("".join([*certificates, keys[0]]).encode(errors="replace"))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_ciphers("DEFAULT:@SECLEVEL=0")  # Whether a key is long enough is Java's decision.
        try:
            if "${" not in password:
                context.load_cert_chain(file.name, password=password.encode("latin-1", "replace"))
        except (ssl.SSLError, ValueError):
            return "is damaged, its key is not that of its first certificate, or the key's password is wrong"

    end = next(_ends(certificates[0]), None)
    return f"has expired at {format_time(end)}: renew it" if end is not None and end <= time.time() else None


def _binary_problem(data: bytes, password: str, setting: str) -> str | None:
    """Only the extra `pkcs12` can try the password of a PKCS12 store. Without it, that store's length is checked."""
    wrong_password = f"cannot be opened: check {setting}, or copy the file again"
    if data.startswith(jks.MAGICS):
        try:
            jks.read_entries(data, password)
        except jks.UnsupportedError:
            return None
        except jks.WrongPasswordError:
            return wrong_password
        except ValueError as exc:
            return str(exc)
        return None

    if _is_cut_short(data):
        return "is truncated or damaged: copy it again, as a binary file"
    try:
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives.serialization import pkcs12
    except ImportError:
        return None
    try:
        if password:
            pkcs12.load_pkcs12(data, password.encode())
    except UnsupportedAlgorithm:
        return None
    except ValueError:
        return wrong_password
    return None


def _is_cut_short(der: bytes) -> bool:
    """A length of 0x80 means that the value ends with a mark instead."""
    size_of_length = der[1] - 0x80 if len(der) > 1 else 1
    return size_of_length > 0 and len(der) < 2 + size_of_length + int.from_bytes(der[2 : 2 + size_of_length])


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
