"""Several seeds, their comparison, and --report. Example histories take the place of the servers."""

import itertools

import msgspec
import pytest
from msgspec.structs import replace

from tests.faults import __main__ as command
from tests.faults.example import example, with_skipped_marker
from tests.faults.history import COMMIT, TOPIC


@pytest.fixture
def main(monkeypatch, tmp_path, capsys):
    """Each run has the next of the given histories, or breaks off at None. Returns the status and the lines."""
    monkeypatch.setattr(command, "prepare_machine", lambda _options: None)
    monkeypatch.setattr(command, "say", print)
    starts = itertools.count(step=1e-6)

    def call(words, *histories):
        results = iter(histories)

        def run_isolated(_work, directory, plan):
            if history := next(results):
                history = replace(history, options=plan.options, name=plan.name, steps=plan.steps, start=next(starts))
                (directory / "history.json").write_bytes(msgspec.json.encode(history))
            return history is not None

        monkeypatch.setattr(command, "run_isolated", run_isolated)
        status = command.main([*words.split(), f"--data={tmp_path}"])
        return status, capsys.readouterr().out.splitlines()

    return call


def test_a_broken_start_is_reported_and_the_other_seeds_still_run(main, tmp_path):
    status, lines = main(
        "--seed 1 2 3 --compare", None, example(seconds=2), None, example(seconds=2), example(seconds=2)
    )
    assert status == 2
    endings = ["| seed 3 |", "| sum |", "NO VERDICT: seed 1,", "NO VERDICT: seed 2,", "NOT COMPARED: seed 2:"]
    assert all(map(str.startswith, lines[-5:], endings)), lines
    status, lines = main(f"--report {tmp_path}")
    assert status == 2
    assert sum(line.startswith("NO VERDICT") for line in lines) == 2


def test_only_a_violation_of_the_tested_controllers_gives_status_1(main):
    failed = replace(example(seconds=2), problems=["a traceback"])
    assert main("--seed 1 2", None, failed)[0] == 1
    assert main("--seed 1 --kafka", failed)[0] == 1
    assert main("--seed 1 --compare", example(seconds=2), failed)[0] == 0
    assert main("--seed 1", with_skipped_marker("3", COMMIT))[0] == 0
    assert main("--seed 1 --brokers 4.1.1", with_skipped_marker("3", COMMIT))[0] == 1


def test_the_comparison_of_several_batches_has_each_pair_the_sums_and_the_ranges(main, tmp_path):
    ours = example("10 5 kill 11; 10 5 kill 12", outage=(10, 20), seconds=21)
    ours.records[TOPIC].remove((0, "acks1-0"))
    main("--seed 1 2 --compare", ours, example(outage=(1, 41), seconds=42), ours, example(outage=(1, 6), seconds=7))
    main("--seed 1 --compare", example(seconds=2), example(seconds=2))
    status, lines = main(f"--report {tmp_path} {next(tmp_path.iterdir())}")
    assert status == 0
    assert lines[-4:] == [
        "| seed 1 | 10 | 40 | 0.25 | 5 | 40 | 0.12 | 1 | 0 | inf | PASSED | PASSED |",
        "| seed 2 | 10 | 5 | 2.00 | 5 | 5 | 1.00 | 1 | 0 | inf | PASSED | PASSED |",
        "| seed 1 | 0 | 0 |  | 0 | 0 |  | 0 | 0 |  | PASSED | PASSED |",
        "| sum | 20 | 45 | 0.44 (0.25 to 2.00) | 10 | 45 | 0.22 (0.12 to 1.00) | 2 | 0 | inf (inf to inf) |  |  |",
    ]


def test_unequal_runs_are_not_summed(main, tmp_path):
    newer = example(seconds=2)
    newer.metadata.features["group.version"] = 1
    main(
        "--seed 1 2 3 --compare",
        example(seconds=2),
        newer,
        example(seconds=2),
        replace(example(seconds=2), records={}),
        example(seconds=2),
        example(seconds=2),
    )
    main("--seed 4 --compare --round-trip-ms 80", example(seconds=2), example(seconds=2))
    status, lines = main(f"--report {tmp_path}")
    assert status == 2
    reasons = ["seed 1: the features differ", "seed 2: orders could not be read", "seed 4: its flags differ"]
    assert all(reason in line for reason, line in zip(reasons, lines[-3:], strict=True))


def test_mistakes_are_explained_before_anything_runs(main, tmp_path, capsys):
    (tmp_path / "steps").write_text("5 9 cut-site active")
    for words, advice in {f"--report {tmp_path}": "no run in", f"--schedule {tmp_path}/steps": "--round-trip"}.items():
        status, [line] = main(words)
        assert status == 2
        assert advice in line
    for words in ("--jitter-ms 5", "--round-trip-ms 4 --jitter-ms 5", "--round-trip-ms nan", "--round-trip-ms -1"):
        with pytest.raises(SystemExit):
            main(words)
        assert "-ms is " in capsys.readouterr().err
