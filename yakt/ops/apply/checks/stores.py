"""Checks the user's own key stores, trust stores and keytabs as the server will read them. No text has a secret."""

import base64
import re
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from tempfile import NamedTemporaryFile

from yakt.metadata.certificates import NOTICE_MAX_S
from yakt.net.certificates import covers, expiry_of
from yakt.net.chain import format_time
from yakt.ops import certs
from yakt.ops.apply.goal import Setup
from yakt.ops.command_config import jks, kafka_pem, pkcs12_mac
from yakt.ops.directory import broker_files, pem

_KEYTAB_MAGICS = (b"\x05\x01", b"\x05\x02")
_DER_SEQUENCE = b"\x30"
_PKCS12_VERSION = b"\x02\x01\x03"
"""A PKCS12 store starts with the integer 3, after the length of its sequence."""
_PBES2 = bytes.fromhex("06092a864886f70d01050d")
"""The object identifier with which an encrypted key from a recent OpenSSL starts."""
_PKCS8 = re.compile(rb"(?s)0.{1,3}\x02\x01\x000")
"""A plain key in PKCS #8 starts with the version 0, and then the sequence that names its algorithm."""
_KEYTAB = re.compile(r'keyTab *= *"([^"]+)"')
_STARTS_WITHOUT_KEYTAB = re.compile(r'(?i)isInitiator *= *"?false|useTicketCache *= *"?true')
"""With one of these options, Java's Kerberos login can succeed without reading its keytab."""
_KNOWN_TYPES = ("PEM", "JKS", "PKCS12")
_WITHOUT_KEY = "has no private key: export the key together with its certificate"


def problems(setup: Setup) -> dict[Path, str]:
    """Why the server could not use each of its own files. A node's release checks its other files on the host."""
    found = {}
    for path in setup.own_paths:
        if path.suffix == ".keytab" and not _bytes(setup.files[path]).startswith(_KEYTAB_MAGICS):
            found[path] = "is no keytab: copy it again, as a binary file"

    for listener, store, path in used_stores(setup.properties):
        has_plug_in = broker_files.of_listener(setup.properties, listener, "ssl.engine.factory.class")
        if path in setup.own_paths and path not in found and not has_plug_in:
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


def named_stores(properties: Mapping[str, str]) -> set[str]:
    """The paths of all key stores and trust stores in a broker's settings."""
    return {path for key, path in properties.items() if key.endswith("store.location")}


def named_keytabs(properties: Mapping[str, str]) -> set[str]:
    """The paths of all keytabs in a broker's settings."""
    return {path for value in properties.values() for path in _KEYTAB.findall(value)}


def needed_at_start(setup: Setup) -> set[Path]:
    """The stores that the broker certainly opens, and the keytabs without which it cannot log in when it starts."""
    properties = setup.properties
    names = [*broker_files.listener_names(properties), broker_files.controller_listener(properties)]
    paths = {
        path
        for listener, _, path in used_stores({**properties, "listeners": ",".join(names)})
        if not broker_files.of_listener(properties, listener, "ssl.engine.factory.class")
    }
    if setup.has_tiered_storage:
        of_tiering = {key: value for key, value in properties.items() if key.startswith(("rlmm.", "remote.log."))}
        paths.update(map(Path, named_stores(of_tiering)))
    for entry in _kerberos_entries(properties):
        if not _STARTS_WITHOUT_KEYTAB.search(entry):
            paths.update(map(Path, _KEYTAB.findall(entry)))
    return paths


def used_keytabs(properties: Mapping[str, str]) -> set[Path]:
    """The keytabs with which the broker logs in, or checks its clients' tickets."""
    return {Path(path) for entry in _kerberos_entries(properties) for path in _KEYTAB.findall(entry)}


def _kerberos_entries(properties: Mapping[str, str]) -> Iterator[str]:
    """Kafka reads a listener's JAAS entry only under the name that has both the listener and the mechanism."""
    for listener in _kerberos_listeners(properties):
        yield properties.get(f"listener.name.{listener.lower()}.gssapi.sasl.jaas.config", "")


