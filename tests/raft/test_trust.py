"""Every combination of the rules of trust: for one message, and for what can have happened to three nodes."""

import re
from itertools import combinations, combinations_with_replacement, permutations, product
from pathlib import Path

import pytest

from tests.raft.replica import Replica, key
from tests.raft.scripted import ScriptedCluster
from yakt.ids import ZERO_UUID, OffsetAndEpoch
from yakt.raft.core import KRAFT_VERSIONS, ElectionState, LogState
from yakt.raft.effects import Effects, SaveGivenWay
from yakt.raft.events import ObserverId, PeerMet, Received, ShutdownRequested, StrangerMet
from yakt.raft.messages import (
    BeginQuorumEpochRequest,
    Error,
    FetchRequest,
    FetchSnapshotRequest,
    PeerState,
    VoteRequest,
    VoteResponse,
)
from yakt.raft.roles import Prospective
from yakt.raft.trust import rules

OURS, THEIRS = b"our own lineage.", b"another lineage."
EPOCH = 5
LOGS = {
    "nothing": LogState(lineage_id=ZERO_UUID),
    "epoch": LogState(lineage_id=OURS),
    "log": LogState(end_offset=3, epochs=(OffsetAndEpoch(1, 0),), lineage_id=OURS),
}
SENDERS = {
    "earlier release": (key(2), None),
    "no log": (key(4), PeerState(None, (1, 2, 3), -1)),
    "voter without log": (key(2), PeerState(None, (1, 2, 3), -1)),
    "same lineage": (key(2), PeerState(OURS, (1, 2, 3), -1)),
    "other lineage": (key(2), PeerState(THEIRS, (1, 2, 3), -1)),
    "other disk": (key(2, "b"), PeerState(OURS, (1, 2, 3), -1)),
    "other disk without log": (key(2, "b"), PeerState(None, (1, 2, 3), -1)),
    "lacks committed": (key(2), PeerState(OURS, (1, 2, 3), -1)),
}
ALL = "answer- answer= answer+ hearsay- hearsay= hearsay+ leads- leads= leads+ vote- vote= vote+"
"""The kind of message, and whether its epoch is below, at or above the receiver's. Hearsay names another leader."""
LOWER = "answer- hearsay- leads- vote-"
LEADS = "leads- leads= leads+"
NEWS = "answer+ hearsay= hearsay+ leads= leads+ vote+"
DROPPED = {
    ("nothing", "lacks committed"): f"{LEADS} vote- vote= vote+",
    ("epoch", "no log"): LOWER,
    ("epoch", "voter without log"): LOWER,
    ("epoch", "other lineage"): LOWER,
    ("epoch", "other disk without log"): LOWER,
    ("epoch", "lacks committed"): f"{LEADS} vote- vote= vote+",
    ("log", "no log"): NEWS,
    ("log", "other lineage"): ALL,
    ("log", "other disk"): LEADS,
    ("log", "other disk without log"): f"{NEWS} {LEADS}",
    ("log", "lacks committed"): f"{LEADS} vote- vote= vote+",
}


def message_of(name, sender):
    epoch = EPOCH + "-=+".index(name[-1]) - 1
    return {
        "answer": VoteResponse(leader_id=None, epoch=epoch, granted=False),
        "hearsay": VoteResponse(leader_id=3, epoch=epoch, granted=False),
        "leads": BeginQuorumEpochRequest(epoch=epoch, leader_id=sender.id),
        "vote": VoteRequest(epoch=epoch, candidate=sender, last_epoch=1, log_end_offset=9, pre_vote=False),
    }[name[:-1]]


@pytest.mark.parametrize("this", LOGS)
@pytest.mark.parametrize("sender", SENDERS)
def test_which_messages_are_dropped(this, sender):
    peer, said = SENDERS[sender]
    dropped = set()
    for name in ALL.split():
        replica = Replica.make(election=ElectionState(EPOCH), log=LOGS[this])
        replica.step(PeerMet(peer, (), KRAFT_VERSIONS, standing=said))
        trust, effects = replica.core.quorum.trust, Effects(replica.now)
        if sender == "lacks committed":
            trust.refuse(effects, peer.id, EPOCH, 0)
        if trust.drops(effects, peer.id, message_of(name, peer), EPOCH, None):
            dropped.add(name)
    assert dropped == set(DROPPED.get((this, sender), "").split())


