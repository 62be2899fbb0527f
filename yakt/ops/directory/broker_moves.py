"""Finds the brokers to which the user has given another host in `init.toml`. Pure.

The old host is taken from the record of the last run, and not from the files alone: the user may have renamed or
deleted that host's directory, and a copy such as `b3.bak` has the broker's id too.
"""

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import attrs

from yakt.ops.directory.broker_files import FILE, id_in, path_of
from yakt.ops.directory.layout import Layout, Server, refusal
from yakt.ops.directory.paths import Files


class Move(NamedTuple):
    """A broker on its old host and on its new one, with the user's file; None if that is lost."""

    old: Server
    new: Server
    edited: str | None


def move_marker(broker: Server) -> Path:
    """This file has the `HOST[=RACK]` to which the broker has moved from its host."""
    return Path(broker.host, f"moved-broker{broker.id}")


def find_moves(layout: Layout, disk: Files, derived: Files) -> list[Move]:
    """The moves since the run that has recorded `derived`. Raises ConfigError."""
    recorded = hosts_by_id(derived)
    on_disk = hosts_by_id(disk)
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


def hosts_by_id(files: Files) -> defaultdict[int, list[str]]:
    """The hosts that have a broker's settings among these files."""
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
