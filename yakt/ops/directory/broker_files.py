"""What a broker's server.properties says about its id, addresses and directories. Pure."""

import re
import string
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from yakt.errors import CodecError
from yakt.net.address import Address
from yakt.ops.directory import merging
from yakt.ops.directory.layout import BROKER_PORT, Server
from yakt.storage.format import property_lines

FILE = Path("server.properties")
ADDRESS_KEYS = ("listeners", "advertised.listeners")
DIRECTORY_KEYS = ("log.dirs", "log.dir", "metadata.log.dir")
_ADDRESS = re.compile(r"(?<=://)(?P<host>[^,]*):(?P<port>-?[0-9]+)")


def path_of(broker: Server) -> Path:
    """The broker's file within the cluster's directory."""
    return broker.host / FILE


def as_kafka_reads(text: str) -> dict[str, str]:
    """The properties with which a broker would run."""
    return dict(lines_in(text))


def lines_in(text: str) -> list[tuple[str, str]]:
    """The key and value of each line. Of a file that Kafka rejects, only the lines that can still be read.

    Kafka reads Latin-1, and keeps in a name whatever invisible character an editor has put before it.
    """
    try:
        lines = property_lines(text.encode(errors="surrogateescape").decode("latin-1"))
        joined = [(key, value.encode("utf-16", "surrogatepass").decode("utf-16")) for key, value in lines]
    except (CodecError, ValueError):
        return list(properties_in(text).items())
    return [(key, value.strip(string.whitespace)) for key, value in joined]


def properties_in(text: str) -> dict[str, str]:
    """The properties that `merging` can edit, which are those with a plain name and a value that can be read."""
    return {key: value for key, value in merging.values(FILE, text).items() if value is not None}


def properties_of(broker: Server, files: Mapping[Path, str]) -> dict[str, str]:
    """The properties in the broker's file among those of a directory."""
    return properties_in(files.get(path_of(broker), ""))


def id_in(text: str) -> int | None:
    """The broker's id; None if the text has none."""
    properties = as_kafka_reads(text)
    written = properties.get("node.id", properties.get("broker.id", ""))
    return int(written) if re.fullmatch(r"[0-9]{1,10}", written) else None


def directories(properties: Mapping[str, str]) -> list[str]:
    """The directories that the broker needs formatted."""
    of_partitions = properties.get("log.dirs", properties.get("log.dir", "")).split(",")
    named = (directory.strip() for directory in (*of_partitions, properties.get("metadata.log.dir", "")))
    return list(dict.fromkeys(filter(None, named)))


def advertised_listeners(properties: Mapping[str, str]) -> str:
    """The list of listeners that clients are told."""
    return properties.get("advertised.listeners") or properties.get("listeners", "")


def inter_broker_port(properties: Mapping[str, str]) -> int:
    """The port of the listener between the brokers, which accepts the cluster's certificates."""
    name = properties.get("inter.broker.listener.name") or properties.get("security.inter.broker.protocol", "")
    found = re.search(rf"(?i)(?:^|,)\s*{re.escape(name)}://[^,]*:([0-9]{{1,5}})", advertised_listeners(properties))
    return int(found[1]) if found else BROKER_PORT


def inter_broker_listener(properties: Mapping[str, str]) -> str:
    """The name of the listener between the brokers."""
    return properties.get("inter.broker.listener.name") or properties.get("security.inter.broker.protocol", "PLAINTEXT")


def controller_listener(properties: Mapping[str, str]) -> str:
    """The name of the listener at which the broker connects to its controllers."""
    return properties.get("controller.listener.names", "").partition(",")[0].strip()


def protocol_of(properties: Mapping[str, str], listener: str) -> str:
    """Without an entry in the map, a listener is named after its protocol, or is that of the controllers."""
    for entry in properties.get("listener.security.protocol.map", "").upper().split(","):
        name, _, protocol = entry.rpartition(":")
        if name.strip() == listener.upper():
            return protocol.strip()
    return listener.upper() if listener.upper() in ("SSL", "SASL_SSL", "SASL_PLAINTEXT") else "PLAINTEXT"


def of_listener(properties: Mapping[str, str], listener: str, key: str) -> str:
    """The listener's own value of a setting, or else the general one; empty if there is neither."""
    return properties.get(f"listener.name.{listener.lower()}.{key}", properties.get(key, ""))


def listener_names(properties: Mapping[str, str]) -> list[str]:
    """The listeners at which the broker serves."""
    listeners = properties.get("listeners", "").split(",")
    return [listener.partition("://")[0].strip() for listener in listeners if listener.strip()]


def hosts_in(listeners: str) -> list[str]:
    """The host of each listener. It is empty for a listener without a particular, valid host."""
    return [_host(_ADDRESS.search(listener)) for listener in listeners.split(",") if listener.strip()]


def with_hosts(listeners: str, new_host: Callable[[str], str]) -> str:
    """A list of listeners in which each host, as `hosts_in` gives it, is replaced."""

    def replace(address: re.Match[str]) -> str:
        old = _host(address)
        new = new_host(old)
        return address[0] if new == old else str(Address(new, int(address["port"])))

    return ",".join(_ADDRESS.sub(replace, listener.strip()) for listener in listeners.split(","))


def _host(address: re.Match[str] | None) -> str:
    if address is not None:
        with suppress(ValueError):
            parsed = Address.parse(f"{address['host']}:1")
            return "" if parsed.is_wildcard else parsed.host.lower().removesuffix(".")
    return ""
