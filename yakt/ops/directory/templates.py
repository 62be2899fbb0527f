"""The unedited files of each node, broker and client. They have only the settings that differ from the defaults."""

from collections.abc import Mapping, Sequence
from functools import cache
from importlib import resources
from pathlib import Path

from yakt.metadata import recommended
from yakt.metadata.recommended import Setting
from yakt.net.address import Address
from yakt.ops.directory import merging
from yakt.ops.directory.formats import as_json, java_properties, librdkafka_properties, shell_exports, toml_table
from yakt.ops.directory.installation import BROKER, CLIENT_CONFIG, NODE, PROMETHEUS_CONFIG
from yakt.ops.directory.layout import BROKER_PORT, NODE_PORTS, Layout, Server, addresses
from yakt.ops.directory.logins import ADMIN, CA_FILE, PRINCIPAL_RULES, PROMETHEUS, SUPER_USERS
from yakt.ops.directory.paths import ADMIN_DIRECTORY, ALERTS_FILE, CLIENTS_DIRECTORY, RESERVE_SCRIPT, UNIT_FILE

_PORT_USERS = {
    "peer": "The other nodes connect here.",
    "line": "The command `yakt` connects here.",
    "http": "Prometheus and browsers connect here.",
    "kafka": "The brokers connect here.",
}
_WHY_RULES = "All brokers share one principal, so a new broker needs no change here."
_WHY_SUPER_USERS = "The administrator and the brokers need no ACLs."


def in_directory(directory: str, texts: Mapping[str, str]) -> dict[Path, str]:
    """Put files into a subdirectory."""
    return {Path(directory, name): text for name, text in texts.items()}


def settings_files(layout: Layout, nodes: Sequence[Server] = ()) -> dict[Path, str]:
    """All files without keys. `nodes` are those that get files, if they are not the layout's."""
    files = _admin_files(layout)
    for node in nodes or layout.nodes:
        files[Path(node.host, "node.toml")] = _node_toml(layout, node)
        if not layout.is_local:  # The unit runs one node on each machine, from installed files.
            files[Path(node.host, UNIT_FILE)] = _unit(_data_directory(layout, node))
    for broker in layout.brokers:
        files[Path(broker.host, "server.properties")] = server_properties(layout, broker)
    for client in layout.clients:
        files |= _client_files(layout, client)
    return files


def key_places(layout: Layout) -> list[Path]:
    """Where hosts and applications get a copy of the administrator's file with the same name."""
    paths = [Path(node.host, f"node{node.id}.{kind}") for node in layout.nodes for kind in ("pem", "key")]
    paths += [Path(broker.host, f"broker{broker.id}.pem") for broker in layout.brokers]
    paths += [Path(CLIENTS_DIRECTORY, name, f"{name}.pem") for name in layout.clients]
    return [*paths, *dict.fromkeys(path.with_name(CA_FILE) for path in paths)]


@cache
def reserve_script() -> str:
    """The text of the script that creates the reserves for full disks."""
    return resources.files("yakt.ops.directory").joinpath(RESERVE_SCRIPT).read_text("utf-8")


def _packaged(name: str) -> str:
    return resources.files("yakt.ops.setup").joinpath(name).read_text("utf-8")


def _data_directory(layout: Layout, node: Server) -> Path:
    return layout.place(node.host, NODE.state) / "data" / f"node{node.id}"


def _unit(data: Path) -> str:
    """The packaged unit does not know the node's id, so it would not wait for a disk that is mounted at `data`."""
    return _packaged(UNIT_FILE).replace(f"RequiresMountsFor={data.parent}\n", f"RequiresMountsFor={data}\n")