@pytest.mark.parametrize("epoch", [EPOCH, EPOCH + 1])
@pytest.mark.parametrize(("leader", "lineage", "is_dropped"), [(3, OURS, False), (3, THEIRS, True), (4, OURS, True)])
def test_an_empty_voter_is_believed_only_about_a_voter_of_this_lineage(epoch, leader, lineage, is_dropped):
    replica = Replica.make(election=ElectionState(EPOCH), log=LOGS["log"])
    replica.step(PeerMet(key(2), (), KRAFT_VERSIONS, standing=PeerState(None, (1, 2, 3), -1)))
    replica.step(PeerMet(key(leader), (), KRAFT_VERSIONS, standing=PeerState(lineage, (1, 2, 3), -1)))
    hearsay = VoteResponse(leader_id=leader, epoch=epoch, granted=False)
    assert replica.core.quorum.trust.drops(Effects(replica.now), 2, hearsay, EPOCH, None) == is_dropped


def test_each_rule_names_a_transcript():
    text = Path(rules.__file__).read_text()
    named = re.findall(r"^    \(OwnLog\..*  # (\w+)$", text, re.MULTILINE)
    assert len(named) == len(rules.DROPPED)
    for name in named + re.findall(r"auto\(\)  # .*: (\w+_\w+)$", text, re.MULTILINE):
        assert (Path(__file__).parent / "testdata" / f"{name}.txt").exists()


FATES = ("kept", "away", "wiped", "wiped, and alone in its file", "restored", "recovered")


@pytest.mark.slow
@pytest.mark.parametrize("first", FATES)
def test_whatever_has_happened_to_three_nodes_no_lineage_harms_another(first):
    """Node 1 has led. The two followers are alike, so their fates are not swapped. The nodes return in every order."""
    for second, third in combinations_with_replacement(FATES, 2):
        for order in permutations((1, 2, 3)):
            check_fates({1: first, 2: second, 3: third}, order)


def check_fates(fates, order):
    cluster = ScriptedCluster()
    cluster.run("cluster 3\nstart\nrun 400ms\npropose 1 5\nrun 20ms\ncrash 1\ncrash 2\ncrash 3")
    had = {}
    for node in order:
        fate = fates[node]
        cluster.run({"restored": f"restore {node}", "recovered": f"recover {node}"}.get(fate, ""))
        if not fate.startswith("wiped"):
            had[node] = cluster.nodes[node].disk.recover()
        if fate != "away":
            cluster.run(f"configure {node} {node}" if "alone" in fate else "")
            cluster.run(f"restart {node} {'wiped' if fate.startswith('wiped') else ''}\nrun 400ms")
    for _ in range(2):  # Nodes of different lineages dial one another again and again.
        cluster.run("run 750ms")
        for one, other in combinations([node for node in order if fates[node] != "away"], 2):
            cluster.run(f"meet {one} {other}")
    case = f"{fates}, started in the order {order}"
    for node, before in had.items():
        now = cluster.nodes[node].disk.recover()
        assert now.lineage_id == before.lineage_id, case
        assert now.end_offset >= before.end_offset, case
    leaders = {node.id: node.disk.lineage_id for node in cluster.nodes.values() if node.core and node.core.is_leader}
    assert len(set(leaders.values())) == len(leaders), f"two leaders of one lineage: {case}"
    having = {fate: {node for node in fates if fates[node] == fate} for fate in FATES}
    majority = max(having["kept"], having["restored"], key=len)
    able = having["recovered"] | (majority if len(majority) >= 2 else set())
    assert len(able & leaders.keys()) == bool(able), f"not exactly one side serves: {case}"
    if len(majority) >= 2:
        assert majority & leaders.keys(), f"a majority does not serve: {case}"
    if len(having["kept"]) < 2:
        assert not having["kept"] & leaders.keys(), f"a minority of the old disks serves: {case}"
    if having["kept"]:
        assert not (having["wiped"] | having["wiped, and alone in its file"]) & leaders.keys(), case


