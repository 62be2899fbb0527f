"""`yakt example-config --from-kafka`: writes the files that replace the properties of a Kafka server."""

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from yakt.config import example
from yakt.config.cluster_id import format_cluster_id
from yakt.console.output import advise
from yakt.errors import ConfigError
from yakt.metadata.printable import printable
from yakt.ops.migration import combined, delegation_tokens, steps
from yakt.ops.migration.checks import check_migration
from yakt.ops.migration.kafka_properties import Setting
from yakt.ops.migration.kafka_server import KafkaServer, read_server
from yakt.ops.migration.node_service import service_for

_HTTP_ABOVE_LINE_PORT = 100
"""The distance of the default ports, 7301 and 7201. Nodes that share a host have different line ports."""


def convert(properties: Path, directory: Path) -> None:
    """Write the files that replace the properties, and print the obstacles and the steps. Raises ConfigError."""
    server = read_server(properties)
    translation = server.translation
    node_file = directory / f"node{translation.node_id}.toml"
    broker_file = directory / f"broker{translation.server_id}.properties"
    _write_files(server, node_file, broker_file)
    lines = []
    if translation.is_broker:
        lines.append(f"{broker_file}: written, with mode 0600: make sure that the broker's user can read it.")
    if not translation.is_controller:
        lines += (f"warning: {warning}" for warning in translation.warnings)
        lines += steps.for_broker(server, broker_file)
    elif translation.has_combined_voters:
        lines += _report(server, node_file)
        lines += steps.for_combined_quorum(server, service_for(server), node_file, broker_file)
    else:
        lines += _report(server, node_file)
        lines += steps.for_controller(server, service_for(server), node_file)
    advise("\n".join(map(printable, lines)))


def _write_files(server: KafkaServer, node_file: Path, broker_file: Path) -> None:
    """Write a file for each role of the server, or none. No existing file is replaced."""
    translation = server.translation
    with ExitStack() as undo:
        if translation.is_controller:
            heading = "# A node that replaces a Kafka controller. docs/configuration.md has all settings.\n"
            tables = "".join(_format_table(*table) for table in translation.tables.items())
            example.write_new(node_file, heading + tables + _http_as_comment(server))
            undo.callback(node_file.unlink)
        if translation.token_key:
            _write_secret(delegation_tokens.written_key_file(node_file), translation.token_key, undo)
        if translation.is_broker:  # Its file may have passwords.
            _write_secret(broker_file, combined.broker_file(server.text, translation.nodes), undo)
        undo.pop_all()


def _write_secret(file: Path, content: bytes, undo: ExitStack) -> None:
    """Create a file that only its owner can read, and add its removal to `undo`."""
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with open(file, "xb", opener=partial(os.open, mode=0o600)) as out:
            undo.callback(file.unlink)
            out.write(content)
    except FileExistsError:
        raise ConfigError([f"{file}: already exists; choose another directory"]) from None
    except OSError as exc:
        raise ConfigError([f"{file}: cannot be written: {exc.strerror}"]) from None


def _report(server: KafkaServer, node_file: Path) -> Iterator[str]:
    translation = server.translation
    findings = check_migration(server, node_file, is_just_written=True)
    carried = len(translation.taken - translation.left.keys())
    but = ", but there are obstacles" if findings.obstacles else ""
    yield f"{node_file}: written; {carried} of the {translation.property_count} properties carry over{but}."
    sections = {
        "These do not carry over, or need manual steps:": [f"{key}: {what}" for key, what in translation.left.items()],
        "Before the migration:": [*translation.steps, *findings.warnings],
        "Do not stop Kafka before these obstacles are removed:": findings.obstacles,
    }
    for heading, entries in sections.items():
        if entries:
            yield heading
            yield from (f"  {entry}" for entry in entries)


def _http_as_comment(server: KafkaServer) -> str:
    """The table for metrics. It is a comment, because the controller had no such port."""
    # The line port already has the address and the TLS with which this cluster's users can log in.
    table = dict(server.translation.tables["line"])
    for key in table.keys() & {"listen", "advertised"}:
        host, _, port = str(table[key]).rpartition(":")
        table[key] = f"{host}:{int(port) + _HTTP_ABOVE_LINE_PORT}"
    lines = [
        "For Prometheus metrics at /metrics, install YAKt with its extra `http`, and uncomment this table.",
        "The port accepts commands too, so open it to other hosts only with TLS and logins (docs/security.md).",
        *_format_table("http", table).strip().splitlines(),
    ]
    return "\n" + "".join(f"# {line}\n" for line in lines)


def _format_table(name: str, table: Mapping[str, Setting]) -> str:
    values = {key: _format(value) for key, value in table.items()}
    if name == "cluster":
        values["id"] = format_cluster_id(str(table["id"]))
    return f"\n[{name}]\n" + "".join(f"{key} = {value}\n" for key, value in values.items())


def _format(value: Setting) -> str:
    if isinstance(value, bool | int | str):
        return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
    if isinstance(value, Mapping):
        return "{ " + ", ".join(f"{key} = {_format(one)}" for key, one in value.items()) + " }"
    return f"[{', '.join(map(_format, value))}]"
