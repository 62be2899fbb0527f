"""The invariants of a bootstrap, which is the election of a node without a log.

- S29 NoBootstrapBesideLog: no formatted node bootstraps while it can reach a node of its file that has another log.
- S30 NoBootstrapBesideSilence: nor while a node of its file accepts its connection, but does not answer.
- S31 NoBootstrapWithMemory: no machine that remembers the cluster votes for a bootstrap, not even for its own.
- S32 FirstLeadersDisk: a node that has elected and followed the first leader counts no other disk in that one's place.

The checks look at the simulated disks, machines and connections, and never ask a core what it knows. A second cluster
that violates none of them cannot be told from a first day, and counts as an excuse.
"""

from yakt.errors import ViolationError
from yakt.ids import Epoch, NodeId, ReplicaKey
from yakt.lab.sim.bootstrap.machines import Machines
from yakt.lab.sim.disk import SimulatedDisk
from yakt.lab.sim.network import Contact
from yakt.lab.sim.node import SimulatedNode


class BootstrapChecks:
    """Implements `yakt.lab.sim.node.BootstrapWatcher` for all nodes."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.nodes = machines.nodes
        self._first_leaders: dict[SimulatedDisk, ReplicaKey | None] = {}
        """For each disk with a log, the leader of its first record, if the disk then held a vote for that leader."""
        self._votes: dict[tuple[ReplicaKey, Epoch], dict[NodeId, ReplicaKey]] = {}
        """The disks that have voted for each candidate without a log."""

    def voting(self, node: SimulatedNode, candidate: ReplicaKey, epoch: Epoch) -> None:
        if node.machine_remembers:
            problem = f"node {node.id} votes for the empty node {candidate.id}, although its machine has had a log"
            raise ViolationError("S31 NoBootstrapWithMemory", problem)
        self._votes.setdefault((candidate, epoch), {})[node.id] = node.key

    def bootstrapping(self, node: SimulatedNode) -> None:
        if node.disk.formatted is None:
            node.checker.fix_first_voters(self._votes[node.key, node.epoch].values())
        else:
            for peer in node.voters:
                if peer != node.id:
                    self._check_peer(node, self.nodes[peer])

        lineages = node.lineages
        if lineages.main.checker.committed_end and node.lineage is not lineages.main:
            lineages.excuse("a second cluster started, whose voters neither remembered nor reached the first")
        self.machines.on_bootstrap(node)

    def stepped(self, node: SimulatedNode) -> None:
        if node.checker.committed_end and not node.lineages.main.checker.committed_end:
            node.lineages.main = node.lineage  # The real cluster is the one that commits first.
        self._check_first_leaders_disk(node)

    def _check_first_leaders_disk(self, node: SimulatedNode) -> None:
        disk = node.disk
        if not disk.end_offset:
            self._first_leaders.pop(disk, None)
            return
        if disk not in self._first_leaders:
            is_first_epoch = not disk.start_offset and disk.epoch_of(0) == disk.quorum_state.epoch
            voted = disk.quorum_state.voted
            leader_id = disk.quorum_state.leader_id
            has_won = leader_id is not None and voted == node.checker.first_voters.get(leader_id)
            self._first_leaders[disk] = voted if is_first_epoch and has_won else None

        leader = self._first_leaders[disk]
        if leader is None or disk.directories.get(leader.id) in (None, leader.directory_id):
            return
        if disk.voters_below(disk.end_offset) is None:
            problem = f"node {node.id} has stored another disk for its first leader {leader.id}"
            raise ViolationError("S32 FirstLeadersDisk", problem)

    def _check_peer(self, node: SimulatedNode, peer: SimulatedNode) -> None:
        link = node.network.links[node.id, peer.id]
        if link.contact is Contact.SILENT:
            problem = f"node {node.id} bootstraps, although node {peer.id} has not answered"
            raise ViolationError("S30 NoBootstrapBesideSilence", problem)

        # Initial controllers can elect a second leader before they hear of the first. That is an ordinary election.
        has_other_log = peer.lineage is not node.lineage or link.contact is Contact.HAD_LOG
        has_answered = link.contact in (Contact.HAD_LOG, Contact.WAS_EMPTY)
        if has_answered and peer.disk.end_offset and has_other_log:
            problem = f"node {node.id} bootstraps, although node {peer.id} has a log"
            raise ViolationError("S29 NoBootstrapBesideLog", problem)
