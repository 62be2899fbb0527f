"""What `yakt init` prints: how to install and start the files, and what the cluster does not protect against."""

import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import attrs

from yakt import __version__
from yakt.extras import HTTP_PACKAGES, command_to_install, missing_packages
from yakt.metadata import recommended
from yakt.net.address import Address
from yakt.ops.certs import DAYS
from yakt.ops.directory import broker_files, installation, merging, own_files
from yakt.ops.directory.installation import BROKER, CLIENT_CONFIG, NODE, PROMETHEUS_CONFIG, Role
from yakt.ops.directory.layout import NODE_PORTS, Layout, Server, addresses
from yakt.ops.directory.logins import PAGE_PASSWORD, PAGE_USER
from yakt.ops.directory.paths import ADMIN_DIRECTORY, CLIENTS_DIRECTORY, RESERVE_SCRIPT, Files
from yakt.ops.directory.server_files import node_configs
from yakt.quoting import shell_path, shell_word, shell_words

WIDTH = 80
PROMETHEUS_FILES = "prometheus.pem prometheus.key ca.pem alerts.yml"
BUILD_WHEEL = "tools/pip wheel --no-deps --wheel-dir dist ."
INSTALL_WHEEL = f"sudo python3 yakt-{__version__}-py3-none-any.whl/yakt/install venv {NODE.software}"
WHY_RESERVE = f"{RESERVE_SCRIPT} sets 1 % of each volume aside, at most 1 GiB, in case it fills (docs/full-disks.md)."
LEAVE_COPY = f"cd {BROKER.state}"
"""The user kafka may not enter the copied directory, and Java does not start in a directory that it cannot read."""
_FORMAT_WARNING = "Kafka may warn about default.replication.factor: keep it, as older brokers and the check use it."


class Step(NamedTuple):
    """What to do, and the commands for it."""

    text: str
    commands: Sequence[str] = ()
    items: Sequence[str] = ()

    def __str__(self) -> str:
        # Commands stay in one line each, so that they can be pasted.
        return "\n".join(
            [
                wrapped(self.text),
                *(f"- {item}" for item in self.items),
                *(f"    {command}" for command in self.commands),
            ]
        )


_WHEEL = Step("If you have no wheel of YAKt, build one in its checkout:", [BUILD_WHEEL])


def as_text(steps: Iterable[Step]) -> str:
    """The steps as paragraphs."""
    return "\n\n".join(map(str, steps))


def wrapped(text: str) -> str:
    """A paragraph that fits a terminal."""
    return textwrap.fill(text, WIDTH, break_long_words=False, break_on_hyphens=False)