def _kerberos_listeners(properties: Mapping[str, str]) -> list[str]:
    """The broker's own listeners that accept Kerberos, and that of the controllers if it logs in there so."""
    mechanisms = {
        listener: broker_files.of_listener(properties, listener, "sasl.enabled.mechanisms")
        for listener in broker_files.listener_names(properties)
    }
    mechanisms[broker_files.controller_listener(properties)] = properties.get("sasl.mechanism.controller.protocol", "")
    return [
        listener
        for listener, named in mechanisms.items()
        if broker_files.protocol_of(properties, listener).startswith("SASL") and "GSSAPI" in (named.upper() or "GSSAPI")
    ]


def doubts(setup: Setup) -> Iterator[str]:
    """What may be wrong with a broker's own PEM stores, although some Java or some client could accept it."""
    advertised = broker_files.advertised_listeners(setup.properties)
    hosts = dict(
        zip(broker_files.listener_names({"listeners": advertised}), broker_files.hosts_in(advertised), strict=True)
    )
    for listener, store, path in used_stores(setup.properties):
        saved = setup.files[path] if path in setup.own_paths else ""
        text = kafka_pem.normalized(saved)
        if 0 < len(pem.certificates(text)) < saved.count("BEGIN CERTIFICATE-"):
            yield f"{path} has an incomplete or damaged certificate, which Kafka skips: copy the file again"
        if any(line.count("BEGIN CERTIFICATE-") > 1 for line in saved.splitlines()):
            yield f"{path} has several certificates on one line, of which Kafka reads only the last: add line breaks"
        if store != "ssl.keystore" or not pem.certificates(text):
            continue
        description = certs.describe(text)
        host = hosts.get(listener)
        if host and description and description.hosts and not any(covers(name, host) for name in description.hosts):
            yield f"{path} is not for {host}, which the listener {listener} advertises, so clients will reject it"
        if any(_is_encrypted_with_pbes2(key) for key in pem.keys(text)):
            yield (
                f"{path} has a key that is encrypted with PBES2, which Kafka cannot read on Java 17: encrypt it with "
                "`openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES`"
            )


def _is_encrypted_with_pbes2(key: str) -> bool:
    with suppress(ValueError, IndexError):
        return _PBES2 in base64.b64decode(key.split("-----")[2])[:20]
    return False


def expiry_warning(text: str, now: float) -> str | None:
    """The end of a sentence about a PEM file, if a certificate in it has ended, or ends within two weeks."""
    end = min(_ends(text), default=None)
    if end is None or end - now > NOTICE_MAX_S:
        return None
    return f"has a certificate that {'expires' if end > now else 'has expired'} at {format_time(end)}"


def _ends(text: str) -> Iterator[float]:
    for certificate in pem.certificates(kafka_pem.normalized(text)):
        with suppress(ValueError, IndexError, StopIteration):
            yield expiry_of(ssl.PEM_cert_to_DER_cert(certificate))


def _store_problem(text: str, store: str, settings: Mapping[str, str], prefix: str) -> str | None:
    """`prefix` starts the names of the listener's own settings. A placeholder is not judged."""
    kind = settings[f"{store}.type"].upper() or "JKS"
    if kind not in _KNOWN_TYPES:  # Only the security provider knows what a file for BCFKS or PKCS11 looks like.
        return None

    password = settings[f"{store}.password"]
    data = _bytes(text)
    is_binary = data.startswith((*jks.MAGICS, _DER_SEQUENCE)) and b"-----BEGIN" not in data

    if not data.strip():
        return "is empty: copy the file again"
    if is_binary and not data.startswith(jks.MAGICS) and _PKCS12_VERSION not in data[2:9]:
        return "is a certificate or a key in DER: convert it to PEM, as with `openssl x509 -inform DER -in FILE`"
    if kind == "PEM":
        if is_binary:
            actual = "JKS" if data.startswith(jks.MAGICS) else "PKCS12"
            return f"is binary, but the listener's store type is PEM: convert it, or set {prefix}{store}.type={actual}"
        if "-BEGIN" in text and not re.search(r"-\s+\S", text):
            return "has lost its line breaks, but Kafka needs white space after each BEGIN line: copy the file again"
        if password:
            return f"is a PEM file, for which Kafka refuses {store}.password: remove that setting"
        return (
            _key_problem(text, settings["ssl.key.password"], prefix) if store == "ssl.keystore" else _ca_problem(text)
        )
    if not is_binary:
        return f"is no store of the type {kind}: copy it again, or for a PEM file set {prefix}{store}.type=PEM"
    if store == "ssl.keystore" and not password:
        return f"needs a password: set {prefix}{store}.password"
    known = {key: "" if "${" in value else value for key, value in settings.items()}
    if data.startswith(jks.MAGICS):
        return _jks_problem(data, store, known, prefix, is_key_password_known="${" not in settings["ssl.key.password"])
    return _pkcs12_problem(data, store, known[f"{store}.password"], prefix)