OLD, ALL_NODES, ALONE, LATER = b"new-first leader", b"from-monday-0003", b"only----10:00:00", b"only----11:00:00"
NAMES = (OLD, ZERO_UUID, ALL_NODES, b"from-friday-0001", ALONE, LATER)


def standing(name, voters, has_leader, epoch):
    ids = tuple(range(1, voters + 1))
    return PeerState(name, ids, -1, disks=tuple(map(key, ids)), has_leader=has_leader, epoch=epoch)


EVERY_STANDING = [standing(*one) for one in product(NAMES, (1, 2, 3, 5), (False, True), (1, 2))]


@pytest.mark.parametrize(
    ("stops", "goes_on"),
    [
        ((ALONE, 1, False, 900), (ALL_NODES, 3, True, 100)),
        ((ALONE, 1, True, 900), (OLD, 3, True, 5)),
        ((ALONE, 1, True, 900), (ZERO_UUID, 2, True, 5)),
        ((LATER, 1, True, 950), (ALONE, 3, True, 900)),
        ((b"from-friday-0001", 1, True, 200), (ALL_NODES, 3, True, 100)),
        ((ALONE, 1, True, 900), (LATER, 1, False, 800)),
        ((b"from-friday-0001", 1, True, 200), (ALONE, 1, True, 900)),
        ((ALONE, 1, True, 900), (b"from-friday-0001", 1, True, 950)),
    ],
)
def test_a_repaired_only_voter_gives_way_to_more_voters_with_a_leader_and_to_a_later_repair(stops, goes_on):
    assert rules.gives_way(key(1), standing(*stops), standing(*goes_on))
    assert not rules.gives_way(key(1), standing(*goes_on), standing(*stops))


@pytest.mark.parametrize("has_leader", [False, True])
@pytest.mark.parametrize(
    "old",
    [
        (OLD, 3, False, 5),
        (OLD, 1, True, 5),
        (OLD, 1, True, 5000),
        (b"from-friday-0003", 3, False, 100),
        (b"from-friday-0001", 1, True, 100),
        (b"from-friday-0001", 1, False, 901),
        (b"only----09:00:00", 1, True, 950),
        (LATER, 3, False, 950),
    ],
)
def test_one_old_machine_that_returns_does_not_stop_a_repair(old, has_leader):
    assert not rules.gives_way(key(1), standing(ALONE, 1, has_leader, 900), standing(*old))


def test_no_node_gives_way_unless_it_is_the_only_voter_of_a_repair():
    for mine, other in permutations(EVERY_STANDING, 2):
        assert not rules.gives_way(key(2), mine, other), "node 2 is an observer, or one of several voters"
        assert not rules.gives_way(key(1, "b"), mine, other), "node 1 catches up on a new disk"
        if mine.lineage_id in (OLD, ZERO_UUID) or len(mine.voters) > 1:
            assert not rules.gives_way(key(1), mine, other), (mine, other)


def test_two_lineages_never_both_give_way():
    for one, other in combinations(EVERY_STANDING, 2):
        if rules.are_strangers(one.lineage_id, one.disks, other):
            assert not (rules.gives_way(key(1), one, other) and rules.gives_way(key(1), other, one)), (one, other)


@pytest.mark.parametrize(
    ("named", "voters", "is_unsafe"),
    [
        ((1,), (1, 2, 3), True),
        ((1, 2, 3), (1, 2, 3, 4, 5), True),
        ((1, 2, 3), (1, 2, 3), False),
        ((1, 2, 3), (1, 2, 4), False),
        ((1, 2, 3), (1,), False),
        ((2, 3), (1, 2, 3), False),
    ],
)
def test_a_file_is_unsafe_if_the_nodes_that_it_names_could_bootstrap_without_the_other_voters(named, voters, is_unsafe):
    assert rules.is_unsafe_file(1, named, voters) == is_unsafe