@attrs.frozen
class Guide:
    """The steps for one cluster. `program` is the shell's word for `yakt`, and `directory` is as the user typed it."""

    layout: Layout
    program: str
    directory: Path
    files: Files = attrs.field(repr=False)
    """The directory's files after the task, with the user's edits."""

    def for_cluster(self) -> Iterator[Step]:
        """From the new files to the first record."""
        if not self.layout.is_local:
            yield self.node_firewall()
            yield self.broker_firewall()
            yield _WHEEL
            yield Step(
                "One command installs and starts all nodes and brokers (docs/apply.md). Each host needs systemd, and "
                f"`ssh HOST sudo -n true` must work. Nodes need Python 3.11 with venv. Brokers need Java, the user "
                f"kafka, and Kafka {self.layout.release.name} or later in {BROKER.software}. Of the steps below, the "
                'command replaces "Start the nodes" and "Start the brokers":',
                items=[self.apply(with_wheel=True)],
            )
        yield from self._start_nodes(self.layout.nodes, are_joining=False)
        yield self._start_brokers(self.layout.brokers)
        yield self._check()

        broker = shell_word(addresses(self.layout.brokers[:1], self._broker_port))
        # Kafka 4.2 has renamed this option (KIP-1147).
        option = "--command-config" if "streams.version" in self.layout.release.levels else "--producer.config"
        login = self.path(ADMIN_DIRECTORY, "client.properties")
        yield Step(
            "Write a first record, and create a login for an application. The write creates its topic, so a warning "
            "of UNKNOWN_TOPIC_OR_PARTITION is expected:",
            [
                f"echo hello | kafka-console-producer.sh --bootstrap-server {broker} --topic hello {option} {login}",
                f"{self.program} init {self.path()} --add-clients NAME",
            ],
        )
        yield self._for_prometheus()
        live_page = self.for_live_page()
        yield live_page._replace(commands=[self.login(), *live_page.commands])
        yield Step(
            f"Keep {self.directory / ADMIN_DIRECTORY} secret, and back it up: it has all keys. The certificates expire "
            f"{DAYS} days after they were issued, unless you have given --days. Before then, renew them, and follow "
            "the steps that this prints:",
            [f"{self.program} init {self.path()} --renew"],
        )
        yield Step(recommended.DEMOTION_COST)

    def for_added_brokers(
        self, brokers: Sequence[Server], preparations: Sequence[Step], for_nodes: Sequence[Step]
    ) -> Iterator[Step]:
        """From the new files to running brokers. The steps `for_nodes` raise the replication factor of new topics."""
        names = ", ".join(f"broker {broker.id} on {broker.host}" for broker in brokers)
        others = "No other server needs a restart."
        if for_nodes:
            others = f"The nodes must restart too, so that new topics get {self.layout.replicas} replicas."
        yield Step(f"{self.directory} now has the files of {names}. {others}")
        yield from preparations
        if not self.layout.is_local:
            yield self.broker_firewall()
        yield self._start_brokers(brokers)
        yield from for_nodes
        yield Step("Existing partitions keep their brokers and their number of replicas until you run `yakt reassign`.")
        yield self._check()

        bootstrap = shell_word(addresses(self.layout.brokers[:3], self._broker_port))
        login = self.path(ADMIN_DIRECTORY, "client.properties")
        yield Step(
            "A new broker does not inherit edits that were made on the other hosts. Compare the running brokers before "
            "you move partitions:",
            [f"{self.program} check --bootstrap-server {bootstrap} --command-config {login}"],
        )

    def for_client(self, name: str) -> Iterator[Step]:
        """From the new files to an application that may read and write."""
        written = (
            f"{self.directory / CLIENTS_DIRECTORY / name} now has the login of {name}: client.properties is for Java, "
            "and librdkafka.properties for other clients."
        )
        if self.layout.is_local:
            yield Step(written)
        else:
            yield Step(
                f"{written} Copy the directory to the application's host, and run this in it, with its user as USER:",
                [install("USER", CLIENT_CONFIG / name, "*.properties *.pem")],
            )

        operations = {"topic": "CREATE,READ,WRITE", "group": "READ", "transactional-id": "WRITE"}
        grants = [
            f"{self.program} acl add {kind}/{name}. --pattern PREFIXED --principal User:CN={name} --operation {allowed}"
            for kind, allowed in operations.items()
        ]
        yield Step(
            "The login has no permissions yet. These ACLs allow only the topics, group ids and transactional ids that "
            f'start with "{name}.", such as the topic {name}.events. So a consumer needs a group such as '
            f"{name}.readers (group.id, or --group). Run on this machine:",
            [self.login(), *grants],
        )
        yield Step(
            f"Kafka Streams needs an application.id such as {name}.app, and the ACL for topics again with --operation "
            "DELETE,DESCRIBE_CONFIGS. Without DELETE, its repartition topics grow for ever."
        )

    def for_live_page(self) -> Step:
        """A login for browsers, which can change nothing and read no records."""
        password = self.path(ADMIN_DIRECTORY, PAGE_PASSWORD)
        grant = f"--principal User:{PAGE_USER} --operation DESCRIBE,DESCRIBE_CONFIGS"
        return Step(
            f"The live page is at https://{self._node_address('http')}/, with a certificate "
            f"from {self.path(ADMIN_DIRECTORY, 'ca.pem')}. To open it as the read-only user {PAGE_USER}, with the "
            f"password in {password}, run on this machine:",
            [
                f"{self.program} scram set {PAGE_USER} password= < {password}",
                f"{self.program} acl add cluster/ {grant}",
                f"{self.program} acl add 'topic/*' {grant}",
            ],
        )

    def for_nodes(self, nodes: Sequence[Server], *, are_joining: bool = False) -> Iterator[Step]:
        """From the new files to running nodes. Joining ones must never bootstrap, whatever their files come to list."""
        if not self.layout.is_local:
            yield self.node_firewall()
            yield _WHEEL
        yield from self._start_nodes(nodes, are_joining=are_joining)

    def _start_nodes(self, nodes: Sequence[Server], *, are_joining: bool) -> Iterator[Step]:
        if self.layout.is_local:
            if missing := missing_packages(HTTP_PACKAGES):
                yield Step("Install the packages that serve the metrics:", [command_to_install(*missing)])
            commands = [f"{self.program} serve {self.path(node.host, 'node.toml')}" for node in nodes]
            yield Step("Start each node in its own terminal:", commands)
            return

        records = [f"sudo {installation.write_machine_record(self.layout.cluster_id, node.id)}" for node in nodes]
        yield Step(
            f"Start the nodes. {self.copy(nodes)}, put the wheel into it, and run this in it. {WHY_RESERVE}",
            [
                INSTALL_WHEEL,
                f"sudo chmod -R a+rX {NODE.software}",
                f"sudo {installation.LINK_PROGRAMS}",
                f"sudo {installation.CREATE_NODE_USER}",
                install("yakt", NODE.config, "node* ca.pem"),
                *_install_own_files(NODE, nodes, self.files),
                f"sudo install -m 644 {NODE.unit_file.name} {NODE.unit_file.parent}/",
                *(records if are_joining else ()),
                _reserve_for_nodes(nodes, self.files),
                "sudo systemctl enable --now yakt",
            ],
        )

    def _start_brokers(self, brokers: Sequence[Server]) -> Step:
        kafka = f"Kafka {self.layout.release.name} or later"
        if self.layout.is_local:
            paths = [self.path(broker.host, "server.properties") for broker in brokers]
            commands = [command for path in paths for command in self.format_and_start(path)]
            return Step(f"Format and start each broker in its own terminal, with {kafka}. {_FORMAT_WARNING}", commands)

        start = self.format_and_start(f"{BROKER.config}/server.properties")
        return Step(
            f"Start the brokers. {self.copy(brokers)}, and run this in it. The commands expect {kafka} in /opt/kafka, "
            "owned by the user kafka. The last command runs the broker in the foreground; if you have a service for "
            f"Kafka, start that instead. {WHY_RESERVE} {_FORMAT_WARNING}",
            [
                *install_brokers(brokers, self.files),
                reserve_for_brokers(brokers, self.files),
                LEAVE_COPY,
                *map(as_kafka, start),
            ],
        )

    def node_firewall(self) -> Step:
        """The ports of the nodes."""
        peer, line, http, kafka = (self._node_address(listener).port for listener in ("peer", "line", "http", "kafka"))
        return Step(
            f"In the nodes' firewalls, open the TCP ports {peer} for the other nodes, {line} for this machine, {http} "
            f"for Prometheus, and {kafka} for the brokers."
        )

    def broker_firewall(self) -> Step:
        """The port of the brokers."""
        clients = "applications, brokers, nodes and this machine"
        return Step(f"In the brokers' firewalls, open the TCP port {self._broker_port} for {clients}.")

    def _node_address(self, listener: str) -> Address:
        """Where the first node is reached. The user may have changed that in its file."""
        node = self.layout.nodes[0]
        path = Path(node.host, "node.toml")
        config = node_configs({path: self.files.get(path, "")}).get(path)
        found = None if config is None else config.listeners.get(listener)
        if found is None or found.advertised.is_wildcard:
            return Address(node.host, NODE_PORTS[listener])
        return found.advertised

    @property
    def _broker_port(self) -> int:
        return broker_files.inter_broker_port(broker_files.properties_of(self.layout.brokers[0], self.files))

    def format_and_start(self, file: str, *, only_new: bool = False) -> tuple[str, str]:
        """Kafka's scripts that format and start the broker of this file."""
        return (
            installation.format_storage(self.layout.cluster_id, file, only_new=only_new),
            f"kafka-server-start.sh {file}",
        )

    def _check(self) -> Step:
        log_in = "Log in" if self.layout.is_local else "Back on this machine, log in"
        return Step(f"{log_in} as the administrator, and check the cluster:", [self.login(), f"{self.program} check"])

    def _for_prometheus(self) -> Step:
        job = self.path(ADMIN_DIRECTORY, "prometheus.yml")
        if self.layout.is_local:
            return Step("Collect the metrics:", [f"prometheus --config.file {job} --web.listen-address 127.0.0.1:9090"])
        return Step(
            f"Add the job and the rules in {job} to Prometheus. Copy the four files that this command names from that "
            "directory to the host of Prometheus, and run the command there:",
            [install("prometheus", PROMETHEUS_CONFIG, PROMETHEUS_FILES)],
        )

    def copy(self, servers: Sequence[Server]) -> str:
        """The start of a sentence that brings the files to these servers."""
        return f"Copy {self.directory / 'HOST'} to each host ({', '.join(server.host for server in servers)})"

    def apply(self, *, with_wheel: bool = False) -> str:
        """The command that makes the hosts match the directory."""
        wheel = f" --wheel dist/yakt-{__version__}-py3-none-any.whl" if with_wheel else ""
        return f"{self.program} apply {self.path()}{wheel}"

    def login(self) -> str:
        """The command that logs in as the administrator."""
        return f". {self.path(ADMIN_DIRECTORY, 'env')}"

    def path(self, *parts: str) -> str:
        """A path in the cluster's directory as one word of a command, which no program takes for an option."""
        return shell_path(self.directory.joinpath(*parts))


