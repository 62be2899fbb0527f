"""Adding and removing voters: what the transcripts voter_* do not show, and random changes amid failures."""

import contextlib
import random

import pytest

from tests.raft.leading import fetch_as_observer, leading
from tests.raft.replica import key
from tests.raft.scripted import ScriptedCluster, StepRefusedError
from yakt.ids import NodeId, Offset
from yakt.raft.events import (
    AddVoterRequested,
    LinkLost,
    PeerMet,
    Proposed,
    ReadRequested,
    RemoveVoterRequested,
    TransferRequested,
)
from yakt.raft.voter_changes import Obstacle


def test_what_keeps_a_node_from_becoming_a_voter() -> None:
    replica = leading()
    core = replica.core
    assert core.obstacle_to_adding(key(4), replica.now) is Obstacle.NOT_CONNECTED
    replica.step(PeerMet(key(4), (), (0, 0)))
    assert core.obstacle_to_adding(key(4), replica.now) is Obstacle.UNSUPPORTED
    replica.step(PeerMet(key(4), (), (0, 1)))
    assert core.obstacle_to_adding(key(4), replica.now) is Obstacle.NOT_CAUGHT_UP
    fetch_as_observer(replica, key(4), 2)
    assert core.obstacle_to_adding(key(4), replica.now) is Obstacle.NOT_CAUGHT_UP
    fetch_as_observer(replica, key(4), 3)
    assert core.obstacle_to_adding(key(4), replica.now) is None
    assert core.obstacle_to_adding(key(4, "b"), replica.now) is Obstacle.NOT_CONNECTED, "another disk"


@pytest.mark.parametrize(("unknown", "other"), [(2, 4), (4, 2)])
def test_one_unknown_directory_id_prevents_the_removal_of_other_voters(unknown: int, other: int) -> None:
    cluster = ScriptedCluster()
    cluster.run(f"cluster 4 log=1x1\nunmet {unknown}\nstart\ncrash {unknown}\nrun 500ms")
    cluster.run(f"refused VOTER_UNKNOWN remove 1 {other}")


def test_the_last_voter_cannot_be_removed() -> None:
    replica = leading(1)
    assert replica.core.obstacle_to_removing(key(1), replica.now) is Obstacle.LAST_VOTER


def test_a_voter_with_another_directory_id_is_not_removed() -> None:
    replica = leading()
    assert replica.core.obstacle_to_removing(key(3, "b"), replica.now) is Obstacle.IS_NO_VOTER
    assert replica.core.obstacle_to_removing(key(3), replica.now) is None


def test_what_a_node_has_fetched_as_an_observer_commits_nothing() -> None:
    """An observer need not have flushed what it has fetched."""
    replica = leading(2)
    replica.step(Proposed(Offset(3), 1, 0, b""))
    replica.step(PeerMet(key(3), (), (0, 1)))
    fetch_as_observer(replica, key(3), 4)
    replica.step(AddVoterRequested(key(3)))
    replica.flush()
    replica.fetched_by(2, 3)
    assert replica.core.high_watermark == 3
    replica.fetched_by(3, 4)
    assert replica.core.high_watermark == 4


def test_fetches_of_a_removed_voter_do_not_count_for_check_quorum() -> None:
    replica = leading(5)
    replica.wait(0.5)
    replica.fetched_by(5, 3)
    replica.step(RemoveVoterRequested(key(5)))
    replica.flush()
    replica.wait(0.3)
    replica.fetched_by(2, 3)
    replica.wait(0.2)
    assert replica.core.role_name == "resigned", "only nodes 1 and 2 of four voters are alive"


def test_a_removed_leader_without_followers_resigns() -> None:
    """One voter is left, which is not the leader, so the leader needs it."""
    replica = leading(2)
    replica.step(RemoveVoterRequested(key(1)))
    assert replica.core.is_leader
    replica.wait(1.0)
    assert replica.core.role_name == "resigned"


def test_a_removed_leader_does_not_count_its_own_log() -> None:
    replica = leading(3)
    replica.step(RemoveVoterRequested(key(1)))
    replica.step(Proposed(Offset(4), 1, 0, b""))
    replica.flush()
    replica.fetched_by(2, 5)
    assert replica.core.high_watermark == 3
    replica.fetched_by(3, 4)
    assert replica.core.high_watermark == 4
    assert replica.core.role_name == "resigned"


