"""The state machine of one consumer group under Kafka's classic protocol, with static members (KIP-345). Pure.

A rebalance has two phases. In the join phase (PreparingRebalance), every member sends JoinGroup, and the coordinator
answers all these requests together. In the sync phase (CompletingRebalance), every member sends SyncGroup. The group
leader's request contains the assignments, so the other requests wait until it has arrived.

This module does no I/O and reads no clock. Because JoinGroup and SyncGroup may have to wait, the caller passes a
callback, `respond`, with each of them. Unless the group raises RequestError, it calls `respond` exactly once, either
immediately or during a later call.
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
"""The approximate memory use of a member in bytes, excluding its strings, protocols and assignment."""
MEMBER_ID_REQUIRED_SINCE = 4
"""The first version of JoinGroup in which a new dynamic member must obtain a member id before it joins (KIP-394)."""
SKIP_ASSIGNMENT_SINCE = 9
"""The first version of JoinGroup whose response can tell the leader not to compute assignments (KIP-814)."""


class GroupState(Enum):
    """The state of a group. The values are the names that Kafka reports in DescribeGroups."""

    EMPTY = "Empty"
    PREPARING = "PreparingRebalance"
    COMPLETING = "CompletingRebalance"
    STABLE = "Stable"


class Joiner(NamedTuple):
    """The client that asks to join, and the version of its request. `new_id` becomes its member id if it has none."""

    client_id: str
    host: str
    version: int
    new_id: str


class GroupRules(NamedTuple):
    """The broker settings that apply to classic groups.

    `session_ms` is the range of permitted session timeouts. `delay_ms` is the initial rebalance delay (KIP-134): the
    time for which a previously empty group waits for more members before it completes the join phase.
    """

    session_ms: range = range(6000, 1_800_001)
    members_max: int = MEMBERS_MAX
    delay_ms: int = 0


@attrs.define(eq=False)
class Member:
    """One member of a group.

    `request` is the member's most recent JoinGroup request. `joining` and `syncing` are the response callbacks of its
    unanswered JoinGroup and SyncGroup requests, or None if no such request is waiting.
    """

    id: str
    joiner: Joiner
    request: wire.JoinGroupRequest
    expires_at: float = inf
    assignment: bytes = b""
    has_synced: bool = False
    """Whether the member has sent a SyncGroup request in the current generation."""
    ended_generation: int | None = None
    """The generation that an injected error has ended for this member alone."""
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
        """The time at which the member's session expires.

        A member cannot send heartbeats while it waits for a response, so its session does not expire during that time.
        """
        return self.expires_at if self.joining is None and self.syncing is None else inf

    def renew(self, now: float) -> None:
        """Restart the member's session timeout."""
        self.expires_at = now + self.request.session_timeout_ms / 1000

    def refuse(self, now: float, code: ErrorCode) -> None:
        """Fail the member's unanswered JoinGroup or SyncGroup request, if there is one, with this error code."""
        joining, syncing, self.joining, self.syncing = self.joining, self.syncing, None, None
        if joining is not None:
            joining(refused_join(code, self.id))
        if syncing is not None:
            syncing(wire.SyncGroupResponse(error_code=code))
        if joining or syncing:
            self.renew(now)


def refused_join(code: ErrorCode, member_id: str) -> wire.JoinGroupResponse:
    """Build the error response to a JoinGroup request."""
    return wire.JoinGroupResponse(error_code=code, protocol_name="", member_id=member_id)


