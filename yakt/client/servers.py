"""The servers that a client asks: where they come from if nobody names them, and which is asked next.

All clients share this, also the one-shot command, so it imports little.
"""

import os
from collections.abc import Sequence

from yakt.line.program_options import OptionError
from yakt.net.address import Address, refuse_login

DEFAULT_PORT = 7201
DEFAULT_SERVERS = "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203"
"""The line ports of `yakt dev` and of the files in conf/."""


def parse_addresses(text: str) -> tuple[Address, ...]:
    """Addresses separated by commas, at least one. Raises ValueError."""
    refuse_login(text)
    addresses = tuple(Address.parse(part.strip()) for part in text.split(",") if part.strip())
    if not addresses:
        raise ValueError("an address is needed, HOST:PORT")
    return addresses


def parse_servers(text: str) -> tuple[Address, ...]:
    """The addresses of line ports, in which a host alone stands for its DEFAULT_PORT. Raises ValueError."""
    refuse_login(text)
    parts = [part.strip() for part in text.split(",") if part.strip()]
    for part in parts:
        if part.lstrip(":").isdecimal() and not part.startswith("::"):
            raise ValueError(f'"{part}" has no host: write HOST:PORT, as in localhost:{part.lstrip(":")}')
        if part.startswith(("http://", "https://")):
            raise ValueError(f'"{part}" is a URL: write HOST:PORT with the line port of a node, such as {DEFAULT_PORT}')
    return parse_addresses(
        ",".join(part if ":" in part.rpartition("]")[2] else f"{part}:{DEFAULT_PORT}" for part in parts)
    )


def find_servers(option: str) -> tuple[Address, ...]:
    """Return the servers of `--server`, otherwise of `$YAKT_SERVER`, otherwise DEFAULT_SERVERS. Raises ValueError."""
    for name, text in (("--server", option), ("$YAKT_SERVER", os.environ.get("YAKT_SERVER", ""))):
        if text:
            try:
                return parse_servers(text)
            except ValueError as exc:
                raise OptionError(f"{name}: {exc}") from None
    return parse_addresses(DEFAULT_SERVERS)


def is_any_named(option: str) -> bool:
    """Whether the user has named a server. DEFAULT_SERVERS are only places where a node may be."""
    return bool(option or os.environ.get("YAKT_SERVER"))


def advise_on_defaults(servers: Sequence[Address]) -> str:
    """What a command adds to the message that none of these servers answers. Empty unless they are the defaults."""
    if set(servers) != set(parse_addresses(DEFAULT_SERVERS)):
        return ""
    return "; these are the default addresses, so if your nodes have others, name a node with --server HOST:PORT"


def are_several_named(servers: Sequence[Address], option: str) -> bool:
    """Whether the user has named several servers."""
    return len(servers) > 1 and is_any_named(option)


def is_voter_check(line: str) -> bool:
    """Whether a line is `HEALTH voter=true`, which no server can answer for another."""
    words = [word for word in line.lower().replace('"', "").split() if not word.startswith("@")]
    return words[:1] == ["health"] and "voter=true" in words


def choose_servers(servers: str | Sequence[Address] | None) -> Sequence[Address]:
    """The servers that a program names, as text or addresses; None stands for those of the command line."""
    if servers is None:
        return find_servers("")
    return parse_servers(servers) if isinstance(servers, str) else servers


class Routing:
    """The servers of a cluster, and which of them is asked next. All requests of a client share one."""

    def __init__(self, servers: Sequence[Address]) -> None:
        if not servers:
            raise ValueError("at least one server is needed, HOST:PORT")
        self._servers = tuple(servers)
        self._leader: Address | None = None
        self.is_leader_reachable = True
        """Whether to send writes to the leader; otherwise any node forwards them."""

    @property
    def servers(self) -> tuple[Address, ...]:
        """The servers that the client was given, starting with the one to ask next."""
        return self._servers

    def in_turn(self) -> list[Address]:
        """The addresses to try: the leader, if one is known, then the servers."""
        if self._leader is None:
            return list(self._servers)
        return [self._leader, *(server for server in self._servers if server != self._leader)]

    @property
    def leader(self) -> Address | None:
        """The leader as a node named it, unless it has failed since."""
        return self._leader

    def leads(self, leader: Address) -> None:
        """Record the leader that a node has named."""
        self._leader = leader

    def failed(self, address: Address) -> None:
        """Move a server to the end of the list, because it is unreachable, does not answer, or cannot help."""
        if address in self._servers:
            others = [server for server in self._servers if server != address]
            self._servers = (*others, address)
        if address == self._leader:
            self._leader = None
            self.is_leader_reachable = address in self._servers
        else:
            self.is_leader_reachable = True  # as far as the next server knows
