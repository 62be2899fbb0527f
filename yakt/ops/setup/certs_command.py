"""`yakt certs`. In the administrator's directory from `yakt init`, it keeps the hosts' directories up to date too."""

import argparse
import os
import time
from contextlib import suppress
from pathlib import Path

from yakt.config.file import read_text
from yakt.console.exit_status import DONE
from yakt.console.output import advise
from yakt.errors import ConfigError
from yakt.net.pem_files import certificates_in
from yakt.ops import certs
from yakt.ops.directory import disk
from yakt.ops.directory.layout import Layout, Rotation
from yakt.ops.directory.logins import CA_FILE, NEW_CA, OLD_CA
from yakt.ops.directory.manifest import parse_manifest
from yakt.ops.directory.paths import (
    ADMIN_DIRECTORY,
    AUTHORITIES,
    CLIENTS_DIRECTORY,
    JOURNAL,
    MANIFEST,
)
from yakt.ops.directory.recovery import old_backups
from yakt.ops.init.running import run_task, warn
from yakt.ops.init.tasks import Task
from yakt.quoting import shell_word

add_arguments = certs.add_arguments

_SETTINGS_OF_COPIES = ("*/node*.toml", "*/server.properties", f"{CLIENTS_DIRECTORY}/*/client.properties")
"""A ca.pem beside one of these files is a copy of the cluster's. Any other may be of another CA."""


def run(arguments: argparse.Namespace) -> int:
    """Create or renew the certificates. Raises ConfigError."""
    directory: Path = arguments.directory
    certs.check_days(arguments.days)
    admin = directory if directory.name == ADMIN_DIRECTORY else Path(os.path.realpath(directory))
    is_from_init = admin.name == ADMIN_DIRECTORY and os.path.exists(admin / MANIFEST.name)
    if is_from_init and arguments.action == "renew":
        return _renew(admin.parent, arguments)
    if _has_expired(directory):
        warn([f"The CA in {directory / CA_FILE} has expired, so nobody accepts its certificates. Rotate the CA."])
    if is_from_init and arguments.action == "add":
        return _add(admin.parent, arguments)
    return certs.run(arguments)


def _renew(cluster: Path, arguments: argparse.Namespace) -> int:
    was_interrupted = (cluster / JOURNAL).exists()
    try:
        done = run_task(cluster, Task("--renew", days=arguments.days), is_lenient=True)
    except ConfigError as exc:
        if was_interrupted or (cluster / JOURNAL).exists() or _has_expired(arguments.directory):
            raise
        # This command needs no more than the CA, so it works without a usable init.toml.
        with disk.locked(cluster):
            _check_keys_are_current(cluster)
            certs.run(arguments)
        warn([f"The hosts' directories still have the old certificates. {' '.join(exc.problems)}. Then use --update."])
        return DONE

    print()
    written = [Path(name) for name, (_, text) in done.writes.items() if text is not None]
    renewed = [path.stem for path in written if path.match(f"{ADMIN_DIRECTORY}/*.pem")]
    certs.report_renewal(arguments.directory, renewed, arguments.days)
    return DONE


def _add(cluster: Path, arguments: argparse.Namespace) -> int:
    _check_keys_are_current(cluster)
    try:
        layout, _ = parse_manifest(cluster.absolute(), read_text(cluster / MANIFEST))
    except ConfigError as exc:
        warn(exc.problems)
        return certs.run(arguments)
    arguments.cluster = arguments.cluster or layout.cluster_id

    if aliases := _take_listed_nodes(layout, arguments):
        run_task(cluster, Task("--update", days=arguments.days, aliases=aliases), is_lenient=True)
        if not (arguments.nodes or arguments.broker or arguments.user):
            return DONE
    with disk.locked(cluster):
        certs.run(arguments)
    advise(
        "`yakt init` renews and rotates these certificates too. Its options --add-nodes, --add-brokers and "
        "--add-clients write a certificate together with all other files."
    )
    return DONE


def _check_keys_are_current(cluster: Path) -> None:
    """Refuse a CA that a rotation has replaced, as `yakt init` does. Raises ConfigError.

    The user would install its ca.pem together with the certificates, and the old keys would work again.
    """
    places = [path.parent for pattern in _SETTINGS_OF_COPIES for path in cluster.glob(pattern)]
    copies = sorted({place.relative_to(cluster) / CA_FILE for place in places})
    own = [Path(ADMIN_DIRECTORY, name) for name in (CA_FILE, NEW_CA, OLD_CA)]

    # Another user may own a host's directory. The others, and the digests, still tell of a rotation.
    files = {}
    for path in (*own, *copies, AUTHORITIES, MANIFEST):
        with suppress(OSError):
            if (text := disk.read(cluster / path)) is not None:
                files[path] = text

    rotation: Rotation = "none"
    with suppress(ConfigError):
        rotation = parse_manifest(cluster.absolute(), files.get(MANIFEST))[0].rotation
    old_backups.check_age(cluster.absolute(), files, copies, rotation)
    old_backups.check_authorities(files)
    old_backups.check_unrecorded_rotation(rotation, files)


def _take_listed_nodes(layout: Layout, arguments: argparse.Namespace) -> dict[str, list[str]]:
    """Remove the nodes that have a certificate, as after `example-config --join`, and return their hosts by login."""
    given = certs.parse_servers("node", arguments.nodes)
    for node_id in given.keys() & {*layout.removed_ids, *(broker.id for broker in layout.brokers)}:
        warn([f"The id {node_id} is of a broker or a removed node. `yakt init DIR --add-nodes` picks a free one."])

    aliases = {}
    for node in layout.nodes:
        if node.id not in given or not (arguments.directory / f"node{node.id}.pem").exists():
            continue
        hosts = given.pop(node.id)
        if node.host not in (host.lower().removesuffix(".") for host in hosts):
            advice = f"to move it, run `yakt init DIR --move-node {node.host} {shell_word(hosts[0])}`"
            raise ConfigError([f"yakt certs: node {node.id} already exists, on {node.host}; {advice}"])
        aliases[f"node{node.id}"] = hosts
    arguments.nodes = [f"{node_id}={','.join(hosts)}" for node_id, hosts in given.items()]
    return aliases


def _has_expired(directory: Path) -> bool:
    authority = certs.describe("\n".join(certificates_in(directory / CA_FILE)))
    return authority is not None and authority.expires_at <= time.time()
