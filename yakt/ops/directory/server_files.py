"""Which nodes and brokers have files in a directory, whatever `init.toml` lists. Pure."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from yakt.config.file import parse_config
from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.ops.directory import merging
from yakt.ops.directory.formats import decoded
from yakt.ops.directory.layout import Layout, Server, parse_servers
from yakt.ops.directory.paths import Files


def node_configs(disk: Files) -> dict[Path, Config]:
    """The valid files of nodes that have not been removed."""
    removed = removed_node_ids(disk)
    configs = {}
    for path, text in disk.items():
        if path.match("node*.toml"):
            with suppress(ConfigError, ValueError):
                configs[path] = parse_config(decoded(text), str(path))
    return {path: config for path, config in configs.items() if config.node.id not in removed}


def brokers_with_files(disk: Files) -> Iterator[Server]:
    """Each broker with the id and the rack of its own file."""
    for path, text in disk.items():
        if path.match("*/server.properties"):
            settings = merging.values(path, text)
            rack = settings.get("broker.rack")
            place = f"{path.parent}={rack}" if rack else str(path.parent)
            with suppress(ConfigError, ValueError):
                yield parse_servers("brokers", place, int(settings.get("node.id") or ""))[0]


def used_ids(layout: Layout, disk: Files) -> tuple[set[int], set[int]]:
    """The ids that nodes have or had, and those of brokers. A certificate or a file is enough to reserve an id."""
    nodes = {node.id for node in layout.nodes} | layout.removed_ids | _ids_in_names(disk, r"node([0-9]+)\.\w+")
    for config in node_configs(disk).values():
        nodes |= {config.node.id, *(voter.id for voter in config.cluster.voters)}
    brokers = {broker.id for broker in (*layout.brokers, *brokers_with_files(disk))} | _ids_in_names(
        disk, r"broker([0-9]+)\.\w+"
    )
    return nodes, brokers


def removal_marker(node: Server) -> Path:
    """A removed node keeps its files, since it may still run from them. This file tells that they no longer count."""
    return Path(node.host, f"removed-node{node.id}")


def removed_node_ids(disk: Files) -> set[int]:
    """The nodes that have a `removal_marker`."""
    return _ids_in_names(disk, r"removed-node([0-9]+)")


def _ids_in_names(disk: Files, pattern: str) -> set[int]:
    return {int(found[1]) for path in disk if (found := re.fullmatch(pattern, path.name))}
