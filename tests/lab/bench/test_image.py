"""The controller at scale, on a small one: that all is measured, and that its budget can be missed."""

import json

import pytest

from yakt.cli import main
from yakt.lab.bench import image
from yakt.lab.bench.scaled_cluster import SESSION_MS, Scale, ScaledCluster


@pytest.mark.slow
@pytest.mark.before_release
def test_everything_is_measured(capsys: pytest.CaptureFixture[str]) -> None:
    scale = ["--topics", "30", "--partitions", "60", "--brokers", "6", "--led", "1500"]
    assert main(["bench", "image", "--json", *scale]) == 0
    report = json.loads(capsys.readouterr().out)
    costs = {cost["work"]: cost for cost in report["costs"]}
    assert costs.keys() == image.BUDGET.keys()
    assert all(cost["references"] > 0 for cost in costs.values())
    assert costs["create a large topic"]["partitions"] == image.LARGE
    assert costs["elect it again"]["partitions"] == 1500
    assert costs["fence a broker"]["partitions"] == 1650  # it also has a replica of half of the other 300
    assert report["memory"]["bytes_a_partition"] > 0
    assert costs["fence a broker"]["records"] >= 1500


def test_the_wait_for_the_preferred_election_is_not_part_of_its_cost() -> None:
    cluster = ScaledCluster(Scale(topics=2, partitions=10, brokers=4, led=10))
    cluster.register(busy_session_ms=SESSION_MS)
    cluster.fill("create topics")
    fenced = cluster.fence()
    began = cluster.now
    elected = cluster.balance()
    assert cluster.now - began > 200
    assert (fenced.turns, elected.turns) == (1, 1)
    assert elected.records >= 10


def test_an_impossible_scale_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["bench", "image", "--brokers", "3", "--led", "0"]) == 1
    said = capsys.readouterr().err
    assert "--brokers 3: at least 4" in said
    assert "--led 0" in said


def cost(work: str, leader_us: float) -> image.PartitionCost:
    return image.PartitionCost(
        work=work, partitions=10, leader_us=leader_us, follower_us=5.0, longest_ms=1.0, reference_us=10.0
    )


def test_what_is_over_the_budget_is_named() -> None:
    costs = [cost("fence a broker", 5.0), cost("load a snapshot", 95.0)]
    assert image.over_budget(costs, 400.0) == ["load a snapshot: 10.00 reference runs a partition, 1.1 allowed"]
    assert image.over_budget(costs[:1], 600.0) == ["memory: 600 bytes a partition, 530 allowed"]


def test_the_median_round_counts() -> None:
    rounds = [cost("fence a broker", leader_us) for leader_us in (30.0, 10.0, 20.0)]
    assert image.median_cost(rounds).leader_us == 20.0
    assert image.median_cost(rounds[:2]).leader_us == 10.0
