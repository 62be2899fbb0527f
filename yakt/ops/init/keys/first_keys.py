"""The CA and the logins of a new cluster."""

import secrets
import tempfile
from pathlib import Path

from yakt.ops import certs
from yakt.ops.directory.layout import Layout
from yakt.ops.directory.logins import ADMIN, PROMETHEUS


def first_certificates(layout: Layout) -> dict[str, str]:
    """The files of a new CA and of all first logins, by name. Raises ConfigError."""
    nodes = {node.id: [node.host] for node in layout.nodes}
    brokers = {broker.id: [broker.host] for broker in layout.brokers}
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        certs.make_authority(scratch)
        certs.make_certificates(scratch, nodes, [PROMETHEUS], cluster_id=layout.cluster_id)
        of_java_programs = certs.make_certificates(scratch, {}, [ADMIN], brokers=brokers)
        files = {path.name: path.read_text(encoding="utf-8") for path in sorted(scratch.iterdir())}

    # Kafka reads a certificate and its key from one file. A renewal leaves the key in it.
    for owner in of_java_programs:
        files[f"{owner}.pem"] += files[f"{owner}.key"]
    return files


def new_password() -> str:
    """The text of a file with a random password."""
    return f"{secrets.token_hex(16)}\n"
