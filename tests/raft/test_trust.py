"""Every combination of the rules of trust: for one message, and for what can have happened to three nodes."""

import re
from itertools import combinations_with_replacement, permutations
from pathlib import Path

import pytest

from tests.raft.replica import Replica, key
from tests.raft.scripted import ScriptedCluster
from yakt.ids import ZERO_UUID, OffsetAndEpoch
from yakt.raft.core import KRAFT_VERSIONS, ElectionState, LogState
from yakt.raft.effects import Effects
from yakt.raft.events import PeerMet
from yakt.raft.messages import BeginQuorumEpochRequest, Standing, VoteRequest, VoteResponse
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
        cluster.run({"restored": f"restore {node}", "recovered": f"recover {node}"}.get(fate, ""))
        if not fate.startswith("wiped"):
            had[node] = cluster.nodes[node].disk.recover()
        if fate != "away":
            cluster.run(f"configure {node} {node}" if "alone" in fate else "")
            cluster.run(f"restart {node} {'wiped' if fate.startswith('wiped') else ''}\nrun 100ms")
    cluster.run("run 1500ms")
    case = f"{fates}, started in the order {order}"
    for node, before in had.items():
        now = cluster.nodes[node].disk.recover()
        assert now.history_id == before.history_id, case
        assert now.end_offset >= before.end_offset, case
    leaders = {node.id: node.disk.history_id for node in cluster.nodes.values() if node.core and node.core.is_leader}
    assert len(set(leaders.values())) == len(leaders), f"two leaders of one lineage: {case}"
    having = {fate: {node for node in fates if fates[node] == fate} for fate in FATES}
    for fate in ("kept", "restored"):
        if len(having[fate]) >= 2:
            assert having[fate] & leaders.keys(), f"a majority does not serve: {case}"
    assert having["recovered"] <= leaders.keys(), case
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
