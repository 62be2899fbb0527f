"""What `tools/yakt.service` needs to run a node in the place of a Kafka controller."""

import pwd
from collections.abc import Iterator
from pathlib import Path

import attrs

from yakt.ops.migration.kafka_server import KafkaServer
from yakt.storage.format import LOG_DIRECTORY

OVERRIDE_FILE = Path("/etc/systemd/system/yakt.service.d/kafka.conf")
_HIDDEN_BY_UNIT = {
    "ProtectHome=read-only": ("/home", "/root", "/run/user"),
    "PrivateTmp=no": ("/tmp", "/var/tmp"),
}
"""The directories that the unit hides, each with the setting that shows them again."""


@attrs.frozen
class NodeService:
    """The node's user, its absolute data directory, and the lines of the unit's drop-in file."""

    user: str
    directory: Path
    override: tuple[str, ...]


def service_for(server: KafkaServer) -> NodeService:
    """The service that replaces this server's controller. Relative paths start at the working directory."""
    # A node's files are only for their owner. With Kafka's user, a rollback needs no chown.
    user = _owner(server.log_dirs[0] / LOG_DIRECTORY)
    directory = Path(str(server.translation.tables["node"]["data"])).resolve()
    service = ("[Service]", f"User={user}", f"ReadWritePaths={_quoted(directory)}", *_settings_to_find_files(server))
    unit = ("[Unit]", f"RequiresMountsFor={_quoted(directory)}")
    return NodeService(user, directory, (*service, *unit))


def _owner(log: Path) -> str:
    """The name of the owner, or a placeholder if the log is not on this machine."""
    try:
        user_id = log.stat().st_uid
    except OSError:
        return "KAFKA_USER"
    try:
        return pwd.getpwuid(user_id).pw_name
    except KeyError:
        return str(user_id)


def _settings_to_find_files(server: KafkaServer) -> Iterator[str]:
    tables = server.translation.tables
    tls = tables.get("tls", {})
    tls_files = [tls[key] for key in ("certificate", "key", "authorities") if key in tls]
    kerberos_files = [file for key, file in tables.get("kerberos", {}).items() if key in ("keytab", "krb5_conf")]
    configured = [Path(str(path)) for path in (tables["node"]["data"], *tls_files, *kerberos_files)]
    if not all(path.is_absolute() for path in configured):
        yield f"WorkingDirectory={_without_specifiers(Path.cwd())}"

    needed = [*map(Path.absolute, configured), *map(Path.resolve, configured)]
    for setting, hidden in _HIDDEN_BY_UNIT.items():
        if any(path.is_relative_to(directory) for path in needed for directory in hidden):
            yield setting


def _without_specifiers(path: Path) -> str:
    return str(path).replace("%", "%%")


def _quoted(path: Path) -> str:
    """A path as one word of a list; see systemd.syntax(7)."""
    escaped = _without_specifiers(path).replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'
