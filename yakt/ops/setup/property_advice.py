"""What to do about a property of Kafka's that has no equivalent in a node's configuration. Pure."""

import re

from yakt.metadata.broker_keys import HARMLESS_KEYS

NOTHING_TO_DO = "nothing to do"
"""How advice starts if the property does not affect the migration."""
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
    r"principal\.builder\.class": "a principal is the login name, or is derived from the certificate by `principal` in "
    "[tls]: check that ACLs and super users have these names",
    r"client\.quota\.callback\.class": "nodes enforce only the quotas of QUOTA SET",
    r"delegation\.token\..*": "nodes do not issue or renew delegation tokens: give their users passwords first",
    r"(kafka\.)?metrics?\..*": "nodes have /metrics for Prometheus instead: add a table [http]",
    r"config\.providers.*": "nodes do not support config providers: write the actual values where a line of this "
    "report asks for them",
    r"unclean\.leader\.election\.interval\.ms": "nodes do this every five minutes; PARTITION LEADER does it at once",
    r"controller\.quorum\.auto\.join\.enable": "a node becomes a voter by QUORUM ADD",
    r"max\.connection.*": "nodes have limits of their own; QUOTA SET connection_creation_rate limits an address",
    r"connections\.max\.reauth\.ms": "nothing to do: a login ends when its password changes, and a broker's "
    "when its credential is deleted",
    r"ssl\.(cipher\.suites|enabled\.protocols|protocol)": "nodes support TLS 1.2 and 1.3, with the ciphers of OpenSSL",
    r".*callback\.handler\.class|sasl\.(kerberos|oauthbearer)\..*": "nodes know only the passwords of SCRAM SET: give "
    "each user one, and let it log in with SCRAM or PLAIN",
    r"(ssl|sasl)\..*": _NOT_NEEDED,
    r"(log\.|message\.max\.bytes|compression\.).*": _TOPIC_DEFAULT,
}
"""Advice for a property that is not converted. The first pattern that matches its name applies."""
_PREFIXED = re.compile(
    r"(?:listener\.name\.(?P<listener>[^.]*)\.(?:(?:plain|scram-sha-\d+|gssapi|oauthbearer)\.)?)?(?P<name>.*)",
    re.DOTALL,
)


def advice_for(key: str, listener: str, mechanism: str) -> str:
    """Advice for a property. Brokers log in at the controller's `listener` with `mechanism`; "" means no SASL."""
    parts = _PREFIXED.fullmatch(key)
    assert parts is not None
    name = parts["name"]
    is_for_other_listener = parts["listener"] not in (None, listener.lower())
    if name.startswith(("sasl.", "ssl.")) and is_for_other_listener:
        return _NOT_NEEDED
    if name.startswith("sasl.") and not _concerns(key, mechanism):
        return _NOT_NEEDED  # Brokers authenticate their clients themselves, and forward only the principal.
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
