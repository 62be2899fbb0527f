"""`yakt example-config`. With `--from-kafka`, it converts the properties of a Kafka controller."""

import argparse
import json
import shlex
from collections.abc import Mapping
from pathlib import Path

from yakt.config import example
from yakt.config.file import load_config
from yakt.errors import CodecError, ConfigError
from yakt.logfiles.files import LogFileError, UnreadableError
from yakt.logfiles.state import load_image
from yakt.metadata.printable import printable
from yakt.net.address import Address
from yakt.ops.setup import growing
from yakt.ops.setup.kafka_properties import Setting, Stored, Translation
from yakt.storage import format as fmt
from yakt.storage.properties import read_properties


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt example-config`."""
    places = example.add_arguments(parser)
    places.add_argument(
        "--from-kafka", type=Path, metavar="FILE",
        help="convert the properties file of a Kafka controller into the configuration of a node that replaces it; "
            "the directory is then optional",
    )  # fmt: skip
    places.add_argument(
        "--update", type=Path, metavar="FILE", help="add the voters given with --voters to this configuration file"
    )
    parser.add_argument(
        "--voters", type=growing.parse_voters, metavar="ID@HOST:PORT,…",
        help="the voters to add with --update, with their peer addresses, as reported by HEALTH",
    )  # fmt: skip


def run(arguments: argparse.Namespace) -> int:
    """Write the files, and print what to do next. Raises ConfigError."""
    if arguments.update is not None or arguments.voters is not None:
        others = (arguments.directory, arguments.id, arguments.host)
        if arguments.update is None or arguments.voters is None or others != (None, None, None):
            raise ConfigError(
                [
                    "--update and --voters must be used together, and without other arguments: --update FILE --voters "
                    "2@n2.example:7101"
                ]
            )
        return growing.update(arguments.update, arguments.voters)
    if arguments.from_kafka is None:
        if arguments.directory is None:
            raise ConfigError(["specify the directory for the files: yakt example-config DIRECTORY"])
        return example.run(arguments) if arguments.join is None else growing.join(arguments)
    if arguments.id is not None or arguments.host is not None:
        raise ConfigError(["--id and --host belong to --join; --from-kafka takes both from the properties"])
    source: Path = arguments.from_kafka
    try:
        properties = read_properties(source)
    except ValueError as exc:
        raise ConfigError([f"{source}: {exc}"]) from None
    translation = Translation(properties, str(source))
    translation.translate(_read_directory(Path(translation.data), translation.node_id))
    file = (arguments.directory or Path()) / f"node{translation.node_id}.toml"
    heading = "# A node that replaces a Kafka controller. docs/configuration.md has all settings.\n"
    example.write_new(file, heading + "".join(_format_table(*table) for table in translation.tables.items()))
    carried = len(translation.taken - translation.left.keys())
    lines = [f"{file}: written; {carried} of the {len(properties)} properties carry over."]
    if translation.left:
        lines += [
            "These do not carry over, or need manual steps:",
            *(f"  {key}: {what}" for key, what in translation.left.items()),
        ]
    if translation.steps:
        lines += ["Before the migration:", *(f"  {step}" for step in translation.steps)]
    try:
        load_config(file)
    except ConfigError as exc:
        lines += ["The node cannot start with the file yet:", *(f"  {problem}" for problem in exc.problems)]
    lines += ["Check it, and start the node once all controllers are stopped, as docs/moving.md says:"]
    lines += [f"  yakt {command} {shlex.quote(str(file))}" for command in ("check-config", "serve")]
    print("\n".join(map(printable, lines)))
    return 0


def _read_directory(data: Path, node_id: int) -> Stored:
    """Read the controller's directory; the result is empty if it is not on this machine. Nothing is written, so the
    controller may be running.
    """
    try:
        identity = fmt.parse_meta_properties((data / fmt.META_PROPERTIES).read_bytes())
        if identity.node_id != node_id:
            raise ConfigError([f"{data}: belongs to node {identity.node_id}, but node.id is {node_id}"])
        in_log = load_image(data).voters if any(data.glob(f"{fmt.LOG_DIRECTORY}/0*")) else None
    except (FileNotFoundError, NotADirectoryError):
        return Stored()
    except (OSError, CodecError, LogFileError, UnreadableError) as exc:
        raise ConfigError([f"the controller's directory {data} cannot be read: {exc}"]) from None
    voters = () if in_log is None else in_log.voters
    listeners = {int(one.id): Address(at.host, at.port) for one in voters for at in one.endpoints[:1]}
    return Stored(identity.cluster_id, listeners)


def _format_table(name: str, table: Mapping[str, Setting]) -> str:
    return f"\n[{name}]\n" + "".join(f"{key} = {_format(value)}\n" for key, value in table.items())


def _format(value: Setting) -> str:
    if isinstance(value, bool | int | str):
        return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
    if isinstance(value, Mapping):
        return "{ " + ", ".join(f"{key} = {_format(one)}" for key, one in value.items()) + " }"
    return f"[{', '.join(map(_format, value))}]"
