"""Every combination of the rules of trust: for one message, and for what can have happened to three nodes."""

import re
from itertools import combinations, combinations_with_replacement, permutations, product
from pathlib import Path

import pytest

from tests.raft.replica import Replica, key
from tests.raft.scripted import ScriptedCluster
from yakt.ids import ZERO_UUID, OffsetAndEpoch
from yakt.raft.core import KRAFT_VERSIONS, ElectionState, LogState
from yakt.raft.effects import Effects
from yakt.raft.events import PeerMet
from yakt.raft.messages import BeginQuorumEpochRequest, Leadership, Standing, VoteRequest, VoteResponse
from yakt.raft.roles import Prospective
from yakt.raft.trust import rules

OURS, THEIRS = b"our own lineage.", b"another lineage."
EPOCH = 5
LOGS = {
    "nothing": LogState(history_id=ZERO_UUID),
    "epoch": LogState(history_id=OURS),
    "log": LogState(end_offset=3, epochs=(OffsetAndEpoch(1, 0),), history_id=OURS),
}
SENDERS = {
    "earlier release": (key(2), None),
    "no log": (key(4), Standing(None, (1, 2, 3), -1)),
    "voter without log": (key(2), Standing(None, (1, 2, 3), -1)),
    "same lineage": (key(2), Standing(OURS, (1, 2, 3), -1)),
    "other lineage": (key(2), Standing(THEIRS, (1, 2, 3), -1)),
    "other disk": (key(2, "b"), Standing(OURS, (1, 2, 3), -1)),
    "other disk without log": (key(2, "b"), Standing(None, (1, 2, 3), -1)),
    "lacks committed": (key(2), Standing(OURS, (1, 2, 3), -1)),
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


def test_each_rule_names_a_transcript():
    text = Path(rules.__file__).read_text()
    named = re.findall(r"^    \(This\..*  # (\w+)$", text, re.MULTILINE)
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
        had_leader = any(one.core and one.core.is_leader for one in cluster.nodes.values())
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
        assert now.history_id == before.history_id, case
        assert now.end_offset >= before.end_offset, case
    leaders = {node.id: node.disk.history_id for node in cluster.nodes.values() if node.core and node.core.is_leader}
    assert len(set(leaders.values())) == len(leaders), f"two leaders of one lineage: {case}"
    having = {fate: {node for node in fates if fates[node] == fate} for fate in FATES}
    majority = max(having["kept"], having["restored"], key=len)
    able = having["recovered"] | (majority if len(majority) >= 2 else set())
    assert len(able & leaders.keys()) == bool(able), f"not exactly one side serves: {case}"
    if len(majority) >= 2 and order[-1] not in majority and had_leader:
        assert majority & leaders.keys(), f"a majority that served was stopped: {case}"
    if len(having["kept"]) < 2:
        assert not having["kept"] & leaders.keys(), f"a minority of the old disks serves: {case}"
    if having["kept"]:
        assert not (having["wiped"] | having["wiped, and alone in its file"]) & leaders.keys(), case


@pytest.mark.parametrize(
    ("mine", "other", "gives_way"),
    [
        ((b"from-monday-0001", (1,)), (b"from-monday-0003", (1, 2, 3)), True),
        ((b"from-monday-0003", (1, 2, 3)), (b"from-monday-0001", (1,)), False),
        ((b"from-monday-0002", (1, 2)), (b"from-monday-0003", (1, 2, 3)), False),
        ((b"from-monday-0001", (1,)), (b"from-friday-0003", (1, 2, 3)), False),
        ((b"only-mon-10:00:0", (3,)), (b"only-mon-10:01:0", (1,)), True),
        ((b"only-mon-10:01:0", (1,)), (b"only-mon-10:00:0", (3,)), False),
        ((b"only-mon-10:01:0", (1,)), (b"only-mon-10:00:0", (1, 2, 3)), False),
        ((b"only-mon-10:00:0", (1, 2, 3)), (b"only-mon-10:01:0", (1,)), False),
        ((b"only-mon-10:00:0", (3,)), (b"only-fri-10:01:0", (1,)), False),
    ],
)
def test_of_two_restores_of_one_source_that_could_both_serve_one_gives_way(mine, other, gives_way):
    assert rules.gives_way(Standing(*mine, -1), Standing(*other, -1)) == gives_way


OLD, ALL_NODES, ALONE = b"new-first leader", b"from-monday-0003", b"only----10:00:00"
NOT_SAID, NOT_YET, ABSENT, PRESENT = Leadership


def standing(name, voters, leadership, epoch):
    return Standing(name, tuple(range(1, voters + 1)), -1, leadership=leadership, epoch=epoch)


@pytest.mark.parametrize(
    ("stops", "goes_on"),
    [
        ((ALONE, 1, NOT_YET, 900), (ALL_NODES, 3, PRESENT, 100)),
        ((ALONE, 1, PRESENT, 900), (ALL_NODES, 3, PRESENT, 100)),
        ((ALONE, 1, PRESENT, 900), (OLD, 3, PRESENT, 5)),
        ((ALL_NODES, 3, NOT_YET, 100), (ALONE, 1, PRESENT, 900)),
        ((OLD, 3, ABSENT, 5), (ALONE, 1, PRESENT, 900)),
        ((OLD, 1, PRESENT, 5), (ALONE, 1, PRESENT, 900)),
        ((ALONE, 2, PRESENT, 900), (b"only----11:00:00", 2, PRESENT, 950)),
        ((b"only----11:00:00", 1, PRESENT, 950), (ALONE, 3, PRESENT, 900)),
        ((b"from-friday-0001", 1, PRESENT, 200), (ALL_NODES, 3, PRESENT, 100)),
        ((ALL_NODES, 3, NOT_YET, 100), (b"from-monday-0001", 1, ABSENT, 100)),
        ((b"from-monday-0001", 1, PRESENT, 100), (ALL_NODES, 3, ABSENT, 100)),
    ],
)
def test_of_two_lineages_that_could_both_serve_one_gives_way(stops, goes_on):
    assert rules.gives_way(standing(*stops), standing(*goes_on))
    assert not rules.gives_way(standing(*goes_on), standing(*stops))


@pytest.mark.parametrize("leadership", [NOT_YET, ABSENT, PRESENT])
@pytest.mark.parametrize(
    "old",
    [
        (OLD, 3, ABSENT, 5),
        (OLD, 3, NOT_SAID, 0),
        (OLD, 1, PRESENT, 5),
        (b"from-friday-0003", 3, ABSENT, 100),
        (b"from-friday-0001", 1, PRESENT, 100),
        (b"only----09:00:00", 1, PRESENT, 800),
        (b"only----09:00:00", 3, ABSENT, 800),
    ],
)
def test_one_old_machine_that_returns_does_not_stop_a_repair(old, leadership):
    for repair in ((ALONE, 1), (ALONE, 3), (ALL_NODES, 3)):
        assert not rules.gives_way(standing(*repair, leadership, 900), standing(*old))


def test_two_lineages_never_both_give_way_and_never_both_keep_their_leaders():
    names = (OLD, ZERO_UUID, ALL_NODES, b"from-monday-0001", b"from-friday-0003", ALONE, b"only----11:00:00")
    every = [standing(*one) for one in product(names, (1, 2, 3, 5), (NOT_YET, ABSENT, PRESENT), (1, 2))]
    for one, other in combinations(every, 2):
        if rules.are_strangers(one.history_id, other):
            stopped = rules.gives_way(one, other) + rules.gives_way(other, one)
            is_fork = one.leadership is other.leadership is PRESENT
            assert stopped <= 1, (one, other)
            assert stopped or not (is_fork and rules.is_repair(one.history_id)), (one, other)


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
    return leaders, {node.id for node in cluster.nodes.values() if node.core.quorum.trust.own in rules.SIDELINED}


def test_a_node_that_had_given_way_stopped_the_majority_after_a_power_cut():
    mistake = "cluster 3 founding_wait=0.3\nstart\nrun 500ms\ncrash 3\npropose 1 20\nrun 200ms\nrecover 3\n"
    power_cut = "crash 1\ncrash 2\ncrash 3\nrestart 3\nrun 500ms\nrestart 1\nrestart 2"
    leaders, stopped = after_meeting(f"{mistake}restart 3\nrun 2s\npropose 1\nrun 200ms\n{power_cut}")
    assert leaders in ({1}, {2})
    assert stopped == {3}


def test_a_follower_that_met_a_mistaken_node_before_its_leader_never_voted_again():
    mistake = "cluster 5\nstart\nrun 500ms\ncrash 5\npropose 1 20\nrun 200ms\nrecover 5\nrestart 5 alone"
    leaders, stopped = after_meeting(
        f"{mistake}\ncrash 2\nrestart 2 alone\nmeet 2 5\nmeet 1 5\nmeet 3 5\nmeet 4 5\nmeet 1 2"
    )
    assert (leaders, stopped) == ({1}, {5})


def test_a_late_node_of_a_restore_gave_way_to_one_that_had_stopped():
    restores = "".join(f"crash {node}\n" for node in range(1, 6)) + "configure 5 5\n"
    restores += "".join(f"restore {node}\n" for node in range(1, 6))
    three = "restart 1 alone\nrestart 2 alone\nrestart 3 alone\nmeet 1 2\nmeet 1 3\nmeet 2 3\nrun 2s\nmeet 1 5\nrun 1s"
    leaders, stopped = after_meeting(
        f"cluster 5\nstart\nrun 500ms\n{restores}restart 5 alone\nrun 1s\n{three}\nrestart 4"
    )
    assert len(leaders) == 1
    assert stopped == {5}


@pytest.mark.parametrize("reached", [1, 2, 3])
def test_empty_nodes_founded_a_cluster_though_one_of_them_had_met_a_recovered_node(reached):
    cluster = ScriptedCluster()
    cluster.run("cluster 3 founding_wait=5\nstart\nrun 600ms\nobserver 4\nrun 600ms")
    cluster.run("".join(f"crash {node}\n" for node in (1, 2, 3, 4)) + "recover 4")
    cluster.run(f"restart 1 wiped\nrestart 2 wiped\nrestart 3 wiped\nrestart 4 alone\nmeet 4 {reached}\nrun 3s")
    assert [node.core.log_end_offset for node in cluster.nodes.values()] == [0, 0, 0, 1000]


def test_a_candidate_with_all_votes_did_not_lead_when_the_recovered_node_was_gone_again():
    cluster = ScriptedCluster()
    cluster.run("cluster 3 founding_wait=5\nstart\nrun 600ms\nobserver 4\nrun 600ms")
    cluster.run("".join(f"crash {node}\n" for node in (1, 2, 3, 4)) + "recover 4")
    cluster.run("restart 1 wiped\nrestart 2 wiped\nrestart 3 wiped\nrestart 4 alone\nrandom 2 0.9\nrandom 3 0.9")
    while not isinstance(cluster.nodes[1].core.quorum.role, Prospective):
        cluster.run("tick 10ms")
    votes = "deliver 1 -> 2\ndeliver 1 -> 3\ndeliver 2 -> 1\ndeliver 3 -> 1\n"
    cluster.run(f"{votes}expect 1 role=candidate")
    cluster.run(f"meet 4 1\n{votes}expect 1 role=candidate\ncrash 4\nexpect 1 role=leader")