def after_meeting(script):
    """The role and own standing of each node, once all have met again and again."""
    cluster = ScriptedCluster()
    cluster.run(script)
    for _ in range(3):
        cluster.run("run 1s")
        for one, other in combinations(cluster.nodes, 2):
            cluster.run(f"meet {one} {other}")
    cluster.run("run 2s")
    leaders = {node.id for node in cluster.nodes.values() if node.core.is_leader}
    return leaders, {
        node.id for node in cluster.nodes.values() if node.core.quorum.trust.disk_status in rules.SIDELINED
    }


def test_a_node_that_has_given_way_does_not_stop_the_majority_after_a_power_cut():
    mistake = "cluster 3 founding_wait=0.3\nstart\nrun 500ms\ncrash 3\npropose 1 20\nrun 200ms\nrecover 3\n"
    power_cut = "crash 1\ncrash 2\ncrash 3\nrestart 3\nrun 500ms\nrestart 1\nrestart 2"
    leaders, stopped = after_meeting(f"{mistake}restart 3\nrun 2s\npropose 1\nrun 200ms\n{power_cut}")
    assert leaders in ({1}, {2})
    assert stopped == {3}


HASTY = "cluster 3 founding_wait=0.3\nstart\nrun 500ms\ncrash 1\ncrash 2\ncrash 3\n"
HASTY += "recover 3\nrestart 3\nrun 2s\ncrash 3\n"
"""While all nodes are down, node 3 is recovered, leads for a while, and is stopped again."""


@pytest.mark.parametrize("order", list(permutations((1, 2, 3))), ids=str)
def test_the_majority_serves_after_a_hasty_recovery_whatever_the_boot_order(order):
    """The recovered node has never met the two others since they took writes."""
    boots = "".join(f"restart {node}\nrun 500ms\n" for node in order)
    leaders, stopped = after_meeting(f"{HASTY}restart 1\nrestart 2\nrun 2s\ncrash 1\ncrash 2\n{boots}")
    assert leaders in ({1}, {2})
    assert stopped == {3}


def test_a_node_that_was_recovered_in_haste_never_leads_if_it_boots_together_with_the_majority():
    cluster = ScriptedCluster()
    cluster.run(f"{HASTY}restart 3\nrestart 1\nrestart 2")
    log_end = cluster.nodes[3].core.log_end_offset
    cluster.run("run 2500ms\nmeet 2 3\nrun 5s\nexpect 3 observer=True leader=None")
    assert cluster.nodes[3].core.log_end_offset == log_end


def test_an_old_machine_that_returns_alone_delays_a_recovered_node_only_by_seconds():
    cluster = ScriptedCluster()
    cluster.run(f"{HASTY}restart 3\nrestart 1\n" + "run 1s\nmeet 1 3\n" * 4 + "expect 3 role=leader")


def test_a_restored_cluster_of_one_node_leads_at_once_after_a_restart():
    restored = "cluster 1 founding_wait=0.3\nrestore 1\nrestart 1\nrun 2s\ncrash 1\n"
    ScriptedCluster().run(f"{restored}restart 1\nexpect 1 role=leader")


def test_two_voters_that_have_bootstrapped_a_cluster_keep_serving_when_a_larger_one_knows_their_ids():
    replica = Replica.make(2, log=LogState(end_offset=3, epochs=(OffsetAndEpoch(1, 0),), lineage_id=OLD))
    theirs = PeerState(ALL_NODES, (1, 2, 3, 4, 5), -1, disks=(key(1, "b"), key(2, "b")), has_leader=True, epoch=900)
    assert replica.step(StrangerMet(key(3, "b"), theirs)) == []
    assert replica.core.is_voter
    assert replica.core.statistics(replica.now).verdicts.strangers == {3: ALL_NODES}


