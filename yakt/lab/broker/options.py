"""Listeners, ports and initial topics: the options that `KafkaCluster` and `yakt dev` have in common. Pure.

The checks raise ValueError with a message that the caller prefixes with the name of its own argument or flag. This
module imports very little, because every test process that starts a cluster loads it.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
PORT_MAX = 65_535
PARTITIONS_MAX = 10_000
"""The most partitions that the controller creates for one request."""


class BrokerListener(NamedTuple):
    """A listener that every broker has, each on a port of its own."""

    protocol: str
    is_external: bool = False
    """Whether the listener binds all interfaces and advertises the user's host, instead of 127.0.0.1."""

    @property
    def has_sasl(self) -> bool:
        return self.protocol.startswith("SASL")

    @property
    def has_tls(self) -> bool:
        return self.protocol.endswith("SSL")

    @property
    def bind_host(self) -> str:
        return "0.0.0.0" if self.is_external else "127.0.0.1"


def listeners_for(protocols: Sequence[str], *, is_advertised: bool = False) -> tuple[BrokerListener, ...]:
    """One loopback listener for each protocol, followed by an external one for each if a host is advertised."""
    sides = (False, True) if is_advertised else (False,)
    return tuple(BrokerListener(protocol, is_external) for is_external in sides for protocol in protocols)


def listener_ports(first_ports: Mapping[int, int], listener_index: int) -> dict[int, int]:
    """The port of each broker for one listener, given the consecutive ports of the first listener by broker id.

    Each listener takes the block of ports after that of the previous one: with three brokers from 9092, the second
    listener has 9095 to 9097. Port 0, which stands for any free port, stays 0.
    """
    return {broker_id: port and port + listener_index * len(first_ports) for broker_id, port in first_ports.items()}


def listener_settings(addresses: Mapping[BrokerListener, tuple[str, int]]) -> dict[str, str]:
    """The settings that DescribeConfigs shows for a broker that advertises this host and port at each listener."""
    first = next(iter(addresses))
    listeners, advertised, protocols = [], [], []
    for listener, (host, port) in addresses.items():
        name = listener.protocol
        if listener.is_external:
            name = "OUTSIDE" if name == first.protocol else f"OUTSIDE_{name}"
        listeners.append(f"{name}://{'' if listener.is_external else host}:{port}")
        advertised.append(f"{name}://{host}:{port}")
        protocols.append(f"{name}:{listener.protocol}")
    return {
        "listeners": ",".join(listeners),
        "advertised.listeners": ",".join(advertised),
        "listener.security.protocol.map": ",".join(protocols),
    }


def checked_protocols(given: object) -> tuple[str, ...]:
    """The security protocols in a name, a comma-separated string or a list."""
    names = [name.strip() for name in given.split(",")] if isinstance(given, str) else given
    choices = ", ".join(PROTOCOLS)
    if not isinstance(names, list | tuple) or not names:
        raise ValueError(f"{given!r} is not a protocol or a list of protocols; choose from {choices}")
    for name in names:
        if name not in PROTOCOLS:
            raise ValueError(f"{name!r} is not one of {choices}")
        if names.count(name) > 1:
            raise ValueError(f"{name} is given twice, but a broker has one listener for each protocol; remove one")
    return tuple(names)


def check_first_port(port: object, count: int) -> None:
    """Check that `count` consecutive ports can start at this one. Port 0 stands for any free ports."""
    if not isinstance(port, int) or isinstance(port, bool) or not 0 <= port <= PORT_MAX:
        raise ValueError(f"{port!r} is not a port; give a number from 1 to {PORT_MAX}, such as 9092")
    if port + count - 1 > PORT_MAX:
        raise ValueError(
            f"{port} is too high: the brokers' listeners need {count} consecutive ports; "
            f"use {PORT_MAX - count + 1} or a lower port"
        )


def checked_topics(given: object) -> dict[str, int | None]:
    """The number of partitions of each topic in a list of names or a dict. None stands for `num.partitions`."""
    if isinstance(given, Mapping):
        topics = list(given.items())
    elif isinstance(given, list | tuple | set | frozenset):
        topics = [(name, None) for name in given]
    else:
        raise ValueError(f"{given!r} is not a list or a dict; write ['orders'], or {{'orders': 6}} for 6 partitions")
    for name, partitions in topics:
        _check_topic_name(name)
        if partitions is not None and (type(partitions) is not int or not 1 <= partitions <= PARTITIONS_MAX):
            raise ValueError(f"{name} cannot have {partitions!r} partitions; give a number from 1 to {PARTITIONS_MAX}")
    return dict(topics)


def _check_topic_name(name: object) -> None:
    from yakt.errors import RefusedError
    from yakt.metadata.topic_names import check_name  # clusters without initial topics need not wait for this import

    if not isinstance(name, str):
        raise ValueError(f"{name!r} is not a topic name; give a string, such as 'orders'")
    try:
        check_name(name)
    except RefusedError as exc:
        raise ValueError(f"{exc.message}; choose another name") from None
