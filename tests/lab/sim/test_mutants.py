"""The simulator finds the deliberate bugs of `mutants/`, and the command that measures it reports that truthfully."""

import pytest

from tests.lab.sim.mutants import __main__ as command
from tests.lab.sim.mutants.classic import CLASSIC
from tests.lab.sim.mutants.measure import ENOUGH, measure
from tests.lab.sim.mutants.mutant import Failure, Mutant, find_failures, without_checks
from tests.lab.sim.mutants.shaped import SHAPED

CLASSIC_IN_CI = (
    "the-longer-log-wins-an-election",
    "a-late-pre-vote-counts-as-a-vote",
    "an-old-answer-confirms-a-read",
)
SHAPED_IN_CI = ("M01-", "M07-", "M08-", "M10-", "M13-", "M22-", "M27-", "M30-", "M56-", "M70-", "M90-")
"""These cover elections, replication, commits, changes of voters, hanging disks, restores and the bootstrap."""
OF_RULES = frozenset({"S33", "S34", "S35", "S36", "S37"})
"""These checks fail as soon as a rule is broken, and so end a run before the harm that another check is meant for."""


def as_parameter(mutant, runs_in_ci):
    return pytest.param(mutant, id=mutant.name, marks=() if runs_in_ci else pytest.mark.before_release)


def test_each_edit_still_fits():
    for mutants in command.GROUPS.values():
        for mutant in mutants:
            assert mutant.edited_modules()


@pytest.mark.slow
@pytest.mark.parametrize("mutant", [as_parameter(mutant, mutant.name in CLASSIC_IN_CI) for mutant in CLASSIC])
def test_ordinary_seeds_find_a_classic_bug_twice(mutant):
    measurement = measure(mutant)
    assert len(measurement.failures) == ENOUGH, measurement.line()


@pytest.mark.slow
@pytest.mark.parametrize("mutant", [as_parameter(mutant, mutant.name.startswith(SHAPED_IN_CI)) for mutant in SHAPED])
def test_a_bug_is_found(mutant):
    """The check that the bug is meant for must fail, and the same seeds must pass on the unchanged code."""
    draw = "draw_for_bootstrap" if mutant.is_about_bootstrap else "draw_for_one_site"
    how = {"mode": mutant.mode, "draw": draw, "shape": mutant.shape}
    seeds = range(mutant.first, mutant.first + mutant.seeds)
    edited = without_checks(OF_RULES - mutant.checks, mutant.edited_modules())
    failures = find_failures(edited, seeds, checks=mutant.checks, **how)
    assert failures, f"no failure in {mutant.seeds} seeds from {mutant.first} on"
    assert failures[-1].check.split()[0] in mutant.checks, f"only other invariants failed: {failures}"
    assert find_failures({}, range(mutant.first, failures[-1].seed + 1), **how) == []


@pytest.mark.slow
def test_the_command_counts_seeds_from_the_first_and_names_what_it_has_missed(monkeypatch, capsys):
    harmless = Mutant(name="harmless", edits=(("yakt/raft/vote.py", "**Fast elections**", "Fast elections"),))
    fatal = Mutant(
        name="fatal", edits=(("yakt/raft/core.py", "        role_before = quorum.role\n\n", "        1 / 0\n"),)
    )
    monkeypatch.setattr(command, "GROUPS", {"mine": (fatal, harmless), "other": CLASSIC})
    command.main(["mine", "--seed", "10", "--seeds", "3"])
    assert capsys.readouterr().out.splitlines()[1:] == [
        "      1      2  fatal  crash",
        "      -      -  harmless",
        "In 3 seeds from 10 on:",
        "mine: 1 of 2 found, 1 of them twice; found only by an exception or a hang: fatal; missed: harmless",
    ]


@pytest.mark.slow
def test_an_edit_that_uses_a_name_which_is_gone_does_not_count_as_found():
    stale = Mutant(name="stale", edits=(("yakt/raft/vote.py", ">= quorum.log.end\n", ">= quorum.log.gone\n"),))
    with pytest.raises(ValueError, match="stale no longer fits the code"):
        measure(stale)


def test_a_seed_that_fails_without_the_bug_does_not_count_as_finding_it(monkeypatch):
    monkeypatch.setattr("tests.lab.sim.mutants.measure.find_failures", lambda *_, **__: [Failure(987654321, "S1", "")])
    with pytest.raises(ValueError, match="seed 987654321 fails in fast mode without any deliberate bug"):
        measure(CLASSIC[0])


@pytest.mark.parametrize("words", [["no-such-bug"], ["--seeds", "0"]])
def test_the_command_refuses_to_measure_nothing(words):
    with pytest.raises(SystemExit, match="2"):
        command.main(words)
