"""Who can log in to a cluster from `yakt init`, and their certificates.

All brokers share one principal, so that a later broker needs no change of any running server. That principal is a super
user. CLUSTER_ACTION alone would be no safer, because it lets a broker forward requests in the name of any user.
Every other certificate keeps its subject as its principal. `yakt certs` gives no user a name like that of a broker, and
only a node's certificate has the URI that the peer port asks for.

The administrator's directory keeps all certificates in the layout of `yakt certs`, which can therefore renew them.
"""

import re
import tempfile
from collections.abc import Sequence
from pathlib import Path

from yakt.errors import ConfigError
from yakt.ops.setup import certs
from yakt.ops.setup.init.layout import ADMIN_DIRECTORY, Layout, Server, refusal

ADMIN = "admin"
PROMETHEUS = "prometheus"
PRINCIPAL_RULES = "RULE:^CN=broker[0-9]+$/all-brokers/,DEFAULT"
SUPER_USERS = (f"User:CN={ADMIN}", "User:all-brokers")
CA_FILE = f"{certs.AUTHORITY}.pem"
CA_KEY_FILE = f"{certs.AUTHORITY}.key"
_BROKER_FILE = re.compile(r"broker([0-9]+)\.pem")


def first_certificates(layout: Layout) -> dict[str, str]:
    """The files of a new CA and of all first logins, by name. Raises ConfigError."""
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        certs.make_authority(scratch)
        certs.make_certificates(scratch, _hosts_by_id(layout.nodes), [PROMETHEUS], cluster_id=layout.cluster_id)
        return _add_key_stores(scratch, layout.brokers, [ADMIN])


def further_certificates(layout: Layout, brokers: Sequence[Server], clients: Sequence[str]) -> dict[str, str]:
    """The files of later logins, and the CA's certificate, by name. Raises ConfigError."""
    for client in clients:
        if client in (ADMIN, PROMETHEUS):
            raise refusal(f'an application called "{client}" would get the permissions of that login: choose another')

    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        for file in (CA_FILE, CA_KEY_FILE):
            original = layout.directory / ADMIN_DIRECTORY / file
            if not original.is_file():
                raise refusal(f"{original} is missing, but is needed to sign the certificates: put it back")
            (scratch / file).symlink_to(original)
        try:
            files = _add_key_stores(scratch, brokers, clients)
        except ConfigError as exc:
            # The user knows neither the scratch directory, nor that `yakt certs` does this work.
            problem = exc.problems[0].removeprefix("yakt certs: ")
            raise refusal(problem.replace(name, str(layout.directory / ADMIN_DIRECTORY))) from None
    del files[CA_KEY_FILE]
    return files


def next_broker_id(layout: Layout) -> int:
    """An id above that of every broker that has a certificate, also from `yakt certs add`."""
    names = (path.name for path in (layout.directory / ADMIN_DIRECTORY).iterdir())
    certified = [int(found[1]) for name in names if (found := _BROKER_FILE.fullmatch(name))]
    return max([layout.brokers[-1].id, *certified]) + 1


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
