"""A node without a log bootstraps a cluster only if no machine and no other node may know an earlier one."""

import itertools

import pytest

from tests.raft.scripted import ScriptedCluster
from yakt.raft.events import FileChanged

INITIAL = "format 1 1 2 3; format 2 1 2 3; format 3 1 2 3"
START_ALL = "restart 1; restart 2; restart 3"
USED = f"{START_ALL}; run 3s; expect 1 role=leader; propose 1 20; run 1s"
ASK_NODE_3 = "random 1 0.9"  # With its fixed random number, node 1 would only ever ask node 2 for the leader.
POWER_CUT = "record 1; record 2; record 3; crash 1; crash 2; crash 3"
WITHOUT_DISKS = "restart 1 wiped; restart 2 wiped; restart 3 wiped"
# Only node 3 has the log, and it has not met the two others since they were formatted again.
TWO_FORMATTED_AGAIN = (
    f"{INITIAL}; {USED}; crash 1; crash 2; crash 3; format 1 1 2 3; format 2 1 2 3; restart 1; restart 2"
)


def run(*steps):
    """Run the steps on three nodes that are down, and whose files name all three."""
    cluster = ScriptedCluster()
    cluster.run("cluster 3 founding_wait=1.5")
    for node in (1, 2, 3):
        cluster.run(f"configure {node} 1 2 3\nunmet {node}\ncrash {node}")
    cluster.run("\n".join(steps).replace(";", "\n"))
    return cluster


def leaders(cluster):
    return [node.id for node in cluster.nodes.values() if node.core is not None and node.core.is_leader]


# The first day


@pytest.mark.parametrize("formats", ["", INITIAL])
def test_nodes_that_have_all_answered_do_not_wait(formats):
    run(formats, START_ALL, "run 400ms; expect 1 role=leader")


def test_a_standalone_node_goes_on_without_nodes_that_are_down():
    run(
        "standalone 1; restart 1; dial 1 -> 2 STARTED; dial 1 -> 2 FAILED",
        "run 1400ms; expect 1 obstacle=STILL_ASKING:2,3 epoch=0",
        "run 200ms; expect 1 role=leader",
    )


def test_a_majority_of_the_initial_controllers_goes_on_without_the_third():
    cluster = run(INITIAL, "restart 1; restart 2; run 1400ms; expect 1 obstacle=STILL_ASKING:3 epoch=0; run 1s")
    assert len(leaders(cluster)) == 1


def test_a_standalone_node_does_not_wait_for_empty_nodes_that_need_its_vote():
    run(
        "standalone 3",
        ASK_NODE_3,
        START_ALL,
        "run 3s; expect 3 role=leader voters=3; expect 1 leader=3; expect 2 leader=3",
    )


def test_a_node_of_another_cluster_is_not_awaited():
    run(
        "standalone 1; restart 1; dial 1 -> 2 CONNECTED; dial 1 -> 2 OTHER_CLUSTER; dial 1 -> 2 FAILED",
        "run 2s; expect 1 role=leader",
    )


def test_a_node_that_has_answered_and_is_down_again_is_not_awaited():
    run(
        "standalone 1; restart 1; dial 1 -> 2 CONNECTED; restart 2; crash 2; dial 1 -> 2 FAILED",
        "run 2s; expect 1 role=leader",
    )


@pytest.mark.parametrize("order", list(itertools.permutations((1, 2, 3))), ids=str)
def test_only_one_of_three_standalone_nodes_leads(order):
    starts = (f"standalone {node}; restart {node}; run 400ms" for node in order)
    assert leaders(run(*starts, "run 5s; expect 2 leader=1 voters=1; expect 3 leader=1 voters=1")) == [1]


@pytest.mark.parametrize(("advice", "leader"), [("restart 1", 1), ("crash 2; restart 2", 2)])
def test_a_rival_that_is_down_is_awaited_until_one_of_the_two_restarts(advice, leader):
    waiting = "standalone 1; standalone 2; restart 1; restart 2; crash 1; run 5s; expect 2 obstacle=RIVAL:1"
    assert leaders(run(waiting, advice, "run 3s")) == [leader]


def test_initial_controllers_join_a_standalone_node():
    assert leaders(run(INITIAL, "standalone 3", ASK_NODE_3, START_ALL, "run 5s; expect 1 leader=3 voters=3")) == [3]


def test_a_standalone_node_joins_one_that_would_not_ask_it():
    assert leaders(run("standalone 1; configure 2 2; restart 1; restart 2; run 5s; expect 1 leader=2")) == [2]


def test_a_node_whose_only_record_is_truncated_tells_its_peers_that_it_is_empty_again():
    run(
        "log 3 1x1; election 3 1; log 1 2x1; election 1 2; restart 1; restart 2; cut 1 - 3; restart 3; heal",
        "expect 2 obstacle=CLUSTER_EXISTS:1,3; run 3s; did 3 Truncate; did 3 Disconnect(peer=1)",
    )


# The other nodes remember


def test_two_disks_that_are_formatted_again_join_the_third():
    run(TWO_FORMATTED_AGAIN, "restart 3; run 5s; expect 3 role=leader; expect 1 log=24@2; expect 2 log=24@2")


def test_formatted_disks_wait_for_a_node_that_hangs_and_also_while_it_restarts():
    run(
        TWO_FORMATTED_AGAIN,
        "dial 1 -> 3 CONNECTED; run 10s; expect 1 obstacle=NO_ANSWER:3 epoch=0; expect 2 obstacle=None epoch=0",
        "dial 1 -> 3 FAILED; run 10s; expect 1 epoch=0",
        "restart 3; run 5s; expect 1 leader=3 log=24@2",
    )


