"""Reads certificates: their principal, the hosts and nodes that they are valid for, and why one was rejected. Pure."""

import ipaddress
import re
import ssl
from collections.abc import Collection, Iterator, Mapping
from datetime import datetime
from typing import Annotated, Any, TypeAlias

from yakt.net import der
from yakt.net.principal_rules import mapped_name
from yakt.net.subjects import common_name, format_subject

PrincipalRule: TypeAlias = Annotated[str, "rule for names"]
"""How a principal is derived from a client certificate: from its whole "subject", from its common name ("cn"), or by
applying Kafka's mapping rules to the subject.
"""

_SCHEME = "yakt://"
_UTC_TIME = 0x17
_OTHER_CA = "it is not signed by a trusted CA"
_FAULTS = {
    2: _OTHER_CA,
    9: "it is not valid yet",
    10: "it has expired",
    18: "it is self-signed",
    19: _OTHER_CA,
    20: _OTHER_CA,
    21: _OTHER_CA,
    26: "its extended key usage does not allow this: a node certificate needs serverAuth and clientAuth",
    66: "its key is too small: it needs RSA with 2048 bits or more, or P-256",
    67: "the key of its CA is too small: it needs RSA with 2048 bits or more, or P-256",
    68: "it is signed with SHA-1 or MD5, and has to be issued again with SHA-256",
}
"""Explanations of verification errors, by OpenSSL's X509_V_ERR_… number."""
_UNTRUSTED = frozenset({2, 18, 19, 20, 21})
"""The verification errors that mean that no trusted CA has signed the certificate."""


class CertificateTrouble(str):
    """Why a connection has failed, if the certificate of either side is the reason."""

    __slots__ = ()


class OwnCertificateRefused(CertificateTrouble):
    """The other side could not verify the certificate of this side."""

    __slots__ = ()


class PeerCertificateRefused(CertificateTrouble):
    """The other side has presented no certificate, or one that this side could not verify."""

    __slots__ = ()


class PeerFromOtherCa(PeerCertificateRefused):
    """No trusted CA has signed the certificate of the other side."""

    __slots__ = ()


class PeerWithoutTls(str):
    """Why a connection has failed, if the other side does not use TLS."""

    __slots__ = ()


WITHOUT_TLS = PeerWithoutTls("it does not use TLS")
_REASONS = {
    "CERTIFICATE_EXPIRED": OwnCertificateRefused("the other side refuses this certificate: it has expired"),
    "UNKNOWN_CA": OwnCertificateRefused("the other side refuses this certificate: it does not trust the CA"),
    "BAD_CERTIFICATE": OwnCertificateRefused("the other side refuses this certificate"),
    "CERTIFICATE_UNKNOWN": OwnCertificateRefused("the other side refuses this certificate"),
    "UNSUPPORTED_CERTIFICATE": CertificateTrouble(
        "the other side refuses this certificate: its key usage does not allow this"
    ),
    "CERTIFICATE_REQUIRED": CertificateTrouble("the other side requires a client certificate (mTLS)"),
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": PeerCertificateRefused("it has no certificate"),
    "UNSUPPORTED_PROTOCOL": "it supports none of the TLS versions that are allowed here",
    "PROTOCOL_VERSION": "it supports none of the TLS versions that are allowed here",
    "HTTP_REQUEST": "it uses plain HTTP instead of TLS",
    "WRONG_VERSION_NUMBER": WITHOUT_TLS,
    "PACKET_LENGTH_TOO_LONG": WITHOUT_TLS,
    "RECORD_LAYER_FAILURE": WITHOUT_TLS,
}
"""Explanations of handshake failures, by the suffix of OpenSSL's name for the error or for the peer's alert."""


def principal_of(certificate: bytes, rule: PrincipalRule, *, garbled: bool = False) -> str:
    """The Kafka principal of a client certificate in DER form, such as `User:CN=alice,O=Example`.

    With the rule "cn", it is `User:alice`. "" if the certificate has no such name, or if the name cannot be decoded.
    For `garbled`, see `yakt.net.subjects`.
    """
    read_name = common_name if rule == "cn" else format_subject
    try:
        name = read_name(certificate, garbled=garbled)
    except ValueError:
        return ""
    if rule not in ("subject", "cn"):
        name = mapped_name(rule, name)
    return f"User:{name}" if name else ""


def is_subject_readable(certificate: bytes) -> bool:
    """Whether the whole subject of a certificate in DER form can be decoded."""
    try:
        format_subject(certificate)
    except ValueError:
        return False
    return True


