"""The links of one node to the others of its cluster: keeps them connected and hands over their messages.

Theory of operation. A pair of nodes has two connections. Each node sends its requests over the one that it dialled, and
answers the other's requests over the one that it accepted. So the two need not agree on one connection, and a lost one
loses the requests of one side only. After a failure a node waits before it dials again, longer each time and with
jitter, but it dials at once when the other node has connected to it. There is at most one connection in each direction:
a new one replaces the old, which is most likely half open.

A node dials those that its configuration or the log names. Any other node of the cluster may connect to it, to follow
the log as an observer. Whoever connects is told where the voters are: they may have moved, or changed since the
configuration of a new node was written.

Which data directory belongs to a voter's id is known to the core; `PeerEvents.peer_met` asks it.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, contextmanager
from typing import Protocol

import attrs
import trio

from yakt.errors import RemoteProtocolError
from yakt.ids import ZERO_UUID, Instant, NodeId, ReplicaKey
from yakt.logger import logger
from yakt.net.log_limiter import LogLimiter
from yakt.peer import codec
from yakt.peer.connection import (
    DEFAULT_LIMITS,
    ConnectionLimits,
    NoHelloError,
    PeerConnection,
    receive_hello,
    receive_welcome,
    send_hello,
)
from yakt.peer.dial import Dial, dial_text
from yakt.peer.direct import keep_alive, remote_address
from yakt.peer.hello import check_hello, check_welcome, is_stranger
from yakt.peer.messages import (
    Addresses,
    ForwardRequest,
    ForwardResponse,
    Identity,
    PeerAddress,
    PeerMessage,
    PingRequest,
    PingResponse,
    Refusal,
    Welcome,
)
from yakt.peer.security import Newcomers, PeerSecurity, host_of
from yakt.raft.messages import Message, Request, Standing

OBSERVERS_MAX = 100
"""Connected nodes that neither the configuration nor the log names."""
TROUBLES_MAX = 10
"""Reasons that are logged before a node is reached again."""
TOLD_SIZE_MAX = 2000
"""The addresses that a node tells another, in characters."""
TOLD_FAILURES_MAX = 100
"""A node that only others have named is forgotten after so many attempts in a row to reach it, within two minutes."""

BACK_OFF_MIN_S = 0.02
BACK_OFF_MAX_S = 1.0
BACK_OFF_REFUSED_S = 0.2
"""The longest wait for a voter whose host is up. It has to hear from its cluster before `RaftConfig.founding_wait`."""
HANDSHAKES_MAX = 64
"""Accepted connections that have not finished their hello, in all."""
HANDSHAKES_PER_HOST_MAX = 16
"""The same, from one host."""
FORWARDED_MAX = 65536
"""Requests forwarded to one member that wait for their response; beyond that the oldest is forgotten."""


class PeerEvents(Protocol):
    """The events that the links report. None of these functions may wait; `turn_ended` follows each group of calls."""

    def peer_met(self, peer: Identity) -> bool:
        """A hello of `peer` came in. Returns whether this node recognizes it as a voter."""

    def stranger_met(self, peer: Identity) -> None:
        """A hello of a node of another history came in. The connection is closed."""

    def bytes_arrived(self, source: NodeId) -> None:
        """A part of a response of `source` has arrived, and the rest has not."""

    def link_opened(self, peer: NodeId, recognized_as_voter: bool) -> None:
        """Requests to `peer` can be sent. `recognized_as_voter`: it counts this node as a voter."""

    def link_lost(self, peer: NodeId) -> None:
        """Requests that were sent to `peer`, forwarded commands included, will get no response."""

    def received(self, source: NodeId, message: Message, correlation: int) -> None:
        """A request of `source`, or its response to a request of this node."""

    def forwarded(self, source: NodeId, request: ForwardRequest, reply: Callable[[ForwardResponse], None]) -> None:
        """`source` forwards commands to this node. `reply` must be called once; it does nothing after a lost link."""

    def forward_answered(self, source: NodeId, response: ForwardResponse, correlation: int) -> None:
        """The response to `Links.forward`."""

    def turn_ended(self) -> None:
        """All events of one turn have been reported."""


@attrs.frozen
class LinkStatistics:
    """The state of the links with one member. `protocol` is 0 while this node has no connection that it dialled."""

    peer: NodeId
    dialled: bool
    accepted: bool
    protocol: int
    trouble: str | None
    """Why this node has no connection that it dialled; None while it has one."""
    dropped: int
    """How many messages the present connections dropped because a queue was full."""


@attrs.define
class _Member:
    configured: Dial | None = None
    logged_address: str = ""
    """Where the log says that this voter is reached; empty if it does not."""
    told_address: str = ""
    """Where another node reaches it, which said so in its welcome; empty if none did."""
    is_dialling: bool = False
    """Whether a task dials it, or serves the connection that it dialled."""
    dialled: PeerConnection | None = None
    accepted: PeerConnection | None = None
    forwarded: dict[int, int] = attrs.field(factory=dict)
    """The requests that were forwarded over `dialled` and not answered: by correlation id, how many lines each has."""
    known: Identity | None = None
    """From its last hello."""
    trouble: str | None = None
    was_refused: bool = False
    """Its host answered the last attempt, but nothing listened there."""
    logged_troubles: set[str] = attrs.field(factory=set)
    """Why it could not be reached since it last was, as the log says."""
    reached_us: trio.Event = attrs.field(factory=trio.Event)
    """Set when it connects to this node: it is running, so it is dialled at once."""

    @property
    def is_named(self) -> bool:
        """Whether the configuration, the log or another node names it, so that it is to be dialled."""
        return self.configured is not None or self.logged_address != "" or self.told_address != ""

    @property
    def address(self) -> str:
        """Where a voter is reached: as it says itself while it is connected, or else as the log has it."""
        if self.configured is None and not self.logged_address:
            return ""
        is_connected = self.accepted is not None or self.dialled is not None
        said = self.known.peer if self.known is not None and is_connected else ""
        return said or self.logged_address

    def next_dial(self, failures: int) -> Dial:
        """Where to dial it: at each known address in turn, since it may have moved.

        What it says of itself counts only while it is connected to this node.
        """
        said = self.known.peer if self.known is not None and self.accepted is not None else ""
        ways = [] if self.configured is None else [self.configured]
        ways += [dial_text(text) for text in dict.fromkeys((self.logged_address, said, self.told_address)) if text]
        return ways[failures % len(ways)]

    @property
    def counted(self) -> ReplicaKey | None:
        """The connected replica that counts as a voter, if there is one."""
        for link in (self.accepted, self.dialled):
            if link is not None and link.recognizes_peer:
                return link.peer.key
        return None


class _Handshakes:
    """Counts the accepted connections that have not finished their hello, by host."""

    def __init__(self) -> None:
        self._by_host: Counter[str] = Counter()

    @contextmanager
    def one_more(self, host: str) -> Iterator[None]:
        """Count one while its hello is awaited. Raises RemoteProtocolError if there are too many already."""
        if self._by_host.total() >= HANDSHAKES_MAX or self._by_host[host] >= HANDSHAKES_PER_HOST_MAX:
            raise RemoteProtocolError("too many connections wait for a hello")
        self._by_host[host] += 1
        try:
            yield
        finally:
            self._by_host[host] -= 1
            if not self._by_host[host]:
                del self._by_host[host]


class Links:
    """All links of one node. `members` are the other voters of the configuration, each with the function that dials
    it."""

    def __init__(
        self,
        me: Identity,
        members: Mapping[NodeId, Dial],
        events: PeerEvents,
        *,
        random: Callable[[], float],
        limits: ConnectionLimits = DEFAULT_LIMITS,
        security: PeerSecurity | None = None,
        standing: Callable[[], Standing | None] = lambda: None,
    ) -> None:
        """Without `security`, the links are not encrypted, and any node of the cluster may connect.

        `standing` returns the part of this node's hello that changes.
        """
        self._me = me
        self._standing = standing
        self._security = security
        self._members = {node: _Member(dial) for node, dial in members.items()}
        """Those that are named, and those that are connected."""
        self._nursery: trio.Nursery | None = None
        self._events = events
        self._random = random
        self._limits = limits
        self._log_limiter = LogLimiter()
        self._handshakes = _Handshakes()
        self._newcomers = Newcomers()
        self._logged: Mapping[NodeId, str] = {}

    def name_voters(self, addresses: Mapping[NodeId, str]) -> None:
        """The log names these voters, each with the address at which it is reached, if that is known."""
        self._logged = addresses
        for node in addresses:
            self._newcomers.expect(node, "")  # so that it is not let in again once it has been removed
        for node in {*self._members, *addresses} - {self._me.node_id}:
            member = self._members.setdefault(node, _Member())
            if member.logged_address and node not in addresses:
                member.told_address = ""  # It was removed: what others have said of it is out of date.
            member.logged_address = addresses.get(node, "")
            self._adjust_dialling(node, member)
        self._forget_observers()

    def logged_hosts(self) -> dict[NodeId, str]:
        """The hosts of the voters that the log names, this node included; empty where it has none."""
        return {node: host_of(address) for node, address in self._logged.items()}

    def expect(self, node: NodeId, address: str) -> None:
        """An administrator wants this node to vote: for a while, a certificate for its host speaks for it."""
        self._newcomers.expect(node, address)

    def certificate_refusal(self, node: NodeId) -> str | None:
        """Why a node that has just connected with this id was refused for the names in its certificate."""
        return self._newcomers.refusal_of(node) or None

    def _check_certificate(self, security: PeerSecurity, stream: trio.abc.Stream, node: NodeId) -> None:
        """Raise RemoteProtocolError unless the other side is this node.

        Another node's word counts for one that this node does not know: it may have been added while this one was away.
        """
        member = self._members.get(node, _Member())
        told = member.told_address if member.configured is None else ""
        try:
            security.check(stream, node, member.logged_address or told, self._newcomers.address_of(node))
        except RemoteProtocolError as exc:
            self._newcomers.note_refusal(node, str(exc))
            raise
        self._newcomers.note_refusal(node, "")

    def _adjust_dialling(self, node: NodeId, member: _Member) -> None:
        """Dial a node as long as it is named."""
        if self._nursery is not None and member.is_named and not member.is_dialling:
            member.is_dialling = True
            self._nursery.start_soon(self._keep_dialling, node, member)

    def send(self, to: NodeId, message: Message, correlation: int) -> bool:
        """Send a message of the core, with its log bytes filled in; False if it was dropped.

        A response goes over the connection that its request came on; if that was lost, the response is dropped.
        """
        member = self._members.get(to)
        if member is None:
            return False
        if isinstance(message, Request):
            return member.dialled is not None and member.dialled.send_request(message, correlation)
        return member.accepted is not None and member.accepted.send_response(message, correlation)

    def forward(self, to: NodeId, request: ForwardRequest, correlation: int) -> bool:
        """Send commands to the leader. False: they were not sent. Otherwise `forward_answered` or `link_lost` follows.

        One request has at most `codec.FORWARD_LINES_MAX` lines and `codec.FORWARD_SIZE_MAX` bytes, where each line
        counts 4 bytes more than it has. Raises ValueError for more.
        """
        if len(request.lines) > codec.FORWARD_LINES_MAX:
            raise ValueError(f"{len(request.lines)} lines in one request, at most {codec.FORWARD_LINES_MAX}")
        size = sum(map(len, request.lines)) + 4 * len(request.lines)
        if size > codec.FORWARD_SIZE_MAX:
            raise ValueError(f"lines of {size} bytes in one request, at most {codec.FORWARD_SIZE_MAX}")
        member = self._members.get(to)
        if member is None or member.dialled is None or not member.dialled.send_request(request, correlation):
            return False
        member.forwarded[correlation] = len(request.lines)
        if len(member.forwarded) > FORWARDED_MAX:
            del member.forwarded[next(iter(member.forwarded))]
        return True

    def disconnect(self, node: NodeId) -> None:
        """Close the connections with a node, so that both exchange new hellos."""
        member = self._members.get(node, _Member())
        for connection in (member.dialled, member.accepted):
            if connection is not None:
                connection.close("the two nodes have to exchange new hellos")

    def _hello(self) -> Identity:
        return attrs.evolve(self._me, standing=self._standing())

    def _check_still_true(self, hello: Identity) -> None:
        """Raise RemoteProtocolError if this node has entered a named history since it sent `hello`."""
        then, now = (None if said is None else said.history_id for said in (hello.standing, self._standing()))
        if (then or ZERO_UUID) != (now or ZERO_UUID):
            raise RemoteProtocolError("the two nodes have to exchange new hellos")

    def addresses(self, node: NodeId) -> Addresses | None:
        """The other addresses of `node`, from its last hello; None if there was none."""
        known = self.identity(node)
        return known.addresses if known is not None else None

    def identity(self, node: NodeId) -> Identity | None:
        """The last hello of `node`; None if there was none."""
        if node == self._me.node_id:
            return self._me
        member = self._members.get(node)
        return member.known if member is not None else None

    def statistics(self) -> tuple[LinkStatistics, ...]:
        """The state of the links with each node that this one dials, in the order of node ids."""
        return tuple(
            LinkStatistics(
                peer=node,
                dialled=member.dialled is not None,
                accepted=member.accepted is not None,
                protocol=member.dialled.protocol if member.dialled is not None else 0,
                trouble=member.trouble,
                dropped=sum(link.dropped for link in (member.dialled, member.accepted) if link is not None),
            )
            for node, member in sorted(self._members.items())
            if member.is_named
        )

    async def run(self, listeners: Sequence[trio.abc.Listener[trio.abc.Stream]]) -> None:
        """Dial every member and serve the connections that come in, until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            for node, member in self._members.items():
                self._adjust_dialling(node, member)
            nursery.start_soon(_prepare_codecs)
            await trio.serve_listeners(self._serve, list(listeners), handler_nursery=nursery)

    # Dialling

    async def _keep_dialling(self, node: NodeId, member: _Member) -> None:
        """Dial a node again and again. A connection to one that is no longer named goes on until it ends by itself: a
        leader that was removed still answers what was forwarded to it."""
        failures = 0
        while member.is_named:
            member.reached_us = trio.Event()
            started = trio.current_time()
            await self._dial_once(node, member, member.next_dial(failures))
            lived = trio.current_time() - started
            # A link that broke soon after it was opened counts as a failure, too: otherwise there would be no pause.
            failures = 0 if member.known is not None and lived >= BACK_OFF_MAX_S else failures + 1
            if failures >= TOLD_FAILURES_MAX:
                member.told_address = ""
            pause = back_off(failures, self._random())
            is_voter = member.configured is not None or member.logged_address
            with trio.move_on_after(min(pause, BACK_OFF_REFUSED_S) if member.was_refused and is_voter else pause):
                await member.reached_us.wait()
        member.is_dialling = False
        self._forget_observers()

    async def _dial_once(self, node: NodeId, member: _Member, dial: Dial) -> None:
        """Dial a member and serve the connection until it ends; afterwards `trouble` says why it ended."""
        stream: trio.abc.Stream | None = None
        member.was_refused = False
        try:
            stream, welcome = await self._reach(node, member, dial)
            if is_stranger(self._hello(), welcome.identity):
                self._meet_stranger(welcome.identity)
            protocol = check_welcome(self._hello(), welcome, node)
        except trio.TooSlowError:
            self._unreachable(node, member, f"no answer for {self._limits.hello_timeout_s:g} s")
        except (OSError, trio.BrokenResourceError, RemoteProtocolError) as exc:
            member.was_refused = isinstance(exc, ConnectionRefusedError)
            self._unreachable(node, member, describe(exc))
        else:
            await self._serve_dialled(stream, member, welcome, protocol)
        finally:
            if stream is not None:
                await trio.aclose_forcefully(stream)

    async def _reach(self, node: NodeId, member: _Member, dial: Dial) -> tuple[trio.abc.Stream, Welcome]:
        """Connect and exchange hellos; without TLS too, as long as TLS is optional and does not succeed."""
        if self._security is not None:
            stream = await dial()
            try:
                return await self._introduce(stream, node, member, self._security)
            except (trio.BrokenResourceError, RemoteProtocolError) as exc:
                if not self._security.is_optional:
                    raise
                why = describe(exc)
            stream, welcome = await self._introduce(await dial(), node, member, None)
            self._log(logger.warning, f"plain {node}", "peer reached without TLS", peer=node, reason=why)
            return stream, welcome
        return await self._introduce(await dial(), node, member, None)

    async def _introduce(
        self, stream: trio.abc.Stream, node: NodeId, member: _Member, security: PeerSecurity | None
    ) -> tuple[trio.abc.Stream, Welcome]:
        """Exchange hellos on a connection that was dialled. It is closed if that fails."""
        try:
            keep_alive(stream)
            with trio.fail_after(self._limits.hello_timeout_s):
                if security is not None:
                    stream = await security.dial(stream)
                    self._check_certificate(security, stream, node)
                await send_hello(stream, hello := self._hello())
                try:
                    welcome = await receive_welcome(stream)
                except NoHelloError:
                    if security is None:
                        raise
                    raise RemoteProtocolError(security.why_unanswered(hello)) from None
            self._check_still_true(hello)
            return stream, welcome
        except BaseException:
            await trio.aclose_forcefully(stream)
            raise

    def _unreachable(self, node: NodeId, member: _Member, why: str) -> None:
        # Logged once for each new reason, not at every attempt. Each of its addresses may have a reason of its own.
        member.trouble = why
        if why not in member.logged_troubles and len(member.logged_troubles) < TROUBLES_MAX:
            member.logged_troubles.add(why)
            logger.warning("peer cannot be reached", peer=node, reason=why)

    async def _serve_dialled(self, stream: trio.abc.Stream, member: _Member, welcome: Welcome, protocol: int) -> None:
        peer = welcome.identity
        recognizes = self._meet(member, peer)
        connection = self._connection(stream, peer, protocol, dialled=True, recognizes_peer=recognizes)
        member.dialled = connection
        member.trouble = None
        member.logged_troubles.clear()
        self._take_addresses(welcome.others)
        self._log(logger.info, f"dialled {peer.node_id}", "peer reached", peer=peer.node_id, protocol=protocol)
        self._events.link_opened(peer.node_id, welcome.recognized_as_voter)
        self._events.turn_ended()
        try:
            member.trouble = await connection.run()
        finally:
            member.dialled = None
            member.forwarded.clear()
            member.reached_us = trio.Event()  # it may have been set before the link was lost
        self._log(logger.warning, f"lost {peer.node_id}", "peer lost", peer=peer.node_id, reason=member.trouble)
        self._events.link_lost(peer.node_id)
        self._events.turn_ended()

    def _take_addresses(self, others: Sequence[PeerAddress]) -> None:
        """Remember where another node reaches the voters."""
        for other in others:
            if other.node_id != self._me.node_id and (other.node_id in self._members or self._has_place):
                member = self._members.setdefault(other.node_id, _Member())
                member.told_address = other.address
                self._adjust_dialling(other.node_id, member)

    # Accepting

    async def _serve(self, stream: trio.abc.Stream) -> None:
        """Exchange hellos on an accepted connection, and serve it if it comes from a member."""
        host, address = remote_address(stream)
        keep_alive(stream)
        async with AsyncExitStack() as closing:
            closing.push_async_exit(stream)
            try:
                with self._handshakes.one_more(host):
                    connection = await self._greet(stream, closing)
            except trio.TooSlowError:
                self._refuse(host, address, f"no hello within {self._limits.hello_timeout_s:g} s")
            except (trio.BrokenResourceError, RemoteProtocolError) as exc:
                self._refuse(host, address, describe(exc))
            else:
                why = await connection.run()
                member = self._members.get(connection.node)
                if member is not None and member.accepted is connection:
                    member.accepted = None
                self._forget_observers()
                self._log(logger.info, f"left {connection.node}", "peer disconnected", peer=connection.node, reason=why)

    async def _greet(self, stream: trio.abc.Stream, closing: AsyncExitStack) -> PeerConnection:
        """Exchange hellos as the accepting node. Raises RemoteProtocolError for a node that is refused, and
        told so, unless its certificate is wrong. `closing` closes the connection."""
        recognizes = False
        with trio.fail_after(self._limits.hello_timeout_s):
            if self._security is not None:
                stream = await self._security.accept(stream)
                closing.push_async_exit(stream)
            hello = await receive_hello(stream)
            member = self._members.get(hello.node_id)
            if self._security is not None:
                self._check_certificate(self._security, stream, hello.node_id)
            has_place = member is not None or self._has_place
            connected = None if member is None else member.counted
            me = self._hello()
            verdict = check_hello(me, hello, connected, has_place=has_place)
            if verdict.refusal is Refusal.HISTORY:
                self._meet_stranger(hello)
            if verdict.refusal is Refusal.NONE:
                member = self._members.setdefault(hello.node_id, _Member())
                recognizes = self._meet(member, hello)
            await send_hello(
                stream,
                Welcome(
                    refusal=verdict.refusal,
                    message=verdict.message,
                    protocol=verdict.protocol,
                    recognized_as_voter=recognizes,
                    identity=me,
                    others=() if verdict.refusal is not Refusal.NONE else self._addresses_for(hello.node_id),
                ),
            )
        if member is None or verdict.refusal is not Refusal.NONE:
            raise RemoteProtocolError(verdict.message)
        self._check_still_true(me)
        member = self._members.setdefault(hello.node_id, member)
        connection = self._connection(stream, hello, verdict.protocol, dialled=False, recognizes_peer=recognizes)
        if member.accepted is not None:
            member.accepted.close("the peer opened a new connection")
        member.accepted = connection
        if not member.is_named and not any(other.dialled for other in self._members.values()):
            # This node reaches nobody that it knows. Whoever dials it has its name from the log.
            member.told_address = hello.peer
            self._adjust_dialling(hello.node_id, member)
        member.reached_us.set()
        return connection

    def _addresses_for(self, node: NodeId) -> tuple[PeerAddress, ...]:
        """Where this node reaches the voters, without `node`; as many as a welcome has place for."""
        others, size = [], 0
        for other, member in self._members.items():
            size += len(member.address)
            if other != node and member.address and size <= TOLD_SIZE_MAX:
                others.append(PeerAddress(other, member.address))
        return tuple(others)

    @property
    def _has_place(self) -> bool:
        """Whether one more node is welcome that neither the configuration nor the log names."""
        named = (member.configured is not None or member.logged_address for member in self._members.values())
        return sum(not is_named for is_named in named) < OBSERVERS_MAX

    def _forget_observers(self) -> None:
        """Keep nothing of a node that is neither named nor connected."""
        for node, member in list(self._members.items()):
            if not member.is_named and not member.is_dialling and member.accepted is None:
                del self._members[node]

    def _refuse(self, host: str, address: str, why: str) -> None:
        self._log(logger.warning, host, "peer connection refused", address=address, reason=why)

    # For both directions

    def _meet(self, member: _Member, peer: Identity) -> bool:
        """Remember a member's hello; returns whether the member is recognized as a voter."""
        member.known = peer
        recognized = self._events.peer_met(peer)
        self._events.turn_ended()
        return recognized

    def _meet_stranger(self, peer: Identity) -> None:
        self._events.stranger_met(peer)
        self._events.turn_ended()

    def _connection(
        self, stream: trio.abc.Stream, peer: Identity, protocol: int, *, dialled: bool, recognizes_peer: bool
    ) -> PeerConnection:
        return PeerConnection(
            stream,
            peer,
            protocol,
            dialled=dialled,
            recognizes_peer=recognizes_peer,
            limits=self._limits,
            receive=self._receive,
            turn_ended=self._events.turn_ended,
            bytes_arrived=self._events.bytes_arrived,
        )

    def _receive(self, connection: PeerConnection, message: PeerMessage, correlation: int) -> None:
        if isinstance(message, ForwardRequest):

            def reply(response: ForwardResponse) -> None:
                if not connection.send_response(response, correlation):
                    # Raft repeats its requests, but a forwarded command must not be repeated. Closing the
                    # connection tells the other node at once that the outcome is unknown.
                    connection.close("the peer does not read the responses to what it forwarded")

            self._events.forwarded(connection.node, message, reply)
        elif isinstance(message, ForwardResponse):
            self._take_forward_answer(connection.node, message, correlation)
        else:
            assert not isinstance(message, (PingRequest, PingResponse)), "the connection answers pings itself"
            self._events.received(connection.node, message, correlation)

    def _take_forward_answer(self, source: NodeId, response: ForwardResponse, correlation: int) -> None:
        lines = self._members[source].forwarded.pop(correlation, None)
        if lines is None:
            return
        if lines != len(response.results):
            raise RemoteProtocolError(f"{len(response.results)} results came for {lines} forwarded lines")
        self._events.forward_answered(source, response, correlation)

    def _log(self, log: Callable[..., object], about: str, event: str, **details: object) -> None:
        """Log a line about a peer or host, unless there was one a moment ago."""
        self._log_limiter.log(log, about, Instant(trio.current_time()), event, **details)


async def _prepare_codecs() -> None:
    """Do this early, so that the cluster has a new leader some 15 ms sooner when the first one is lost."""
    for _ in codec.prepare(codec.PROTOCOL_MAX):
        await trio.lowlevel.checkpoint()


def back_off(failures: int, chance: float) -> float:
    """Seconds to wait before dialling again: doubled with each failure in a row, and half of it random. `chance` is in
    [0, 1)."""
    return min(BACK_OFF_MAX_S, BACK_OFF_MIN_S * (1 << min(failures, 16))) * (1 + chance) / 2


def describe(exc: Exception) -> str:
    """One line that names the cause of an error, not the exception that Trio wrapped it in."""
    cause = exc.__cause__ if isinstance(exc, trio.BrokenResourceError) else None
    return str(cause or exc) or type(exc).__name__
