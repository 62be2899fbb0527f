"""`yakt check-config --from-kafka`: prints what checks.py finds, and which properties it could not check."""

from pathlib import Path

from yakt.console.output import complain
from yakt.errors import ConfigError
from yakt.metadata.printable import printable
from yakt.ops.migration.checks import check_migration
from yakt.ops.migration.kafka_server import read_server
from yakt.ops.migration.property_advice import FOR_BROKERS, NOTHING_TO_DO


def print_verdict(files: list[Path], properties: Path) -> bool:
    """Print the obstacles to a migration, and what the operator has to judge.

    Returns whether the node can replace the server that has these properties. Raises ConfigError.
    """
    if len(files) > 1:
        raise ConfigError([f"--from-kafka checks one node, but {len(files)} files were given: run it on each machine"])
    [file] = files
    server = read_server(properties)
    translation = server.translation
    if not translation.is_controller:
        raise ConfigError([f"{properties}: no node replaces a separate broker: give the file of a controller"])
    findings = check_migration(server, file)
    unchecked = [
        f"{key}: {advice}"
        for key, advice in translation.left.items()
        if key not in translation.checked and advice not in FOR_BROKERS and not advice.startswith(NOTHING_TO_DO)
    ]
    for kind, lines in (("not checked", unchecked), ("warning", findings.warnings), ("obstacle", findings.obstacles)):
        for line in lines:
            complain(printable(f"{file}: {kind}: {line}"))
    if findings.obstacles:
        return False
    but = ", but see to the properties that were not checked" if unchecked else ""
    if findings.warnings:
        but += ", and to the warnings" if unchecked else ", but see to the warnings"
    print(f"{file}: no obstacle to the migration was found on this machine{but}")
    return True
