"""The hosts that the servers' files advertise. Clients verify them against the certificates. Pure."""

from collections.abc import Sequence
from pathlib import Path

import attrs

from yakt.ops.directory import broker_files
from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.layout import Layout
from yakt.ops.directory.logins import hosts_by_login
from yakt.ops.directory.paths import Files
from yakt.ops.directory.server_files import node_configs
from yakt.ops.init.outcome import Change


def advertised_hosts(layout: Layout, disk: Files, moves: Sequence[Move]) -> dict[str, list[str]]:
    """The hosts by login. An empty one stands for an address that is known only when the broker runs."""
    hosts = {}
    configs = node_configs(disk)
    for node in layout.nodes:
        config = configs.get(Path(node.host, "node.toml"))
        if config is not None and config.node.id == node.id:
            addresses = [listener.advertised for listener in config.listeners.values() if listener.tls]
            hosts[f"node{node.id}"] = [address.host for address in addresses if not address.is_wildcard]

    moved_files = {move.new: move.edited for move in moves}
    for broker in layout.brokers:
        text = moved_files.get(broker) or disk.get(broker_files.path_of(broker), "")
        listeners = broker_files.advertised_listeners(broker_files.properties_in(text))
        hosts[f"broker{broker.id}"] = broker_files.hosts_in(listeners)
    return hosts


def advertised_by_new_servers(change: Change) -> dict[str, list[str]]:
    """The hosts by login that the added nodes and brokers advertise, besides their own."""
    added = attrs.evolve(change.after, nodes=tuple(change.added_nodes), brokers=tuple(change.added_brokers))
    places = {server.host for server in (*added.nodes, *added.brokers)}
    files = {path: text for path, text in change.files.items() if path.parts[0] in places}
    own = hosts_by_login(added)
    return {
        login: [host for host in hosts if host and host not in own[login]]
        for login, hosts in advertised_hosts(added, files, ()).items()
    }
