"""Commands and clients work over long links with their default settings. Run with `-s` to see their times."""

import pytest

from tests.bench.degraded.network import run_isolated
from tests.bench.distance.links import missing_requirement
from tests.bench.distance.tour import (
    tour_of_a_quorum,
    tour_of_brokers,
    tour_of_clients,
    tour_of_failures,
    tour_of_restores,
)

pytestmark = [pytest.mark.before_release, pytest.mark.external, pytest.mark.processes, pytest.mark.slow]


@pytest.mark.parametrize(
    ("tour", "round_trip_ms"),
    [
        (tour_of_a_quorum, 300),
        (tour_of_failures, 300),
        (tour_of_restores, 300),
        (tour_of_brokers, 300),
        (tour_of_clients, 700),
    ],
)
def test_commands_and_clients_work_over_long_links(tmp_path, tour, round_trip_ms):
    if problem := missing_requirement():
        pytest.skip(problem)
    assert run_isolated(tour, tmp_path, round_trip_ms), "the steps are in the captured stdout"
