"""The address of a listener: a host and a port. No name is looked up here. Pure.

Short commands import this module, so it imports `ipaddress` only where it is needed.
"""

import re
from typing import NamedTuple

_NAME = re.compile(r"(?!-)[A-Za-z0-9_-]{1,63}(?<!-)(\.(?!-)[A-Za-z0-9_-]{1,63}(?<!-))*\.?")
_PORT = re.compile(r"[0-9]{1,5}")
_WILDCARDS = frozenset({"0.0.0.0", "::"})


class Address(NamedTuple):
    """A host, without the brackets of IPv6, and a port from 0 to 65535. Port 0 means any free port."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> "Address":
        """Parse `host:port`, or `[::1]:7101` for IPv6. Raises ValueError, whose message says what is wrong."""
        refuse_login(text)
        scheme, slashes, rest = text.partition("://")
        if slashes:
            meant = ("0.0.0.0" if rest.startswith(":") else "") + rest.split("/")[0]  # Kafka's :9093 is all addresses
            raise ValueError(f'"{text}": leave out "{scheme}://"; an address is host:port, as in {meant}')
        host, colon, port = text.rpartition(":")
        if host in ("", "*") and colon and _PORT.fullmatch(port):
            raise ValueError(f'"{text}" is not host:port; to listen on all addresses, write 0.0.0.0:{port}')
        if not colon or not host:
            raise ValueError(f'"{text}" is not host:port')
        if host.startswith("[") and host.endswith("]"):
            import ipaddress

            try:
                host = str(ipaddress.IPv6Address(host[1:-1]))  # in its canonical form
            except ValueError:
                raise ValueError(f'"{text}": "{host[1:-1]}" is not an IPv6 address') from None
        elif ":" in host:
            raise ValueError(f'"{text}": an IPv6 address is written in brackets, as in [::1]:7101')
        elif re.fullmatch(r"[0-9.]+", host):
            if not _is_ipv4(host):
                raise ValueError(f'"{text}": "{host}" is not an IPv4 address')
        elif len(host) > 253 or not _NAME.fullmatch(host):
            raise ValueError(f'"{text}": "{host}" is not a host name')
        if "/" in port:
            raise ValueError(f'"{text}": leave out the path after the port')
        if not _PORT.fullmatch(port) or int(port) > 65535:
            raise ValueError(f'"{text}": a port is a number from 0 to 65535')
        return cls(host, int(port))

    @property
    def is_wildcard(self) -> bool:
        """Whether the host means all interfaces. A server can listen on such an address, but clients cannot connect to
        it.
        """
        return self.host in _WILDCARDS

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def refuse_login(text: str) -> None:
    """Raise ValueError, without repeating the text, if an address or a list of them has `USER:PASSWORD@`.

    Call this before splitting a list, because a password may have commas.
    """
    if "@" not in text and "=" not in text:
        return
    before_host = re.sub(r"(^|,)\s*[0-9]+@", "", text).rpartition("@")[0]
    if ":" in before_host or "password=" in text.lower():
        raise ValueError("an address is host:port, without a user or a password")


def _is_ipv4(host: str) -> bool:
    """Whether the host is four numbers from 0 to 255, without leading zeros, which some programs read as octal."""
    numbers = host.split(".")
    return len(numbers) == 4 and all(number.isdecimal() and str(min(int(number), 255)) == number for number in numbers)


def parse_controllers(text: str) -> tuple[Address, ...]:
    """Addresses separated by commas; also the value of controller.quorum.voters, with its ids. Raises ValueError."""
    refuse_login(text)
    return tuple(dict.fromkeys(Address.parse(re.sub(r"^[0-9]+@", "", one.strip())) for one in text.split(",")))
