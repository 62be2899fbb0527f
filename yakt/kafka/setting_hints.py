"""The property to check when a connection to the Kafka listener fails before the client has named itself. Pure.

Such a client may be a broker, a tool or a port scanner, so only the log reports it.
"""

from collections.abc import Sequence

from yakt.kafka.error_codes import ErrorCode
from yakt.net.certificates import OwnCertificateRefused, PeerCertificateRefused, PeerFromOtherCa, PeerWithoutTls
from yakt.net.chain import Link, is_valid, time_problem

PROTOCOL = (
    "in a broker's listener.security.protocol.map, the controller listener needs the protocol from the nodes' table "
    "[kafka]; a tool has security.protocol"
)
TRUSTSTORE = (
    "the client's ssl.truststore.location needs the CA of this node, and the client must connect to a host name that "
    "the node's certificate has; if both are right, check the client's clock"
)
KEYSTORE = "the client's ssl.keystore.location needs a valid certificate from a CA in the nodes' table [tls]"
OTHER_KEY = (
    "unlike Kafka, a node does not tell clients which CAs it trusts, so Java may present any key of its keystore: "
    "leave only a key from a trusted CA in the client's keystore (ssl.keystore.location) for this listener"
)
LOGIN = (
    "check the user and the password in the client's sasl.jaas.config, and that the user has a password for its "
    "mechanism, which for a broker is sasl.mechanism.controller.protocol"
)


def for_handshake(reason: object, own_chain: Sequence[Link], now: float) -> str | None:
    """The hint for a failed TLS handshake. `reason` is from `yakt.net.certificates.explain_tls_error`.

    `own_chain` is the certificate of this node with its CAs, and `now` is in seconds since 1970.
    """
    match reason:
        case PeerWithoutTls():
            return PROTOCOL
        case OwnCertificateRefused() if not is_valid(own_chain, now):
            # Java may send the same alert for an expired certificate as for an unknown CA, so the alert is no evidence.
            return time_problem(own_chain, now)
        case OwnCertificateRefused():
            return TRUSTSTORE
        case PeerFromOtherCa():
            return OTHER_KEY
        case PeerCertificateRefused():
            return KEYSTORE
    return None


def for_login(error_code: int | None) -> str | None:
    """The hint for a connection that `SaslLogin` has ended with this error code of Kafka's."""
    match error_code:
        case ErrorCode.ILLEGAL_SASL_STATE:
            return PROTOCOL
        case ErrorCode.SASL_AUTHENTICATION_FAILED | ErrorCode.UNSUPPORTED_SASL_MECHANISM:
            return LOGIN
    return None
