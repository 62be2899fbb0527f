"""The leader keeps its figures of the last minutes, for charts that have just been opened."""

import trio
import trio.testing

from tests.node.client import make_client
from tests.node.cluster import Cluster
from yakt.metadata.answers import Answer
from yakt.node.figure_history import SECONDS_KEPT


async def test_each_second_of_a_leader_has_its_commits_and_the_voters_lags(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    cluster = Cluster(size=1, trio_clock=True)
    [node] = cluster.up()
    client = make_client(node, nursery)
    history = client.service.node.figure_history
    commits_before = sum(node.driver.proposals.commit_seconds.counts)
    nursery.start_soon(history.run)
    await trio.sleep(1.5)
    await client.text("CONFIG SET client-metrics/a metrics=1")
    await client.text("CONFIG SET client-metrics/a metrics=2")
    await trio.sleep(1)
    history.add()
    commits = sum(node.driver.proposals.commit_seconds.counts) - commits_before
    answer = await client.ask("QUORUM FIGURES history=true")
    assert isinstance(answer, Answer)
    assert [row.kind for row in answer.rows] == ["second"] * 3
    seconds = [sum(row.pairs["counts"]) for row in answer.rows]  # type: ignore[arg-type]
    assert seconds[1] >= 2
    assert sum(seconds) == commits
    assert answer.rows[-1].pairs["lags"] == {"1": 0}
    assert answer.rows[-1].pairs["time"] == node.wall_ms()
    await trio.sleep(2 * SECONDS_KEPT)
    assert len(history.rows()) == SECONDS_KEPT


async def test_a_node_that_does_not_lead_adds_nothing(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    cluster = Cluster(size=3)
    cluster.elect()
    [follower, _] = cluster.others(cluster.leaders()[0])
    history = make_client(follower, nursery).service.node.figure_history
    history.add()
    assert history.rows() == []
