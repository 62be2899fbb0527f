"""The benchmark with brokers runs, and reports its measurements. The tests do not check the values."""

import json
import shutil
import sys
from pathlib import Path

import pytest

from tests.bench import brokers
from tests.bench.brokers import Cell
from tests.bench.quorums import LoadError
from tests.support.go import QUICK_BUILD, build_go


@pytest.fixture
def unoptimized_load(tmp_path, monkeypatch):
    """The benchmark's own build then finds all packages in Go's cache."""
    build_go(Path(__file__).with_name("fleet"), tmp_path / "fleet")
    for name, value in QUICK_BUILD.items():
        monkeypatch.setenv(name, value)


def run(directory: Path, *words: str) -> dict:
    if shutil.which("go") is None:
        pytest.skip("the load needs Go (Debian: apt-get install golang)")
    output = directory / "figures.json"
    assert brokers.main(["--no-kafka", "--data", str(directory), "--json", str(output), *words]) == 0
    return json.loads(output.read_text())


@pytest.mark.external
@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="the load reads /proc")
@pytest.mark.before_release
@pytest.mark.usefixtures("unoptimized_load")
def test_a_cell_is_measured_in_the_secured_configuration(tmp_path: Path) -> None:
    measured = run(tmp_path, "--secured", "--cells", "5x2@10,3x1f", "--rounds", "1")
    [forwarded] = measured["3x1f"]["yakt"]
    assert forwarded["writes_per_second"] > 0
    [figures] = measured["5x2@10"]["yakt"]
    assert 0 < figures["writes_per_second"] < 25
    assert figures["late_ms"] > 0
    assert figures["late_p99_ms"] > 0
    assert figures["memory_mb"] > 0


@pytest.mark.external
@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="the load reads /proc")
@pytest.mark.before_release
def test_the_scenarios_are_played(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    measured = run(tmp_path, "--scenarios", "--demote", "--brokers", "6", "--partitions", "100")["yakt"]
    assert "signs of degraded brokers: none; demoted: none" in capsys.readouterr().out
    assert list(measured) == ["all start at once", "rolling restart", "a rack fails", "leader is killed"]
    assert measured["a rack fails"]["records"] >= 100  # each partition loses a replica that was in sync
    assert measured["leader is killed"]["elections"] >= 1


def figures(writes: float, **changes: float) -> dict[str, float]:
    others = "fetches_per_second leader_cpu servers_cpu load_cpu memory_mb elections failures others_cpu"
    others += " late_ms late_p99_ms epoch seconds"
    return dict.fromkeys(others.split(), 1.0) | {"writes_per_second": writes, "compiler_share": 0.0} | changes


def test_ratios_are_taken_within_a_round_and_a_failure_is_shown(capsys: pytest.CaptureFixture[str]) -> None:
    runs = {"yakt": [figures(100), figures(1000), figures(40)], "kafka": [figures(50), figures(100), figures(40)]}
    brokers.report_cells({Cell(200, 1): runs | {"before": []}}, ["yakt", "before", "kafka"])
    _, _, before, kafka, *_ = capsys.readouterr().out.splitlines()
    assert before.split() == ["200", "1", "before", "failed"]
    assert "writes 2.00 (1.00-10.00)" in kafka


def test_the_quorums_of_a_second_python_are_compared_with_each_other(capsys):
    runs = {"yakt": [figures(900)], "2:yakt": [figures(100)], "kafka": [figures(50)]}
    brokers.report_cells({Cell(3, 3): runs}, ["2:yakt", "kafka"])
    assert "writes 2.00 (2.00-2.00)" in capsys.readouterr().out


def test_a_cold_round_and_an_election_between_rounds_are_shown(capsys):
    kafka = [figures(1, elections=0, compiler_share=0.02), figures(1, elections=0, epoch=3, compiler_share=0.2)]
    brokers.report_cells({Cell(0, 1): {"yakt": [figures(1)] * 2, "kafka": kafka}}, ["yakt", "kafka"])
    _, ours, theirs, _, summary = capsys.readouterr().out.splitlines()
    assert "NOT WARM" not in ours
    assert "11.0%" in theirs
    assert theirs.endswith("NOT WARM in 1 of 2 rounds")
    assert summary.startswith("kafka: 2 elections")


def test_kafka_is_warmed_until_it_hardly_compiles():
    shares = [share for share in (0.6, 0.06, 0.04, 0.01) for _ in brokers.WARMING_CELLS]
    brokers.warm_up(lambda **_: {"cell": figures(1, compiler_share=shares.pop(0))}, 100)
    assert set(shares) == {0.01}


def test_a_kafka_that_stays_cold_is_not_measured():
    with pytest.raises(LoadError, match=r"not warm.* 30\.0%.*--warm"):
        brokers.warm_up(lambda **_: {"cell": figures(1, compiler_share=0.3)}, 10)


def test_a_cell_that_is_mistyped_is_explained(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        brokers.main(["--cells", "200"])
    assert "'200' is not BROKERSxWRITERS" in capsys.readouterr().err


@pytest.mark.external
@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="the load reads /proc")
@pytest.mark.before_release
def test_a_crowd_is_sent_with_tls_and_logins(tmp_path: Path) -> None:
    measured = run(tmp_path, "--tls", "--crowds", "logins", "--scale", "0.02")["yakt"]
    assert list(measured) == ["logins"]
    assert measured["logins"]["served"] > 0
    assert measured["logins"]["fenced_s"] > 0