def test_a_cluster_without_a_name_keeps_its_leader_when_two_emptied_nodes_have_bootstrapped_another():
    """A cluster that has moved in from Kafka has no name. The other cluster has had more elections."""
    cluster = ScriptedCluster()
    cluster.run("cluster 5 kraft_version=1\nstart\n" + "".join(f"meet {a} {b}\n" for a, b in combinations("12345", 2)))
    cluster.run("run 1s\n" + "".join(f"unname {node}\n" for node in "12345") + "crash 1\ncrash 2\nrun 4s")
    across = list(product("12", "345"))
    cluster.run("forget_commits\nconfigure 1 1 2\nconfigure 2 1 2\n" + "".join(f"cut {a} - {b}\n" for a, b in across))
    cluster.run("restart 1 wiped_alone\nrestart 2 wiped_alone\nmeet 1 2\nrun 3s")
    cluster.run("".join(f"crash {node}\nrestart {node} alone\nmeet 1 2\nrun 3s\n" for node in "1212"))
    core, epoch = cluster.nodes[3].core, cluster.nodes[3].core.epoch
    assert cluster.nodes[1].core.epoch > epoch
    cluster.run("heal\n" + "".join(f"meet {a} {b}\n" for a, b in across) + "run 3s")
    assert (core.epoch, core.standing.has_leader) == (epoch, True)
    assert core.statistics(cluster.now).verdicts.strangers.keys() == {1, 2}


@pytest.mark.parametrize("known", [(), (key(1),), (key(1), key(2, "b"), key(3, "b"))])
def test_a_node_that_joined_with_an_earlier_release_is_no_stranger_in_its_own_cluster(known):
    assert not rules.are_strangers(ZERO_UUID, known, standing(OLD, 3, True, 5))


def test_an_empty_node_that_shuts_down_does_not_tell_a_new_broker_the_epoch_that_it_has_heard():
    replica = Replica.make(election=ElectionState(100))
    replica.step(ShutdownRequested())
    [sent] = replica.receive(ObserverId(0), FetchRequest(key(11), 0, 0, 0, 0, 1000))
    assert sent.message.epoch == 0


def repaired(size, name=ALONE, given_way_by=None):
    start = OffsetAndEpoch(100, 1000)
    log = LogState(1000, 1000, snapshots=((start, 10),), lineage_id=name, given_way_by=given_way_by)
    return Replica.make(size, election=ElectionState(100), log=log)


def test_an_only_voter_stores_once_that_it_has_given_way():
    replica, hello = repaired(1), StrangerMet(key(2), standing(OLD, 3, True, 5))
    assert SaveGivenWay(ALONE) in replica.step(hello)
    assert replica.core.role_name == "resigned"
    assert SaveGivenWay(ALONE) not in replica.step(hello)


def test_an_only_voter_that_has_given_way_stays_stopped_after_a_restart():
    replica = repaired(1, given_way_by=ALONE)
    assert SaveGivenWay(None) not in replica.effects + replica.wait(10)
    assert not replica.core.is_leader


def test_an_only_voter_leads_if_only_an_earlier_lineage_of_its_directory_has_given_way():
    assert repaired(1, LATER, given_way_by=ALONE).core.is_leader


@pytest.mark.parametrize(("size", "name"), [(3, ALONE), (2, ALL_NODES), (3, OLD), (1, OLD), (1, ZERO_UUID)])
def test_any_other_node_that_an_earlier_release_has_stopped_votes_again_and_clears_the_file(size, name):
    replica = repaired(size, name, given_way_by=name)
    assert SaveGivenWay(None) in replica.effects
    assert replica.core.is_voter


def test_a_node_that_has_given_way_does_not_tell_its_epoch_to_an_emptied_node():
    replica = repaired(1, given_way_by=ALONE)
    replica.step(PeerMet(key(2), (), KRAFT_VERSIONS, standing=PeerState(None, (1, 2, 3), -1)))
    assert replica.receive(2, FetchRequest(key(2), 0, 0, 0, 0, 1000)) == []


