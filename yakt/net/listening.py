"""Explains why a node cannot listen on an address, and finds out whether an address belongs to this machine."""

import errno
import ipaddress
import socket
from collections.abc import Collection

from yakt.net.address import Address


def find_address_problem(address: Address) -> str | None:
    """Why nothing on this machine can listen or be reached at this address, on any port; None if the address works."""
    try:
        found = socket.getaddrinfo("0.0.0.0" if address.is_wildcard else address.host, 0, type=socket.SOCK_STREAM)
    except OSError as exc:
        return explain_listen_error(exc, address)
    usable, problem = [], None
    for family, _, _, _, place in found:
        try:
            with socket.socket(family) as probe:
                probe.bind(place)
            usable.append(str(place[0]))
        except OSError as exc:
            problem = explain_listen_error(exc, address)
    return loopback_warning(address, usable) if usable else problem


def is_name(host: str) -> bool:
    """Whether the host is a name that must be resolved, as opposed to an IP address."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return True
    return False


def is_loopback(host: str) -> bool:
    """Whether the host always means the local machine."""
    if is_name(host):
        return f".{host.lower().removesuffix('.')}".endswith(".localhost")
    return ipaddress.ip_address(host).is_loopback


def loopback_warning(address: Address, found: Collection[str]) -> str | None:
    """A warning if a host name that other machines may use resolves here only to the loopback addresses in `found`."""
    if is_loopback(address.host) or not all(map(is_loopback, found)):
        return None
    return (
        f"no other machine can reach {address}: here, {address.host} resolves to {' and '.join(found)}; correct "
        f'/etc/hosts, or write listen = "0.0.0.0:{address.port}"'
    )


def explain_listen_error(exc: OSError, address: Address) -> str:
    """What went wrong, and what to do."""
    return f"cannot listen on {address}: {exc.strerror or exc}; {_advice(exc, address)}"


def _advice(exc: OSError, address: Address) -> str:
    if isinstance(exc, socket.gaierror):
        return f'use a name or an address of this machine instead of "{address.host}", or 0.0.0.0 for all its addresses'
    match exc.errno:
        case errno.EADDRINUSE:
            return f"stop the process that uses port {address.port}, or choose another port"
        case errno.EADDRNOTAVAIL:
            return "this machine does not have that address; use one that it has, or 0.0.0.0 for all of them"
        case errno.EACCES | errno.EPERM:
            return "this user may not use that port; choose one from 1024 on, or grant the process CAP_NET_BIND_SERVICE"
        case errno.EMFILE | errno.ENFILE:
            return "too many files are open; raise the limit (ulimit -n)"
        case errno.EAFNOSUPPORT:
            return "this machine does not support that kind of address; use an IPv4 address"
    return "choose another address"