def test_a_removed_leader_confirms_a_read_only_with_a_majority_of_the_new_voters() -> None:
    replica = leading(3)
    replica.step(RemoveVoterRequested(key(1)))
    replica.step(ReadRequested(1))
    replica.fetched_by(2, 3, read_round=1)
    assert replica.core.read_tickets.confirmed == 0
    replica.fetched_by(3, 3, read_round=1)
    assert replica.core.read_tickets.confirmed == 1


def test_a_removed_leader_resigns_if_only_one_of_two_voters_fetches() -> None:
    replica = leading(3)
    replica.step(RemoveVoterRequested(key(1)))
    replica.flush()
    for _ in range(10):
        replica.fetched_by(2, 4)
        replica.wait(0.1)
    assert replica.core.role_name == "resigned"


def test_a_transfer_to_a_removed_voter_ends() -> None:
    replica = leading()
    replica.step(Proposed(Offset(3), 1, 0, b""))
    replica.step(TransferRequested(NodeId(3)))
    replica.step(RemoveVoterRequested(key(3)))
    assert replica.core.statistics(replica.now).transfer_to is None
    replica.wait(0.6)
    assert replica.core.is_leader


def test_a_disconnected_voter_is_no_part_of_a_live_majority() -> None:
    replica = leading()
    replica.step(LinkLost(NodeId(3)))
    assert replica.core.obstacle_to_removing(key(2), replica.now) is Obstacle.NO_MAJORITY
    assert replica.core.obstacle_to_removing(key(3), replica.now) is None


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(25))
def test_random_changes_amid_failures(seed: int) -> None:
    """Committed records are never lost, and in the end there is a leader that commits.

    `ScriptedCluster` checks each commit against all others, and that a majority of the voters has it on disk.
    """
    chance = random.Random(seed)
    cluster = ScriptedCluster()
    cluster.run("cluster 3 kraft=1\nstart\nrun 500ms\nobserver 4\nobserver 5\nrun 200ms")
    nodes = range(1, 6)
    for _ in range(60):
        node, other = chance.sample(nodes, 2)
        core = cluster.nodes[NodeId(node)].core
        action = chance.choice(
            ["add", "add", "remove", "remove", "propose", "crash", "cut", "heal", "run", "run", "run"]
        )
        if action in ("add", "remove", "propose"):
            leaders = [one for one in cluster.nodes.values() if one.core is not None and one.core.is_leader]
            for leader in leaders:
                voters = leader.core.voter_ids if leader.core is not None else ()
                if action == "propose":
                    cluster.run(f"propose {leader.id}")
                elif action == "add" or len(voters) > 1:
                    with contextlib.suppress(StepRefusedError):  # Many random changes are not allowed.
                        cluster.run(f"{action} {leader.id} {node}")
        elif action == "crash":
            cluster.run(f"restart {node}" if core is None else f"crash {node} {chance.choice(['', 'silently'])}")
        elif action == "cut":
            cluster.run(f"cut {node} {chance.choice(['-', '->'])} {other}")
        elif action == "heal":
            cluster.run("heal")
        else:
            cluster.run(f"random {node} {chance.random()}\nrun {chance.choice([1, 5, 50, 300, 1000])}ms")
    cluster.run("heal")
    for one in list(cluster.nodes.values()):
        if one.core is None:
            cluster.run(f"restart {one.id}")
    state = cluster.run("run 8s")
    leaders = [one for one in cluster.nodes.values() if one.core is not None and one.core.is_leader]
    assert len(leaders) == 1, state
    [leader] = leaders
    assert leader.core is not None
    cluster.run(f"propose {leader.id}\nrun 100ms")
    assert leader.core.high_watermark == leader.core.log_end_offset, state


def test_the_old_disk_of_a_node_that_was_just_wiped_does_not_become_a_voter() -> None:
    replica, old, new = leading(), key(4), key(4, "b")
    core = replica.core
    replica.step(PeerMet(old, (), (0, 1)))
    fetch_as_observer(replica, old, 3)
    replica.step(LinkLost(old.id))
    assert core.obstacle_to_adding(old, replica.now) is Obstacle.NOT_CAUGHT_UP
    replica.step(PeerMet(new, (), (0, 1)))
    assert core.find_newcomer(new.id) == new
    fetch_as_observer(replica, new, 3)
    assert core.obstacle_to_adding(old, replica.now) is Obstacle.NOT_CAUGHT_UP
    assert core.obstacle_to_adding(new, replica.now) is None
