"""The fixture is cheap. The absolute bounds depend on the machine, and are left to `benchmark.py`."""

from collections.abc import Callable

import pytest

from tests.kafka.lab.tools import Tools
from tests.lab.broker import benchmark
from yakt.lab.dev.releases import DEFAULT

pytestmark = [pytest.mark.processes, pytest.mark.external]


@pytest.mark.before_release
def test_the_fixture_costs_at_most_a_tenth_of_real_brokers(
    kafka_tools: Callable[[str], Tools], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("yakt.testing.launch.current_run", lambda: None)  # so that each start pays for its imports
    kafka_tools(DEFAULT)
    starts = []
    for _ in range(3):  # the first may compile modules, and other work on the machine only ever adds time
        with benchmark.running_fixture() as (_, pids):
            starts.append(benchmark.cost_of(pids))
    with benchmark.running_dev("--nodes=1", "--brokers=3") as (_, pids):
        real = benchmark.cost_of(pids)
    assert min(starts).cpu_s <= real.cpu_s / 10
    assert min(starts).megabytes <= min(real.megabytes / 10, 100)
