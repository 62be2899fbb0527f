"""What `yakt dev` reports about the leader."""

from yakt.ids import Epoch, Instant, NodeId
from yakt.lab.dev.leadership import LeadershipReports, NodeStatus


class Observed:
    """A cluster of three nodes, and what is reported of it."""

    def __init__(self) -> None:
        self.leadership = LeadershipReports((NodeId(1), NodeId(2), NodeId(3)))

    def hear(self, now: float, node: int, role: str, leader: int | None, epoch: int) -> list[str]:
        status = NodeStatus(role, None if leader is None else NodeId(leader), Epoch(epoch))
        return list(self.leadership.heard(NodeId(node), status, Instant(now)))

    def lose(self, now: float, node: int) -> list[str]:
        return list(self.leadership.lost(NodeId(node), Instant(now)))


def test_an_election_is_reported_once_and_timed() -> None:
    cluster = Observed()
    assert cluster.hear(0, 1, "unattached", None, 0) == []
    assert cluster.hear(1, 1, "leader", 1, 1) == ["node 1 leads, epoch 1"]
    assert cluster.hear(1, 2, "follower", 1, 1) == []
    assert cluster.hear(1, 3, "follower", 1, 1) == []
    assert cluster.hear(2, 1, "leader", 1, 1) == []
    assert cluster.lose(4, 1) == []
    assert cluster.hear(4.1, 2, "candidate", None, 2) == []
    assert cluster.hear(4.5, 2, "leader", 2, 2) == ["node 2 leads, epoch 2: elected after 0.50 s without a leader"]
    assert cluster.hear(5, 1, "leader", 1, 1) == []  # the old leader is back and does not know the new one yet


def test_a_leader_that_answers_again_is_not_reported_as_elected_again() -> None:
    cluster = Observed()
    cluster.hear(0, 1, "leader", 1, 3)
    cluster.lose(4, 1)
    assert cluster.hear(5.5, 1, "leader", 1, 3) == ["node 1 leads, epoch 3: it answers again"]
    assert cluster.hear(6, 1, "leader", 1, 3) == []


def test_a_leader_that_resigns_and_one_that_transfers_its_leadership() -> None:
    cluster = Observed()
    cluster.hear(0, 1, "leader", 1, 3)
    assert cluster.hear(1, 1, "resigned", None, 3) == ["node 1 no longer leads (epoch 3)"]
    cluster = Observed()
    cluster.hear(0, 1, "leader", 1, 3)
    assert cluster.hear(1, 3, "leader", 3, 4) == ["node 3 leads, epoch 4: it has taken over"]


def test_the_loss_of_the_majority_is_reported_once() -> None:
    cluster = Observed()
    for node in (1, 2, 3):
        cluster.hear(0, node, "leader" if node == 1 else "follower", 1, 1)
    assert cluster.lose(1, 3) == []
    assert cluster.lose(2, 2) == ["the majority is lost: 1 of 3 nodes answers, and writes need 2"]
    assert cluster.hear(3, 1, "resigned", None, 1) == ["node 1 no longer leads (epoch 1)"]
    assert cluster.lose(4, 1) == []
    cluster.hear(5, 1, "unattached", None, 1)
    cluster.hear(5, 2, "leader", 2, 2)
    assert cluster.lose(6, 1) == ["the majority is lost: 1 of 3 nodes answers, and writes need 2"]


def test_a_new_cluster_names_the_node_that_it_waits_for() -> None:
    cluster = Observed()
    assert cluster.hear(0, 1, "unattached", None, 0) == []
    assert cluster.hear(2, 2, "unattached", None, 0) == []
    [line] = cluster.hear(3, 1, "unattached", None, 0)
    assert line.startswith(
        "a new cluster is bootstrapped only when all its nodes have started once, and node 3 cannot be reached; "
    )
    assert cluster.hear(4, 2, "prospective", None, 0) == []
    assert cluster.hear(5, 3, "leader", 3, 1) == ["node 3 leads, epoch 1"]


def test_a_new_cluster_whose_nodes_all_answer_waits_for_none() -> None:
    cluster = Observed()
    for node in (1, 2, 3):
        assert cluster.hear(node, node, "unattached", None, 0) == []
    assert cluster.hear(9, 1, "unattached", None, 0) == []


def test_the_same_leader_in_a_higher_epoch_is_reported_as_elected_again() -> None:
    cluster = Observed()
    cluster.hear(0, 1, "leader", 1, 1)
    cluster.hear(0, 2, "follower", 1, 1)
    cluster.hear(0, 3, "follower", 1, 1)
    assert cluster.lose(0.06, 2) == []
    assert cluster.hear(0.1, 1, "leader", 1, 3) == ["node 1 leads, epoch 3: it was elected again"]