class Group:
    """The members of a classic group and the progress of its rebalance.

    A method that raises RequestError leaves the group unchanged. Times are in seconds.
    """

    type = "classic"

    def __init__(self) -> None:
        self.state = GroupState.EMPTY
        self.generation = 0
        self.protocol_type = ""
        self.protocol = ""
        self.leader = ""
        self.members: dict[str, Member] = {}
        self._pending: dict[str, float] = {}
        """The expiry time of each member id that was issued to a client that has not joined with it yet (KIP-394)."""
        self._phase_ends_at = inf
        """The deadline of the current join or sync phase, after which the group stops waiting for missing members."""
        self._delay_ends_at = inf
        """The deadline of the initial rebalance delay, or infinity if no delay is in progress."""

    @property
    def state_name(self) -> str:
        """Kafka's name for the state of the group."""
        return self.state.value

    @property
    def deadline(self) -> float:
        """The time of the group's next timeout, at which the caller must call `expire`."""
        sessions = (one.deadline for one in self.members.values())
        return min((self._phase_ends_at, self._delay_ends_at, *self._pending.values(), *sessions))

    @property
    def size(self) -> int:
        """The approximate memory use of the group's members, in bytes."""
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
        """Handle a JoinGroup request. Raises RequestError.

        A new member starts a rebalance, and gets its response when the join phase ends. A known member gets the current
        generation immediately, unless `_needs_rebalance` is true for it. A static member that has restarted sends no
        member id. It replaces the member with the same instance id, and inherits that member's assignment.
        """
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
            self.rebalance(now)
            member.joining = respond
            self._complete_join_if_ready(now)
        elif member.id != self.leader or former_leader == self.leader:
            respond(self._join_response(member))
        elif joiner.version >= SKIP_ASSIGNMENT_SINCE:
            # The leader is a static member that has restarted. The current assignments remain valid (KIP-814).
            respond(self._join_response(member, skip_assignment=True))
        else:
            # Older versions have no such flag. The response names the leader's former member id instead, so that the
            # client does not consider itself the leader, and computes no assignments.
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
        """Handle a SyncGroup request. Raises RequestError.

        The caller sets `cannot_store` to an error code if the coordinator could not store the assignments. The leader's
        request then fails with that code, as do all waiting requests, and a new rebalance starts.
        """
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
                self.rebalance(now)
                return
            assignments = {one.member_id: one.assignment for one in request.assignments}
            for one in self.members.values():
                one.assignment = assignments.get(one.id, b"")
            self.state = GroupState.STABLE
        if self.state is GroupState.STABLE:
            if all(one.has_synced for one in self.members.values()):
                self._phase_ends_at = inf
            for one in self.members.values():
                if one.syncing is not None:
                    one.syncing(wire.SyncGroupResponse(0, 0, self.protocol_type, self.protocol, one.assignment))
                    one.syncing = None
                    one.renew(now)

    def heartbeat(self, now: float, request: wire.HeartbeatRequest) -> ErrorCode:
        """Renew a member's session. Returns REBALANCE_IN_PROGRESS if the member must rejoin. Raises RequestError."""
        self._current_member(request.member_id, request.group_instance_id, request.generation_id).renew(now)
        return ErrorCode.REBALANCE_IN_PROGRESS if self.state is GroupState.PREPARING else ErrorCode.NONE

    def leave(self, now: float, member_id: str, instance_id: str | None) -> None:
        """Handle LeaveGroup for one member. The instance id alone identifies a static member. Raises RequestError."""
        if self._pending.pop(member_id, None) is not None:
            self._complete_join_if_ready(now)
        else:
            static = None if member_id else self._static_member(instance_id)
            self._remove(now, [static or self._member(member_id, instance_id)])

    def check_commit(
        self, now: float, member_id: str, instance_id: str | None, generation: int, *, is_transactional: bool
    ) -> None:
        """Raise RequestError unless this member may commit offsets, either directly or in a transaction (KIP-447)."""
        member = self._current_member(member_id, instance_id, generation)
        if not is_transactional:
            if self.state is GroupState.COMPLETING:
                raise RequestError(ErrorCode.REBALANCE_IN_PROGRESS)
            member.renew(now)

    def is_subscribed(self, topic: str) -> bool:
        """Whether any member subscribes to this topic. A malformed subscription is assumed to include every topic."""
        try:
            return any(
                topic.encode() in _subscription(metadata)
                for member in self.members.values()
                for metadata in member.protocols.values()
            )
        except struct.error:
            return True

    # --- timeouts and coordinator changes

    def expire(self, now: float) -> None:
        """Handle the timeouts that are due: of unused member ids, the initial delay, sessions and the current phase."""
        self._pending = {member_id: at for member_id, at in self._pending.items() if at > now}
        if self._delay_ends_at <= now:
            self._delay_ends_at = inf
        self._remove(now, [member for member in self.members.values() if member.deadline <= now])
        if self._phase_ends_at > now:
            self._complete_join_if_ready(now)
        elif self.state is GroupState.PREPARING:
            self._complete_join(now)
        else:
            self._phase_ends_at = inf
            self._remove(now, [member for member in self.members.values() if not member.has_synced])

    def change_coordinator(self, now: float) -> None:
        """Handle the group's move to another coordinator.

        Waiting requests fail with NOT_COORDINATOR, so that the clients look up the new coordinator. The timeouts of the
        sessions and of the current phase restart, to give the clients time for that.
        """
        for member in self.members.values():
            member.refuse(now, ErrorCode.NOT_COORDINATOR)
            member.renew(now)
        if self._phase_ends_at < inf:
            self._begin_phase(now, self.state)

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
        if generation != self.generation or generation == member.ended_generation:
            raise RequestError(ErrorCode.ILLEGAL_GENERATION)
        return member

    def _remove(self, now: float, members: list[Member]) -> None:
        for member in members:
            member.refuse(now, ErrorCode.UNKNOWN_MEMBER_ID)
            del self.members[member.id]
        if members:
            self.rebalance(now)
            self._complete_join_if_ready(now)

    def _check_protocols(self, request: wire.JoinGroupRequest) -> None:
        """Raise RequestError unless the request has the group's protocol type and a protocol that all members support.

        As in Kafka, a member that rejoins is also compared with its own previous request.
        """
        common = {protocol.name for protocol in request.protocols}.intersection(
            *(member.protocols for member in self.members.values())
        )
        if not common or not request.protocol_type or (self.members and request.protocol_type != self.protocol_type):
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _choose_protocol(self) -> str:
        """Choose among the protocols that all members support. Each member votes for the one that it prefers."""
        offers = [member.protocols for member in self.members.values()]
        common = set(offers[0]).intersection(*offers)
        return Counter(next(name for name in offer if name in common) for offer in offers).most_common(1)[0][0]

    # --- rebalances

    def _needs_rebalance(self, before: Member, member: Member) -> bool:
        """Whether a rejoining member has to go through a rebalance. `before` is its state before it rejoined."""
        if self.state is GroupState.PREPARING:
            return True
        if member.id != before.id:
            # A static member has restarted. In the sync phase, the leader may be assigning partitions to its former id.
            return self.state is GroupState.COMPLETING or self._choose_protocol() != self.protocol
        if member.request.protocols != before.request.protocols:
            return True
        return self.state is GroupState.STABLE and member.id == self.leader

    def _begin_phase(self, now: float, state: GroupState) -> None:
        requests = [member.request for member in self.members.values()]
        # Version 0 of JoinGroup has no rebalance timeout, so the session timeout is used instead.
        timeouts = [
            one.session_timeout_ms if one.rebalance_timeout_ms < 0 else one.rebalance_timeout_ms for one in requests
        ]
        self.state, self._phase_ends_at = state, now + max((100, *timeouts)) / 1000

    def rebalance(self, now: float) -> None:
        """Start the join phase, unless it is in progress. The members learn of it from their next heartbeats."""
        if self.state is not GroupState.PREPARING:
            for member in self.members.values():
                member.refuse(now, ErrorCode.REBALANCE_IN_PROGRESS)
            self._begin_phase(now, GroupState.PREPARING)

    def end_generation_for(self, now: float, member_id: str) -> None:
        """Refuse the current generation from this member, and rebalance. The others can still commit meanwhile."""
        self.members[member_id].ended_generation = self.generation
        self.rebalance(now)

    def _complete_join_if_ready(self, now: float) -> None:
        must_wait = bool(self._pending) or any(member.joining is None for member in self.members.values())
        must_wait |= self._delay_ends_at < inf
        if self.state is GroupState.PREPARING and not (must_wait and self.members):
            self._complete_join(now)

    def _complete_join(self, now: float) -> None:
        """End the join phase, and start the sync phase of the next generation.

        Dynamic members that have not rejoined are removed. A static member that has not rejoined is removed only when
        its session or the sync phase times out. If only such members remain, none of them can be the leader, so the
        join phase starts again.
        """
        self._delay_ends_at = inf
        self.members = {
            member.id: member for member in self.members.values() if member.joining or member.instance_id is not None
        }
        joined = [member.id for member in self.members.values() if member.joining]
        if self.members and not joined:
            self._begin_phase(now, GroupState.PREPARING)
            return
        self.generation += 1
        if not self.members:
            self.state, self._phase_ends_at, self.protocol, self.leader = GroupState.EMPTY, inf, "", ""
            return
        self.protocol = self._choose_protocol()
        self.leader = self.leader if self.leader in joined else joined[0]
        self._begin_phase(now, GroupState.COMPLETING)
        for member in self.members.values():
            if member.joining is not None:
                member.joining(self._join_response(member))
            member.joining, member.has_synced = None, False
            member.renew(now)

    def _join_response(self, member: Member, *, skip_assignment: bool = False) -> wire.JoinGroupResponse:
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
    """Read the topic names from a ConsumerProtocolSubscription. Raises struct.error if it is malformed.

    Every version of that structure starts with a two-byte version number, followed by the array of topics.
    """
    topics, position = [], 6
    for _ in range(struct.unpack_from(">i", metadata, 2)[0]):
        (size,) = struct.unpack_from(">H", metadata, position)
        topics.append(metadata[position + 2 : position + 2 + size])
        position += 2 + size
    return topics