def test_a_node_with_a_log_is_not_forgotten_when_it_goes_down():
    run(TWO_FORMATTED_AGAIN, "restart 3; crash 3; run 10s; expect 1 obstacle=CLUSTER_EXISTS:3 log=0@0")


@pytest.mark.slow_variants
@pytest.mark.parametrize("later", ["", "propose 2 50", "propose 2 50; run 1s; transfer 2 1", "election 3 5"])
def test_a_node_that_was_down_keeps_its_log_beside_an_empty_cluster_with_the_same_directory_ids(later):
    run(
        TWO_FORMATTED_AGAIN,
        f"forget_commits; run 3s; expect 2 role=leader; {later}; run 1s; restart 3; run 5s",
        "did_not 3 Truncate; expect 3 committed=23",
    )


def test_an_empty_cluster_starts_when_the_last_node_with_a_log_is_emptied():
    assert len(leaders(run(TWO_FORMATTED_AGAIN, "restart 3; crash 3; forget_commits; restart 3 wiped; run 3s"))) == 1


def test_a_slow_first_attempt_does_not_count_as_a_node_that_is_down():
    run(
        "standalone 1; restart 1; dial 1 -> 2 STARTED; run 10s; expect 1 obstacle=STILL_ASKING:2,3",
        "dial 1 -> 2 FAILED; run 1s; expect 1 role=leader",
    )


def test_a_silent_address_is_not_awaited_once_it_is_deleted_from_the_file():
    cluster = run("standalone 1; restart 1; dial 1 -> 2 CONNECTED; run 5s; expect 1 obstacle=NO_ANSWER:2")
    cluster.nodes[1].core.step(cluster.now, FileChanged((1, 3)))
    cluster.run("run 1s\nexpect 1 role=leader")


@pytest.mark.parametrize("formats", ["", INITIAL])
@pytest.mark.parametrize("removal", ["", "remove 1 3; run 1s"])
def test_a_standalone_replacement_joins_its_cluster(formats, removal):
    cluster = run(formats, USED, removal, "crash 3; standalone 3; restart 3; run 5s; expect 3 leader=1 observer=True")
    assert leaders(cluster) == [1]


def test_a_standalone_replacement_waits_beside_a_node_that_has_no_leader():
    run(INITIAL, USED, "crash 1; crash 3; standalone 3; restart 3; run 10s; expect 3 obstacle=CLUSTER_EXISTS:2")


@pytest.mark.parametrize("stored", ["1 leader=3 voted=3", "1 voted=3", "1 leader=1"])
def test_a_standalone_replacement_asks_again_if_it_restarts_before_its_first_record(stored):
    cluster = run(INITIAL, USED, f"crash 3; format 3 3; election 3 {stored}; restart 3 alone")
    cluster.run("run 100ms\nmeet 3 1\nmeet 3 2\nrun 5s")
    assert leaders(cluster) in ([1], [2])
    cluster.run("expect 3 voters=1,2,3")


def test_an_empty_node_that_follows_a_leader_of_another_bootstrap_reports_no_leader():
    """HEALTH then shows the obstacle, with the advice to empty the node."""
    run(
        USED,
        "crash 3; standalone 3; election 3 1 leader=2; restart 3; run 5s",
        "expect 3 obstacle=CLUSTER_EXISTS:1,2 leader_lost=True",
    )


def test_a_replacement_whose_own_election_has_left_it_in_a_later_epoch_joins_once_it_is_emptied():
    run(
        USED,
        "crash 3; standalone 3; election 3 1 leader=3; restart 3; run 5s",
        "expect 3 obstacle=CLUSTER_EXISTS:1,2 leader=None; expect 1 role=leader epoch=1",
        "crash 3; restart 3 wiped; run 2s; expect 3 leader=1 committed=21",
    )


# The machine remembers


def test_machines_without_their_disks_bootstrap_nothing_until_the_disks_are_back():
    run(
        USED,
        "keep 1; keep 2; keep 3",
        POWER_CUT,
        WITHOUT_DISKS,
        "run 10s; expect 1 obstacle=LOG_MISSING:1 epoch=0; expect 3 obstacle=LOG_MISSING:3 epoch=0",
        "crash 1; roll_back 1; restart 1; run 3s; crash 2; roll_back 2; restart 2; run 5s",
        "expect 1 committed=22; expect 3 committed=22 observer=True",
    )


def test_an_empty_cluster_starts_when_the_last_record_is_deleted():
    cluster = run(USED, POWER_CUT, WITHOUT_DISKS, "delete_record 1; delete_record 2; run 5s")
    cluster.run("expect 1 obstacle=LOG_MISSING:3 epoch=0\ndelete_record 3\nrun 2s")
    assert len(leaders(cluster)) == 1


def test_a_machine_that_remembers_does_not_vote_for_a_node_that_ignores_its_hello():
    run(
        INITIAL,
        "record 2; restart 1; restart 2 alone; run 5s",
        "did 2 VoteResponse granted=False; expect 1 obstacle=None epoch=0",
    )


def test_a_new_standalone_machine_waits_beside_a_machine_without_its_disk():
    run("standalone 1; record 2; restart 1; restart 2; run 10s; expect 1 obstacle=LOG_MISSING:2")


@pytest.mark.parametrize("wait", [0, 1.5])
def test_an_only_voter_without_its_disk_does_not_lead(wait):
    ScriptedCluster().run(f"cluster 1 founding_wait={wait}\nrecord 1\nstart\nrun 10s\nexpect 1 log=0@0 epoch=0")


@pytest.mark.parametrize("repair", ["restore 1", "recover 1"])
def test_machines_that_remember_join_a_restore_or_a_recovery(repair):
    run(USED, POWER_CUT, repair, "restart 2 wiped; restart 3 wiped; restart 1; run 5s; expect 3 leader=1 log=1001@101")
