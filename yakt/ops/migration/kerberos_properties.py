"""Translates the Kerberos settings of a controller's listener, and compares them with a node's. Pure."""

import json
from collections.abc import Iterator, Mapping
from pathlib import PurePath

from yakt.config.settings import KerberosConfig
from yakt.ops.migration.property_advice import IN_A_COPY

RULES = "sasl.kerberos.principal.to.local.rules"
_KRB5_CONF = "java.security.krb5.conf"
_REALM = "java.security.krb5.realm"
NO_KEYTAB = (
    "servers may log in with GSSAPI, but the keytab and the principal are not known: write the Krb5LoginModule entry "
    f"of the JAAS file, with keyTab and principal, as this property {IN_A_COPY}"
)


def kerberos_table(jaas: Mapping[str, str], rules: str, java: Mapping[str, str]) -> dict[str, str]:
    """The table [kerberos], from the options of Krb5LoginModule and Java's system properties; empty if the options do
    not name the key.
    """
    if not jaas.get("keyTab") or not jaas.get("principal"):
        return {}
    table = {"keytab": jaas["keyTab"], "principal": jaas["principal"], "rules": _without_spaces(rules)}
    if krb5_conf := java.get(_KRB5_CONF):
        table["krb5_conf"] = krb5_conf
    return table


def java_obstacles(java: Mapping[str, str]) -> dict[str, str]:
    """The system properties that would give Kafka other user names than the node, each with advice."""
    advice = f"nodes read the default realm from a krb5.conf: name one with -D{_KRB5_CONF} in KAFKA_OPTS instead"
    return {f"-D{_REALM}": advice} if _REALM in java else {}


def kerberos_differences(table: Mapping[str, object], settings: KerberosConfig | None) -> Iterator[str]:
    """Name the settings of the node that are not those of `kerberos_table`."""
    if settings is None:
        return  # The mechanisms differ then.
    for key, value in table.items():
        own = _without_spaces(settings.rules) if key == "rules" else getattr(settings, key)
        if own != (PurePath(str(value)) if isinstance(own, PurePath) else value):
            wanted = json.dumps(value, ensure_ascii=False)
            yield f"the node could admit other users with Kerberos than Kafka: set {key} = {wanted} in [kerberos]"


def kerberos_warnings(settings: KerberosConfig | None) -> Iterator[str]:
    """The properties do not show whether Kafka has a krb5.conf of its own."""
    if settings is not None and settings.krb5_conf is None:
        yield (
            f"the node takes its default realm from the system's krb5.conf: if Kafka runs with -D{_KRB5_CONF}, set "
            "krb5_conf in [kerberos] to that file"
        )


def _without_spaces(rules: str) -> str:
    return ",".join(map(str.strip, rules.split(",")))
