"""Dials one member again and again, and serves the connection while there is one."""

import trio

from yakt.errors import RemoteProtocolError
from yakt.ids import NodeId
from yakt.logger import logger
from yakt.peer.addresses import KnownNode
from yakt.peer.connection import (
    NoHelloError,
    receive_welcome,
    send_hello,
)
from yakt.peer.dial import Dial
from yakt.peer.direct import keep_alive
from yakt.peer.hello import check_welcome, is_stranger
from yakt.peer.local_end import HelloEnd, LocalEnd, describe
from yakt.peer.messages import (
    Welcome,
)
from yakt.peer.security import PeerSecurity
from yakt.raft.events import DialProgress
from yakt.tasks import ContainFailure

TROUBLES_MAX = 10
"""The most distinct connection errors that are logged before a node is reached again."""
TOLD_FAILURES_MAX = 100
"""A node that only others have named is forgotten after this many failed attempts in a row, which take under two
minutes."""

BACK_OFF_MIN_S = 0.02
BACK_OFF_MAX_S = 1.0
BACK_OFF_REFUSED_S = 0.2
"""The longest back-off for a voter whose host is up.

A starting voter must hear from its cluster within `RaftConfig.founding_wait`.
"""


async def keep_dialling(end: LocalEnd, node: NodeId, member: KnownNode) -> None:
    """Dial a node again and again.

    A connection to one that is no longer named stays open until it ends by itself: a leader that was removed still
    answers what was forwarded to it.
    """
    failures = 0
    end.report_dial(node, DialProgress.STARTED)
    while member.is_named:
        member.reached_us = trio.Event()
        started = trio.current_time()
        with ContainFailure("peer connection"):  # A failure to reach one node must not close the links to the others.
            await _dial_once(end, node, member, member.next_dial(failures))
        lived = trio.current_time() - started
        # A link that broke soon after it was opened counts as a failure, too: otherwise there would be no pause.
        failures = 0 if member.known is not None and lived >= BACK_OFF_MAX_S else failures + 1
        if failures >= TOLD_FAILURES_MAX:
            member.told_address = ""
        pause = back_off(failures, end.random())
        is_voter = member.configured is not None or member.logged_address
        with trio.move_on_after(min(pause, BACK_OFF_REFUSED_S) if member.was_refused and is_voter else pause):
            await member.reached_us.wait()
    member.is_dialling = False
    end.members.forget_observers()


async def _dial_once(end: LocalEnd, node: NodeId, member: KnownNode, dial: Dial) -> None:
    """Dial a member and serve the connection until it ends; afterwards `trouble` says why it ended."""

    async def connect() -> trio.abc.Stream:
        connected = await dial()
        end.report_dial(node, DialProgress.CONNECTED)
        return connected

    stream: trio.abc.Stream | None = None
    member.was_refused = False
    try:
        stream, welcome = await reach(end, node, connect)
        if welcome.identity.cluster_id != end.me.cluster_id:
            end.report_dial(node, DialProgress.OTHER_CLUSTER)
        if is_stranger(end.hello(), welcome.identity):
            end.meet_stranger(welcome.identity)
        protocol = check_welcome(end.hello(), welcome, node)
    except trio.TooSlowError:
        _unreachable(end, node, member, f"no answer for {end.limits.hello_timeout_s:g} s")
    except (OSError, trio.BrokenResourceError, RemoteProtocolError) as exc:
        member.was_refused = isinstance(exc, ConnectionRefusedError)
        _unreachable(end, node, member, describe(exc))
    else:
        logger.debug("connection opened", port="peer", to_node=node)
        await _serve_dialled(end, stream, member, welcome, protocol)
        logger.debug("connection closed", port="peer", to_node=node)
    finally:
        if stream is not None:
            await trio.aclose_forcefully(stream)


async def reach(end: HelloEnd, node: NodeId, dial: Dial) -> tuple[trio.abc.Stream, Welcome]:
    """Connect and exchange hellos. If TLS is optional and fails, try again without TLS."""
    if end.security is not None:
        stream = await dial()
        try:
            return await _introduce(end, stream, node, end.security)
        except (trio.BrokenResourceError, RemoteProtocolError) as exc:
            if not end.security.is_optional:
                raise
            why = describe(exc)
        stream, welcome = await _introduce(end, await dial(), node, None)
        end.log(logger.warning, f"plain {node}", "peer reached without TLS", peer=node, reason=why)
        return stream, welcome
    return await _introduce(end, await dial(), node, None)


async def _introduce(
    end: HelloEnd, stream: trio.abc.Stream, node: NodeId, security: PeerSecurity | None
) -> tuple[trio.abc.Stream, Welcome]:
    """Exchange hellos on a connection that was dialled. It is closed if that fails."""
    try:
        keep_alive(stream)
        with trio.fail_after(end.limits.hello_timeout_s):
            if security is not None:
                stream = await security.dial(stream)
                end.members.check_certificate(security, stream, node)
            await send_hello(stream, hello := end.hello())
            try:
                welcome = await receive_welcome(stream)
            except NoHelloError:
                if security is None:
                    raise
                raise RemoteProtocolError(security.why_unanswered(hello)) from None
        end.check_still_true(hello)
        return stream, welcome
    except BaseException:
        await trio.aclose_forcefully(stream)
        raise


def _unreachable(end: LocalEnd, node: NodeId, member: KnownNode, why: str) -> None:
    end.report_dial(node, DialProgress.FAILED)

    # Logged once for each new reason, not at every attempt. Each address of the node may fail for its own reason.
    member.trouble = why
    if why not in member.logged_troubles and len(member.logged_troubles) < TROUBLES_MAX:
        member.logged_troubles.add(why)
        logger.warning("peer cannot be reached", peer=node, reason=why)


async def _serve_dialled(
    end: LocalEnd, stream: trio.abc.Stream, member: KnownNode, welcome: Welcome, protocol: int
) -> None:
    peer = welcome.identity
    recognizes = end.meet(member, peer)
    connection = end.connection(stream, peer, protocol, dialled=True, recognizes_peer=recognizes)
    member.dialled = connection
    member.trouble = None
    member.logged_troubles.clear()
    end.members.take_addresses(welcome.others)
    end.duplicates.note_welcome(peer.node_id, welcome.duplicates, trio.current_time())
    end.look_for_duplicate(connection)
    end.log(logger.info, f"dialled {peer.node_id}", "peer reached", peer=peer.node_id, protocol=protocol)
    end.events.link_opened(peer.node_id, welcome.recognized_as_voter)
    end.events.turn_ended()
    try:
        with ContainFailure("peer connection"):  # The core must hear that this link is lost, whatever has ended it.
            member.trouble = await connection.run()
    finally:
        member.dialled = None
        member.forwarded.clear()
        member.reached_us = trio.Event()  # The event may have been set before the link was lost.
    end.log(logger.warning, f"lost {peer.node_id}", "peer lost", peer=peer.node_id, reason=member.trouble)
    end.events.link_lost(peer.node_id)
    end.events.turn_ended()


def back_off(failures: int, chance: float) -> float:
    """Seconds to wait before dialling again: doubled with each failure in a row, and half of it random. `chance` is in
    [0, 1)."""
    return min(BACK_OFF_MAX_S, BACK_OFF_MIN_S * (1 << min(failures, 16))) * (1 + chance) / 2
