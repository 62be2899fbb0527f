"""Who can log in to a cluster from `yakt init`, and their certificates.

All brokers share one principal, so that a later broker needs no change of any running server. That principal is a super
user. CLUSTER_ACTION alone would be no safer, because it lets a broker forward requests in the name of any user.
Every other certificate keeps its subject as its principal. `yakt certs` gives no user a name like that of a broker, and
only a node's certificate has the URI that the peer port asks for.

The administrator's directory keeps all certificates in the layout of `yakt certs`, which can therefore renew them.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Literal, TypeAlias

from yakt.ops import certs
from yakt.ops.directory.layout import Layout
from yakt.ops.directory.paths import ADMIN_DIRECTORY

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
