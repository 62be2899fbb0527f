"""The benchmark of bulk requests runs, and notices quorums that disagree. The tests do not check the times."""

import sys

import pytest

from tests.bench.bulk import __main__ as bulk
from tests.bench.bulk import report


@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="the benchmark reads /proc")
@pytest.mark.before_release
def test_each_step_is_measured(tmp_path, capsys):
    bulk.main(
        ["--no-kafka", "--sizes", "tiny", "--placements", "random", "--rounds", "1", "--directory", str(tmp_path)]
    )
    rows = [line for line in capsys.readouterr().out.splitlines() if line.startswith("| ")]
    steps = {row.split(" | ")[0] for row in rows} - {"| step", "| ---"}
    assert len(steps) == 21


def test_a_step_with_another_outcome_is_named():
    outcomes = {"YAKt": {"ElectLeaders": 1, "DeleteAcls": 2}, "Kafka": {"ElectLeaders": 1, "DeleteAcls": 3}}
    with pytest.raises(AssertionError, match="YAKt and Kafka differ in: DeleteAcls"):
        report.check_agreement(outcomes)