def _node_toml(layout: Layout, node: Server) -> str:
    config = layout.place(node.host, NODE.config)
    data = _data_directory(layout, node)
    tls = [
        Setting("certificate", f"{config}/node{node.id}.pem", "All ports use TLS, and the nodes verify each other."),
        Setting("key", f"{config}/node{node.id}.key"),
        Setting("authorities", f"{config}/{CA_FILE}"),
        Setting("principal", PRINCIPAL_RULES, _WHY_RULES),
    ]
    access = [
        recommended.ENFORCED_ACLS,
        Setting("super_users", SUPER_USERS, _WHY_SUPER_USERS),
        Setting("first_monitoring_user", f"CN={PROMETHEUS}", "Prometheus may describe the cluster, and nothing else."),
    ]
    controller = recommended.controller_settings(layout.replicas, began_small=layout.began_small)
    tables = [
        _cluster_table(layout),
        toml_table("[node]", [Setting("id", node.id), Setting("data", str(data))]),
        *(_listener_table(layout, node, name) for name in NODE_PORTS),
        toml_table("[tls]", tls),
        toml_table("[access]", access),
        toml_table("[quorum]", [recommended.DYNAMIC_QUORUM]),
        toml_table("[controller]", controller),
        toml_table("[[controller.topic_policies]]", recommended.INTERNAL_TOPICS_POLICY),
    ]
    return "# A node of YAKt. The files from `yakt example-config` explain all other settings.\n" + "".join(tables)


def _cluster_table(layout: Layout) -> str:
    settings = [
        Setting("id", layout.cluster_id),
        Setting("release_version", layout.release_version, "The cluster starts with this Kafka release's features."),
    ]
    port = NODE_PORTS["peer"]
    voters = "".join(f'    {{ id = {node.id}, address = "{Address(node.host, port)}" }},\n' for node in layout.nodes)
    return toml_table("[cluster]", settings) + f"voters = [\n{voters}]\n"


def _listener_table(layout: Layout, node: Server, name: str) -> str:
    # A machine may know its own name only as a loopback address, or be behind NAT, so it listens on all addresses.
    all_addresses = "::" if ":" in node.host else "0.0.0.0"
    listen = Address(node.host if layout.is_local else all_addresses, NODE_PORTS[name])
    return toml_table(f"[{name}]", [Setting("listen", str(listen), _PORT_USERS[name])])


def server_properties(layout: Layout, broker: Server) -> str:
    """A broker's file without any edits."""
    data = layout.place(broker.host, BROKER.state) / "data" / f"broker{broker.id}"
    identity = [Setting("process.roles", "broker"), Setting("node.id", broker.id), Setting("log.dirs", str(data))]
    if broker.rack:
        identity.append(Setting("broker.rack", broker.rack, "The replicas of a partition are spread over the racks."))

    controllers = addresses(layout.nodes, NODE_PORTS["kafka"])
    advertised = f"CLIENTS://{Address(broker.host, BROKER_PORT)}"
    listener = advertised if layout.is_local else f"CLIENTS://:{BROKER_PORT}"
    network = [
        Setting("controller.quorum.bootstrap.servers", controllers, "The nodes of YAKt are the controllers."),
        Setting("controller.listener.names", "CONTROLLER"),
        Setting("listeners", listener, "Clients and other brokers connect here, and the active controller probes it."),
        Setting("advertised.listeners", advertised),
        Setting("inter.broker.listener.name", "CLIENTS"),
    ]
    security = [
        Setting("listener.security.protocol.map", "CLIENTS:SSL,CONTROLLER:SSL", "All connections use TLS."),
        *_java_stores(layout.place(broker.host, BROKER.config), f"broker{broker.id}"),
        *recommended.BROKER_ACCESS,
        Setting("ssl.principal.mapping.rules", PRINCIPAL_RULES, _WHY_RULES),
        Setting("super.users", ";".join(SUPER_USERS), _WHY_SUPER_USERS),
    ]
    factors = recommended.broker_replication(layout.replicas, began_small=layout.began_small)
    min_isr = [recommended.BROKER_MIN_ISR] if layout.has_file_min_isr else []
    replication = [*factors, *min_isr, *recommended.BROKER_TIMEOUTS]
    heading = f"# A Kafka broker. Format its directory with the cluster id {layout.cluster_id}\n"
    return "\n".join([heading, *map(java_properties, (identity, network, security, replication))])


def _admin_files(layout: Layout) -> dict[Path, str]:
    """The files for the administrator's tools, which stay where they are written, and Prometheus' job."""
    directory = layout.directory / ADMIN_DIRECTORY
    variables = [
        Setting("YAKT_SERVER", addresses(layout.nodes, NODE_PORTS["line"]), "Source this file to log in with `yakt`."),
        Setting("YAKT_CA", f"{directory}/{CA_FILE}"),
        Setting("YAKT_CERT", f"{directory}/{ADMIN}.pem"),
        Setting("YAKT_KEY", f"{directory}/{ADMIN}.key"),
    ]
    protocol = Setting("security.protocol", "SSL", "The administrator's login, for --command-config of Kafka's tools.")
    texts = {
        "env": shell_exports(variables) + "# A password would take precedence over the certificate.\nunset YAKT_USER\n",
        "client.properties": java_properties([protocol, *_java_stores(directory, ADMIN)]),
        "prometheus.yml": _prometheus_job(layout),
        ALERTS_FILE: _packaged(ALERTS_FILE),
    }
    return in_directory(ADMIN_DIRECTORY, texts)


