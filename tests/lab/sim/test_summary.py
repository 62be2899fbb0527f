"""The summary of `yakt sim`."""

import argparse
import json

import attrs
import pytest

from yakt.lab.sim import command
from yakt.lab.sim.parameters import Parameters
from yakt.lab.sim.seed import simulate
from yakt.lab.sim.summary import Summary

EARLIER_KEYS = (
    "seeds events failures committed reads seconds events_per_second excuses seeds_fully_checked seeds_without_writes"
)


@pytest.fixture(scope="module")
def idle():
    return simulate(1, events=1, parameters=Parameters(nodes=3))


@pytest.fixture
def closing_line(monkeypatch, capsys):
    def run(outcomes, as_json=False):
        monkeypatch.setattr(command, "_outcomes", lambda _: outcomes)
        assert command.run(argparse.Namespace(json=as_json, trace=False)) == 0
        return capsys.readouterr().out.splitlines()[-1]

    return run


def test_the_summary_counts_seeds_apart_from_excuses(idle, closing_line):
    assert (idle.excuses, idle.acknowledged_during_faults, idle.acknowledged > 0) == ((), 0, True)
    busy = attrs.evolve(idle, acknowledged_during_faults=5)
    line = closing_line([idle, busy, attrs.evolve(busy, excuses=("a", "a", "b"))])
    assert "excuses=3  seeds_fully_checked=2  seeds_without_writes=1  " in line


def test_a_seed_that_repeats_an_excuse_counts_as_one_seed(idle):
    summary = Summary()
    for excuses in (("a", "a", "a", "b"), ("b",), ()):
        summary.add(attrs.evolve(idle, excuses=excuses))
    assert summary.lines(1.0)[:-1] == ["excused     3: a (in 1 of 3 seeds)", "excused     2: b (in 2 of 3 seeds)"]
    assert summary.as_json(1.0)["seeds_by_excuse"] == {"a": 1, "b": 2}


def test_the_shares_leave_out_the_bootstrap_and_are_never_rounded_up(idle, closing_line):
    three_leaders = attrs.evolve(idle, acknowledged_during_faults=1, leaders_during_faults=3)
    four_leaders = attrs.evolve(three_leaders, leaders_during_faults=4)
    no_write = attrs.evolve(idle, leaders_during_faults=4)
    bootstrap = attrs.evolve(four_leaders, parameters=Parameters(nodes=3, is_about_bootstrap=True))
    line = closing_line([three_leaders, four_leaders, no_write, bootstrap])
    assert line.endswith("  percent_with_writes=66  percent_with_writes_and_four_leaders=33")


def test_scripts_find_the_earlier_keys_in_their_places(idle, closing_line):
    keys = [pair.partition("=")[0] for pair in closing_line([idle]).split()]
    summary = json.loads(closing_line([attrs.evolve(idle, excuses=("a",))], as_json=True))["summary"]
    assert keys[:10] == EARLIER_KEYS.split()
    assert (list(summary), summary["excuses"]) == ([*keys, "seeds_by_excuse"], {"a": 1})


def test_a_run_without_seeds_has_a_summary(closing_line):
    assert closing_line([]).startswith("seeds=0  events=0  ")
