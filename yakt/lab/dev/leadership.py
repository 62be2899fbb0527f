"""Reports changes of the active controller, and quorum loss, from the STATUS of the nodes. Pure."""

from collections.abc import Iterator
from math import inf

import attrs

from yakt.ids import Epoch, Instant, NodeId
from yakt.queries.explain import new_cluster_waits

NEW_CLUSTER_S = 3.0
"""A new cluster that has no leader after this time waits for a node."""


@attrs.frozen
class NodeStatus:
    """A node's role, the leader that it knows, and that leader's epoch."""

    role: str
    leader: NodeId | None
    epoch: Epoch


@attrs.define
class LeadershipReports:
    """Tracks the latest known leader of these nodes. `heard` and `lost` yield the lines to print."""

    nodes: tuple[NodeId, ...]
    leader: NodeId | None = None
    epoch: Epoch = Epoch(0)
    statuses: dict[NodeId, NodeStatus] = attrs.field(factory=dict)
    """The last status of each node that answers."""
    _leaderless_since: Instant | None = None
    _has_majority: bool = False
    _new_since: Instant | None = None
    """The time since which the answering nodes have seen no election at all, or infinity once that is reported."""

    def heard(self, node: NodeId, status: NodeStatus, now: Instant) -> Iterator[str]:
        """A node sent its status."""
        self.statuses[node] = status
        self._has_majority |= len(self.statuses) >= self._majority
        leading = [(status.epoch, node) for node, status in self.statuses.items() if status.role == "leader"]
        epoch, leader = max(leading, default=(Epoch(-1), None))
        newest = max(status.epoch for status in self.statuses.values())
        if leader is not None and epoch >= newest:
            if (epoch, leader) != (self.epoch, self.leader):
                yield self._describe_election(leader, epoch, now)
                self.leader, self.epoch, self._leaderless_since = leader, epoch, None
        elif self.leader is not None and not any(one.leader == self.leader for one in self.statuses.values()):
            yield f"node {self.leader} no longer leads (epoch {self.epoch})"
            self.leader, self._leaderless_since = None, now
        if newest > 0:
            self._new_since = None
        elif self._new_since is None:
            self._new_since = now
        missing = [node for node in self.nodes if node not in self.statuses]
        if missing and self._new_since is not None and now - self._new_since >= NEW_CLUSTER_S:
            self._new_since = Instant(inf)
            yield new_cluster_waits(" and ".join(f"node {node}" for node in missing))

    def lost(self, node: NodeId, now: Instant) -> Iterator[str]:
        """A node stopped answering."""
        if self.statuses.pop(node, None) is None:
            return
        if node == self.leader:
            self.leader, self._leaderless_since = None, now
        if self._has_majority and len(self.statuses) < self._majority:
            self._has_majority = False
            count = len(self.statuses)
            answering = f"{count} of {len(self.nodes)} nodes answer{'s' if count == 1 else ''}"
            yield f"the majority is lost: {answering}, and writes need {self._majority}"

    @property
    def _majority(self) -> int:
        return len(self.nodes) // 2 + 1

    def _describe_election(self, leader: NodeId, epoch: Epoch, now: Instant) -> str:
        if self.epoch == 0:
            return f"node {leader} leads, epoch {epoch}"
        if leader == self.leader:
            return f"node {leader} leads, epoch {epoch}: it was elected again"
        if epoch == self.epoch:  # an epoch has one leader: this one was only slow to answer
            return f"node {leader} leads, epoch {epoch}: it answers again"
        if self._leaderless_since is None:
            return f"node {leader} leads, epoch {epoch}: it has taken over"
        return (
            f"node {leader} leads, epoch {epoch}: elected after {now - self._leaderless_since:.2f} s without a leader"
        )
