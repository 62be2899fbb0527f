"""Finds the brokers to which the user has given another host in `init.toml`, and moves their settings. Pure.

The old host is taken from the record of the last run, and not from the files alone: the user may have renamed or
deleted that host's directory, and a copy such as `b3.bak` has the broker's id too.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import attrs

from yakt.errors import ConfigError
from yakt.ops.directory import broker_files, merging
from yakt.ops.directory.broker_files import ADDRESS_KEYS, FILE, id_in, path_of
from yakt.ops.directory.layout import Layout, Server, checked, parse_servers, refusal
from yakt.ops.directory.templates import Files


class Move(NamedTuple):
    """A broker on its old host and on its new one, with the user's file; None if that is lost."""

    old: Server
    new: Server
    edited: str | None


def move_marker(broker: Server) -> Path:
    """This file has the `HOST[=RACK]` to which the broker has moved from its host."""
    return Path(broker.host, f"moved-broker{broker.id}")


def with_finished_moves(layout: Layout, disk: Files, derived: Files) -> Layout:
    """Correct an `init.toml` from a backup, which lists brokers on the hosts that they have left since."""
    # A user who moves a broker back has a record without that host. A backup's record still has it.
    brokers = tuple(
        _follow_markers(broker, disk) if path_of(broker) in derived else broker for broker in layout.brokers
    )
    return checked(attrs.evolve(layout, brokers=brokers), "brokers") if brokers != layout.brokers else layout


def without_left_hosts(derived: Files, disk: Files) -> Files:
    """A record without the files of brokers that have left those hosts."""
    left = {
        host / FILE
        for broker_id, hosts in _hosts_by_id(derived).items()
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


def find_moves(layout: Layout, disk: Files, derived: Files) -> list[Move]:
    """The moves since the run that has recorded `derived`. Raises ConfigError."""
    recorded = _hosts_by_id(without_left_hosts(derived, disk))
    on_disk = _hosts_by_id(disk)
    moves = []
    for broker in layout.brokers:
        hosts = recorded[broker.id] or on_disk[broker.id]
        earlier = [broker._replace(host=host) for host in hosts]
        if earlier and broker.host not in hosts:
            _check_new_host(broker, disk)
            moves.append(_move_from(earlier, broker, disk))
    _check_hosts_are_free(moves)
    return moves


def before_moves(layout: Layout, moves: Sequence[Move]) -> Layout:
    """The layout with the brokers on their old hosts."""
    old = {move.new: move.old for move in moves}
    return attrs.evolve(layout, brokers=tuple(old.get(broker, broker) for broker in layout.brokers))


def files_left_behind(layout: Layout, disk: Files, derived: Files) -> Iterator[tuple[Server, Path]]:
    """Each broker that YAKt 0.9.0 has moved, with its old file. That release did not carry the edits over."""
    recorded = _hosts_by_id(derived)
    for broker in layout.brokers:
        for host in recorded[broker.id]:
            if host != broker.host and id_in(disk.get(host / FILE, "")) == broker.id:
                yield broker, host / FILE


def with_new_host(move: Move, text: str) -> str:
    """The file with the new host in all listeners that name the old one."""
    properties = broker_files.properties_in(text)
    for key in ADDRESS_KEYS:
        if move.old.host in broker_files.hosts_in(properties.get(key, "")):
            listeners = broker_files.with_hosts(
                properties[key], lambda host: move.new.host if host == move.old.host else host
            )
            text = merging.with_property(text, key, listeners)
    return text


def _hosts_by_id(files: Files) -> defaultdict[int, list[str]]:
    hosts = defaultdict(list)
    for path, text in files.items():
        is_broker_file = path.name == FILE.name and len(path.parts) == 2
        if is_broker_file and (broker_id := id_in(text)) is not None:
            hosts[broker_id].append(path.parts[0])
    return hosts


def _check_new_host(broker: Server, disk: Files) -> None:
    occupant = id_in(disk.get(path_of(broker), ""))
    if occupant not in (None, broker.id):
        problem = f"broker {broker.id} cannot move to {broker.host}, because {path_of(broker)} is of broker {occupant}"
        raise refusal(f"{problem}: first move that broker to a free host, or delete the file if it is decommissioned")


def _check_hosts_are_free(moves: Sequence[Move]) -> None:
    """A broker still runs on the host that it leaves, even if the user has renamed or deleted its file."""
    leaving_ids = {move.old.host: move.old.id for move in moves}
    for move in moves:
        if (occupant := leaving_ids.get(move.new.host)) is not None:
            problem = f"broker {move.new.id} cannot move to {move.new.host}, because broker {occupant} has not left yet"
            raise refusal(f"{problem}: first move only broker {occupant}, to a free host")


def _move_from(earlier: list[Server], broker: Server, disk: Files) -> Move:
    with_file = [old for old in earlier if id_in(disk.get(path_of(old), "")) == broker.id]
    if len(with_file) > 1:
        files = " and ".join(str(path_of(old)) for old in with_file)
        raise refusal(f"{files} have the id {broker.id}: keep only the file of the host that the broker now leaves")
    old = (with_file or earlier)[0]

    # The user may have renamed or copied the host's directory already.
    texts = (disk.get(path_of(server), "") for server in (broker, old))
    return Move(old, broker, next((text for text in texts if id_in(text) == broker.id), None))
