"""Who can log in to a cluster from `yakt init`, and their certificates.

All brokers share one principal, so that a later broker needs no change of any running server. That principal is a super
user. CLUSTER_ACTION alone would be no safer, because it lets a broker forward requests in the name of any user.
Every other certificate keeps its subject as its principal. `yakt certs` gives no user a name like that of a broker, and
only a node's certificate has the URI that the peer port asks for.

The administrator's directory keeps all certificates in the layout of `yakt certs`, which can therefore renew them.
"""

import re
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Literal, TypeAlias

from yakt.ops import certs
from yakt.ops.directory.layout import ADMIN_DIRECTORY, Layout, Server

ADMIN = "admin"
PROMETHEUS = "prometheus"
PRINCIPAL_RULES = "RULE:^CN=broker[0-9]+$/all-brokers/,DEFAULT"
SUPER_USERS = (f"User:CN={ADMIN}", "User:all-brokers")
CA_FILE = f"{certs.AUTHORITY}.pem"
CA_KEY_FILE = f"{certs.AUTHORITY}.key"
SERVER_LOGIN = re.compile(r"(node|broker)([0-9]+)")
PAGE_USER = "live-page"
PAGE_PASSWORD = f"{PAGE_USER}.password"

NEW_CA = "rotation/ca.pem"
NEW_CA_KEY = "rotation/ca.key"
NEW_ADMIN = "rotation/admin.pem"
OLD_CA = "rotation/old-ca.pem"
OLD_ADMIN = "rotation/old-admin.pem"

Access: TypeAlias = Literal["normal", "nodes only", "expired"]
"""Whether the administrator can reach the running brokers. With "nodes only", they do not trust the login's CA yet."""


def first_certificates(layout: Layout) -> dict[str, str]:
    """The files of a new CA and of all first logins, by name. Raises ConfigError."""
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        certs.make_authority(scratch)
        certs.make_certificates(scratch, _hosts_by_id(layout.nodes), [PROMETHEUS], cluster_id=layout.cluster_id)
        return _add_key_stores(scratch, layout.brokers, [ADMIN])


def hosts_by_login(layout: Layout) -> dict[str, list[str]]:
    """The logins that the cluster needs. Only servers have hosts."""
    hosts = {f"node{node.id}": [node.host] for node in layout.nodes}
    hosts |= {f"broker{broker.id}": [broker.host] for broker in layout.brokers}
    return hosts | {user: [] for user in (ADMIN, PROMETHEUS, *layout.clients)}


def keys_in(files: Mapping[Path, str]) -> dict[str, str]:
    """The administrator's certificates, keys and passwords, by their path in that directory."""
    return {
        str(path.relative_to(ADMIN_DIRECTORY)): text
        for path, text in files.items()
        if path.parts[0] == ADMIN_DIRECTORY and path.suffix in (".pem", ".key", ".password")
    }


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
