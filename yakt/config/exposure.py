"""Says if the ports of a node are open to everybody who reaches them, or closed to those whom they are for."""

import ipaddress
from collections.abc import Iterator

from yakt.config.settings import Config
from yakt.net.address import Address


def port_warnings(config: Config) -> Iterator[str]:
    """What is allowed but hardly wanted, a sentence each."""
    for found in (_exposure(config), _no_login(config), _kafka_refusal(config)):
        if found is not None:
            yield found


def _kafka_refusal(config: Config) -> str | None:
    """A sentence if Kafka's clients have to say who they are, and have no way to do so."""
    kafka = config.kafka
    if not config.access.required or kafka is None or kafka.tls or kafka.has_sasl:
        return None
    return (
        f"Kafka's brokers and tools will be refused at {kafka.listen}: with required = true in [access], they have to "
        'say who they are; add protocol = "SASL_PLAINTEXT" to [kafka], or better a table [tls] and "SASL_SSL"'
    )


def _exposure(config: Config) -> str | None:
    """A sentence if the node listens beyond this machine without TLS, or takes peers without TLS; None if not."""
    exposed = [
        f"{name} {listener.listen}"
        for name, listener in config.listeners.items()
        if listener.tls is not True and not _is_loopback(listener.listen)
    ]
    if not exposed:
        return None
    return (
        f"ports are open to all: whoever reaches {', '.join(exposed)} can read and change everything there, and "
        "nothing is encrypted; add a table [tls], or listen on 127.0.0.1 (docs/security.md)"
    )


def _no_login(config: Config) -> str | None:
    """A sentence if the node serves clients beyond this machine with TLS, but does not ask who they are."""
    exposed = [
        f"{name} {listener.listen}"
        for name, listener in config.listeners.items()
        if name in ("line", "http") and listener.tls is True and not _is_loopback(listener.listen)
    ]
    kafka = config.kafka
    if kafka is not None and kafka.tls and not kafka.has_sasl and not _is_loopback(kafka.listen):
        exposed.append(f"kafka {kafka.listen}")
    if config.access.required or not exposed:
        return None
    return (
        f"ports are open to all: whoever reaches {', '.join(exposed)} can read and change everything there, as TLS "
        "alone keeps no client out; set required = true in [access] (docs/security.md)"
    )


def _is_loopback(address: Address) -> bool:
    try:
        return ipaddress.ip_address(address.host).is_loopback
    except ValueError:
        return address.host.lower().removesuffix(".") == "localhost"
