"""Where a host has a server's files, and the commands that set them up. Pure.

`yakt init` prints these commands, and the scripts of `yakt apply` run them. All of them need root.
"""

from pathlib import Path
from typing import NamedTuple

from yakt.ops.directory.logins import CA_FILE
from yakt.quoting import shell_word

CLIENT_CONFIG = Path("/etc/kafka-clients")
PROMETHEUS_CONFIG = Path("/etc/prometheus/yakt")
EXTRAS = "http,shell"
NEED_NO_RESTART = frozenset({"cluster.voters", "cluster.release_version"})
"""The settings that a node reads again by itself, or uses only for a new cluster."""
_MACHINE_DIRECTORY = Path("/var/lib/yakt-machine")


class Role(NamedTuple):
    """A kind of server. `unit` is the name of its service and of its user."""

    name: str
    unit: str
    settings: Path
    state: Path
    software: Path

    @property
    def config(self) -> Path:
        return self.settings.parent

    @property
    def unit_file(self) -> Path:
        return Path(f"/etc/systemd/system/{self.unit}.service")

    @property
    def retired_mark(self) -> Path:
        """The file that lets `yakt apply` enable a disabled service again."""
        return self.config / ".retired"

    @property
    def disable(self) -> str:
        """The command that stops the service for good."""
        return f"systemctl disable --now {self.unit}"

    def key(self, server_id: int) -> Path:
        """The file with the private key. Kafka reads it from the file of the certificate."""
        return self.config / f"{self.name}{server_id}.{'key' if self == NODE else 'pem'}"

    def delete_key(self, server_id: int) -> str:
        """The command that takes the key from a host which the server has left."""
        return f"rm -f {self.key(server_id)}"

    def files(self, server_id: int) -> list[Path]:
        """The files that come from the host's directory. A broker's unit is the user's own."""
        key = self.key(server_id)
        of_node = [key.with_suffix(".pem"), self.unit_file] if self == NODE else []
        return [self.settings, self.config / CA_FILE, key, *of_node]


# The packaged units have these paths too.
NODE = Role("node", "yakt", Path("/etc/yakt/node.toml"), Path("/var/lib/yakt"), Path("/opt/yakt"))
BROKER = Role("broker", "kafka", Path("/etc/kafka/server.properties"), Path("/var/lib/kafka"), Path("/opt/kafka"))

CREATE_NODE_USER = f"useradd --system --home-dir {NODE.state} {NODE.unit}"
LINK_PROGRAMS = f"ln -sf {NODE.software}/bin/yakt {NODE.software}/bin/yakt-shell /usr/local/bin/"


def machine_record(node_id: int) -> Path:
    """The file of `yakt.server.machine_record`, under the unit."""
    return _MACHINE_DIRECTORY / f"node-{node_id}.cluster-id"


def write_machine_record(cluster_id: str, node_id: int) -> str:
    """The command after which a node only joins this cluster, whatever its file lists, and never bootstraps it."""
    record = machine_record(node_id)
    steps = [
        f"install -d -m 700 -o {NODE.unit} {record.parent}",
        f"echo {cluster_id} >> {record}",
        f"chown {NODE.unit} {record}",
        f"sync {record} {record.parent}",
    ]
    return f"sh -c {shell_word(' && '.join(steps))}"


def format_storage(cluster_id: str, settings: str, *, only_new: bool = False) -> str:
    """Kafka's script that formats the log directories of a broker. `settings` is a word for the shell."""
    option = " --ignore-formatted" if only_new else ""
    return f"kafka-storage.sh format{option} --cluster-id {cluster_id} --config {settings}"
