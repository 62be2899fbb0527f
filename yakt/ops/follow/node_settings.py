"""Reads the file of `yakt follow --config`, which has some of the tables of a node's configuration."""

from pathlib import Path

import attrs
from msgspec.structs import replace

from yakt.config.file import parse_tables, read_text
from yakt.config.settings import AccessConfig, Config, LogConfig, TlsConfig
from yakt.errors import ConfigError
from yakt.server.settings import log_limits
from yakt.storage.store import LogLimits

TABLES = ("log", "tls", "access")
KEPT = {"retention_bytes": 2 << 30, "retention_ms": 90 * 24 * 3600 * 1000}
"""The defaults of the table `[log]` that differ from a voter's."""


def load_node_settings(path: Path | None) -> tuple[LogConfig, AccessConfig, TlsConfig | None]:
    """The three tables, with a follower's defaults. Raises ConfigError.

    If only a longer `retention_ms` is given, `retention_bytes` stays None, and the limit grows as a voter's does.
    """
    tables, written = ({}, {}) if path is None else parse_tables(read_text(path), str(path), TABLES)
    access = tables.get("access", AccessConfig())
    for key in ("first_user", "first_password_file", "first_monitoring_user"):
        if getattr(access, key):
            raise ConfigError([f"{path}: remove {key}: a follower has the users of Kafka's log, and adds none"])
    unset = {key: value for key, value in KEPT.items() if key not in written.get("log", {})}
    log = tables.get("log", LogConfig())
    if log.retention_ms > KEPT["retention_ms"]:
        unset.pop("retention_bytes", None)
    return attrs.evolve(log, **unset), access, tables.get("tls")


def follower_limits(config: Config) -> LogLimits:
    """How much a follower's store keeps. It keeps no replaced files, because `directory.keep_history` keeps more."""
    retention_bytes = config.log.retention_bytes or KEPT["retention_bytes"]
    return replace(log_limits(config), retention_bytes=retention_bytes, keeps_replaced=False)
