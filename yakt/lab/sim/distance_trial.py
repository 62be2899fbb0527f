"""The trial of long links: a connected majority must elect a leader and keep it (L16 to L18).

The repaired cluster is moved to new sites. It may hold an election while its nodes measure the new round trips. From
then on it must commit, and stay in its epoch, even if a follower's connection is reset. At last the leader fails, and
the others must replace it.
"""

import attrs

from yakt.errors import ViolationError
from yakt.ids import NodeId
from yakt.lab.sim.node import SimulatedNode
from yakt.lab.sim.simulation import Simulation
from yakt.lab.sim.waiting import wait, wait_for_commits
from yakt.raft.distances import PING_EVERY_S, SAMPLES

ELECTS = "L16 DistantMajorityElects"
KEEPS = "L17 DistantLeaderStays"
ONE_EPOCH = "L18 FailoverTakesOneEpoch"
STABLE_FOR_S = 4.0
"""Longer than any timer that measures silence."""
COMMIT_WITHIN_S = 10.0
COMMIT_WITHIN_TRIPS = 40
"""An election and a write must fit into `COMMIT_WITHIN_S` and this many round trips."""


def run_distance_trial(simulation: Simulation, connected: list[SimulatedNode], late: float) -> None:
    """Raise ViolationError if the trial fails. `late` is how long the delays of the first phase may still last."""
    healthy, scheduler = simulation.parameters, simulation.scheduler
    longest = healthy.round_trip_max
    if not longest or len(connected) == 1:
        return
    limit = COMMIT_WITHIN_S + COMMIT_WITHIN_TRIPS * longest
    is_whole = len(connected) == len(simulation.nodes)

    # Some seeds fetch one batch or 16 bytes at a time. So no node must be behind when the links become long.
    for client in simulation.clients:
        client.is_stopped = True
    if not is_whole:
        scheduler.run(until=scheduler.now + late)
    light = attrs.evolve(healthy, think=1.0, writes_max=1, request_timeout=2 + 8 * longest, snapshot_every=None)
    simulation.set_parameters(attrs.evolve(light, fetch_batches=50))

    try:
        simulation.faults.move_sites()
        scheduler.run(until=scheduler.now + SAMPLES * PING_EVERY_S + 2 * longest)
        simulation.clients[0].resume()
        wait_for_commits(simulation, 2, 2 * limit, ELECTS, " on long links")
        _check_leader_stays(simulation, connected, is_whole=is_whole)
        if is_whole:
            _check_failover(simulation, limit)
    finally:
        simulation.network.distances = {}
        simulation.set_parameters(healthy)


def _check_leader_stays(simulation: Simulation, connected: list[SimulatedNode], *, is_whole: bool) -> None:
    scheduler = simulation.scheduler
    elections_before = len(simulation.lineages.main.checker.leaders)
    if is_whole and simulation.operator.leaders:
        leader = simulation.operator.leaders[-1]
        follower = scheduler.random.choice([node for node in connected if node is not leader])
        if simulation.operator.can_go_on(without=[follower]):  # Otherwise no majority would be connected meanwhile.
            simulation.log(f"resets the connection from {follower.id} to {leader.id}")
            simulation.network.disconnect(follower.id, leader.id)

    scheduler.run(until=scheduler.now + STABLE_FOR_S)
    if len(simulation.lineages.main.checker.leaders) > elections_before or not simulation.operator.leaders:
        raise ViolationError(KEEPS, f"the leader has not lasted for {STABLE_FOR_S:g} s")


def _check_failover(simulation: Simulation, limit: float) -> None:
    operator, parameters = simulation.operator, simulation.parameters
    leader = operator.leaders[-1]
    if not operator.can_go_on(without=[leader]):
        return
    assert leader.core is not None
    epoch, voters = leader.epoch, leader.core.voter_ids

    leader.crash("on long links")
    wait(simulation, limit, lambda: bool(operator.leaders), ELECTS, "no successor")

    # With more voters, two can win their pre-votes before they hear of each other.
    agree_on_order = len(voters) == 3 and not parameters.unmeasuring and _are_apart(simulation, leader, voters)
    if agree_on_order and operator.leaders[-1].epoch > epoch + 1:
        raise ViolationError(ONE_EPOCH, f"the successor of epoch {epoch} leads epoch {operator.leaders[-1].epoch}")

    def has_committed() -> bool:
        return any(node.core is not None and node.core.can_activate for node in operator.leaders)

    wait(simulation, limit, has_committed, ELECTS, "no commit of the successor")


def _are_apart(simulation: Simulation, leader: SimulatedNode, voters: tuple[NodeId, ...]) -> bool:
    """Whether the two followers are in different sites. Within a site, random waits decide, and may split a vote."""
    first, second = (voter for voter in voters if voter != leader.id)
    return (first, second) in simulation.network.distances
