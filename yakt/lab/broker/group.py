"""One consumer group under Kafka's classic protocol, with static members (KIP-345). Pure.

A rebalance has two halves. In the first (PreparingRebalance) every member sends JoinGroup, and all are answered
together. In the second (CompletingRebalance) every member sends SyncGroup, and all are answered when the leader's has
brought the assignments. Such requests come with a function that takes their response, now or later, and exactly once.
"""

import struct
from collections import Counter
from collections.abc import Callable
from enum import Enum
from math import inf
from typing import NamedTuple

import attrs

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.messages import groups as wire

MEMBERS_MAX = 2000
MEMBER_OVERHEAD = 1000
"""Roughly the bytes that a member takes besides its texts, protocols and assignment."""
MEMBER_ID_REQUIRED_SINCE = 4
SKIP_ASSIGNMENT_SINCE = 9
"""Versions of JoinGroup."""


class GroupState(Enum):
    """The values are Kafka's names."""

    EMPTY = "Empty"
    PREPARING = "PreparingRebalance"
    COMPLETING = "CompletingRebalance"
    STABLE = "Stable"


class Joiner(NamedTuple):
    """Who sends a JoinGroup, and in which version. `new_id` becomes its member id if it has none."""

    client_id: str
    host: str
    version: int
    new_id: str


class GroupRules(NamedTuple):
    """The settings of the broker. After its first member has joined, a group waits `delay_ms` for more (KIP-134)."""

    session_ms: range = range(6000, 1_800_001)
    members_max: int = MEMBERS_MAX
    delay_ms: int = 0


@attrs.define(eq=False)
class Member:
    """`request` is its last JoinGroup. `joining` and `syncing` take the response to a request that waits."""

    id: str
    joiner: Joiner
    request: wire.JoinGroupRequest
    expires_at: float = inf
    assignment: bytes = b""
    has_synced: bool = False
    """Whether it has sent a SyncGroup in this generation."""
    joining: Callable[[wire.JoinGroupResponse], None] | None = None
    syncing: Callable[[wire.SyncGroupResponse], None] | None = None

    @property
    def instance_id(self) -> str | None:
        return self.request.group_instance_id

    @property
    def protocols(self) -> dict[str, bytes]:
        """The member's metadata by protocol, in its order of preference."""
        return {protocol.name: protocol.metadata for protocol in self.request.protocols}

    @property
    def deadline(self) -> float:
        """When its session ends. A member that waits for a response cannot send heartbeats, and need not."""
        return self.expires_at if self.joining is None and self.syncing is None else inf

    def renew(self, now: float) -> None:
        """Begin its session anew."""
        self.expires_at = now + self.request.session_timeout_ms / 1000

    def refuse(self, now: float, code: ErrorCode) -> None:
        """Answer the request that waits, if there is one, with an error."""
        joining, syncing, self.joining, self.syncing = self.joining, self.syncing, None, None
        if joining is not None:
            joining(refused_join(code, self.id))
        if syncing is not None:
            syncing(wire.SyncGroupResponse(error_code=code))
        if joining or syncing:
            self.renew(now)


def refused_join(code: ErrorCode, member_id: str) -> wire.JoinGroupResponse:
    """The response to a JoinGroup that fails."""
    return wire.JoinGroupResponse(error_code=code, protocol_name="", member_id=member_id)


