"""Derives the configuration of an additional node from that of an existing one. All settings and comments are kept,
and only what must differ is changed.
"""

import re

from yakt.config.file import parse_config
from yakt.config.settings import Listener
from yakt.config.toml_lines import KeyLines, TomlPath
from yakt.errors import ConfigError
from yakt.net.address import Address

LISTENERS = ("peer", "line", "http", "kafka")
FIRST_VOTERS = 3
"""A new node may not reuse the id of the first voters in the list, up to this many. `--join` itself may have added a
later one, and the command can be repeated for that node, for instance to correct its host.
"""


def further_node(text: str, source: str, node_id: int, host: str | None) -> str:
    """The text `source` for another node: on the machine `host`, or on the same machine with other ports.

    Raises ConfigError if the text has a fault, has no place for the changes, or has that node among its first
    voters.
    """
    config = parse_config(text, source)
    named: dict[int, Address] = {voter.id: voter.address for voter in config.cluster.voters}
    if node_id in list(named)[:FIRST_VOTERS] or (node_id == config.node.id and node_id in named):
        raise ConfigError([f"{source}: node {node_id} is already one of its voters: choose an unused node id"])
    editor = _Editor(text, source)
    editor.set(("node", "id"), str(node_id))
    old, new = f"node{config.node.id}", f"node{node_id}"
    name = config.node.data.name.replace(old, new) if old in config.node.data.name else new
    editor.set(("node", "data"), _quoted(config.node.data.with_name(name)))
    for table in LISTENERS:
        listener: Listener | None = getattr(config, table)
        if listener is not None:
            _move(editor, table, listener, node_id - config.node.id, host)
    made = editor.text
    address = parse_config(made, f"{source}, changed for node {node_id}").peer.advertised
    if node_id in named:
        made = made.replace(_quoted(named[node_id]), _quoted(address))
    return made


def _move(editor: "_Editor", table: str, listener: Listener, distance: int, host: str | None) -> None:
    """Give the listener an address of its own."""

    def moved(address: Address) -> Address:
        if host is None:
            return address._replace(port=address.port and address.port + distance)
        return address._replace(host=host)

    listen = listener.listen
    editor.set((table, "listen"), _quoted(listen if host is not None and listen.is_wildcard else moved(listen)))
    if listener.advertised != listen or editor.has((table, "advertised")):
        editor.set((table, "advertised"), _quoted(moved(listener.advertised)))


def _quoted(value: object) -> str:
    return '"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"'


class _Editor:
    """Changes values in a TOML text, line by line."""

    def __init__(self, text: str, source: str) -> None:
        self.text = text
        self._source = source

    def has(self, path: TomlPath) -> bool:
        """Whether a key is written in the text."""
        known = KeyLines(self.text)
        return known.find(path) not in (0, known.find(path[:1]))

    def set(self, path: TomlPath, value: str) -> None:
        """Write the value of a key; a key that is missing comes below the header of its table."""
        table, key = str(path[0]), str(path[1])
        known, lines = KeyLines(self.text), self.text.split("\n")
        header, line = known.find((table,)), known.find(path)
        written = re.compile(rf"(\s*{key}\s*=\s*)(\"(?:[^\"\\]|\\.)*\"|'[^']*'|[0-9]+)(\s*(?:#.*)?)\r?")
        if line and (found := written.fullmatch(lines[line - 1])):
            lines[line - 1] = found[1] + value + found[3]
        elif header and line in (0, header) and lines[header - 1].lstrip().startswith(f"[{table}]"):
            lines.insert(header, f"{key} = {value}")
        else:
            advice = f"copy the file, and write {key} = {value} yourself"
            raise ConfigError([f"{self._source}: {table}.{key} cannot be changed here: {advice}"])
        self.text = "\n".join(lines)
