"""Reads the file of `yakt follow --config`, which has some of the tables of a node's configuration."""

from contextlib import suppress
from pathlib import Path

import attrs
import tomli

from yakt.config.file import parse_config, read_text
from yakt.config.settings import AccessConfig, LogConfig, TlsConfig
from yakt.errors import ConfigError

TABLES = ("log", "tls", "access")
KEPT = {"retention_bytes": 2 << 30, "retention_ms": 90 * 24 * 3600 * 1000}
"""The defaults of the table `[log]` that differ from a voter's."""
_REST_OF_A_NODE = """
[cluster]
id = "follow"
voters = [{ id = 1, address = "127.0.0.1:1" }]
[node]
data = "unused"
"""
"""It comes after the file, so that faults keep their line numbers."""


def load_node_settings(path: Path | None) -> tuple[LogConfig, AccessConfig, TlsConfig | None]:
    """The three tables, with a follower's defaults. Raises ConfigError."""
    text = "" if path is None else read_text(path)
    document = {}
    with suppress(ValueError, RecursionError):  # `parse_config` explains these
        document = tomli.loads(text)
    if others := [name for name in document if name not in TABLES]:
        raise ConfigError([f"{path}: remove {', '.join(others)}: yakt follow takes only [log], [tls] and [access]"])
    config = parse_config(text + _REST_OF_A_NODE, str(path), node_id=1)
    if config.access.first_user:
        raise ConfigError([f"{path}: remove first_user: a follower has the users of Kafka's log, and adds none"])
    unset = {key: value for key, value in KEPT.items() if key not in document.get("log", {})}
    return attrs.evolve(config.log, **unset), config.access, config.tls
