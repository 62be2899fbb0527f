"""Real nodes on the directories of a cluster that has been quiet for a long time."""

import pytest

from tests.ops.backup.commands import start
from tests.support.aged import WEEK_HOURS, write_aged
from tests.support.cluster import ask, ok, steady
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.parametrize("hours", [3, pytest.param(WEEK_HOURS - 1, marks=pytest.mark.before_release)])
async def test_a_voter_that_was_down_all_that_time_gets_the_whole_history_without_an_election(tmp_path, hours):
    configs = list(map(steady, dev_configs(tmp_path, nodes=3, base_port=0)))
    write_aged(configs, hours, is_last_down=True)
    async with open_cluster(configs, tmp_path, print) as cluster:
        await start(cluster, 1, 2)
        await ok(cluster.node(1), "CONFIG SET topic/old segment.ms=99999 timeout=60000")
        epoch = (await ok(cluster.node(1), "STATUS")).pairs["epoch"]

        await start(cluster, 3)
        rows, end = await ask(cluster.node(3), "HISTORY topic/old timeout=60000")
        assert end.pairs["since"] == 0
        assert rows == (await ask(cluster.node(1), "HISTORY topic/old"))[0]
        assert (await ok(cluster.node(3), "STATUS")).pairs["epoch"] == epoch
