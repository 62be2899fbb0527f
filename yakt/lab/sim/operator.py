"""The person who operates the simulated cluster: adds, removes and replaces voters, also while there are faults.

A replaced disk is two changes: the voter with the lost disk is removed, and the node with its new disk is added. The
operator asks for any change at any time. It is the leader's job to refuse those that the cluster would not survive.
"""

from collections.abc import Collection

from yakt.ids import ZERO_UUID, NodeId, ReplicaKey
from yakt.lab.sim.lineages import Lineages
from yakt.lab.sim.node import SimulatedNode, VoterChange
from yakt.lab.sim.scheduler import Scheduler
from yakt.raft.events import AddVoterRequested, RemoveVoterRequested


class Operator:
    """The simulated operator, who sends requests to whichever node of the main lineage says that it leads."""

    def __init__(self, scheduler: Scheduler, nodes: dict[NodeId, SimulatedNode], lineages: Lineages) -> None:
        self.scheduler = scheduler
        self.nodes = nodes
        self.lineages = lineages
        self._goal: frozenset[ReplicaKey] | None = None
        """The voter set that the last change of `finish_changes` leads to."""

    @property
    def members(self) -> list[SimulatedNode]:
        """The nodes of the main lineage."""
        return [node for node in self.nodes.values() if node.lineage is self.lineages.main]

    @property
    def leaders(self) -> list[SimulatedNode]:
        """The members that can be asked and say that they lead, by their epochs."""
        found = [node for node in self.members if node.is_responsive and node.role == "leader"]
        return sorted(found, key=lambda node: node.epoch)

    def can_go_on(self, without: Collection[SimulatedNode] = ()) -> bool:
        """Whether Raft promises that the main lineage makes progress, even if the disks of these nodes are lost too.

        Raft promises that if a majority of each voter set that may be in force has intact disks. A new cluster needs
        all of them.
        """
        checker = self.lineages.main.checker
        voter_sets = checker.active_voter_sets()
        if checker.split is not None or not voter_sets:
            return False
        for voters in voter_sets:
            intact = sum(self.is_intact(voter) and self.nodes[voter.id] not in without for voter in voters)
            if intact <= (len(voters) // 2 if checker.committed_end else len(voters) - 1):
                return False
        return True

    def is_intact(self, voter: ReplicaKey) -> bool:
        """Whether a voter of the main lineage has the disk that the others know it by, with all that it has stored."""
        node, checker = self.nodes[voter.id], self.lineages.main.checker
        if node.key != voter or node.lineage is not self.lineages.main:
            return False
        if node.disk.end_offset < checker.start.offset:
            # The backup was not restored on this node. It counts once all nodes with a log have accepted its disk.
            known = {other.disk.directories.get(voter.id) for other in self.members if other.disk.end_offset}
            if known != {voter.directory_id}:
                return False
        if voter in checker.rolled_back and not checker.has_all_committed(node.disk):
            return False
        return all(
            other.disk.directories.get(voter.id, voter.directory_id) == voter.directory_id
            for other in self.members
            if other.disk.end_offset >= checker.committed_end and other.disk.voters_below(checker.committed_end) is None
        )

    def change_voters(self) -> None:
        """Ask for a random change."""
        random, leaders = self.scheduler.random, self.leaders
        if not leaders:
            return
        leader = random.choice(leaders)
        lost = self._lost(leader)
        if lost and random.random() < 0.7:
            self._ask(leader, RemoveVoterRequested(random.choice(lost)))
        else:
            self._ask(leader, random.choice(self._all_changes(leader)))

    def finish_changes(self) -> bool:
        """Replace all lost disks, and then make one more change. Returns whether all of that is committed.

        Asks for the next change at each call, unless one is under way.
        """
        if not self.leaders:
            return False
        leader = self.leaders[-1]
        last = leader.disk.voters_below(leader.disk.end_offset)
        voters = frozenset(_voters_of(leader))
        if last is not None and last[0] >= leader.checker.committed_end:
            return False
        if voters == self._goal:
            return True
        if lost := self._lost(leader):
            change: VoterChange = RemoveVoterRequested(lost[0])
        else:
            change = self._all_changes(leader)[0]
            self._goal = voters ^ {change.voter}
        self._ask(leader, change)
        return False

    def _ask(self, leader: SimulatedNode, change: VoterChange) -> None:
        self.scheduler.log("sim", f"asks node {leader.id} for {change}")
        if isinstance(change, AddVoterRequested) and leader.parameters.keeps_files:
            known = {change.voter.id, *(voter.id for voter in _voters_of(leader))}
            for node in self.nodes.values():
                node.voters = tuple(sorted(known.union(node.voters)))  # as `example-config --join` does
        leader.change_voters(change)

    def _lost(self, leader: SimulatedNode) -> list[ReplicaKey]:
        """The voters whose disks are lost."""
        return [voter for voter in _voters_of(leader) if self.nodes[voter.id].key != voter]

    def _all_changes(self, leader: SimulatedNode) -> list[VoterChange]:
        """All additions, and then all removals."""
        voters = _voters_of(leader)
        ids = {voter.id for voter in voters}
        additions = [AddVoterRequested(node.key) for node in self.nodes.values() if node.id not in ids]
        return [*additions, *map(RemoveVoterRequested, voters)]


def _voters_of(leader: SimulatedNode) -> list[ReplicaKey]:
    """The voters as QUORUM SHOW lists them."""
    assert leader.core is not None
    voters = leader.core.voters
    return [voters.key(voter) or ReplicaKey(voter, ZERO_UUID) for voter in voters.ids]
