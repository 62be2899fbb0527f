"""Under any load, the leader fences a silent broker within two sessions, and no living one (L12). Full mode only.

Two brokers register, and one of them sends heartbeats. In addition to the clients of the seed, a load runs that never
pauses: whenever a sync of the leader ends, further commands wait already.
"""

import attrs

from yakt.controller.active import ActiveController
from yakt.errors import ViolationError
from yakt.lab.sim.full_node import SLICE_S, FullNode
from yakt.lab.sim.simulation import Simulation
from yakt.lab.sim.waiting import wait
from yakt.metadata.commands import ChangeBroker, HeartbeatBroker, RegisterBroker, UnregisterBroker
from yakt.metadata.request import Request

CHECK = "L12 SilentBrokerIsFenced"
LIVING, SILENT = 101, 102
STEPS_A_SESSION = 4
"""The length of a broker session, in syncs or in slices of a large command."""
COMMANDS_A_SYNC = 2


def check_fencing(simulation: Simulation, limit: float) -> None:
    """Check L12, and raise ViolationError if it fails.

    The faults must have ended; `limit` is the time allowed for electing an active controller.
    """
    before = simulation.parameters
    if not all(isinstance(node, FullNode) for node in simulation.nodes.values()):
        return
    simulation.set_parameters(attrs.evolve(before, flush=before.election_timeout / 10, jitter=0.1))
    for client in simulation.clients:
        client.resume()
    end = simulation.scheduler.now + limit
    try:
        while True:
            left = max(0.0, end - simulation.scheduler.now)
            wait(simulation, left, lambda: _controller(simulation) is not None, CHECK, "no active controller")
            if _lasts_until_fenced(simulation):
                return
            if not left:
                raise ViolationError(CHECK, f"no leader has lasted for two sessions, in {limit:.1f} s")
    finally:
        simulation.set_parameters(before)
        for client in simulation.clients:
            client.is_stopped = True


def _controller(simulation: Simulation) -> tuple[FullNode, ActiveController] | None:
    for node in reversed(simulation.operator.leaders):
        if isinstance(node, FullNode) and (active := node.driver.loader.active) is not None:
            return node, active
    return None


def _lasts_until_fenced(simulation: Simulation) -> bool:
    """Run the load at the present leader.

    Returns False if it loses its leadership meanwhile, which restarts the sessions.
    """
    found, scheduler = _controller(simulation), simulation.scheduler
    assert found is not None
    node, active = found
    sync_s = simulation.parameters.flush
    step_s = sync_s if simulation.parameters.large_write is None else max(sync_s, SLICE_S)
    session_ms = int(STEPS_A_SESSION * step_s * 1000)
    first_offset = active.end_offset
    for broker in (LIVING, SILENT):
        node.submit(Request(UnregisterBroker(broker)))
        node.submit(Request(RegisterBroker(broker, "h", 9092, session_ms=session_ms, alive=True)))
    registered_at = None
    while node.is_up and node.driver.loader.active is active:
        living, silent = active.delta.brokers.get(LIVING), active.delta.brokers.get(SILENT)
        if living is not None and silent is not None and silent.epoch >= first_offset:
            registered_at = node.now() if registered_at is None else registered_at
            if living.fenced:
                raise ViolationError(CHECK, f"node {node.id} has fenced a broker that sends heartbeats")
            if silent.fenced:
                return True
            if (node.now() - registered_at) * 1000 > 2 * session_ms:
                raise ViolationError(CHECK, f"node {node.id} has not fenced a silent broker within two sessions")
        node.submit(Request(HeartbeatBroker(LIVING)))
        node.submit(Request(ChangeBroker(LIVING, rack=str(scheduler.events))))
        scheduler.run(until=scheduler.now + sync_s / COMMANDS_A_SYNC)
    return False
