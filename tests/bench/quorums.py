"""Three controllers for `tests.bench.brokers` to load: YAKt's, from any sources, or Kafka's."""

import json
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import attrs

from tests.bench.compare import running
from tests.bench.signs import ALL_SIGNS
from tests.kafka.lab.kafka_controller import AT_3_9, UntunedController
from tests.kafka.lab.tools import running_tools
from tests.support.releases import run_release
from tests.support.sockets import free_ports
from yakt.lab.dev.releases import find_release
from yakt.ops.certs import make_authority, make_certificates

CLUSTER_ID = "eWFrdC1kZW1vLWNsdXN0ZQ"
NODES = (1, 2, 3)
KAFKA = "4.3.1"
USER = "fleet"
LINGER_MS = 2
"""Kafka's default of 25 ms would limit a single writer to 33 writes a second."""


class LoadError(Exception):
    """The load could not do its work. `measured` is what it had reported until then."""

    def __init__(self, message: str, measured: dict[str, dict[str, float]]) -> None:
        super().__init__(message)
        self.measured = measured


@attrs.frozen
class Quorum:
    """Controllers that have been started. With `certificates`, a directory, they use TLS."""

    ports: Sequence[int]
    processes: Sequence["subprocess.Popen[bytes]"]
    certificates: Path | None
    directory: Path
    """The directory with the controllers' logs."""
    options: Mapping[str, object]
    """Further options that the load generator needs for these controllers."""

    def load(self, program: Path, **options: object) -> dict[str, dict[str, float]]:
        """Run the Go program; returns its figures by the name of each measurement. Raises LoadError."""
        options |= {
            "servers": ",".join(f"127.0.0.1:{port}" for port in self.ports),
            "pids": ",".join(str(process.pid) for process in self.processes),
            "cluster": CLUSTER_ID,
            "authority": "" if self.certificates is None else self.certificates / "ca.pem",
            **self.options,
        }
        command = [str(program), *(f"-{name}={value}" for name, value in options.items())]
        done = subprocess.run(command, check=False, stdout=subprocess.PIPE, text=True)
        self.signal(signal.SIGCONT)  # the load may have ended while it had stopped them
        lines = [json.loads(line) for line in done.stdout.splitlines()]
        measured = {line["name"]: line["figures"] for line in lines if "name" in line}
        if done.returncode:
            raise LoadError(next((line["failure"] for line in lines if "failure" in line), "it crashed"), measured)
        return measured

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to all controllers at once."""
        for process in self.processes:
            process.send_signal(number)


def new_certificates(directory: Path) -> Path:
    """Create a CA and the certificates of the nodes in a new directory."""
    make_authority(directory)
    make_certificates(directory, dict.fromkeys(NODES, ("127.0.0.1",)), (USER,), cluster_id=CLUSTER_ID)
    return directory


@contextmanager
def started(
    commands: list[list[str]], ports: Sequence[int], directory: Path, certificates: Path | None, **options: object
) -> Iterator[Quorum]:
    with running(commands, directory) as processes:
        quorum = Quorum(ports, processes, certificates, directory, options)
        try:
            yield quorum
        finally:
            quorum.signal(signal.SIGKILL)


@contextmanager
def yakt_quorum(
    sources: Path,
    directory: Path,
    certificates: Path | None,
    *,
    for_crowds: bool = False,
    detects_crashes: bool = False,
    demotes: bool = False,
    nodes: Sequence[int] = NODES,
    more: str = "",
    release: str = "3.9",
) -> Iterator[Quorum]:
    """Nodes with the default settings, at the levels of a release of Kafka.

    `for_crowds` adds HTTP and, with certificates, requires authentication.
    """
    ports = free_ports(12)
    kafka_ports, peer_ports, line_ports, http_ports = ports[:3], ports[3:6], ports[6:9], ports[9:]
    options = {
        name: ",".join(f"127.0.0.1:{port}" for port in some)
        for name, some in (("lines", line_ports), ("http", http_ports))
    }
    voters = ", ".join(f'{{ id = {node}, address = "127.0.0.1:{peer_ports[node - 1]}" }}' for node in nodes)
    commands = []
    for node in nodes:
        text = (
            f'cluster = {{ id = "{CLUSTER_ID}", voters = [{voters}], release_version = "{release}" }}\n'
            f'node = {{ id = {node}, data = "{directory}/node{node}" }}\n'
            f'peer.listen = "127.0.0.1:{peer_ports[node - 1]}"\n'
            f'line.listen = "127.0.0.1:{line_ports[node - 1]}"\n'
            f'kafka.listen = "127.0.0.1:{kafka_ports[node - 1]}"\n'
        )
        if certificates is not None:
            own = certificates / f"node{node}"
            text += f'tls = {{ certificate = "{own}.pem", key = "{own}.key", authorities = "{certificates}/ca.pem" }}\n'
        if demotes:
            text += f"controller.demote_brokers_on = {json.dumps(ALL_SIGNS)}\n"
        if detects_crashes or demotes:
            text += "controller.detect_broker_crashes = true\n"
        if for_crowds:
            text += f'http.listen = "127.0.0.1:{http_ports[node - 1]}"\n'
        if for_crowds and certificates is not None:
            text += f'access = {{ required = true, super_users = ["User:CN={USER}", "User:crowd"] }}\n'
            options["user"] = str(certificates / USER)
        elif "access" not in more:
            text += "access.ignore_acls = true\n"  # As on Kafka without an authorizer, users may delete their topics.
        path = directory / f"node{node}.toml"
        path.write_text(text + more, encoding="utf-8")
        commands.append(run_release(sources, "serve", str(path)))
    with started(commands, kafka_ports, directory, certificates, **options) as quorum:
        yield quorum


@contextmanager
def kafka_quorum(
    directory: Path,
    certificates: Path | None,
    heap: str,
    *,
    nodes: Sequence[int] = NODES,
    more: Mapping[str, str] | None = None,
    release_version: Sequence[str] = AT_3_9,
) -> Iterator[Quorum]:
    """Kafka's controllers, by default with the features of a new cluster of YAKt. Raises ConfigError without Java."""
    release, ports = find_release(KAFKA, print), free_ports(3)
    commands = []
    with running_tools(release) as tools:
        for node in nodes:
            properties = {"controller.quorum.append.linger.ms": str(LINGER_MS), "socket.listen.backlog.size": "4096"}
            if certificates is not None:
                own, keystore = certificates / f"node{node}", directory / f"keystore{node}.pem"
                keystore.write_bytes(own.with_suffix(".key").read_bytes() + own.with_suffix(".pem").read_bytes())
                properties |= {
                    "listener.security.protocol.map": "CONTROLLER:SSL",
                    "ssl.keystore.type": "PEM",
                    "ssl.keystore.location": str(keystore),
                    "ssl.truststore.type": "PEM",
                    "ssl.truststore.location": str(certificates / "ca.pem"),
                }
            controller = UntunedController(
                id=node, port=ports[node - 1], voters=[f"{one}@127.0.0.1:{ports[one - 1]}" for one in nodes],
                data=directory / f"node{node}", release=release, log_path=directory / f"node{node}.log",
                report=print, heap=heap, more={**properties, **(more or {})},
            )  # fmt: skip
            controller.format(tools, CLUSTER_ID, *release_version)
            commands.append(list(controller.command()))
    with started(commands, ports, directory, certificates) as quorum:
        yield quorum
