"""What to do about a property of Kafka's that has no equivalent in a node's configuration. Pure."""

import re
from collections.abc import Iterator, Mapping

from yakt.metadata.broker_keys import HARMLESS_KEYS
from yakt.ops.garbled_properties import is_unnamed

NOTHING_TO_DO = "nothing to do"
"""How advice starts if the property does not affect the migration."""
IN_A_COPY = "into a copy of the properties, and translate that"
TO_ACCEPT = "To migrate without it, remove it from a copy of the properties, and use that copy only for the check"
_NOT_NEEDED = f"{NOTHING_TO_DO}: the listener for brokers does not need it"
_TUNING = f"{NOTHING_TO_DO}: it is for brokers, or tunes Kafka's own server"
_TOPIC_DEFAULT = (
    "keep it in the brokers' files; a node reports Kafka's default, or that of CONFIG SET broker/, for a topic that "
    "has no value of its own"
)
FOR_BROKERS = frozenset({_NOT_NEEDED, _TUNING, _TOPIC_DEFAULT})
"""The advice for properties that only have to stay in a broker's file."""

_ADVICE = {
    r".*\.policy\.class\.name": "nodes do not run policy plugins, so requests that this policy rejects will be "
    "accepted: write its rules as [[controller.topic_policies]] (docs/policies.md)",
    r"client\.quota\.callback\.class": "nodes enforce only the quotas of QUOTA SET",
    r"(kafka\.)?metrics?\..*": "nodes have /metrics for Prometheus instead: add a table [http]",
    r"config\.providers.*": "nodes do not support config providers: write the actual values where a line of this "
    "report asks for them",
    r"unclean\.leader\.election\.interval\.ms": "nodes do this every five minutes; PARTITION LEADER does it at once",
    r"controller\.quorum\.auto\.join\.enable": "a node becomes a voter by QUORUM ADD",
    r"max\.connection.*": "nodes have limits of their own; QUOTA SET connection_creation_rate limits an address",
    r"connections\.max\.reauth\.ms": "nodes do not limit the time of a login: it ends when its password changes, "
    "and a broker's when its credential is deleted; a Kerberos login lasts as long as its connection",
    r"connections\.max\.idle\.ms": "nodes close a connection after ten idle minutes",
    r"connection\.failed\.authentication\.delay\.ms|sasl\.server\.max\.receive\.size": "nodes have fixed limits for "
    "logins (docs/security.md)",
    r"socket\.request\.max\.bytes": "a node's limit is kafka_request_bytes in [limits], by default 4 MiB",
    r"queued\.max\.request\.bytes": "a node's limit is kafka_memory_bytes in [limits], by default 256 MiB",
    r"(controller\.)?quota\.window\..*": "nodes do not read it, so their quotas may allow other bursts than Kafka's",
    r"metadata\.max\.idle\.interval\.ms": "nodes always use Kafka's default, 500 ms",
    r"metadata\.log\.segment\.ms": "nodes do not read it: segment_bytes in [log] limits a segment",
    r"eligible\.leader\.replicas\.enable": "only the feature eligible.leader.replicas.version decides this at a node",
    r"unstable\..*\.enable": "nodes do not read it, and offer only the versions that docs/kafka.md describes",
    r"controller\.(performance\..*|quorum\..*\.(ms|bytes))|internal\.metadata\..*|metadata\.log\.segment\.min\.bytes": (
        f"{NOTHING_TO_DO}: it tunes Kafka's own controller, and nodes do not read it"
    ),
    r"(ssl|sasl)\..*": _NOT_NEEDED,
    r"(log\.|message\.max\.bytes|compression\.).*": _TOPIC_DEFAULT,
}
"""Advice for a property that is not converted. The first pattern that matches its name applies."""
_UNSUPPORTED = {
    r"authorizer\.class\.name=(?!org\.apache\.kafka\.metadata\.authorizer\.StandardAuthorizer$).+": "nodes decide "
    "as Kafka's StandardAuthorizer does: write this plug-in's rules as ACLs, and switch Kafka to that authorizer",
    r"principal\.builder\.class=.+": "nodes run no "
    "principal builder, and cannot read principals that brokers forward in a format of its own: switch Kafka to "
    f"ssl.principal.mapping.rules. {TO_ACCEPT}",
    r"sasl\.(login|\w+\.callback\.handler)\.class=.+": "nodes run no plug-in, and know only SCRAM credentials: give "
    f"each user of the controller listener one. {TO_ACCEPT}",
    r"ssl\.(cipher\.suites=|enabled\.protocols=(?!.*TLSv1\.[23])).+": "nodes accept only TLS 1.2 and 1.3, with "
    f"Python's default ciphers. {TO_ACCEPT}",
    r"(security\.providers|ssl\.(provider|engine\.factory\.class|\w+manager\.algorithm))=(?!(PKIX|SunX509)$).+": (
        f"nodes use OpenSSL, and trust every certificate of the CAs in [tls]. {TO_ACCEPT}"
    ),
}
"""Why a security setting is an obstacle, by a pattern for `name=value`."""
_DEFAULT_CLASS = re.compile(
    r"org\.apache\.kafka\..*\.(Default(KafkaPrincipalBuilder|SslEngineFactory)|PlainServerCallbackHandler)"
)
_OF_ACCESS = re.compile(
    r"authorizer\.class\.name|super\.users|allow\.everyone\.if\.no\.acl\.found|listener\.security\.protocol\.map"
    r"|principal\.builder\.class|security\.providers|delegation\.token\.\w+\.key"
)
"""The security settings that matter with any protocol. A broker forwards the principals of all its listeners."""
_PLATFORMS = {
    r"strimzi|controlplane-9090": "Strimzi's operator, which would put Kafka's controllers back",
    r"/bitnami/": "Bitnami's chart, whose pods cannot run nodes",
    r"\bconfluent\.(?!support\.)": "Confluent Server, whose metadata and plug-ins nodes do not know",
}
_PREFIXED = re.compile(
    r"(?:listener\.name\.(?P<listener>[^.]*)\.(?:(?:plain|scram-sha-\d+|gssapi|oauthbearer)\.)?)?(?P<name>.*)",
    re.DOTALL,
)


