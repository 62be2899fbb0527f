"""The steps of docs/moving.md, with the commands for one server. Pure."""

from collections.abc import Iterator
from pathlib import Path

from yakt.image.access import AccessRules
from yakt.ops.migration import delegation_tokens
from yakt.ops.migration.administrator import administrator
from yakt.ops.migration.combined import format_voters
from yakt.ops.migration.kafka_server import KafkaServer
from yakt.ops.migration.node_service import OVERRIDE_FILE, NodeService
from yakt.quoting import shell_words
from yakt.storage.format import LOG_DIRECTORY


def for_controller(server: KafkaServer, service: NodeService, node_file: Path) -> Iterator[str]:
    """The steps for a quorum of dedicated controllers."""
    yield "What to do next (docs/moving.md):"
    yield from _prepare(server, service, node_file)
    yield "2. Stop all controllers, and save a copy of their directories."
    yield from _disable_kafka()
    yield "3. Start all nodes."
    yield from _start_node(service, node_file)
    yield from _look(server, 4)
    yield from _check(5)


def for_combined_quorum(server: KafkaServer, service: NodeService, node_file: Path, broker_file: Path) -> Iterator[str]:
    """The steps for a controller, combined or not, of a quorum that has combined servers."""
    translation = server.translation
    metadata = server.log_dirs[0]
    yield "Combined servers need a FULL STOP: no client is served from step 2 to step 6 (docs/moving.md)."
    yield "Translate the file of every server first. Finish each step on all machines before you begin the next."
    if others := sorted(server.stored.brokers - translation.voters.keys()):
        yield f"That includes the brokers that are not voters: {', '.join(map(str, others))}."
    yield from _prepare(server, service, node_file)
    yield "2. Stop any separate brokers, and then all other servers at the same time, with SIGTERM."
    yield from _disable_kafka()
    yield "3. Find the voter whose metadata log has the highest epoch, and among those the highest offset:"
    yield _command("yakt snapshot verify", metadata)
    yield "4. On the machine of that voter ONLY, restore the node:"
    yield _command("yakt snapshot restore", metadata, "--config", node_file, "--one-node")
    yield "5. Start all nodes. Wait until each has as many topics as in step 3: brokers discard those that it lacks."
    yield from _start_node(service, node_file)
    yield "   Count the topics:"
    yield _command("yakt snapshot verify", translation.tables["node"]["data"])
    if translation.is_broker:
        yield "6. Move the old metadata log away, and start the broker with its new file:"
        yield from _start_broker(server, broker_file)
    else:
        yield "6. Start the brokers, as their own steps say. This controller stays stopped."
    yield from _look(server, 7)
    yield f"Keep {server.file} for a rollback, which needs a restore too. Never put the old metadata logs back."
    if server.stored.voters:
        yield f"After a rollback, the quorum is static: controller.quorum.voters={format_voters(translation.voters)}"
    yield from _check(8)


def for_broker(server: KafkaServer, broker_file: Path) -> Iterator[str]:
    """The steps for a separate broker whose controllers are combined servers."""
    yield "This server is only a broker, so it gets no node. Stop it before the combined servers (docs/moving.md)."
    yield from _disable_kafka()
    yield "When all nodes have the metadata, move the old metadata log away, and start the broker with its new file:"
    yield from _start_broker(server, broker_file)


def _prepare(server: KafkaServer, service: NodeService, node_file: Path) -> Iterator[str]:
    yield "1. Prepare the node while Kafka still runs."
    yield f"   Nodes have no JMX. For metrics, uncomment [http] in {node_file}, and let Prometheus read /metrics."
    if server.translation.has_combined_voters:
        yield "   Create the node's directory:"
        yield _command("sudo install -d -m 700 -o", service.user, service.directory)
    yield "   With systemd, install yakt.service without enabling it (docs/moving.md), and give it the directory:"
    yield _command("sudo mkdir -p", OVERRIDE_FILE.parent)
    yield _command(r"printf '%s\n'", *service.override) + f" | sudo tee {OVERRIDE_FILE}"
    yield _command("sudo systemctl", "daemon-reload")
    yield "   Whatever your umask is, the node's user must be able to read its file, which has no secret:"
    yield _command("sudo chmod a+r", node_file)
    if server.translation.token_key:
        yield from _install_token_key(server, service, node_file)
    yield f"   As the user {service.user}, repeat this check until it finds no obstacle on any machine:"
    yield _command("yakt check-config", node_file, "--from-kafka", server.file)


def _install_token_key(server: KafkaServer, service: NodeService, node_file: Path) -> Iterator[str]:
    written = delegation_tokens.written_key_file(node_file)
    installed = delegation_tokens.installed_key_file(server.translation.node_id)
    yield "   Install the key of the delegation tokens, which no backup has. For another place, change key_file too:"
    if written.absolute() == installed:
        yield _command("sudo chown", service.user, installed)
    else:
        yield _command("sudo install -D -m 600 -o", service.user, written, installed)


def _disable_kafka() -> Iterator[str]:
    yield "   Disable this server's service, or a reboot starts it again. With systemd, put in the name of its unit:"
    yield _command("sudo systemctl disable --now", "KAFKA_SERVICE")


def _start_node(service: NodeService, node_file: Path) -> Iterator[str]:
    yield "   With systemd:"
    yield _command("sudo install -D -m 644", node_file, "/etc/yakt/node.toml")
    yield _command("sudo systemctl enable --now", "yakt")
    yield f"   Or else, as the user {service.user}:"
    yield _command("yakt serve", node_file)


def _look(server: KafkaServer, step: int) -> Iterator[str]:
    """The server's own login may act as a broker, and may therefore save the backup for a rollback."""
    translation = server.translation
    line = translation.tables["line"]
    variables = [f"YAKT_SERVER={line.get('advertised', line['listen'])}"]
    if translation.mechanism == "GSSAPI" and server.image is not None:  # The line port does not accept that login.
        rules = translation.rules or AccessRules(frozenset(), allow_without_acl=True)
        variables.append(f"YAKT_USER={administrator(rules, server.image)}")
    elif translation.mechanism:
        variables.append(f"YAKT_USER={translation.user or 'USER'}")
    elif translation.requires_login:
        tls = translation.tables["tls"]
        variables += [f"YAKT_CA={tls['authorities']}", f"YAKT_CERT={tls['certificate']}"]
    yield f"{step}. Check that no broker is fenced. All later yakt commands need these variables too:"
    yield _command("export", *variables)
    yield _command("yakt broker", "list")


def _check(step: int) -> Iterator[str]:
    yield f"{step}. List the risks that remain, each with its remedy:"
    yield _command("yakt", "check")


def _start_broker(server: KafkaServer, broker_file: Path) -> Iterator[str]:
    away = server.stored.beside / f"metadata-before-yakt-{server.translation.server_id}"
    yield _command("mv", server.log_dirs[0] / LOG_DIRECTORY, away)
    yield _command("kafka-server-start.sh", broker_file)
    yield "   Keep the server's KAFKA_OPTS, and any --override options for security."
    yield "   Enable Kafka's service again only after you have made it use the new file."


def _command(program: str, *words: object) -> str:
    return f"     {program} {shell_words(words)}"