class Group:
    """A method that raises RequestError has changed nothing. Times are in seconds."""

    type = "classic"

    def __init__(self) -> None:
        self.state = GroupState.EMPTY
        self.generation = 0
        self.protocol_type = ""
        self.protocol = ""
        self.leader = ""
        self.members: dict[str, Member] = {}
        self._pending: dict[str, float] = {}
        """Member ids that were given out and not used yet, and when they expire (KIP-394)."""
        self._half_ends_at = inf
        """When the present half of a rebalance goes on without the members that are missing."""
        self._delay_ends_at = inf
        """While the first members wait for more: until when."""

    @property
    def state_name(self) -> str:
        """Kafka's name of its state."""
        return self.state.value

    @property
    def deadline(self) -> float:
        """When to call `expire`."""
        sessions = (one.deadline for one in self.members.values())
        return min((self._half_ends_at, self._delay_ends_at, *self._pending.values(), *sessions))

    @property
    def size(self) -> int:
        """Roughly the bytes that its members take."""
        size = sum(MEMBER_OVERHEAD + len(member_id) for member_id in (*self.members, *self._pending))
        for member in self.members.values():
            size += len(member.assignment) + len(member.request.reason or "")
            size += sum(100 + len(one.name) + len(one.metadata) for one in member.request.protocols)
        return size

    # --- requests

    def join(
        self,
        now: float,
        request: wire.JoinGroupRequest,
        joiner: Joiner,
        respond: Callable[[wire.JoinGroupResponse], None],
        rules: GroupRules,
    ) -> None:
        """JoinGroup. Raises RequestError."""
        if request.session_timeout_ms not in rules.session_ms:
            raise RequestError(ErrorCode.INVALID_SESSION_TIMEOUT)
        known = None
        if not request.member_id:
            known = self._static_member(request.group_instance_id)
        elif request.member_id not in self._pending or request.group_instance_id is not None:
            known = self._member(request.member_id, request.group_instance_id)
        self._check_protocols(request)
        if known is None and not request.member_id:
            if len(self.members) + len(self._pending) >= rules.members_max:
                raise RequestError(ErrorCode.GROUP_MAX_SIZE_REACHED)
            if request.group_instance_id is None and joiner.version >= MEMBER_ID_REQUIRED_SINCE:
                self._pending[joiner.new_id] = now + request.session_timeout_ms / 1000
                respond(refused_join(ErrorCode.MEMBER_ID_REQUIRED, joiner.new_id))
                return
        self._pending.pop(request.member_id, None)
        member = Member(request.member_id or joiner.new_id, joiner, request)
        member.renew(now)
        former_leader = self.leader
        if known is None and rules.delay_ms and (not self.members or self._delay_ends_at < inf):
            self._delay_ends_at = now + rules.delay_ms / 1000
        if known is not None:
            known.refuse(now, ErrorCode.REBALANCE_IN_PROGRESS if request.member_id else ErrorCode.FENCED_INSTANCE_ID)
            member.assignment, member.has_synced = known.assignment, known.has_synced
            if known.id != member.id:
                del self.members[known.id]
                self.leader = member.id if self.leader == known.id else self.leader
        self.members[member.id] = member
        self.protocol_type = request.protocol_type
        if known is None or self._needs_rebalance(known, member):
            self._rebalance(now)
            member.joining = respond
            self._complete_join_if_all_came(now)
        elif member.id != self.leader or former_leader == self.leader:
            respond(self._joined(member))
        elif joiner.version >= SKIP_ASSIGNMENT_SINCE:  # a static leader is back, and the assignments stay (KIP-814)
            respond(self._joined(member, skip_assignment=True))
        else:
            respond(wire.JoinGroupResponse(
                0, 0, self.generation, self.protocol_type, self.protocol, former_leader, member_id=member.id
            ))  # fmt: skip

    def sync(
        self,
        now: float,
        request: wire.SyncGroupRequest,
        respond: Callable[[wire.SyncGroupResponse], None],
        cannot_store: ErrorCode | None = None,
    ) -> None:
        """SyncGroup. Raises RequestError. With `cannot_store`, the leader's assignments fail with that error."""
        member = self._current_member(request.member_id, request.group_instance_id, request.generation_id)
        if request.protocol_type not in (None, self.protocol_type) or request.protocol_name not in (
            None,
            self.protocol,
        ):
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        if self.state is GroupState.PREPARING:
            raise RequestError(ErrorCode.REBALANCE_IN_PROGRESS)
        member.refuse(now, ErrorCode.REBALANCE_IN_PROGRESS)
        member.syncing, member.has_synced = respond, True
        if self.state is GroupState.COMPLETING and member.id == self.leader:
            if cannot_store is not None:
                for one in self.members.values():
                    one.refuse(now, cannot_store)
                self._rebalance(now)
                return
            assignments = {one.member_id: one.assignment for one in request.assignments}
            for one in self.members.values():
                one.assignment = assignments.get(one.id, b"")
            self.state = GroupState.STABLE
        if self.state is GroupState.STABLE:
            if all(one.has_synced for one in self.members.values()):
                self._half_ends_at = inf
            for one in self.members.values():
                if one.syncing is not None:
                    one.syncing(wire.SyncGroupResponse(0, 0, self.protocol_type, self.protocol, one.assignment))
                    one.syncing = None
                    one.renew(now)

    def heartbeat(self, now: float, request: wire.HeartbeatRequest) -> ErrorCode:
        """Heartbeat; its error code tells the member whether to join again. Raises RequestError."""
        self._current_member(request.member_id, request.group_instance_id, request.generation_id).renew(now)
        return ErrorCode.REBALANCE_IN_PROGRESS if self.state is GroupState.PREPARING else ErrorCode.NONE

    def leave(self, now: float, member_id: str, instance_id: str | None) -> None:
        """LeaveGroup for one member. A static one may be named by its instance id alone. Raises RequestError."""
        if self._pending.pop(member_id, None) is not None:
            self._complete_join_if_all_came(now)
        else:
            static = None if member_id else self._static_member(instance_id)
            self._remove(now, [static or self._member(member_id, instance_id)])

    def check_commit(
        self, now: float, member_id: str, instance_id: str | None, generation: int, *, is_transactional: bool
    ) -> None:
        """Raise RequestError unless this member may commit offsets, by itself or in a transaction (KIP-447)."""
        member = self._current_member(member_id, instance_id, generation)
        if not is_transactional:
            if self.state is GroupState.COMPLETING:
                raise RequestError(ErrorCode.REBALANCE_IN_PROGRESS)
            member.renew(now)

    def is_subscribed(self, topic: str) -> bool:
        """Whether a consumer of the group reads this topic. One whose subscription is malformed reads all."""
        try:
            return any(
                topic.encode() in _subscription(metadata)
                for member in self.members.values()
                for metadata in member.protocols.values()
            )
        except struct.error:
            return True

    # --- time, and the coordinator

    def expire(self, now: float) -> None:
        """Remove the members whose time is over."""
        self._pending = {member_id: at for member_id, at in self._pending.items() if at > now}
        if self._delay_ends_at <= now:
            self._delay_ends_at = inf
        self._remove(now, [member for member in self.members.values() if member.deadline <= now])
        if self._half_ends_at > now:
            self._complete_join_if_all_came(now)
        elif self.state is GroupState.PREPARING:
            self._complete_join(now)
        else:
            self._half_ends_at = inf
            self._remove(now, [member for member in self.members.values() if not member.has_synced])

    def change_coordinator(self, now: float) -> None:
        """Send the requests that wait to the next coordinator, and give every member the time to find it."""
        for member in self.members.values():
            member.refuse(now, ErrorCode.NOT_COORDINATOR)
            member.renew(now)
        if self._half_ends_at < inf:
            self._begin_half(now, self.state)

    # --- members

    def _static_member(self, instance_id: str | None) -> Member | None:
        if instance_id is None:
            return None
        return next((member for member in self.members.values() if member.instance_id == instance_id), None)

    def _member(self, member_id: str, instance_id: str | None) -> Member:
        member = self.members.get(member_id) if instance_id is None else self._static_member(instance_id)
        if member is None:
            raise RequestError(ErrorCode.UNKNOWN_MEMBER_ID)
        if member.id != member_id:
            raise RequestError(ErrorCode.FENCED_INSTANCE_ID)
        return member

    def _current_member(self, member_id: str, instance_id: str | None, generation: int) -> Member:
        member = self._member(member_id, instance_id)
        if generation != self.generation:
            raise RequestError(ErrorCode.ILLEGAL_GENERATION)
        return member

    def _remove(self, now: float, members: list[Member]) -> None:
        for member in members:
            member.refuse(now, ErrorCode.UNKNOWN_MEMBER_ID)
            del self.members[member.id]
        if members:
            self._rebalance(now)
            self._complete_join_if_all_came(now)

    def _check_protocols(self, request: wire.JoinGroupRequest) -> None:
        """All members must have a protocol in common. What this one has offered before counts too, as in Kafka."""
        common = {protocol.name for protocol in request.protocols}.intersection(
            *(member.protocols for member in self.members.values())
        )
        if not common or not request.protocol_type or (self.members and request.protocol_type != self.protocol_type):
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _choose_protocol(self) -> str:
        """Each member votes for the first of its protocols that all have."""
        offers = [member.protocols for member in self.members.values()]
        common = set(offers[0]).intersection(*offers)
        return Counter(next(name for name in offer if name in common) for offer in offers).most_common(1)[0][0]

    # --- rebalances

    def _needs_rebalance(self, before: Member, member: Member) -> bool:
        """Whether a member that joins again makes all others do so."""
        if self.state is GroupState.PREPARING:
            return True
        if member.id != before.id:  # a static member has restarted; the leader may be assigning to its former id
            return self.state is GroupState.COMPLETING or self._choose_protocol() != self.protocol
        if member.request.protocols != before.request.protocols:
            return True
        return self.state is GroupState.STABLE and member.id == self.leader

    def _begin_half(self, now: float, state: GroupState) -> None:
        requests = [member.request for member in self.members.values()]
        # JoinGroup 0 has no rebalance timeout.
        timeouts = [
            one.session_timeout_ms if one.rebalance_timeout_ms < 0 else one.rebalance_timeout_ms for one in requests
        ]
        self.state, self._half_ends_at = state, now + max((100, *timeouts)) / 1000

    def _rebalance(self, now: float) -> None:
        if self.state is not GroupState.PREPARING:
            for member in self.members.values():
                member.refuse(now, ErrorCode.REBALANCE_IN_PROGRESS)
            self._begin_half(now, GroupState.PREPARING)

    def _complete_join_if_all_came(self, now: float) -> None:
        is_awaited = bool(self._pending) or any(member.joining is None for member in self.members.values())
        is_awaited |= self._delay_ends_at < inf
        if self.state is GroupState.PREPARING and not (is_awaited and self.members):
            self._complete_join(now)

    def _complete_join(self, now: float) -> None:
        """Begin the next generation. A static member that is missing stays, until its SyncGroup is overdue too."""
        self._delay_ends_at = inf
        self.members = {
            member.id: member for member in self.members.values() if member.joining or member.instance_id is not None
        }
        came = [member.id for member in self.members.values() if member.joining]
        if self.members and not came:
            self._begin_half(now, GroupState.PREPARING)
            return
        self.generation += 1
        if not self.members:
            self.state, self._half_ends_at, self.protocol, self.leader = GroupState.EMPTY, inf, "", ""
            return
        self.protocol = self._choose_protocol()
        self.leader = self.leader if self.leader in came else came[0]
        self._begin_half(now, GroupState.COMPLETING)
        for member in self.members.values():
            if member.joining is not None:
                member.joining(self._joined(member))
            member.joining, member.has_synced = None, False
            member.renew(now)

    def _joined(self, member: Member, *, skip_assignment: bool = False) -> wire.JoinGroupResponse:
        members = self.members.values() if member.id == self.leader else ()
        return wire.JoinGroupResponse(
            generation_id=self.generation,
            protocol_type=self.protocol_type,
            protocol_name=self.protocol,
            leader=self.leader,
            skip_assignment=skip_assignment,
            member_id=member.id,
            members=tuple(
                wire.JoinGroupResponseMember(one.id, one.instance_id, one.protocols[self.protocol]) for one in members
            ),
        )


def _subscription(metadata: bytes) -> list[bytes]:
    """The topics in a ConsumerProtocolSubscription, with which all its versions begin. Raises struct.error."""
    topics, position = [], 6
    for _ in range(struct.unpack_from(">i", metadata, 2)[0]):
        (size,) = struct.unpack_from(">H", metadata, position)
        topics.append(metadata[position + 2 : position + 2 + size])
        position += 2 + size
    return topics
