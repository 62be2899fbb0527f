"""Breaks let a cluster commit in spite of heavy faults, and are not counted as faults."""

import attrs
import pytest

from tests.lab.sim.seeds import SEEDS
from yakt.lab.sim.drawing import draw
from yakt.lab.sim.fault_phase import FaultPhase
from yakt.lab.sim.parameters import Parameters
from yakt.lab.sim.seed import EVENTS
from yakt.lab.sim.simulation import Simulation

DEAD_NETWORK = Parameters(nodes=3, tcp=False, loss=1.0)


def run_faults(parameters, events, seed=1, mode="fast"):
    lines = []
    simulation = Simulation(seed, parameters, lambda _, __, what: lines.append(what), mode)
    phase = FaultPhase(simulation)
    phase.run(events)
    return simulation, phase, lines


def test_without_breaks_heavy_faults_prevent_every_write():
    simulation, phase, _ = run_faults(DEAD_NETWORK, 600)
    assert (simulation.scheduler.events, simulation.lineages.acknowledged, phase.leaders) == (600, 0, 0)


def test_a_stalled_cluster_gets_a_break_whose_writes_and_events_do_not_count():
    simulation, phase, lines = run_faults(attrs.evolve(DEAD_NETWORK, stall_events=200, writers=1, think=0.1), 600)
    assert lines.count("goes on with the faults") == 3
    assert simulation.lineages.acknowledged >= 3
    assert phase.acknowledged == 0
    assert simulation.scheduler.events > 600
    assert simulation.parameters.loss == 1.0


def test_a_cluster_that_commits_gets_only_its_first_break():
    _, phase, lines = run_faults(Parameters(nodes=3, stall_events=200), 600)
    assert lines.count("goes on with the faults") == 1
    assert phase.acknowledged > 0


def test_a_break_leaves_the_clocks_skewed():
    simulation, _, _ = run_faults(Parameters(nodes=3, stall_events=200, clock_skew=0.3, lockstep=True), 10)
    assert all(node.clock_rate != 1.0 for node in simulation.nodes.values())


def test_a_break_does_not_make_the_later_faults_more_frequent():
    simulation = Simulation(1, Parameters(nodes=1, writers=0, readers=0))
    times = []
    for _ in range(10):
        simulation.faults.stop()
        simulation.faults.start()
        simulation.faults.schedule(1.0, lambda: times.append(simulation.scheduler.now))
    simulation.scheduler.run(until=100.0)
    assert 70 < len(times) < 130


@pytest.mark.before_release
@pytest.mark.parametrize("mode", ["fast", "full"])
def test_most_seeds_have_writes_at_stake_in_several_failovers(mode):
    """Each new kind of fault can dilute the others, until the seeds no longer reach a failover."""
    phases = []
    for seed in range(1000, 1000 + min(SEEDS, 100) // (2 if mode == "full" else 1)):
        if not (parameters := draw(seed)).is_about_bootstrap:
            phases.append(FaultPhase(Simulation(seed, parameters, mode=mode)))
            phases[-1].run(EVENTS)
    with_writes = [phase for phase in phases if phase.acknowledged]
    assert len(with_writes) >= 0.8 * len(phases)
    assert sum(phase.leaders >= 4 for phase in with_writes) >= 0.5 * len(phases)
