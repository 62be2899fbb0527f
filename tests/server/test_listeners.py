"""The advice for a listener that cannot be opened fits the cause."""

import errno
import socket
import sys
from collections.abc import Sequence
from typing import Any

import pytest
import trio

from tests.logs import capture_logs
from yakt.config.settings import Listener
from yakt.errors import ConfigError
from yakt.net.address import Address
from yakt.server.listeners import open_listener


async def problem(host: str, port: int) -> str:
    """The message of the ConfigError."""
    address = Address(host, port)
    with pytest.raises(ConfigError) as raised:
        await open_listener(Listener(address, address), "line")
    [message] = raised.value.problems
    return str(message)


async def test_a_port_that_is_in_use() -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        port = other.getsockname()[1]
        message = await problem("127.0.0.1", port)
    assert message.startswith(f"cannot listen on 127.0.0.1:{port}: ")
    assert f"stop the process that uses port {port}, or choose another port" in message
    assert message.endswith("@ $.line.listen")


async def test_an_address_that_another_machine_has() -> None:
    message = await problem("192.0.2.1", 0)  # an address of RFC 5737, which no machine has
    assert "this machine does not have that address; use one that it has" in message
    assert "stop" not in message


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        (PermissionError(errno.EACCES, "Permission denied"), "choose one from 1024 on"),
        (OSError(errno.EMFILE, "Too many open files"), "raise the limit (ulimit -n)"),
        (OSError(errno.EAFNOSUPPORT, "Address family not supported"), "use an IPv4 address"),
        (OSError(errno.EIO, "Input/output error"), "choose another address"),
    ],
)
async def test_other_causes(error: OSError, advice: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(port: int, *, host: str) -> None:
        await trio.lowlevel.checkpoint()
        raise error

    monkeypatch.setattr(trio, "open_tcp_listeners", fail)
    message = await problem("127.0.0.1", 80)
    assert message.startswith(f"cannot listen on 127.0.0.1:80: {error.strerror}; ")
    assert advice in message


class Names(trio.abc.HostnameResolver):
    """A name server that gives these answers one after the other, and then stays with the last."""

    def __init__(self, *answers: Sequence[str]) -> None:
        self._answers = list(answers)

    async def getaddrinfo(self, host: object, port: Any, *_options: int) -> Any:  # type: ignore[override]
        answer = self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]
        if not answer:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, port)) for address in answer]

    async def getnameinfo(self, sockaddr: object, flags: int) -> tuple[str, str]:
        raise NotImplementedError


async def bound(host: str) -> tuple[list[tuple[str, int]], list[str]]:
    """Where a listener on this host and any free port listens, and what it logs."""
    with capture_logs() as logged:
        opened = await open_listener(Listener(Address(host, 0), Address(host, 0)), "peer")
    places = [one.socket.getsockname()[:2] for one in opened.sockets]
    for one in opened.sockets:
        await one.aclose()
    assert {port for _, port in places} == {opened.address.port}
    return places, [event["event"] for event in logged]


@pytest.mark.usefixtures("autojump_clock")
async def test_a_node_waits_for_a_name_that_is_not_in_dns_yet_or_still_has_its_old_address() -> None:
    own = ["127.0.1.1", "127.0.1.2"] if sys.platform == "linux" else ["127.0.0.1"]
    trio.socket.set_custom_hostname_resolver(Names([], [], ["192.0.2.1"], ["192.0.2.1", *own]))
    places, [waiting, loopback] = await bound("n0.invalid")
    assert [host for host, _ in places] == own
    assert waiting == "waiting up to 300 s for n0.invalid to resolve to this machine"
    assert loopback.startswith(
        f"no other machine can reach n0.invalid:0: here, n0.invalid resolves to {' and '.join(own)}"
    )


@pytest.mark.usefixtures("autojump_clock")
async def test_a_name_that_never_comes() -> None:
    trio.socket.set_custom_hostname_resolver(Names([]))
    assert 'instead of "n0.invalid"' in await problem("n0.invalid", 0)


async def test_localhost_is_meant_to_be_on_this_machine_only() -> None:
    assert (await bound("localhost"))[1] == []


async def test_the_wildcard_of_ipv6_serves_ipv4_too() -> None:
    places, logged = await bound("::")
    assert places[-1][0] == "0.0.0.0"
    assert logged == []