def _split(key: str) -> tuple[str | None, str]:
    """The listener in a key's prefix, and the name without the prefix."""
    parts = _PREFIXED.fullmatch(key)
    assert parts is not None
    return parts["listener"], parts["name"]


def is_security_setting(key: str, listener: str, protocol: str, mechanism: str) -> bool:
    """Whether a property decides who gets in at the controller's `listener`, or what a user may do. The password of a
    store does not. Brokers log in there with `mechanism`; "" means no SASL.
    """
    prefix, name = _split(key)
    if _OF_ACCESS.fullmatch(name):
        return True
    if prefix not in (None, listener.lower()):
        return False  # Brokers authenticate their clients themselves, and forward only the principal.
    if name.startswith("ssl."):
        return protocol.endswith("SSL") and not name.endswith(".password")
    return name.startswith("sasl.") and _concerns(key, mechanism)


def why_unsupported(key: str, value: str) -> str | None:
    """Why a node cannot do what this security setting asks for; None if it can."""
    if _DEFAULT_CLASS.fullmatch(value):
        return None
    _, name = _split(key)
    return next((why for form, why in _UNSUPPORTED.items() if re.fullmatch(form, f"{name}={value}", re.DOTALL)), None)


def platform_warnings(properties: Mapping[str, str]) -> Iterator[str]:
    """Name the platforms from which no cluster can migrate. The signs also occur with mere images and libraries."""
    for sign, platform in _PLATFORMS.items():
        if keys := [key for key, value in properties.items() if re.search(sign, f"{key}={value}".lower())]:
            yield f"{keys[0]} suggests {platform}: if so, this cluster cannot migrate (docs/moving.md)"


def advice_for(key: str) -> str:
    """Advice for a property that is neither converted nor an obstacle."""
    if is_unnamed(key):
        return "Kafka does not define it, and it may be part of a secret: check the # and \\ in the lines before it"
    _, name = _split(key)
    for pattern, advice in _ADVICE.items():
        if re.fullmatch(pattern, name):
            return advice
    if name in HARMLESS_KEYS:
        return _TUNING
    return "Kafka does not define it, and nodes have no plug-ins: check whether something relies on it"


def _concerns(key: str, mechanism: str) -> bool:
    """Whether a SASL property can affect logins with this mechanism."""
    if ".kerberos." in key or ".gssapi." in key:
        return mechanism == "GSSAPI"
    if ".oauthbearer." in key:
        return mechanism == "OAUTHBEARER"
    return bool(mechanism)
