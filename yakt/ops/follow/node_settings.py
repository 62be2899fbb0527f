"""Reads the file of `yakt follow --config`, which has some of the tables of a node's configuration."""

from pathlib import Path

import attrs

from yakt.config.file import parse_tables, read_text
from yakt.config.settings import AccessConfig, LogConfig, TlsConfig
from yakt.errors import ConfigError

TABLES = ("log", "tls", "access")
KEPT = {"retention_bytes": 2 << 30, "retention_ms": 90 * 24 * 3600 * 1000}
"""The defaults of the table `[log]` that differ from a voter's."""


def load_node_settings(path: Path | None) -> tuple[LogConfig, AccessConfig, TlsConfig | None]:
    """The three tables, with a follower's defaults. Raises ConfigError."""
    tables, written = ({}, {}) if path is None else parse_tables(read_text(path), str(path), TABLES)
    access = tables.get("access", AccessConfig())
    for key in ("first_user", "first_password_file", "first_monitoring_user"):
        if getattr(access, key):
            raise ConfigError([f"{path}: remove {key}: a follower has the users of Kafka's log, and adds none"])
    unset = {key: value for key, value in KEPT.items() if key not in written.get("log", {})}
    return attrs.evolve(tables.get("log", LogConfig()), **unset), access, tables.get("tls")
