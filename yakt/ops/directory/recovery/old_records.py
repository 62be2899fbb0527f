"""Corrects a record of the last run that is from a backup or from YAKt 0.9.0, or that 0.8.0 has not kept. Pure."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

import attrs

from yakt.errors import ConfigError
from yakt.metadata.recommended import BROKER_MIN_ISR
from yakt.ops.directory import templates
from yakt.ops.directory.broker_files import FILE, id_in, path_of, properties_in
from yakt.ops.directory.broker_moves import Move, hosts_by_id, move_marker
from yakt.ops.directory.formats import digest
from yakt.ops.directory.layout import Layout, Server, checked, parse_servers
from yakt.ops.directory.paths import ALERTS_FILE, UNIT_FILE, Files
from yakt.ops.directory.recovery.corrections import Correction

_UNIT_OF_0_8_0 = "758e8f4ccd481125"


def with_finished_moves(layout: Layout, disk: Files, derived: Files) -> Layout:
    """Correct an `init.toml` from a backup, which lists brokers on the hosts that they have left since."""
    # A user who moves a broker back has a record without that host. A backup's record still has it.
    brokers = tuple(
        _follow_markers(broker, disk) if path_of(broker) in derived else broker for broker in layout.brokers
    )
    return checked(attrs.evolve(layout, brokers=brokers), "brokers") if brokers != layout.brokers else layout


def without_left_hosts(derived: Files, disk: Files) -> dict[Path, str]:
    """A record without the files of brokers that have left those hosts."""
    left = {
        host / FILE
        for broker_id, hosts in hosts_by_id(derived).items()
        for host in hosts
        if move_marker(Server(broker_id, host, "")) in disk
    }
    return {path: text for path, text in derived.items() if path not in left}


def _follow_markers(broker: Server, disk: Files) -> Server:
    visited = set()
    while broker not in visited and move_marker(broker) in disk:
        visited.add(broker)
        with suppress(ConfigError):
            broker = parse_servers("brokers", disk[move_marker(broker)].strip(), broker.id)[0]
    return broker


def files_left_behind(layout: Layout, moves: Sequence[Move], disk: Files, derived: Files) -> Iterator[Correction]:
    """A warning for each broker that YAKt 0.9.0 has moved. That release did not carry the edits over."""
    recorded = hosts_by_id(derived)
    leaving = {path_of(move.old) for move in moves}
    for broker in layout.brokers:
        for old_path in (host / FILE for host in recorded[broker.id] if host != broker.host):
            if old_path not in leaving and id_in(disk.get(old_path, "")) == broker.id:
                advice = f"Copy its edits, such as the retention, into {path_of(broker)}, and then delete it."
                yield Correction(f"{old_path} is an earlier file of broker {broker.id}. {advice}")


def has_file_min_isr(disk: Files, derived: Files) -> bool:
    """Whether `yakt init` has written a min ISR into the brokers' files. Without a record, all files must have it."""

    def has_line(text: str) -> bool:
        return properties_in(text).get(BROKER_MIN_ISR.key) == str(BROKER_MIN_ISR.value)

    if recorded := [text for path, text in derived.items() if path.name == FILE.name]:
        return any(map(has_line, recorded))
    return all(has_line(text) for path, text in disk.items() if path.name == FILE.name)


def written_by_0_8_0(listed: Layout, adopted: Layout, disk: Files) -> dict[Path, str]:
    """What 0.8.0 wrote into each file. It knew only the `listed` nodes, and the directory may have been elsewhere."""

    @cache
    def written_at(directory: Path) -> dict[Path, str]:
        first = attrs.evolve(adopted, directory=directory, nodes=listed.first_nodes, counts_later_brokers=False)
        return templates.settings_files(first, adopted.nodes)

    bases = {}
    for path in written_at(adopted.directory).keys() & disk.keys():
        if path.name not in (UNIT_FILE, ALERTS_FILE):
            text = written_at(templates.named_directory(path, disk[path]) or adopted.directory)[path]
            if "default_replication" not in disk[path]:  # Up to 0.16.0, a factor of 1 was left out.
                text = re.sub(r"(?m)^#.*\ndefault_replication = 1\n", "", text)
            bases[path] = text if ALERTS_FILE in disk[path] else re.sub(r"(?m)^rule_files: .*\n", "", text)
        elif digest(disk[path]) == _UNIT_OF_0_8_0:
            bases[path] = disk[path]
    return bases