def broker_login(layout: Layout, broker: Server) -> str:
    """Client settings with a broker's key. If the administrator's key is lost, brokers trust no other super user."""
    protocol = Setting("security.protocol", "SSL", "A broker's login, for the first roll after admin.key was lost.")
    return java_properties([protocol, *_java_stores(layout.directory / broker.host, f"broker{broker.id}")])


def _prometheus_job(layout: Layout) -> str:
    directory = layout.place(ADMIN_DIRECTORY, PROMETHEUS_CONFIG)
    # Prometheus takes this path as a pattern, and a relative one as starting at its own file.
    alerts = ALERTS_FILE if layout.is_local else f"{directory}/{ALERTS_FILE}"
    targets = tuple(str(Address(node.host, NODE_PORTS["http"])) for node in layout.nodes)
    return f"""\
# Run Prometheus with this file, or copy the job into your own. Its login can only describe the cluster.
rule_files: [{as_json(alerts)}]
scrape_configs:
  - job_name: yakt
    # With the default of a minute, an alert would rest on one or two samples.
    scrape_interval: 10s
    scheme: https
    tls_config:
      ca_file: {as_json(f"{directory}/{CA_FILE}")}
      cert_file: {as_json(f"{directory}/{PROMETHEUS}.pem")}
      key_file: {as_json(f"{directory}/{PROMETHEUS}.key")}
    static_configs:
      - targets: {as_json(targets)}
"""


def _client_files(layout: Layout, name: str) -> dict[Path, str]:
    """An application's login, for Java and for librdkafka."""
    subdirectory = f"{CLIENTS_DIRECTORY}/{name}"
    directory = layout.place(subdirectory, CLIENT_CONFIG / name)
    connection = [
        Setting("bootstrap.servers", addresses(layout.brokers[: len(layout.first_brokers)], BROKER_PORT)),
        Setting("security.protocol", "SSL", f"The application logs in as User:CN={name}"),
    ]
    librdkafka_stores = [
        Setting("ssl.certificate.location", f"{directory}/{name}.pem"),
        Setting("ssl.key.location", f"{directory}/{name}.pem"),
        Setting("ssl.ca.location", f"{directory}/{CA_FILE}"),
    ]
    texts = {"client.properties": java_properties([*connection, *_java_stores(directory, name)])}
    texts["client.properties"] += _for_producers(java_properties(recommended.JAVA_PRODUCER))
    texts["librdkafka.properties"] = librdkafka_properties([*connection, *librdkafka_stores])
    texts["librdkafka.properties"] += _for_producers(librdkafka_properties(recommended.LIBRDKAFKA_PRODUCER))
    return in_directory(subdirectory, texts)


def _for_producers(lines: str) -> str:
    """The producers' timeouts as comments, because they are not safe for every application."""
    heading = (
        "\n# Uncomment these for a producer. If it uses transactions, do so only if it is Java's, and both it and the\n"
        "# cluster are of Kafka 4.0 or later. Otherwise a delayed commit exposes aborted records sooner.\n"
    )
    return heading + "".join(f"#{line}\n" for line in lines.splitlines())


def _java_stores(directory: Path, owner: str) -> list[Setting]:
    return [
        Setting("ssl.keystore.type", "PEM"),
        Setting("ssl.keystore.location", f"{directory}/{owner}.pem"),
        Setting("ssl.truststore.type", "PEM"),
        Setting("ssl.truststore.location", f"{directory}/{CA_FILE}"),
    ]


def named_directory(path: Path, text: str) -> Path | None:
    """The cluster's directory, as a file names it. That is its former place if the user has moved it."""
    ending = f"/{path.parent}/{CA_FILE}"
    named = map(str, merging.values(path, text).values())
    return next(
        (Path(value.removesuffix(ending)) for value in named if value.startswith("/") and value.endswith(ending)), None
    )
