"""The census tells a leak from a cache."""

import pytest

from tests.soak.aging import census


@pytest.mark.parametrize(
    ("count_at", "grows"),
    [
        pytest.param(lambda number: number // 2, True, id="one for each new voter id"),
        pytest.param(lambda number: 20 * number + number * 37 % 100, True, id="a leak beside a cache"),
        pytest.param(lambda number: min(number, 50), False, id="a cache that fills up"),
        pytest.param(lambda number: number * 37 % 100, False, id="a cache that is emptied"),
        pytest.param(lambda number: 100 * (number > 75), False, id="code that first runs late"),
    ],
)
def test_only_steady_growth_is_reported(count_at, grows):
    samples = [{"entries": count_at(number)} for number in range(3, 103, 3)]
    assert bool(census.growth(samples)) == grows
