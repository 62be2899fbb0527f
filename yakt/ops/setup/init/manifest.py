"""The file in which `yakt init` keeps its first arguments, so that it can add brokers and applications later."""

from pathlib import Path
from typing import Annotated

import msgspec

from yakt.config.file import read_text
from yakt.errors import ConfigError
from yakt.metadata.recommended import Setting
from yakt.ops.setup.init.formats import toml_table
from yakt.ops.setup.init.layout import ADMIN_DIRECTORY, Layout, plan_cluster, refusal

MANIFEST_FILE = "init.toml"


class _Cluster(msgspec.Struct):
    id: Annotated[str, msgspec.Meta(pattern=r"\A[A-Za-z0-9_-]{22}\Z")]
    release_version: str
    hosts: str
    brokers: str


class _Manifest(msgspec.Struct):
    cluster: _Cluster


def format_manifest(layout: Layout) -> str:
    """The text of the file."""
    settings = [
        Setting("id", layout.cluster_id),
        Setting("release_version", layout.release_version),
        Setting("hosts", ",".join(map(str, layout.nodes)), "New brokers look for the quorum at these hosts."),
        Setting("brokers", ",".join(map(str, layout.brokers)), "New applications first connect to these brokers."),
    ]
    return "# Only `yakt init --add-brokers` and `--add-clients` read this file.\n" + toml_table("[cluster]", settings)


def read_manifest(directory: Path) -> Layout:
    """The cluster whose files were written to this directory. Raises ConfigError."""
    path = directory / ADMIN_DIRECTORY / MANIFEST_FILE
    if not path.exists():
        raise refusal(f"{path} does not exist: name the directory that `yakt init` wrote for the cluster")
    try:
        cluster = msgspec.toml.decode(read_text(path), type=_Manifest).cluster
        return plan_cluster(directory, cluster.id, cluster.release_version, cluster.hosts, cluster.brokers)
    except (msgspec.DecodeError, RecursionError) as exc:
        raise refusal(f"{path} is damaged: {exc}; correct it") from None
    except ConfigError as exc:
        raise ConfigError([*exc.problems, *refusal(f"that problem was found in {path}").problems]) from None
