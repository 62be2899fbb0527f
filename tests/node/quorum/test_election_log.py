"""The log says why each election began."""

import pytest

from tests.logs import capture_logs
from tests.node.cluster import Cluster
from yakt.node.assembly import log_elections
from yakt.raft import events
from yakt.raft.messages import VoteRequest


def kill(cluster, leader):
    cluster.kill(leader)


def hang(cluster, leader):
    leader.is_up = False


def cut_off(cluster, leader):
    cluster.cut |= {(other.id, leader.id) for other in cluster.others(leader)}


def stop(cluster, leader):
    leader.driver.take(events.ShutdownRequested())


def transfer(cluster, leader):
    leader.driver.take(events.TransferRequested(cluster.others(leader)[0].id))


def hang_disk(cluster, leader):
    leader.holds_flushes = True
    leader.write("CONFIG SET client-metrics/a metrics=1")


@pytest.mark.parametrize(
    ("trouble", "at_leader", "at_candidate"),
    [
        (kill, None, "the connection to node {} was lost"),
        (hang, None, "node {} has answered no fetch within fetch_timeout_ms"),
        (cut_off, "", "node {} has"),
        (stop, "it is being stopped", "node {} has resigned"),
        (transfer, "it was asked to hand over to node", "node {} has resigned"),
        (hang_disk, "a sync of its disk took too long", "node {} has resigned"),
    ],
)
def test_an_election_is_logged_with_its_cause(trouble, at_leader, at_candidate) -> None:
    cluster = Cluster()
    leader = cluster.elect()
    cluster.run(1)
    for node in cluster.up():
        log_elections(node.driver)
    with capture_logs() as lines:
        trouble(cluster, leader)
        cluster.run(10)
    causes = {line["event"]: line["because"] for line in reversed(lines)}
    assert causes["this node begins an election"].startswith(at_candidate.format(leader.id))
    assert ("this node no longer leads" in causes) == (at_leader is not None)
    assert causes.get("this node no longer leads", "").startswith(at_leader or "")


def test_a_leader_that_nobody_fetches_from_says_so() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    log_elections(leader.driver)
    for other in cluster.others(leader):
        other.is_up = False
    with capture_logs() as lines:
        cluster.run(5)
    assert [line["because"][:33] for line in lines] == ["too few voters have fetched from "]


def enter_next_epoch(node, candidate):
    request = VoteRequest(
        epoch=node.driver.core.epoch + 1,
        candidate=candidate.driver.core.me,
        last_epoch=0,
        log_end_offset=0,
        pre_vote=False,
    )
    node.driver.take(events.Received(candidate.id, request, 1))


def test_a_leader_names_the_voter_that_has_told_it_of_a_later_epoch() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    cluster.run(1)
    candidate = cluster.others(leader)[0]
    log_elections(leader.driver)
    with capture_logs() as lines:
        enter_next_epoch(leader, candidate)
    assert f"a message from node {candidate.id} " in lines[0]["because"]


def test_a_leader_names_the_observer_whose_later_epoch_causes_an_election() -> None:
    cluster = Cluster(size=4, kraft_version=1)
    leader = cluster.elect()
    cluster.run(1)
    observer, candidate, _ = cluster.others(leader)
    leader.driver.take(events.RemoveVoterRequested(observer.driver.core.me))
    cluster.run(1)
    assert not observer.driver.core.is_voter

    cluster.kill(candidate)
    log_elections(leader.driver)
    with capture_logs() as lines:
        enter_next_epoch(observer, candidate)
        cluster.run(5)
    [cause] = [line["because"] for line in lines if line["event"] == "this node no longer leads"]
    assert f"node {observer.id}, an observer, " in cause
