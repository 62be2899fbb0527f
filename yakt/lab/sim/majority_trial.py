"""The trial of a lasting partition, in the middle of the faults: a bare majority must recover by itself (L23).

Many bugs of liveness need an unusual state, such as two voters whose logs diverge, or a change of the voters that is
not committed. They also go away as soon as another node returns, or as new writes lead to a new snapshot. The end of a
run tries only one state, with busy clients. This trial tries several in each run, just after an aimed fault, and lets
the clients begin no new write.
"""

from yakt.ids import ReplicaKey
from yakt.lab.sim import liveness
from yakt.lab.sim.healing import choose_majority, heal
from yakt.lab.sim.node import SimulatedNode
from yakt.lab.sim.simulation import Simulation
from yakt.lab.sim.waiting import time_of_download, wait

CHECK = "L23 BareMajorityRecovers"


def run_majority_trial(simulation: Simulation, left_out: SimulatedNode) -> None:
    """Connect a majority without this node if there is one, and wait until it has recovered. Raises ViolationError.

    The faults go on afterwards.
    """
    with_faults = simulation.parameters
    if not simulation.lineages.main.checker.committed_end or not simulation.operator.can_go_on():
        return
    members, blocked = choose_majority(simulation, left_out.id)
    heal(simulation, members, blocked)
    for client in simulation.clients:
        client.is_stopped = True

    unit = with_faults.election_timeout / (1 - with_faults.clock_skew)
    late = liveness.time_of_old_delays(simulation, with_faults)
    download = time_of_download(simulation, list(simulation.nodes.values()))
    limit = late + liveness.COMMITS_WITHIN * unit + download

    def is_over() -> bool:
        return _has_recovered(simulation) or not liveness.can_go_on_with(simulation, members)

    wait(simulation, limit, is_over, CHECK, f"no leader with equal logs for {members}")
    if not _has_recovered(simulation):
        # A change of the voters that was under way has taken effect since, and needs more nodes than the members.
        simulation.lineages.excuse(f"{CHECK}, since the connected voters had become too few")
    elif _lagging_nodes(simulation, simulation.operator.leaders[-1]):
        simulation.lineages.excuse(f"{CHECK}, since a node that had missed its removal was not awaited")

    for client in simulation.clients:
        client.resume()
    simulation.resume_faults(with_faults)


def _has_recovered(simulation: Simulation) -> bool:
    """Whether a leader reaches a majority, and has committed its whole log, which all that reach it have applied."""
    leaders = simulation.operator.leaders
    if not leaders:
        return False
    leader = leaders[-1]
    end_offset = leader.disk.end_offset
    if leader.high_watermark < end_offset or end_offset < leader.checker.committed_end:
        return False

    # A leader that has just been cut off still has its role, and may have nothing left to commit.
    voters = leader.checker.voters_of(leader.disk)
    has_majority = sum(node.key in voters for node in _connected_nodes(simulation, leader)) > len(voters) // 2
    return has_majority and all(_has_missed_its_removal(node, voters) for node in _lagging_nodes(simulation, leader))


def _connected_nodes(simulation: Simulation, leader: SimulatedNode) -> list[SimulatedNode]:
    """The responsive nodes whose links with the leader work in both directions, including the leader."""
    blocked = simulation.network.blocked
    return [
        node
        for node in simulation.operator.members
        if node.is_responsive and (node.id, leader.id) not in blocked and (leader.id, node.id) not in blocked
    ]


def _lagging_nodes(simulation: Simulation, leader: SimulatedNode) -> list[SimulatedNode]:
    """The connected nodes that have not applied the leader's whole log."""
    return [node for node in _connected_nodes(simulation, leader) if node.applied_end < leader.disk.end_offset]


def _has_missed_its_removal(node: SimulatedNode, voters: frozenset[ReplicaKey]) -> bool:
    """Whether the node still stands for election, although it is no voter any more.

    Raft does not promise that such a node finds the leader. The leader announces itself only to its voters, and the
    node asks only the voters in its own log, none of which it may reach.
    """
    assert node.core is not None
    return node.key not in voters and node.core.quorum.may_stand