def install(owner: str, directory: Path, files: str) -> str:
    """The command that installs files which only their owner may read."""
    return f"sudo install -D -o {owner} -m 600 -t {directory} {files}"


def install_brokers(brokers: Sequence[Server], files: Files) -> list[str]:
    """The commands that give the host of any of these brokers its first files."""
    return [
        install("kafka", BROKER.config, "server.properties broker*.pem ca.pem"),
        *_install_own_files(BROKER, brokers, files),
        f"sudo install -d -o kafka {BROKER.state}",
    ]


def _install_own_files(role: Role, servers: Sequence[Server], files: Files) -> list[str]:
    """The command for the user's own files that these servers' settings name, if there are any.

    Only the host can tell which of them were copied: the user may still add one, or install it in another way. A file
    that the host already has stays as NAME~. The names need no quotes.
    """
    settings = (files.get(Path(server.host, role.settings.name), "") for server in servers)
    named = {path for text in settings for path in own_files.named_paths(role, text)}
    names = sorted(str(path.relative_to(role.config)) for path in named if not own_files.is_from_init(role, path))
    command = f"sudo install -D -b -o {role.unit} -m 600 ./$file {role.config}/$file"
    return [f"for file in {shell_words(names)}; do [ ! -f ./$file ] || {command}; done"] if names else []


