"""The summary of `yakt sim`."""

import argparse

import attrs

from yakt.lab.sim import command
from yakt.lab.sim.seed import simulate


def test_the_summary_counts_seeds_apart_from_excuses(monkeypatch, capsys):
    idle = simulate(1, events=1)
    assert (idle.excuses, idle.acknowledged_during_faults, idle.acknowledged > 0) == ((), 0, True)
    busy = attrs.evolve(idle, acknowledged_during_faults=5)
    outcomes = [idle, busy, attrs.evolve(busy, excuses=("a", "a", "b"))]
    monkeypatch.setattr(command, "_outcomes", lambda _: outcomes)
    assert command.run(argparse.Namespace(json=False, trace=False)) == 0
    assert capsys.readouterr().out.endswith("excuses=3  seeds_fully_checked=2  seeds_without_writes=1\n")
