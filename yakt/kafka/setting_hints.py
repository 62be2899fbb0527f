"""The property to check when a connection to the Kafka listener fails before the client has named itself. Pure.

Such a client may be a broker, a tool or a port scanner, so only the log reports it.
"""

PROTOCOL = (
    "in a broker's listener.security.protocol.map, the controller listener needs the protocol from the nodes' table "
    "[kafka]; a tool has security.protocol"
)
TRUSTSTORE = (
    "the client's ssl.truststore.location needs the CA of this node, and the client must connect to a host name that "
    "the node's certificate has"
)
KEYSTORE = "the client's ssl.keystore.location needs a valid certificate from a CA in the nodes' table [tls]"
LOGIN = (
    "check the user and the password in the client's sasl.jaas.config, and that the user has a password for its "
    "mechanism, which for a broker is sasl.mechanism.controller.protocol"
)


def for_handshake(reason: str) -> str | None:
    """The hint for a failed TLS handshake. `reason` is from `yakt.net.certificates.explain_tls_error`."""
    if "does not use TLS" in reason:
        return PROTOCOL
    if reason.startswith("the other side refuses"):
        return TRUSTSTORE
    if reason.startswith(("its certificate", "it has no certificate")):
        return KEYSTORE
    return None


def for_login(reason: str) -> str | None:
    """The hint for a connection that `SaslLogin` has ended."""
    if "before the client has logged in" in reason:
        return PROTOCOL
    if reason.startswith(("Authentication failed", "Unsupported SASL mechanism")):
        return LOGIN
    return None