@pytest.mark.parametrize("kind", ["log", "snapshot"])
@pytest.mark.parametrize("state", ["given way", "shutting down", "no leader", "silent leader"])
def test_a_node_without_a_leader_does_not_tell_a_broker_a_higher_epoch(state, kind):
    replica = {
        "given way": lambda: repaired(1, given_way_by=ALONE),
        "shutting down": lambda: repaired(1, given_way_by=ALONE),
        "no leader": lambda: repaired(3),
        "silent leader": lambda: Replica.make(election=ElectionState(100, leader_id=2)),
    }[state]()
    if state == "shutting down":
        replica.step(ShutdownRequested())
    requests = {
        "log": FetchRequest(key(11), 5, 3, 5, 0, 1000),
        "snapshot": FetchSnapshotRequest(
            replica=key(11), epoch=5, snapshot_id=OffsetAndEpoch(5, 3), position=0, max_bytes=9
        ),
    }
    [sent] = replica.receive(ObserverId(0), requests[kind])
    assert (sent.message.error, sent.message.leader_id, sent.message.epoch) == (Error.NOT_LEADER_OR_FOLLOWER, None, 5)


@pytest.mark.parametrize("asked", [1, 2])
def test_the_leader_and_its_followers_tell_a_broker_the_new_epoch_and_who_leads_it(asked):
    cluster = ScriptedCluster()
    cluster.run("cluster 3\nstart\nrun 500ms")
    [sent] = cluster.nodes[asked].core.step(
        cluster.now, Received(ObserverId(0), FetchRequest(key(11), 0, 0, 0, 0, 9), 0)
    )
    assert (sent.message.error, sent.message.leader_id, sent.message.epoch) == (Error.FENCED_LEADER_EPOCH, 1, 1)


def test_a_follower_names_a_new_leader_to_a_broker_before_its_own_first_fetch_is_answered():
    replica = Replica.make(election=ElectionState(5))
    replica.receive(2, BeginQuorumEpochRequest(epoch=6, leader_id=2))
    [sent] = replica.receive(ObserverId(0), FetchRequest(key(11), 5, 0, 0, 0, 1000))
    assert (sent.message.leader_id, sent.message.epoch) == (2, 6)


def test_a_follower_that_meets_a_wrongly_recovered_node_before_its_leader_does_not_stop():
    mistake = "cluster 5\nstart\nrun 500ms\ncrash 5\npropose 1 20\nrun 200ms\nrecover 5\nrestart 5 alone"
    leaders, stopped = after_meeting(
        f"{mistake}\ncrash 2\nrestart 2 alone\nmeet 2 5\nmeet 1 5\nmeet 3 5\nmeet 4 5\nmeet 1 2"
    )
    assert (leaders, stopped) == ({1}, {5})


def test_a_late_node_of_a_restore_does_not_give_way_to_a_stopped_node():
    restores = "".join(f"crash {node}\n" for node in range(1, 6)) + "configure 5 5\n"
    restores += "".join(f"restore {node}\n" for node in range(1, 6))
    three = "restart 1 alone\nrestart 2 alone\nrestart 3 alone\nmeet 1 2\nmeet 1 3\nmeet 2 3\nrun 2s\nmeet 1 5\nrun 1s"
    leaders, stopped = after_meeting(
        f"cluster 5\nstart\nrun 500ms\n{restores}restart 5 alone\nrun 1s\n{three}\nrestart 4"
    )
    assert len(leaders) == 1
    assert stopped == {5}


@pytest.mark.parametrize("reached", [1, 2, 3])
def test_empty_nodes_do_not_bootstrap_if_one_of_them_has_met_a_recovered_node(reached):
    cluster = ScriptedCluster()
    cluster.run("cluster 3 founding_wait=5\nstart\nrun 600ms\nobserver 4\nrun 600ms")
    cluster.run("".join(f"crash {node}\n" for node in (1, 2, 3, 4)) + "recover 4")
    cluster.run(f"restart 1 wiped\nrestart 2 wiped\nrestart 3 wiped\nrestart 4 alone\nmeet 4 {reached}\nrun 3s")
    assert [node.core.log_end_offset for node in cluster.nodes.values()] == [0, 0, 0, 1000]


