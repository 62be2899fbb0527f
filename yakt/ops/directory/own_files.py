"""The user's own files for a server, such as the key store of a listener for applications.

Such a file lies in the host's directory, and the server's settings name it below /etc/kafka or /etc/yakt:
`/etc/kafka/ssl/apps.p12` is `HOST/ssl/apps.p12`. A named file that the directory lacks is the operator's own business.
"""

import os
import re
from collections.abc import Collection, Iterator
from pathlib import Path

from yakt.ops.directory import broker_files, disk, merging
from yakt.ops.directory.installation import BROKER, NODE, Role
from yakt.ops.directory.layout import Layout, Server
from yakt.ops.directory.paths import ADMIN_DIRECTORY, CLIENTS_DIRECTORY, Files

BYTES_MAX = 4 << 20
"""A larger file is software, and not a key or a setting."""
_PART = r"[A-Za-z0-9_@+=-][A-Za-z0-9_@+=.-]*"
"""One part of a path. It cannot be `..`, and needs no quotes in a shell."""
_WRITTEN_BY_INIT = re.compile(
    r"node\.toml|server\.properties|yakt\.service|(ca|broker[0-9]+)\.pem|node[0-9]+\.(pem|key)"
)


def named_paths(role: Role, settings: str) -> list[Path]:
    """The files below the role's directory that a server's settings name, also within a JAAS entry or a placeholder."""
    values = _values(role, settings)
    pattern = rf"(?<![\w./-]){role.config}(?:/{_PART})+(?![^\s\"',;:}}])"
    return sorted({Path(path) for value in values for path in re.findall(pattern, str(value))})


def _values(role: Role, settings: str) -> Collection[object]:
    by_key = broker_files.as_kafka_reads(settings) if role == BROKER else merging.values(role.settings, settings)
    return by_key.values()


def source_of(role: Role, host: str, path: Path) -> Path:
    """Where the cluster's directory has a file that is installed at this path."""
    return Path(host, path.relative_to(role.config))


def own_files(role: Role, server_id: int, host: str, files: Files) -> dict[Path, Path]:
    """The server's own files: by its path on the host, the path of each in the cluster's directory."""
    named = named_paths(role, files.get(Path(host, role.settings.name), ""))
    sources = {path: source_of(role, host, path) for path in named if path not in role.files(server_id)}
    return {path: source for path, source in sources.items() if source in files and len(files[source]) <= BYTES_MAX}


def servers_with_roles(layout: Layout) -> list[tuple[Role, Server]]:
    """All nodes, and then all brokers."""
    return [*((NODE, node) for node in layout.nodes), *((BROKER, broker) for broker in layout.brokers)]


def read_own_files(directory: Path, files: Files) -> tuple[Files, dict[Path, OSError]]:
    """The own files of all settings among `files`, whatever their names end in, and why any are unreadable."""
    texts = {}
    errors = {}
    for source in sorted(set(_possible_sources(directory, files)) - files.keys()):
        file = directory / source
        try:
            if file.stat().st_size <= BYTES_MAX and (text := disk.read(file)) is not None:
                texts[source] = text
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError as exc:
            errors[source] = exc
    return texts, errors


def _possible_sources(directory: Path, files: Files) -> Iterator[Path]:
    """Where the directory would have the own files that its settings name."""
    # The user may have prepared such a file for a broker that is about to be added or moved.
    entered = [path.name for path in directory.glob("[!.]*") if os.access(path, os.X_OK)]
    hosts = [name for name in entered if name not in (ADMIN_DIRECTORY, CLIENTS_DIRECTORY)]
    without_broker = [host for host in hosts if Path(host, broker_files.FILE.name) not in files]

    for settings, text in files.items():
        role = {NODE.settings.name: NODE, broker_files.FILE.name: BROKER}.get(settings.name)
        if role is None or len(settings.parts) != 2:
            continue
        places = [settings.parts[0], *(without_broker if role == BROKER else ())]
        for path in named_paths(role, text):
            if not is_from_init(role, path):
                yield from (source_of(role, host, path) for host in places)


def is_from_init(role: Role, path: Path) -> bool:
    """Whether a path on a host has the name of a file that `yakt init` writes for some node or broker."""
    return path.parent == role.config and _WRITTEN_BY_INIT.fullmatch(path.name) is not None


def uninstallable(directory: Path, role: Role, host: str, files: Files, unreadable: Collection[Path]) -> Iterator[str]:
    """A warning for each file that the settings name, and that is in the host's directory, but is no own file.

    The unreadable files have a warning of their own.
    """
    settings = files.get(Path(host, role.settings.name), "")
    named = named_paths(role, settings)
    values = (Path(value) for value in _values(role, settings) if isinstance(value, str))
    below = (path for path in values if path.is_relative_to(role.config) and ".." not in path.parts)
    for path in sorted({*named, *below} - {role.config}):
        source = source_of(role, host, path)
        is_usable = source in files and len(files[source]) <= BYTES_MAX
        if (path not in named or not is_usable) and source not in unreadable and os.path.lexists(directory / source):
            yield (
                f"{source} is not installed as {path}, because it is no regular file of at most {BYTES_MAX >> 20} MiB, "
                "or its path has a space or an unusual character. Correct that, or renew it on the host yourself"
            )
