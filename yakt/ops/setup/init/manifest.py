"""`init.toml`, the file that lists the servers of a cluster. Pure. README.md describes the format."""

from pathlib import Path
from typing import Annotated

import attrs
import msgspec

from yakt.errors import ConfigError
from yakt.metadata.recommended import Setting
from yakt.ops.setup.init.formats import decoded, toml_table
from yakt.ops.setup.init.layout import (
    ADMIN_DIRECTORY,
    Layout,
    Rotation,
    Server,
    checked,
    parse_servers,
    plan_cluster,
    refusal,
)

MANIFEST_FILE = "init.toml"
MANIFEST = Path(ADMIN_DIRECTORY, MANIFEST_FILE)
IF_LOST = "copy the hosts' files into directories that are named after the hosts, and run --rotate-ca trust"

_Entries = Annotated[list[Annotated[str, msgspec.Meta(pattern=r"\A[0-9]{1,10}@[^,]+\Z")]], msgspec.Meta(min_length=1)]


class _Cluster(msgspec.Struct):
    id: Annotated[str, msgspec.Meta(pattern=r"\A[A-Za-z0-9_-]{22}\Z")]
    release_version: str
    hosts: str
    brokers: str


class _Current(msgspec.Struct):
    nodes: _Entries
    brokers: _Entries
    removed_ids: list[int]
    rotation: Rotation


class _Manifest(msgspec.Struct):
    cluster: _Cluster
    current: _Current | None = None


def format_manifest(layout: Layout) -> str:
    """The text of the file."""
    cluster = [
        Setting("id", layout.cluster_id),
        Setting("release_version", layout.release_version),
        Setting("hosts", ",".join(map(str, layout.first_nodes)), "Only YAKt 0.8.0 uses this list."),
        Setting("brokers", ",".join(map(str, layout.first_brokers)), "Their number decides the replication factors."),
    ]
    current = [
        Setting("nodes", tuple(f"{node.id}@{node}" for node in layout.nodes)),
        Setting("brokers", tuple(f"{broker.id}@{broker}" for broker in layout.brokers)),
        Setting("rotation", layout.rotation, "The last stage of --rotate-ca."),
    ]
    tables = toml_table("[cluster]", cluster) + toml_table("[current]", current)
    heading = "# `yakt init` derives the other files from this one, and keeps it up to date.\n"
    return f"{heading}{tables}removed_ids = {sorted(layout.removed_ids)}\n"


def parse_manifest(directory: Path, text: str | None) -> tuple[Layout, bool]:
    """The cluster, and whether the file has its current servers and not only the first. Raises ConfigError."""
    path = directory / MANIFEST
    if text is None:
        advice = f"name the directory that `yakt init` wrote for the cluster. If the file is lost, {IF_LOST}"
        raise refusal(f"{path} does not exist: {advice}")
    try:
        manifest = msgspec.toml.decode(decoded(text), type=_Manifest)
        cluster = manifest.cluster
        first = plan_cluster(directory, cluster.id, cluster.release_version, cluster.hosts, cluster.brokers)
        if (current := manifest.current) is None:
            return first, False
        layout = attrs.evolve(
            first,
            nodes=_servers("nodes", current.nodes),
            brokers=_servers("brokers", current.brokers),
            removed_ids=frozenset(current.removed_ids),
            rotation=current.rotation,
        )
        return checked(layout, "[current]"), True
    except (msgspec.DecodeError, RecursionError, ValueError) as exc:
        raise refusal(f"{path} is damaged: {exc}; correct it, or restore it from a backup") from None
    except ConfigError as exc:
        raise ConfigError([*exc.problems, *refusal(f"that problem was found in {path}").problems]) from None


def _servers(key: str, entries: list[str]) -> tuple[Server, ...]:
    pairs = (entry.split("@", 1) for entry in entries)
    return tuple(parse_servers(key, place, int(server_id))[0] for server_id, place in pairs)
