"""Whether a node without a log may bootstrap a cluster, by leading its first epoch or by voting for that leader.

These rules are YAKt's own. Kafka refuses to start on an empty directory, but a node needs no formatting. So an empty
directory can mean a new cluster, or a disk that was replaced or is not mounted. A wrong guess is costly: an empty
cluster with the production id tells the brokers that they have no partitions.

`Bootstrap.obstacle` is the only place that decides. The core asks it before this node stands for election, when it
counts the votes, and before it votes for a candidate without a log. HEALTH shows its answer. No obstacle keeps a node
from following a leader, or from voting for a candidate that has a log, so joining and restoring are never affected.

Two witnesses can tell that the cluster exists already:

- **A machine** records outside the data directory that its node has had a log (`yakt.server.machine_record`). The
  node says so in its hello, so one such machine stops all nodes that it meets.
- **The other nodes** say in their hellos whether they have a log.

How many nodes must be heard depends on the directory:

- An *unformatted* directory takes its voters from the configuration file, and needs the votes of all of them.
  Otherwise two empty disks could bootstrap a cluster while the third, which has all the data, is down.
- A *formatted* directory names its voters in a 0-0 checkpoint (KIP-853). Kafka's documented order starts one standalone
  node, or a majority of the initial controllers, before the others. So this node asks every other node of its file, but
  goes on without those that are down.

What a node has learned lasts until the other node says something else, or this one restarts. A node with a log that
hangs and is restarted by its operator is down for a moment, and that moment must not start an empty cluster.
"""

from collections.abc import Collection
from enum import Enum, auto

import attrs
import msgspec

from yakt.ids import Instant, NodeId
from yakt.raft.events import DialProgress
from yakt.raft.messages import PeerState
from yakt.raft.trust.state import Trust


class Cause(Enum):
    """Why no cluster is bootstrapped. The comments say who the `nodes` of the obstacle are."""

    LOG_MISSING = auto()  # Their machines have recorded a log, but their directories have none. This node can be one.
    CLUSTER_EXISTS = auto()  # They have a log.
    NO_ANSWER = auto()  # They have accepted a connection, but have not said whether they have a log.
    RIVAL = auto()  # They will bootstrap the cluster without this node, which then joins them.
    STILL_ASKING = auto()  # They have not been reached yet. An only voter also waits for nodes that it does not know.
    VOTERS_MISSING = auto()  # Their votes are needed.


class Obstacle(msgspec.Struct, frozen=True):
    """What keeps a node from bootstrapping a cluster. `nodes` are ascending."""

    cause: Cause
    nodes: tuple[NodeId, ...]


