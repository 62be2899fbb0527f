"""A new broker joins nodes whose log no longer has its beginning, and thus has to fetch a snapshot."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import OLDEST_AND_NEWEST
from tests.kafka.lab.tools import Tools
from tests.kafka.lab.trimming import fill_until_trimmed, with_small_log

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_a_new_broker_fetches_a_snapshot(kafka_tools: Callable[[str], Tools], version: str, tmp_path: Path) -> None:
    with running_cluster([version], tmp_path, kafka_tools, with_small_log, has_brokers_up=False) as cluster:
        cluster.call(fill_until_trimmed, cluster)
        cluster.start(11)
        cluster.ask("TOPIC CREATE orders partitions=1")
        cluster.tool("console-producer", "--topic", "orders", stdin="".join(f"{n}\n" for n in range(20)))
        assert cluster.count("orders") == 20
