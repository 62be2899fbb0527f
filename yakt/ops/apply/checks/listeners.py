"""What a server's settings say about logins: whom its listeners admit, and how a broker logs in at others. Pure."""

import re
from collections.abc import Mapping

import attrs

from yakt.config.settings import Config
from yakt.image.access import AccessRules
from yakt.metadata.acls import ANONYMOUS
from yakt.net.certificates import principal_of
from yakt.ops.apply.goal import Setup
from yakt.ops.directory import broker_files
from yakt.ops.directory.broker_files import of_listener, protocol_of

AUTHORIZER = "authorizer.class.name"
ALLOW_EVERYONE = "allow.everyone.if.no.acl.found"
_STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
_PASSWORD_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


@attrs.frozen
class Login:
    """How a client connects. The certificate is in DER form. None stands for a value that is unknown."""

    protocol: str | None
    certificate: bytes | None = None
    user: str | None = None
    listener: str = ""
    """The name of the listener to which a broker connects."""


@attrs.frozen(kw_only=True)
class Listener:
    """Whom one listener of a node or a broker serves."""

    protocol: str
    """Kafka's name for it, such as SASL_SSL; empty if the server has no such listener."""
    mapping: str | None
    """The rule that makes a certificate a principal; None if the listener asks for no certificate."""
    anonymous: str
    """The principal of a client that has not logged in; empty if no permission can admit such a client."""
    rules: AccessRules | None
    """None if every client may do everything."""

    def principal_of(self, login: Login) -> str | None:
        """Empty for a client that cannot log in, and None if that is unknown."""
        if login.protocol is None:
            return None
        if login.protocol != self.protocol:
            return ""
        if self.protocol.startswith("SASL"):
            return None if login.user is None else f"User:{login.user}"
        if self.protocol != "SSL" or self.mapping is None:
            return self.anonymous
        try:
            return None if login.certificate is None else principal_of(login.certificate, self.mapping)
        except ValueError:  # Kafka may understand a rule that we do not.
            return None


# --- nodes


def line_listener(node: Config) -> Listener:
    """Where the administrator logs in."""
    return _of_node(node, "SSL" if node.line.tls else "PLAINTEXT", asks_for_certificate=True)


def controller_listener(node: Config) -> Listener:
    """Where the brokers log in."""
    if node.kafka is None:
        return _of_node(node, "", asks_for_certificate=False)
    protocol = ("SASL_" if node.kafka.has_sasl else "") + ("SSL" if node.kafka.tls else "PLAINTEXT")
    return _of_node(node, protocol, asks_for_certificate=node.kafka.client_auth != "none")


def _of_node(node: Config, protocol: str, *, asks_for_certificate: bool) -> Listener:
    rules = AccessRules(node.super_users, node.access.allow_without_acl, node.access.ignore_acls)
    return Listener(
        protocol=protocol,
        mapping=node.tls.principal if node.tls is not None and asks_for_certificate else None,
        anonymous="" if node.access.requires_login else ANONYMOUS,
        rules=rules if node.access.requires_login else None,
    )


# --- brokers


def broker_listener(properties: Mapping[str, str], name: str) -> Listener | None:
    """A broker's listener with this name. None if a plug-in or a config provider decides whom it serves."""
    authorizer = properties.get(AUTHORIZER, "")
    super_users = properties.get("super.users", "")
    mapping = of_listener(properties, name, "ssl.principal.mapping.rules") or "DEFAULT"
    has_plug_in = authorizer not in ("", _STANDARD_AUTHORIZER) or of_listener(
        properties, name, "principal.builder.class"
    )
    client_auth = of_listener(properties, name, "ssl.client.auth")
    deciding = super_users + mapping + client_auth + properties.get(ALLOW_EVERYONE, "")
    if not properties or has_plug_in or "${" in deciding or _known_protocol(properties, name) is None:
        return None

    rules = AccessRules(frozenset(user.strip() for user in super_users.split(";")), allows_everyone(properties))
    asks_for_certificate = client_auth.lower() in ("required", "requested")
    return Listener(
        protocol="" if _lacks_listener(properties, name) else protocol_of(properties, name),
        mapping=mapping if asks_for_certificate else None,
        anonymous=ANONYMOUS,
        rules=rules if authorizer else None,
    )


def _known_protocol(properties: Mapping[str, str], name: str) -> str | None:
    is_from_provider = "${" in name + properties.get("listener.security.protocol.map", "")
    return None if is_from_provider else protocol_of(properties, name)


def _lacks_listener(properties: Mapping[str, str], name: str) -> bool:
    """The listeners can also come from a config provider, or from the broker's command line."""
    names = [listener.upper() for listener in broker_files.listener_names(properties)]
    return bool(names) and name.upper() not in names and "${" not in properties["listeners"]


def allows_everyone(properties: Mapping[str, str]) -> bool:
    """Whether a broker's authorizer allows all operations on a resource that has no ACL."""
    return properties.get(ALLOW_EVERYONE, "").lower() == "true"


def login_at_nodes(broker: Setup) -> Login:
    """How a broker connects to its controllers."""
    return _login(broker, broker_files.controller_listener(broker.properties), "sasl.mechanism.controller.protocol")


def login_at_brokers(broker: Setup) -> Login:
    """How a broker connects to the leaders of its partitions.

    It uses the leader's listener that has its own `inter.broker.listener.name`, whichever name the leader has there.
    """
    return _login(broker, broker_files.inter_broker_listener(broker.properties), "sasl.mechanism.inter.broker.protocol")


def _login(broker: Setup, listener: str, mechanism_key: str) -> Login:
    properties = broker.properties
    key_store = of_listener(properties, listener, "ssl.keystore.location")
    mechanism = properties.get(mechanism_key, "GSSAPI").upper()
    jaas = properties.get(f"listener.name.{listener.lower()}.{mechanism.lower()}.sasl.jaas.config", "")
    user = re.search(r'\busername\s*=\s*"([^"\\$]+)"', jaas) if mechanism in _PASSWORD_MECHANISMS else None
    return Login(
        _known_protocol(properties, listener), broker.certificates.get(key_store), user[1] if user else None, listener
    )
