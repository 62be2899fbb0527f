"""Gives a new broker the edits that the user has made in the files of the other brokers. Pure.

A broker with Kafka's defaults would delete the records that the others are set to keep. So each property that is edited
in any other file is decided by the first rule that fits:

1. A property that identifies one broker, such as its rack or its default key store, is never copied.
2. If all files agree, the new one agrees too. That includes a property that all have deleted. Listeners, directories
   and the stores behind a prefix may differ in each broker's own host and id. A key store's type and passwords are
   copied only together with its location.
3. If the files differ in how many records they keep, the new broker keeps the most.
4. Otherwise, the new broker has the unedited value.

The user is told of every property that rule 2 has not settled.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from yakt.metadata import retention
from yakt.net.listening import is_loopback
from yakt.ops.directory import broker_files, merging
from yakt.ops.directory.installation import BROKER
from yakt.ops.directory.layout import Server

_OF_ONE_BROKER = re.compile(
    r"node\.id|broker\.(id|rack)|advertised\.listeners|cordoned\.log\.dirs"
    r"|ssl\.(keystore\..+|key\.password)|.+\.ssl\.keystore\.(key|certificate\.chain)"
)
_KEY_STORE = "ssl.keystore.location"
_OF_PREFIXED_KEY_STORE = re.compile(r"(?P<prefix>.+\.)ssl\.(keystore\..+|key\.password)")
PREFIXED_STORE = re.compile(r".+\.(?P<default>ssl\.(key|trust)store\.location)")
"""The location of a store for one listener, or for a plugin's clients. `default` is the property without the prefix."""


class OtherBroker(NamedTuple):
    """An existing broker, with its properties before and after the user's edits."""

    server: Server
    unedited: Mapping[str, str]
    properties: Mapping[str, str]

    @property
    def edited_keys(self) -> set[str]:
        """The properties that the user has added, changed or deleted."""
        keys = self.unedited.keys() | self.properties.keys()
        return {key for key in keys if self.unedited.get(key) != self.properties.get(key)}


class Inheritance(NamedTuple):
    """The new broker's file, and how the edited properties were decided."""

    text: str
    shared: list[str]
    differing_retention: list[str]
    keeping_most: list[str]
    """The properties that the new file has instead of `differing_retention`."""
    unsettled: list[str]


def inherit(broker: Server, unedited: str, others: Sequence[OtherBroker]) -> Inheritance:
    """Apply the edits of the other brokers to the new broker's unedited file."""
    edited_keys = {key for other in others for key in other.edited_keys}
    defaults = broker_files.properties_in(unedited)
    shared: dict[str, str | None] = {}
    for key in sorted(edited_keys):
        values = _values_for(broker, defaults, key, others)
        if len(values) == 1:
            shared[key] = values.pop()
    unsettled = edited_keys - shared.keys()

    keeping_most = {}
    differing_retention = []
    for keys, value in _values_that_keep_most(others):
        if differing := unsettled.intersection(keys):
            keeping_most[keys[0]] = value
            differing_retention += sorted(differing)
            unsettled -= differing

    text = unedited
    for key, inherited in (shared | keeping_most).items():
        text = merging.with_property(text, key, inherited)

    # A broker without an advertised address for a listener is invisible to that listener's clients.
    if listeners := shared.get("listeners"):
        text = merging.with_property(text, "advertised.listeners", _advertised_as(broker, listeners))
        if all(map(_advertises_only_its_host, others)):
            unsettled.discard("advertised.listeners")
    return Inheritance(text, list(shared), differing_retention, list(keeping_most), sorted(unsettled))


def _values_for(
    broker: Server, defaults: Mapping[str, str], key: str, others: Sequence[OtherBroker]
) -> set[str | None]:
    """The values that the others suggest for the new broker, whose unedited properties are `defaults`.

    None stands for a property that is not set.
    """
    if _OF_ONE_BROKER.fullmatch(key):
        return set()
    values = {other.properties.get(key) for other in others}
    if None in values:
        return values
    if key == "listeners":
        return {_listeners_for(broker, other) for other in others}
    if key in broker_files.DIRECTORY_KEYS:
        return _directories_for(broker, key, others)
    if store := PREFIXED_STORE.fullmatch(key):
        return _stores_for(broker, defaults, store, others)
    if setting := _OF_PREFIXED_KEY_STORE.fullmatch(key):
        locations = _values_for(broker, defaults, setting["prefix"] + _KEY_STORE, others)
        has_location = len(locations) == 1 and None not in locations
        # The key that `yakt init` creates has no passphrase, even if the user has given the others one.
        is_needless_password = key.endswith("password") and locations == {defaults[_KEY_STORE]}
        return values if has_location and not is_needless_password else set()

    # A single broker agrees with itself, even on the Kerberos principal of its host.
    only = others[0]
    if len(others) == 1 and key.endswith("sasl.jaas.config") and f"/{only.server.host}" in only.properties[key]:
        return set()
    return values