@attrs.define
class Bootstrap:
    """What a node has learned since its start about whether its cluster exists already.

    `trust` has the hellos, and `linked` the nodes that this one is connected to. Both are shared with the Quorum.
    """

    _trust: Trust
    _linked: Collection[NodeId]
    machine_had_log: bool
    """Whether the machine's record says that this node had a log of this cluster before it started."""
    asks_until: Instant | None = None
    """The end of the wait for nodes that seem to be down; None once it has passed."""
    _dials: dict[NodeId, DialProgress] = attrs.Factory(dict)
    """The nodes of the file that have been dialled since their last hello."""

    def obstacle(self, supporters: Collection[NodeId] | None = None) -> Obstacle | None:
        """Return why this node must neither lead nor elect a first leader now. A node with a log has no obstacle.

        `supporters` are the nodes that vote for this one, or could. By default, all voters are assumed to.
        """
        voters = self._trust.voters
        if self._trust.log.end_offset:
            return None

        # The cluster has existed before.
        hellos = self._hellos()
        if self.machine_had_log:
            return Obstacle(Cause.LOG_MISSING, (self._trust.me.id,))
        if with_log := tuple(node for node, hello in hellos.items() if hello.lineage_id is not None):
            return Obstacle(Cause.CLUSTER_EXISTS, with_log)
        if without_log := tuple(node for node, hello in hellos.items() if hello.is_log_missing):
            return Obstacle(Cause.LOG_MISSING, without_log)

        # The cluster may exist, or is about to, on nodes that the election would not ask.
        to_ask = self._nodes_to_ask()
        if silent := tuple(node for node in to_ask if self._dials.get(node) is DialProgress.CONNECTED):
            return Obstacle(Cause.NO_ANSWER, silent)
        if rivals := tuple(node for node in to_ask if node in hellos and self._goes_first(node, hellos[node])):
            return Obstacle(Cause.RIVAL, rivals)
        if reconnecting := tuple(filter(self._is_reconnecting, to_ask)):
            return Obstacle(Cause.STILL_ASKING, reconnecting)
        if self._is_still_asking():
            return Obstacle(Cause.STILL_ASKING, self.unreached_nodes())

        missing = () if supporters is None else tuple(node for node in voters.others if node not in supporters)
        if missing and self.needs_all_votes:
            return Obstacle(Cause.VOTERS_MISSING, missing)
        return None

    @property
    def needs_all_votes(self) -> bool:
        """Whether this node has an empty directory that was not formatted with voters."""
        return not self._trust.log.end_offset and not self._trust.voters.is_in_log

    @property
    def is_log_missing(self) -> bool:
        """Whether this node has no log, although its machine has recorded one."""
        return self.machine_had_log and not self._trust.log.end_offset

    def unreached_nodes(self) -> tuple[NodeId, ...]:
        """Return the nodes that must be asked, and have sent no hello since this node started."""
        return tuple(node for node in self._nodes_to_ask() if node not in self._trust.peers)

    def _hellos(self) -> dict[NodeId, PeerState]:
        """Return the last hellos that count, by ascending node id.

        A node that this node's file omits, and whose voters omit this node, counts only while it is connected.
        """
        trust = self._trust
        return {
            node: peer.hello
            for node, peer in sorted(trust.peers.items())
            if peer.hello is not None
            and (node in trust.named_in_file or trust.me.id in peer.hello.voters or node in self._linked)
        }

    def _nodes_to_ask(self) -> tuple[NodeId, ...]:
        """Return the other nodes of the file, except those without whose vote there is no first leader anyway."""
        trust = self._trust
        must_vote = () if trust.voters.is_in_log else trust.voters.ids
        return tuple(node for node in trust.named_in_file if node != trust.me.id and node not in must_vote)

    def _goes_first(self, node: NodeId, hello: PeerState) -> bool:
        """Whether an empty node can bootstrap a cluster without this one, and this one must leave that to it.

        Both nodes come to the same result. Fewer voters go first, because they need fewer nodes to be running.
        """
        me = self._trust.me.id
        own_voters = self._trust.voters.ids
        if node not in hello.voters or me in hello.voters:
            return False
        if self.needs_all_votes and not set(own_voters).isdisjoint(hello.voters):
            return False  # The common voters choose between the two, and that node may never get their votes.
        if hello.voters == (node,) and me not in hello.named_in_file:
            return True  # That node does not ask this one, and has no other voter that might wait for this one.
        return (len(hello.voters), hello.voters) < (len(own_voters), own_voters)

    def _is_reconnecting(self, node: NodeId) -> bool:
        """Whether the hello of `node` may be out of date, because a node closes its connections when it gets a log."""
        return node in self._trust.peers and node not in self._linked and node not in self._dials

    def _is_still_asking(self) -> bool:
        unreached = self.unreached_nodes()
        if any(self._dials.get(node) is DialProgress.STARTED for node in unreached):
            return True  # A slow name server or a lost packet must not make a running node count as down.

        # The file of an only voter may be from before its cluster grew. The later voters then connect by themselves.
        is_only_voter = self._trust.voters.ids == (self._trust.me.id,)
        return self.asks_until is not None and (is_only_voter or bool(unreached))

    # What the node learns

    def on_started(self, now: Instant, wait: float) -> None:
        """Start the wait of `wait` seconds for nodes that seem to be down."""
        self.asks_until = Instant(now + wait) if wait else None

    def on_timer(self, now: Instant) -> None:
        """End that wait if its time has passed."""
        if self.asks_until is not None and now >= self.asks_until:
            self.asks_until = None

    def on_dialled(self, node: NodeId, progress: DialProgress) -> None:
        """Note how far an attempt to reach `node` has got. A node that has accepted a connection owes an answer."""
        if node not in self._trust.named_in_file:
            return
        for former in self._dials.keys() - self._trust.named_in_file:
            del self._dials[former]
        owes_answer = self._dials.get(node) is DialProgress.CONNECTED
        if not owes_answer or progress is DialProgress.OTHER_CLUSTER:
            self._dials[node] = progress

    def on_hello(self, node: NodeId) -> None:
        """Note that `node` has answered."""
        self._dials.pop(node, None)
