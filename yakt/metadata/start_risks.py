"""Warnings for valid configs that can keep a broker from starting, although it goes on running when they are set.

A broker starts with the dynamic broker configs in its own last metadata snapshot, before it fetches anything. If one
of them makes the start fail, the broker never learns that the config was deleted. Index sizes take effect only after
the broker has caught up, so correcting those is enough.

The nodes know neither a broker's classes, nor its heap, nor what it can resolve. So nothing here is a refusal.
"""

import ipaddress
from collections.abc import Iterator

from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS, split_list

INDEX_SIZE = "segment.index.bytes"
_USUAL_INDEX_SIZE = int(TOPIC_KEYS[INDEX_SIZE].default)
_TINY_INDEX_SIZE = 1024
"""Kafka accepts sizes from 4 bytes on, although a single entry of a time index takes 12."""
_BUFFERS = ("log.cleaner.dedupe.buffer.size", "log.cleaner.io.buffer.size")
_USUAL_BUFFER_SIZE = 128 * 2**20
"""Kafka's default for the larger of the two buffers."""
_CLASSES = ("metric.reporters", "principal.builder.class", "ssl.engine.factory.class")
_KAFKA_CLASSES = frozenset(
    {
        "org.apache.kafka.common.metrics.JmxReporter",
        "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
        "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
    }
)
_STUCK = "may not start after its next metadata snapshot, even if you delete the config"


def of_broker_config(key: str, value: str) -> Iterator[str]:
    """The warning for a valid value of a known broker config. The key may have the prefix of a listener."""
    if names_other_class(key, value):
        yield f"a broker that lacks a class in {key[:200]} {_STUCK}: install the class on the brokers first"
    elif key in _BUFFERS and int(value.strip(JAVA_BLANKS)) > _USUAL_BUFFER_SIZE:
        yield f"a broker whose heap is too small for {key} {_STUCK}: check the brokers' heaps first"
    elif key == "max.connections.per.ip.overrides":
        hosts = [part.rpartition(":")[0] for part in split_list(value) if part]
        if any(map(needs_lookup, hosts)):
            yield f"a broker that cannot resolve a host in {key} {_STUCK}: use plain IP addresses"


def names_other_class(key: str, value: str) -> bool:
    """Whether a known broker config makes brokers load a class that is not one of Kafka's defaults."""
    return key.endswith(_CLASSES) and not _KAFKA_CLASSES.issuperset(split_list(value))


def needs_lookup(host: str) -> bool:
    """Whether Java must resolve a name: that of a host, or that of a network interface, as in fe80::1%eth0."""
    address, _, zone = host.strip(JAVA_BLANKS + "[]").partition("%")
    try:
        version = ipaddress.ip_address(address).version
    except ValueError:
        return True
    return bool(zone) and not (version == 6 and zone.isdecimal())


def of_index_size(old: int | None, new: int | None) -> str | None:
    """The warning for a change of the size of segment indexes. An unknown size (None) is usually Kafka's default.

    After a crash, a broker rebuilds the indexes of existing segments with the new size, into which they may not fit.
    """
    size = new or _USUAL_INDEX_SIZE
    if size < _TINY_INDEX_SIZE:
        return f"{INDEX_SIZE}={size} is so small that brokers may not start until you raise it: set a larger size"
    if size < (old or _USUAL_INDEX_SIZE):
        return (
            f"the indexes of existing segments may not fit into a lower {INDEX_SIZE}, and a broker that has to rebuild "
            "such an index does not start until you raise the size again"
        )
    return None