def _stores_for(
    broker: Server, defaults: Mapping[str, str], store: re.Match[str], others: Sequence[OtherBroker]
) -> set[str | None]:
    """A store that is each broker's own becomes the new broker's own, and a path that all share stays as it is."""
    key = store[0]
    default = store["default"]
    if all(other.properties[key] == other.unedited[default] for other in others):
        return {defaults[default]}

    as_written = {other.properties[key] for other in others}
    if not as_written.isdisjoint(other.unedited[_KEY_STORE] for other in others):
        return set()
    renamed = {_renamed_file(other.properties[key], other.server, broker) for other in others}
    return set(renamed if len(renamed) == 1 else as_written)


def _renamed_file(path: str, old: Server, new: Server) -> str:
    """The ending is left alone, because the 12 in `.p12` is no broker's id. So is /etc/kafka, for a host `kafka`."""
    start = f"{BROKER.config}/" if path.startswith(f"{BROKER.config}/") else ""
    ending = ".p12" if path.endswith(".p12") else ""
    return start + _renamed(path.removeprefix(start).removesuffix(ending), old, new) + ending


def _listeners_for(broker: Server, other: OtherBroker) -> str:
    def own_host(host: str) -> str:
        return broker.host if host and not _is_private_to_machine(host, broker) else host

    return broker_files.with_hosts(other.properties["listeners"], own_host)


def _advertised_as(broker: Server, listeners: str) -> str:
    return broker_files.with_hosts(
        listeners, lambda host: host if _is_private_to_machine(host, broker) else broker.host
    )


def _is_private_to_machine(host: str, broker: Server) -> bool:
    return bool(host) and is_loopback(host) and not is_loopback(broker.host)


def _advertises_only_its_host(other: OtherBroker) -> bool:
    expected = _advertised_as(other.server, other.properties["listeners"])
    return broker_files.advertised_listeners(other.properties).replace(" ", "") == expected


def _directories_for(broker: Server, key: str, others: Sequence[OtherBroker]) -> set[str | None]:
    as_written = {other.properties[key] for other in others}
    renamed = {_renamed(other.properties[key], other.server, broker) for other in others}
    if not is_loopback(broker.host):
        return set(as_written if len(as_written) == 1 else renamed)

    # On one machine, two brokers must not get the same directory.
    taken = {directory for other in others for directory in broker_files.directories(other.properties)}
    wanted = {directory.strip() for value in renamed for directory in value.split(",")}
    return set(renamed) if taken.isdisjoint(wanted) else set()


def _renamed(directories: str, old: Server, new: Server) -> str:
    """The directories with the new broker's host and id in the place of the old one's."""
    names = {old.host: new.host, str(old.id): str(new.id)}
    host = rf"(?<![A-Za-z0-9]){re.escape(old.host)}(?![A-Za-z0-9])"
    id_in_last_part = rf"(?<![0-9]){old.id}(?![0-9])(?=[^/,]*/?(?:,|$))"
    return re.sub(f"{host}|{id_in_last_part}", lambda found: names[found[0]], directories)


def _values_that_keep_most(others: Sequence[OtherBroker]) -> Iterator[tuple[Sequence[str], str]]:
    """The properties of each setting that removes records, with the value for the first, which overrides the rest."""
    if not others:
        return
    files = [retention.values_in_file(other.properties) for other in others]
    for key in retention.RULES:
        numbers = [number for values in files if (number := retention.parse_limit(values[key])) is not None]
        if len(numbers) == len(files):
            yield retention.PROPERTIES_OF[key], str(retention.highest(numbers))

    policies = (retention.parse_policy(values[retention.TOPIC_POLICY]) for values in files)
    if (policy := retention.mildest_policy(policies)) is not None:
        yield [retention.CLEANUP_POLICY], ",".join(sorted(policy))