def subject_of(certificate: bytes) -> str:
    """The subject of a certificate in DER form, for messages. One that cannot be decoded is given in hexadecimal."""
    if is_subject_readable(certificate):
        return format_subject(certificate)
    return f"#{der.fields_of(certificate).subject.encoded.hex()}"


def expiry_of(certificate: bytes) -> float:
    """When a certificate in DER form ends, in seconds since 1970."""
    _, (tag, _, written) = der.elements(der.fields_of(certificate).validity.contents)
    text = written.decode()
    if tag == _UTC_TIME:  # RFC 5280, 4.1.2.5: two digits stand for a year from 1950 to 2049.
        text = ("19" if text >= "50" else "20") + text
    return datetime.strptime(text, "%Y%m%d%H%M%S%z").timestamp()


def names_of(certificate: Mapping[str, Any], *kinds: str) -> Iterator[str]:
    """The certificate's subject alternative names of the given kinds: "DNS", "IP Address", "URI"."""
    return (value for kind, value in certificate.get("subjectAltName", ()) if kind in kinds)


def covers(name: str, host: str) -> bool:
    """Whether a name in a certificate matches this host. As in RFC 9525, section 6.3, a wildcard is the whole first
    label, and matches exactly one label. Case and a final dot are ignored.
    """
    name, host = _canonical(name), _canonical(host)
    if not name.startswith("*."):
        return name == host
    label, _, domain = host.partition(".")
    return bool(label) and domain == name[2:] and _address(host) is None


def node_uri(cluster_id: str, node: int) -> str:
    """The name of a node in its certificate. All but letters, digits, _ and - are percent-encoded in the id."""
    escaped = re.sub(r"[^A-Za-z0-9_-]", lambda found: f"%{ord(found[0]):02X}", cluster_id)
    return f"{_SCHEME}{escaped}/{node}"


def broker_uri(broker: int) -> str:
    """A name that no node has, because `node_uri` encodes dots. A certificate with it is therefore not valid for any
    node, not even one on the same host.
    """
    return f"{_SCHEME}kafka.broker/{broker}"


def name_problem(
    certificate: Mapping[str, Any], cluster_id: str, node: int, hosts: Collection[str], own_names: Collection[str] = ()
) -> str | None:
    """Why a certificate is not valid for a node that is reached at these hosts; None if it is valid.

    If the certificate names nodes, as yakt://CLUSTER/ID, its host names are ignored, because several nodes may share a
    host. A wildcard is accepted only if it is also in `own_names`, the names of the verifying node. Otherwise any of a
    company's web servers with a wildcard certificate for its domain could act as a node.
    """
    wanted = node_uri(cluster_id, node)
    uris = [uri for uri in names_of(certificate, "URI") if uri.startswith(_SCHEME)]
    names = uris or list(names_of(certificate, "DNS", "IP Address"))
    fitting = [] if uris else [name for name in names if any(covers(name, host) for host in hosts)]
    own = {_canonical(name) for name in own_names}
    if wanted in uris or any(not name.startswith("*.") or _canonical(name) in own for name in fitting):
        return None
    said = ", ".join(names) or "no host"
    needed = " or ".join([wanted, *sorted(host for host in hosts if host)])
    why = "; a wildcard is accepted only between nodes whose certificates both have it" if fitting else ""
    return f"is for {said}, and not for node {node}, which needs {needed}{why}"


def _canonical(name: str) -> str:
    """Normalize a host, so that equivalent hosts compare equal."""
    return _address(name) or name.lower().removesuffix(".")


def _address(name: str) -> str | None:
    try:
        return str(ipaddress.ip_address(name.strip()))
    except ValueError:
        return None


def explain_decoding_error(exc: Exception) -> str:
    """Why Python cannot read a certificate that OpenSSL has verified, and what to do."""
    return (
        f"Python cannot decode a certificate ({exc}): issue it again with only ASCII in its alternative names and "
        "URLs, in which other characters must be percent-encoded"
    )


def explain_tls_error(exc: OSError) -> str:
    """Why a connection with TLS failed, in one line. Callers tell the causes apart by the type of the string."""
    if isinstance(exc, ssl.SSLCertVerificationError):
        fault = _FAULTS.get(exc.verify_code, exc.verify_message.rstrip("."))
        kind = PeerFromOtherCa if exc.verify_code in _UNTRUSTED else PeerCertificateRefused
        return kind(f"its certificate is refused: {fault}")
    if isinstance(exc, ssl.SSLEOFError):
        return "it closed the connection"
    if isinstance(exc, ssl.SSLError):
        reason = exc.reason or ""
        return next((words for end, words in _REASONS.items() if reason.endswith(end)), f"TLS failed: {reason or exc}")
    return exc.strerror or str(exc)
