"""Greets a node that has connected to this one, refuses or accepts it, and serves its connection."""

from collections import Counter
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from functools import partial

import trio

from yakt.errors import RemoteProtocolError
from yakt.logger import logger
from yakt.peer.addresses import KnownNode
from yakt.peer.connection import (
    PeerConnection,
    receive_hello,
    send_hello,
)
from yakt.peer.direct import keep_alive, remote_address
from yakt.peer.hello import check_hello
from yakt.peer.local_end import HelloEnd, LocalEnd, describe
from yakt.peer.messages import (
    Identity,
    Refusal,
    Welcome,
)
from yakt.peer.repair_connection import RepairServer, asks_for_repair
from yakt.raft.trust.rules import votes_in_repair

HANDSHAKES_MAX = 64
"""The most accepted connections that may be waiting to finish their hello."""
HANDSHAKES_PER_HOST_MAX = 16
"""The most accepted connections from one host that may be waiting to finish their hello."""


class AwaitedHellos:
    """Counts the accepted connections that have not finished their hello, by host."""

    def __init__(self) -> None:
        self._by_host: Counter[str] = Counter()

    @contextmanager
    def one_more(self, host: str) -> Iterator[None]:
        """Count a connection while its hello is awaited. Raises RemoteProtocolError if there are too many already."""
        if self._by_host.total() >= HANDSHAKES_MAX or self._by_host[host] >= HANDSHAKES_PER_HOST_MAX:
            raise RemoteProtocolError("too many connections wait for a hello")
        self._by_host[host] += 1
        try:
            yield
        finally:
            self._by_host[host] -= 1
            if not self._by_host[host]:
                del self._by_host[host]


async def serve_accepted(
    end: LocalEnd, hellos: AwaitedHellos, repairs: RepairServer | None, stream: trio.abc.Stream
) -> None:
    """Exchange hellos on an accepted connection, and serve it if it comes from a member."""
    host, address = remote_address(stream)
    keep_alive(stream)
    async with AsyncExitStack() as closing:
        closing.push_async_exit(stream)
        try:
            with hellos.one_more(host), trio.fail_after(end.limits.hello_timeout_s):
                stream, hello = await receive_checked_hello(end, stream, closing)
                if repairs is not None and asks_for_repair(hello):
                    await repairs.welcome(end, stream, hello)
                    serve = partial(repairs.serve, stream)
                else:
                    serve = partial(_serve_member, end, await _greet(end, stream, hello), host)
        except trio.TooSlowError:
            log_refusal(end, host, address, f"no hello within {end.limits.hello_timeout_s:g} s")
        except (trio.BrokenResourceError, RemoteProtocolError) as exc:
            log_refusal(end, host, address, describe(exc))
        else:
            await serve()


async def _serve_member(end: LocalEnd, connection: PeerConnection, host: str) -> None:
    end.look_for_duplicate(connection, host)
    try:
        why = await connection.run()
    finally:
        member = end.members.get(connection.node)
        if member is not None and member.accepted is connection:
            member.accepted = None
        end.members.forget_observers()
    end.log(logger.info, f"left {connection.node}", "peer disconnected", peer=connection.node, reason=why)


async def receive_checked_hello(
    end: HelloEnd, stream: trio.abc.Stream, closing: AsyncExitStack
) -> tuple[trio.abc.Stream, Identity]:
    """Do the TLS handshake, if any, and read the hello. Returns the stream to go on with, which `closing` closes.

    Raises RemoteProtocolError if the certificate is not valid for the node in the hello.
    """
    if end.security is not None:
        stream = await end.security.accept(stream)
        closing.push_async_exit(stream)
    hello = await receive_hello(stream)
    if end.security is not None:
        end.members.check_certificate(end.security, stream, hello.node_id)
    return stream, hello


async def _greet(end: LocalEnd, stream: trio.abc.Stream, hello: Identity) -> PeerConnection:
    """Answer a hello. Raises RemoteProtocolError if the other node is refused, after telling it the reason."""
    recognizes = False
    member = end.members.get(hello.node_id)
    has_place = member is not None or end.members.has_place
    connected = None if member is None else member.counted
    me = end.hello()
    verdict = check_hello(me, hello, connected, has_place=has_place)
    if verdict.refusal is Refusal.HISTORY:
        end.meet_stranger(hello)
    if verdict.refusal is Refusal.NONE:
        member = end.members.setdefault(hello.node_id, KnownNode())
        recognizes = end.meet(member, hello)
    welcome = Welcome(
        refusal=verdict.refusal,
        message=verdict.message,
        protocol=verdict.protocol,
        recognized_as_voter=recognizes,
        identity=me,
        others=() if verdict.refusal is not Refusal.NONE else end.members.addresses_for(hello.node_id),
        duplicates=end.duplicates.addresses_for(hello, trio.current_time()),
    )
    if member is None or verdict.refusal is not Refusal.NONE:
        await send_hello(stream, welcome)
        raise RemoteProtocolError(verdict.message)
    member.welcomes_under_way += 1
    try:
        await send_hello(stream, welcome)
    finally:
        member.welcomes_under_way -= 1
    end.check_still_true(me)
    member = end.members.setdefault(hello.node_id, member)
    connection = end.connection(stream, hello, verdict.protocol, dialled=False, recognizes_peer=recognizes)
    if member.accepted is not None:
        member.accepted.close("the peer opened a new connection")
    member.accepted = connection
    is_empty = me.standing is not None and me.standing.lineage_id is None
    must_join = is_empty and votes_in_repair(hello.node_id, hello.standing)
    if not member.is_named and (must_join or not any(other.dialled for other in end.members.values())):
        # This node is empty, and may know no node of its cluster. A peer that connects has it in its log or
        # configuration, so connect back.
        member.told_address = hello.peer
        end.members.dial_if_named(hello.node_id, member)
    member.reached_us.set()
    return connection


def log_refusal(end: HelloEnd, host: str, address: str, why: str) -> None:
    """Log a refused connection, at a limited rate for each host."""
    end.log(logger.warning, host, "peer connection refused", address=address, reason=why)
