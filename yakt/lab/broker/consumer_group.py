"""One group with `group.protocol=consumer` (KIP-848), in which the coordinator assigns the partitions. Pure.

There are three epochs. That of the group grows when members, subscriptions or topics change. The target assignment is
then computed anew, and has the epoch that it was computed in. Each member moves to the target by itself, with its
heartbeats: it first gives up the partitions that it is to lose, then gets the target's epoch, and then gets each new
partition as soon as nobody else has it.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from math import inf
from typing import NamedTuple

import attrs

from yakt.ids import Uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.assignors import ASSIGNORS, Target
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.group import MEMBER_OVERHEAD, MEMBERS_MAX, Joiner
from yakt.lab.broker.messages import groups as wire
from yakt.lab.broker.patterns import Pattern
from yakt.metadata.rows import PartitionKey

JOIN, LEAVE, PAUSE = 0, -1, -2
"""Member epochs with a meaning of their own. A static member that pauses keeps its partitions for its session."""


class Topic(NamedTuple):
    name: str
    partitions: int


def _sees_all(_topic: str) -> bool:
    return True


class ConsumerRules(NamedTuple):
    """The settings of the broker and of the group. The first assignor is the default."""

    session_ms: int
    heartbeat_ms: int
    assignors: tuple[str, ...] = tuple(ASSIGNORS)
    members_max: int = MEMBERS_MAX
    sees_topic: Callable[[str], bool] = _sees_all
    """Whether the member may describe a topic. Its pattern matches no others."""


@attrs.define(eq=False)
class Consumer:
    """A member. `assigned` and `revoking` are the partitions that it owns, with the epoch in which it got each."""

    id: str
    instance_id: str | None
    joiner: Joiner
    rack_id: str | None = None
    session_ms: int = 0
    rebalance_timeout_ms: int = 0
    names: frozenset[str] = frozenset()
    pattern: Pattern | None = None
    sees_topic: Callable[[str], bool] = _sees_all
    assignor: str | None = None
    topics: dict[Uuid, None] = attrs.Factory(dict)
    """The existing topics to which the member has subscribed, by name or by pattern."""
    epoch: int = JOIN
    previous_epoch: int = JOIN
    assigned: dict[PartitionKey, int] = attrs.Factory(dict)
    revoking: dict[PartitionKey, int] = attrs.Factory(dict)
    expires_at: float = inf
    revokes_by: float = inf

    def reads(self, name: str) -> bool:
        return name in self.names or (self.pattern is not None and self.pattern.matches(name) and self.sees_topic(name))


class ConsumerGroup:
    """A method that raises RequestError has changed nothing. Times are in seconds.

    `topics` are all that exist, by id. Whoever changes them calls `take_topics`.
    """

    type = protocol_type = "consumer"

    def __init__(self, topics: Mapping[Uuid, Topic]) -> None:
        self.members: dict[str, Consumer] = {}
        self.epoch = self.target_epoch = 1
        self.target: Target = {}
        self.assignor = self._default_assignor = next(iter(ASSIGNORS))
        self._topics = topics

    @property
    def state_name(self) -> str:
        """Kafka's name of its state."""
        if not self.members:
            return "Empty"
        if self.epoch > self.target_epoch:
            return "Assigning"
        return "Stable" if all(map(self._has_target, self.members.values())) else "Reconciling"

    @property
    def deadline(self) -> float:
        """When to call `expire`."""
        return min((min(one.expires_at, one.revokes_by) for one in self.members.values()), default=inf)

    @property
    def size(self) -> int:
        """Roughly the bytes that its members take."""
        return sum(
            MEMBER_OVERHEAD
            + len(one.id)
            + sum(map(len, one.names))
            + 200 * (len(one.names) + len(one.assigned) + (one.pattern.steps if one.pattern else 0))
            for one in self.members.values()
        )

    # --- requests

    def heartbeat(
        self, now: float, request: wire.ConsumerGroupHeartbeatRequest, joiner: Joiner, rules: ConsumerRules
    ) -> wire.ConsumerGroupHeartbeatResponse:
        """ConsumerGroupHeartbeat, in which null stands for "as before". Raises RequestError."""
        epoch, regex, listed = request.member_epoch, request.subscribed_topic_regex, request.topic_partitions
        owned = None if listed is None else {(one.topic_id, number) for one in listed for number in one.partitions}
        pattern = Pattern(regex) if regex else None
        if epoch == JOIN:
            member = self._join(request.member_id or joiner.new_id, request.instance_id, joiner, rules)
        else:
            member = self._member(request.member_id, request.instance_id)
        if epoch in (LEAVE, PAUSE):
            if epoch == LEAVE:
                self._remove([member])
            member.epoch, member.revoking, member.revokes_by = epoch, {}, inf
            member.assigned = dict.fromkeys(member.assigned, JOIN)
            return wire.ConsumerGroupHeartbeatResponse(member_id=member.id, member_epoch=epoch)
        has_missed_response = epoch == member.previous_epoch and owned is not None and owned <= member.assigned.keys()
        if epoch not in (JOIN, member.epoch) and (member.epoch == PAUSE or not has_missed_response):
            why = (
                f"The member has sent epoch {epoch}, but has {member.epoch}. It must give up its partitions and rejoin."
            )
            raise RequestError(ErrorCode.FENCED_MEMBER_EPOCH, why)
        member.joiner, member.rack_id = joiner, request.rack_id or member.rack_id
        member.session_ms, member.expires_at = rules.session_ms, now + rules.session_ms / 1000
        if request.rebalance_timeout_ms != -1:
            member.rebalance_timeout_ms = request.rebalance_timeout_ms
        member.sees_topic = rules.sees_topic
        self._subscribe(member, request, member.pattern if regex is None else pattern)
        self._default_assignor = rules.assignors[0]
        self._assign()
        before = set(member.assigned)
        self._reconcile(now, member, owned)
        has_subscription = request.subscribed_topic_names is not None or regex is not None
        is_full = request.rebalance_timeout_ms != -1 and has_subscription and owned is not None
        assignment = None
        if is_full or before != member.assigned.keys():
            assignment = wire.Assignment(tuple(wire.TopicPartitions(*one) for one in by_topic(member.assigned).items()))
        return wire.ConsumerGroupHeartbeatResponse(0, 0, None, member.id, member.epoch, rules.heartbeat_ms, assignment)

    def leave(self, _now: float, member_id: str, instance_id: str | None) -> None:
        """LeaveGroup, with which administrators remove a member. Raises RequestError."""
        static = None if member_id else self._static_member(instance_id)
        self._remove([static or self._member(member_id, instance_id)])

    def check_epoch(self, member_id: str, epoch: int, keys: Iterable[PartitionKey] | None = None) -> None:
        """Raise RequestError unless this is the member's epoch.

        For a commit of `keys`, an earlier epoch will do if the member has had these partitions ever since (KIP-1251).
        """
        member = self._member(member_id, None)
        since = member.assigned | member.revoking
        if epoch != member.epoch and (
            keys is None or epoch > member.epoch or any(since.get(key, inf) > epoch for key in keys)
        ):
            raise RequestError(ErrorCode.STALE_MEMBER_EPOCH)

    def is_subscribed(self, topic: str) -> bool:
        """Whether a member reads this topic."""
        return any(member.reads(topic) for member in self.members.values())

    # --- time, topics, and the coordinator

    def expire(self, now: float) -> None:
        """Remove the members whose session is over, and those that have not given up partitions in time."""
        self._remove([one for one in self.members.values() if min(one.expires_at, one.revokes_by) <= now])

    def change_coordinator(self, now: float) -> None:
        """Give every member the time to find the next coordinator."""
        for member in self.members.values():
            member.expires_at = now + member.session_ms / 1000
            member.revokes_by = now + member.rebalance_timeout_ms / 1000 if member.revoking else inf

    def take_topics(self, changed: Collection[Uuid]) -> None:
        """These topics were created or deleted, or have more partitions."""
        is_affected = False
        for member in self.members.values():
            for topic_id in changed:
                topic = self._topics.get(topic_id)
                if topic is not None and member.reads(topic.name):
                    member.topics[topic_id], is_affected = None, True
                elif topic_id in member.topics:
                    del member.topics[topic_id]
                    is_affected = True
        if is_affected:
            self.epoch += 1
            self._assign()

    # --- members

    def _static_member(self, instance_id: str | None) -> Consumer | None:
        return next((one for one in self.members.values() if instance_id and one.instance_id == instance_id), None)

    def _member(self, member_id: str, instance_id: str | None) -> Consumer:
        member = self.members.get(member_id) if instance_id is None else self._static_member(instance_id)
        if member is None:
            raise RequestError(ErrorCode.UNKNOWN_MEMBER_ID, f"{(instance_id or member_id)[:255]} is not a member.")
        if member.id != member_id:
            raise RequestError(ErrorCode.FENCED_INSTANCE_ID, "Another member has taken over this instance id.")
        return member

    def _join(self, member_id: str, instance_id: str | None, joiner: Joiner, rules: ConsumerRules) -> Consumer:
        """A new member, one that was fenced and comes back, or one that takes the place of a paused static member."""
        member, paused = self.members.get(member_id), self._static_member(instance_id)
        if paused is not None:
            if paused.epoch != PAUSE or member not in (None, paused):
                why = f"The instance id is still owned by the member {paused.id[:255]}, which must leave first."
                raise RequestError(ErrorCode.UNRELEASED_INSTANCE_ID, why)
            self.target = {member_id if one == paused.id else one: keys for one, keys in self.target.items()}
            member = self.members.pop(paused.id)
            member.id, member.epoch = member_id, JOIN
        elif member is None:
            if len(self.members) >= rules.members_max:
                why = f"The consumer group has reached its maximum capacity of {rules.members_max} members."
                raise RequestError(ErrorCode.GROUP_MAX_SIZE_REACHED, why)
            member = Consumer(member_id, instance_id, joiner)
        member.instance_id = instance_id or member.instance_id
        self.members[member_id] = member
        return member

    def _subscribe(
        self, member: Consumer, request: wire.ConsumerGroupHeartbeatRequest, pattern: Pattern | None
    ) -> None:
        before = member.names, member.pattern and member.pattern.text, member.assignor
        if request.subscribed_topic_names is not None:
            member.names = frozenset(request.subscribed_topic_names)
        member.pattern, member.assignor = pattern, request.server_assignor or member.assignor
        if (member.names, pattern and pattern.text, member.assignor) != before or member.id not in self.target:
            member.topics = {topic_id: None for topic_id, topic in self._topics.items() if member.reads(topic.name)}
            self.epoch += 1

    def _remove(self, members: list[Consumer]) -> None:
        for member in members:
            del self.members[member.id]
            self.epoch += 1
        self.target = {member_id: keys for member_id, keys in self.target.items() if member_id in self.members}

    # --- assignments

    def _assign(self) -> None:
        """Bring the target to the group's epoch, with the assignor that most members name."""
        if self.target_epoch < self.epoch:
            votes = Counter(member.assignor for member in self.members.values() if member.assignor)
            self.assignor = max(votes, key=votes.__getitem__, default=self._default_assignor)
            members = sorted(
                self.members.values(), key=lambda one: (one.instance_id is None, one.instance_id or one.id)
            )
            sizes = {topic_id: self._topics[topic_id].partitions for one in members for topic_id in one.topics}
            self.target = ASSIGNORS[self.assignor]({one.id: one.topics for one in members}, sizes, self.target)
            self.target_epoch = self.epoch

    def _has_target(self, member: Consumer) -> bool:
        target = self.target.get(member.id, ())
        return member.epoch == self.target_epoch and not member.revoking and len(member.assigned) == len(target)

    def _reconcile(self, now: float, member: Consumer, owned: Collection[PartitionKey] | None) -> None:
        """Take the member's next step to its target. `owned` is what it says that it has, if it says so."""

        def still_owns(keys: Collection[PartitionKey]) -> bool:
            return any(owned is None or key in owned for key in keys)

        if self._has_target(member) or still_owns(member.revoking):
            return
        target = set(self.target[member.id])
        lost = {key: member.assigned.pop(key) for key in member.assigned.keys() - target}
        if still_owns(lost):
            member.revoking, member.revokes_by = lost, now + member.rebalance_timeout_ms / 1000
            return
        member.revoking, member.revokes_by = {}, inf
        if member.epoch != self.target_epoch:
            member.previous_epoch, member.epoch = member.epoch, self.target_epoch
        taken = (keys for one in self.members.values() for keys in (one.assigned, one.revoking))
        member.assigned.update(dict.fromkeys(target.difference(*taken), member.epoch))


def by_topic(keys: Iterable[PartitionKey]) -> dict[Uuid, tuple[int, ...]]:
    """The numbers of these partitions, in order, for each topic."""
    numbers: dict[Uuid, list[int]] = {}
    for topic_id, number in sorted(keys):
        numbers.setdefault(topic_id, []).append(number)
    return {topic_id: tuple(found) for topic_id, found in numbers.items()}