def reserve_for_brokers(brokers: Sequence[Server], files: Files) -> str:
    """The command that creates the reserves on the host of any of these brokers."""
    properties = [broker_files.properties_of(broker, files) for broker in brokers]
    return _reserve([BROKER.state / path for of_broker in properties for path in broker_files.directories(of_broker)])


def _reserve_for_nodes(nodes: Sequence[Server], files: Files) -> str:
    paths = [Path(node.host, "node.toml") for node in nodes]
    return _reserve(
        [NODE.state / str(merging.values(path, files.get(path, "")).get("node.data", "")) for path in paths]
    )


def _reserve(directories: Sequence[Path]) -> str:
    return shell_words(["sudo", "sh", RESERVE_SCRIPT, *dict.fromkeys(map(str, directories))])


def as_kafka(script: str) -> str:
    """The command that runs one of Kafka's scripts on a broker's host."""
    return f"sudo -u {BROKER.unit} {BROKER.software}/bin/{script}"


def replication_warnings(layout: Layout) -> Iterator[str]:
    """The risks of a small cluster. Its topics keep them when further brokers are added.

    A directory does not show the min ISR of a small cluster: a new one gets 2, but an older one may have 1.
    """
    if not layout.began_small:
        return

    if layout.replicas == 1:
        yield "With one broker, topics get one replica, so a lost disk loses all records. Use three in production."
    elif layout.replicas < recommended.REPLICAS:
        yield (
            "With two brokers, writes with acks=all stop while either broker is down, unless min ISR is 1, which can "
            "lose records. Use three in production."
        )
    if layout.replicas > len(layout.first_brokers):
        brokers = "one broker" if len(layout.first_brokers) == 1 else "two brokers"
        yield (
            f"The cluster began with {brokers}, and its older topics keep their replicas. Run `yakt check`, and "
            "follow its advice on replicas. Then run `yakt init DIR --update`, which raises the factors in the older "
            "brokers' files, for the topics that they create."
        )


def warnings(layout: Layout) -> Iterator[str]:
    """The risks that follow from the user's choice of servers and release."""
    yield from quorum_warnings(layout)
    yield from replication_warnings(layout)

    release = layout.release
    if "transaction.version" not in release.levels:
        yield (
            f"With the features of Kafka {layout.release_version}, a delayed commit can make consumers read aborted "
            "records (KAFKA-17754). Kafka 4.0 prevents that."
        )
    if (skipped_markers := recommended.skipped_markers_warning(release.name)) is not None:
        yield f"{skipped_markers} If you use transactions, prefer that version, with --release-version 4.2."


def quorum_warnings(layout: Layout) -> Iterator[str]:
    """The risks that follow from the number and the racks of the nodes."""
    if len(layout.nodes) == 1:
        yield "With one node, no partition can get a new leader while that node is down. Use three in production."
    if (rack := _rack_with_majority(layout)) is not None:
        yield f'Most nodes are in the rack "{rack}", so the quorum stops if it fails. Spread them over three racks.'
    if len(layout.nodes) % 2 == 0:
        yield f"{len(layout.nodes)} nodes tolerate no more failures than {len(layout.nodes) - 1}. Use three or five."


def _rack_with_majority(layout: Layout) -> str | None:
    """The rack whose failure would stop a quorum of several nodes."""
    racks = {server.host: server.rack for server in (*layout.nodes, *layout.brokers) if server.rack}
    node_counts = Counter(racks[node.host] for node in layout.nodes if node.host in racks)
    return next((rack for rack, count in node_counts.items() if count > max(1, len(layout.nodes) // 2)), None)