def test_a_candidate_with_all_votes_leads_once_the_recovered_node_is_gone():
    cluster = ScriptedCluster()
    cluster.run("cluster 3 founding_wait=5\nstart\nrun 600ms\nobserver 4\nrun 600ms")
    cluster.run("".join(f"crash {node}\n" for node in (1, 2, 3, 4)) + "recover 4")
    cluster.run("restart 1 wiped\nrestart 2 wiped\nrestart 3 wiped\nrestart 4 alone\nrandom 2 0.9\nrandom 3 0.9")
    while not isinstance(cluster.nodes[1].core.quorum.role, Prospective):
        cluster.run("tick 10ms")
    votes = "deliver 1 -> 2\ndeliver 1 -> 3\ndeliver 2 -> 1\ndeliver 3 -> 1\n"
    cluster.run(f"{votes}expect 1 role=candidate")
    cluster.run(f"meet 4 1\n{votes}expect 1 role=candidate\ncrash 4\nexpect 1 role=leader")


def former_leader(name):
    """Node 1 has led epoch 101 of this lineage, and has lost its majority."""
    replica = repaired(3, name)
    replica.lead()
    replica.flush()
    replica.wait(10)
    assert replica.core.epoch == 102
    return replica


def epoch_told(replica, epoch):
    """The epoch that a broker in `epoch` is told, whether it fetches the log or a snapshot."""
    download = FetchSnapshotRequest(
        replica=key(11), epoch=epoch, snapshot_id=OffsetAndEpoch(1, 3), position=0, max_bytes=9
    )
    [log] = replica.receive(ObserverId(0), FetchRequest(key(11), epoch, 0, 0, 0, 1000))
    [snapshot] = replica.receive(ObserverId(0), download)
    assert log.message.epoch == snapshot.message.epoch
    assert log.message.leader_id is None
    return log.message.epoch


@pytest.mark.parametrize("name", [OLD, ALL_NODES, ZERO_UUID])
def test_a_former_leader_tells_the_next_epoch_only_to_the_brokers_of_its_own(name):
    replica = former_leader(name)
    assert [epoch_told(replica, epoch) for epoch in (0, 5, 100, 101)] == [0, 5, 100, 102]


def test_a_former_leader_awaits_the_result_of_its_vote_and_hides_how_far_its_epoch_has_jumped():
    replica = former_leader(OLD)
    replica.receive(2, VoteRequest(candidate=key(2), epoch=9000, last_epoch=101, log_end_offset=2000, pre_vote=False))
    assert epoch_told(replica, 101) == 101
    replica.wait(replica.core.quorum.role.deadline - replica.now + 0.001)
    assert [epoch_told(replica, epoch) for epoch in (101, 102)] == [102, 102]


def test_a_former_leader_does_not_end_an_epoch_that_another_lineage_may_have_too():
    replica = former_leader(ALL_NODES)
    replica.step(StrangerMet(key(2, "b"), standing(LATER, 3, True, 101)))
    assert epoch_told(replica, 101) == 101


def test_a_node_that_has_given_way_does_not_end_its_epoch_even_after_its_rival_was_emptied():
    replica = repaired(1)
    replica.step(StrangerMet(key(2), standing(OLD, 3, True, 5)))
    replica.step(PeerMet(key(2, "b"), (), KRAFT_VERSIONS, standing=PeerState(None, (1, 2, 3), -1)))
    replica.wait(10)
    assert (replica.core.epoch, epoch_told(replica, 101)) == (102, 101)


@pytest.mark.parametrize(("name", "told"), [(OLD, 102), (ALL_NODES, 101)])
def test_a_restarted_leader_ends_its_epoch_unless_its_restore_may_have_been_repeated(name, told):
    log = LogState(end_offset=3, epochs=(OffsetAndEpoch(101, 0),), lineage_id=name)
    replica = Replica.make(election=ElectionState(101, leader_id=1), log=log)
    replica.wait(10)
    assert epoch_told(replica, 101) == told
