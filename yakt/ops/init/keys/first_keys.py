"""The CA and the logins of a new cluster."""

import secrets
import tempfile
from collections.abc import Sequence
from pathlib import Path

from yakt.ops import certs
from yakt.ops.directory.layout import Layout, Server
from yakt.ops.directory.logins import ADMIN, PROMETHEUS


def first_certificates(layout: Layout) -> dict[str, str]:
    """The files of a new CA and of all first logins, by name. Raises ConfigError."""
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        certs.make_authority(scratch)
        certs.make_certificates(scratch, _hosts_by_id(layout.nodes), [PROMETHEUS], cluster_id=layout.cluster_id)
        return _add_key_stores(scratch, layout.brokers, [ADMIN])


def _add_key_stores(scratch: Path, brokers: Sequence[Server], users: Sequence[str]) -> dict[str, str]:
    """Create the certificates of Java programs, and return all files of the directory."""
    owners = certs.make_certificates(scratch, {}, users, brokers=_hosts_by_id(brokers))
    files = {path.name: path.read_text(encoding="utf-8") for path in sorted(scratch.iterdir())}
    # Kafka reads a certificate and its key from one file. A renewal leaves the key in it.
    for owner in owners:
        files[f"{owner}.pem"] += files[f"{owner}.key"]
    return files


def _hosts_by_id(servers: Sequence[Server]) -> dict[int, list[str]]:
    return {server.id: [server.host] for server in servers}


def new_password() -> str:
    """The text of a file with a random password."""
    return f"{secrets.token_hex(16)}\n"
