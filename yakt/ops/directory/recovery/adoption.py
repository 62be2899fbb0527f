"""Finds the servers and applications that have files in the directory, but that `init.toml` does not list. Pure.

YAKt 0.8.0 recorded no addition, and its users moved and removed nodes by hand. It may also run again after a rollback.
"""

from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

import attrs

from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.ops.directory.broker_moves import hosts_by_id
from yakt.ops.directory.layout import NODE_PORTS, Layout, Server, checked, parse_servers, refusal
from yakt.ops.directory.manifest import IF_LOST, format_manifest, parse_manifest
from yakt.ops.directory.paths import ADMIN_DIRECTORY, CLIENTS_DIRECTORY, MANIFEST, Files
from yakt.ops.directory.server_files import brokers_with_files, node_configs, removed_node_ids


def adopt(
    layout: Layout, disk: Files, recorded: Files, *, is_current: bool, moving_ids: Collection[int] = ()
) -> Layout:
    """The layout with all that the files show. `is_current`: the layout has recorded every move and removal."""
    removed_ids = layout.removed_ids | removed_node_ids(disk)
    # An `init.toml` from a backup lists the nodes that have been removed since.
    nodes = tuple(node for node in layout.nodes if node.id not in removed_ids)
    layout = attrs.evolve(layout, nodes=nodes, removed_ids=removed_ids, clients=_clients(disk))
    configs = [config for config in node_configs(disk).values() if config.cluster.id == layout.cluster_id]
    if configs and not is_current:
        layout = _with_nodes_of_files(layout, configs)
    if not is_current:
        layout = _with_broker_ids_of_files(layout, disk)

    # A server that does not fit, such as a second node on one host, remains the user's to maintain.
    # A node that only its own file lists has left the quorum.
    for node in (node for config in configs for node in _voters(config) if node.id != config.node.id):
        with suppress(ConfigError):
            layout = checked(attrs.evolve(layout, nodes=(*layout.nodes, node)), "nodes")
    if not layout.nodes:
        raise refusal(f"{layout.directory / MANIFEST} lists only nodes that were removed: correct it")
    for broker in sorted(set(brokers_with_files(disk)) - set(layout.brokers)):
        with suppress(ConfigError):
            layout = checked(attrs.evolve(layout, brokers=(*layout.brokers, broker)), "brokers")
    return _without_deleted_brokers(layout, disk, recorded, moving_ids)


def settle_removed_brokers(listed: Layout, disk: Files) -> Layout:
    """A removed broker that is listed again returns if its settings are back. Otherwise its entry is dropped.

    Raises ConfigError if the entry would give the removed id to another broker.
    """
    relisted = [broker for broker in listed.brokers if broker.id in listed.removed_ids]
    if not relisted:
        return listed

    ids_with_files = {broker.id for broker in brokers_with_files(disk)} - removed_node_ids(disk)
    returned_ids = {broker.id for broker in relisted} & ids_with_files
    removed_ids = listed.removed_ids - returned_ids
    staying = tuple(
        broker
        for broker in listed.brokers
        if broker.id not in removed_ids or Path(broker.host, "server.properties") in disk
    )
    settled = attrs.evolve(listed, brokers=staying or listed.brokers, removed_ids=removed_ids)
    return checked(settled, str(listed.directory / MANIFEST))


def rebuild_manifest(directory: Path, disk: Files) -> str:
    """The text of a lost `init.toml`, from the hosts' files. Raises ConfigError."""
    configs = [config for path, config in node_configs(disk).items() if path.name == "node.toml"]
    brokers = tuple(sorted(brokers_with_files(disk)))
    nodes = tuple(sorted({node for config in configs for node in _voters(config)}))
    if not nodes or not brokers or len({config.cluster.id for config in configs}) > 1:
        raise refusal(f"{directory} has neither {MANIFEST} nor the nodes and brokers of one cluster: {IF_LOST}")
    cluster = configs[0].cluster
    first_brokers = brokers[: configs[0].controller.default_replication or 1]
    text = format_manifest(Layout(directory, cluster.id, cluster.release_version, nodes, brokers, first_brokers))
    parse_manifest(directory, text)
    return text


def _with_nodes_of_files(layout: Layout, configs: list[Config]) -> Layout:
    """Follow the moves and removals by hand on which most files agree."""
    mentions = Counter(node for config in configs for node in _voters(config))
    id_mentions: Counter[int] = Counter(voter.id for config in configs for voter in config.cluster.voters)
    hosts = {node.id: node.host for node, count in mentions.items() if 2 * count > len(configs)}
    removed = {node.id for node in layout.nodes if 2 * id_mentions[node.id] < len(configs)}
    racks = {node.host: node.rack for node in layout.nodes}
    hosts = {
        node.id: node.host for node in layout.nodes if node.id not in removed and node.host not in hosts.values()
    } | hosts
    nodes = tuple(Server(node_id, host, racks.get(host, "")) for node_id, host in sorted(hosts.items()))
    try:
        return checked(attrs.evolve(layout, nodes=nodes, removed_ids=layout.removed_ids | removed), "nodes")
    except ConfigError:
        return layout


def _with_broker_ids_of_files(layout: Layout, disk: Files) -> Layout:
    """The list of 0.8.0 has no ids, and its user may have edited it. So a broker's own file decides."""
    ids = {broker.host: broker.id for broker in brokers_with_files(disk)}
    brokers = tuple(
        broker._replace(id=ids.get(broker.host, broker.id))
        for broker in layout.brokers
        if broker.host in ids or broker.id not in ids.values()
    )
    try:
        return checked(attrs.evolve(layout, brokers=brokers or tuple(brokers_with_files(disk))), "brokers")
    except ConfigError:
        return layout


def _without_deleted_brokers(layout: Layout, disk: Files, recorded: Files, moving_ids: Collection[int]) -> Layout:
    """A broker is gone when the user has deleted both its settings and the administrator's copy of its certificate."""
    deleted = {
        broker.id
        for broker in layout.brokers
        if Path(broker.host, "server.properties") not in disk
        and not _has_certificate(broker.id, disk)
        and broker.id not in moving_ids
    }
    staying = tuple(broker for broker in layout.brokers if broker.id not in deleted)

    # An id that was only typed into the list stays free. Without a record, nothing tells whether it has been used.
    used = deleted
    if recorded:
        with_files = {broker.id for broker in (*staying, *brokers_with_files(disk))}
        without_files = hosts_by_id(recorded).keys() - with_files
        used = {broker_id for broker_id in without_files if not _has_certificate(broker_id, disk)}
    return attrs.evolve(layout, brokers=staying, removed_ids=layout.removed_ids | used) if staying else layout


def _has_certificate(broker_id: int, disk: Files) -> bool:
    """While the administrator has it, the broker's other files may only have been moved aside."""
    return Path(ADMIN_DIRECTORY, f"broker{broker_id}.pem") in disk


def _voters(config: Config) -> Iterator[Server]:
    for voter in config.cluster.voters:
        if voter.address.port == NODE_PORTS["peer"]:
            with suppress(ConfigError):
                yield from parse_servers("voters", voter.address.host, voter.id)


def _clients(disk: Files) -> tuple[str, ...]:
    directories = {path.parent for path in disk if path.match(f"{CLIENTS_DIRECTORY}/*/*")}
    return tuple(
        directory.name
        for directory in sorted(directories)
        if any(Path(place, f"{directory.name}.pem") in disk for place in (directory, ADMIN_DIRECTORY))
    )
