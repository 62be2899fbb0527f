"""Decides which addresses a new node takes from the other nodes' files, and which settings the user must decide. Pure.

A new node's file is a copy of one other node's, with its own id, data directory, keys and addresses. If the user has
confined a listener or changed its port in all other files, the default would open that port, or be unreachable. So a
listener is inherited if all files suggest the same `listen` and `advertised`:

- An unedited value suggests the new node's unedited value.
- A node's own host suggests the new node's host, with the same port.
- A wildcard or loopback address suggests itself, unless all nodes share one machine.
- Any other address belongs to one machine, and suggests nothing.

The port that peers connect to is never inherited, because `voters` has the default for the new node in all files.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import tomli

from yakt.net.address import Address
from yakt.net.listening import is_loopback
from yakt.ops.directory import merging
from yakt.ops.directory.layout import NODE_PORTS, Server

_DERIVED = (merging.VOTERS, "cluster.release_version")
_NO_SUGGESTION = object()


class OtherNode(NamedTuple):
    """An existing node, with its settings before and after the user's edits."""

    server: Server
    unedited: Mapping[str, Any]
    settings: Mapping[str, Any]


def settings_in(text: str) -> dict[str, Any]:
    """The values of a valid node's file, by `TABLE.KEY`."""
    tables = tomli.loads(text)
    return {f"{name}.{key}": value for name, table in tables.items() for key, value in table.items()}


def inherit_addresses(node: Server, unedited: str, others: Sequence[OtherNode]) -> dict[str, str]:
    """The values of `listen` and `advertised` for each listener on which the others agree, by `TABLE.KEY`."""
    defaults = settings_in(unedited)
    addresses: dict[str, str] = {}
    for listener in NODE_PORTS:
        keys = (f"{listener}.listen", f"{listener}.advertised")
        pairs = {tuple(_suggestion(node, defaults, other, key) for key in keys) for other in others}
        if len(pairs) != 1:
            continue
        [pair] = pairs
        if _NO_SUGGESTION in pair:
            continue

        listen, advertised = pair
        reached_at = advertised or listen
        if listener == "peer" and reached_at and Address.parse(reached_at).port != NODE_PORTS["peer"]:
            continue
        addresses |= {key: value for key, value in zip(keys, pair, strict=True) if value is not None}
    return addresses


def unsettled_keys(node: Server, unedited: str, text: str, others: Sequence[OtherNode]) -> Iterator[str]:
    """The settings in which the new node's `text` may not be what the user wants, in alphabetical order."""
    defaults = settings_in(unedited)
    settings = settings_in(text)
    keys = {key for other in others for key in other.settings}
    for key in sorted(keys.difference(_DERIVED)):
        if merging.is_of_one_node(key):
            is_settled = all(_suggestion(node, defaults, other, key) == settings.get(key) for other in others)
        else:
            is_settled = all(other.settings.get(key) == others[0].settings.get(key) for other in others)
        if not is_settled:
            yield key


def _suggestion(node: Server, defaults: Mapping[str, Any], other: OtherNode, key: str) -> Any:
    """What another node's file suggests for a setting that each node has for itself. None means that it is not set."""
    value = other.settings.get(key)
    if value == other.unedited.get(key):
        return defaults.get(key)
    if value is None:
        return None

    # A data directory needs a disk and a line in the unit, and another key file needs that file.
    if not key.endswith((".listen", ".advertised")):
        return _NO_SUGGESTION
    try:
        address = Address.parse(value)
    except ValueError:  # The address has a variable.
        return _NO_SUGGESTION

    if address.host.lower().removesuffix(".") == other.server.host:
        return str(address._replace(host=node.host))
    fits_any_machine = address.is_wildcard or is_loopback(address.host)
    shares_machine = is_loopback(node.host)
    return value if fits_any_machine and not shares_machine else _NO_SUGGESTION