def _as_kafka_reads(text: str) -> str:
    """Kafka ignores the first words of a label, and so reads a key in PKCS #8 that is labelled as another kind."""
    text = kafka_pem.normalized(text)
    for key in pem.keys(text):
        with suppress(ValueError):
            if _PKCS8.match(base64.b64decode(key.split("-----")[2])):
                text = text.replace(key, re.sub(r"(BEGIN|END) [A-Z ]*PRIVATE", r"\1 PRIVATE", key))
    return text.replace("TRUSTED CERTIFICATE", "CERTIFICATE")


def _ca_problem(text: str) -> str | None:
    certificates = pem.certificates(_as_kafka_reads(text))
    if not certificates:
        problem = "a damaged" if "BEGIN CERTIFICATE-" in text else "no"
        return f"has {problem} certificate: copy the CA's certificate again"
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata="".join(certificates))
    except (ssl.SSLError, ValueError):
        return "has a damaged certificate: copy the CA's certificate again"
    return None


def _key_problem(text: str, password: str, prefix: str) -> str | None:
    text = _as_kafka_reads(text)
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


def _jks_problem(
    data: bytes, store: str, settings: Mapping[str, str], prefix: str, *, is_key_password_known: bool
) -> str | None:
    password = settings[f"{store}.password"]
    key_password = settings["ssl.key.password"] or password
    setting = f"{store}.password"
    try:
        keys = [entry.protected_key for entry in jks.read_entries(data, password) if entry.protected_key]
        if store == "ssl.keystore" and not keys:
            return _WITHOUT_KEY
        if store == "ssl.keystore" and key_password and is_key_password_known:
            setting = "ssl.key.password"
            jks.decrypt_key(keys[0], key_password)
    except jks.UnsupportedError:
        return None
    except jks.WrongPasswordError:
        return f"cannot be opened: check {prefix}{setting}, or copy the file again"
    except ValueError as exc:
        return str(exc)
    return None


def _pkcs12_problem(data: bytes, store: str, password: str, prefix: str) -> str | None:
    """Only the extra `pkcs12` can look for the key. Java opens more stores than that package does."""
    if _is_cut_short(data):
        return "is truncated or damaged: copy it again, as a binary file"
    if password and password.isascii() and pkcs12_mac.has_password(data, password) is False:
        return f"cannot be opened: check {prefix}{store}.password, or copy the file again"
    try:
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives.serialization import pkcs12
    except ImportError:
        return None
    try:
        lacks_key = bool(password) and pkcs12.load_pkcs12(data, password.encode()).key is None
    except (UnsupportedAlgorithm, ValueError):  # The key may have a password of its own.
        return None
    return _WITHOUT_KEY if lacks_key and store == "ssl.keystore" else None


def _is_cut_short(der: bytes) -> bool:
    """A length of 0x80 means that the value ends with a mark instead."""
    size_of_length = der[1] - 0x80 if len(der) > 1 else 1
    return size_of_length > 0 and len(der) < 2 + size_of_length + int.from_bytes(der[2 : 2 + size_of_length])


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
