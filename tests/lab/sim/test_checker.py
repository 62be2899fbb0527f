"""The checker reports each kind of violation by name, on nodes that do exactly one thing wrong."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import attrs
import pytest

from yakt.batch import KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.errors import ViolationError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.lab.sim import state_machine
from yakt.lab.sim.checker import Checker
from yakt.lab.sim.client_history import ClientHistory
from yakt.lab.sim.disk import SavedElection, SimulatedDisk, StoredSnapshot
from yakt.lab.sim.state_machine import WriteId
from yakt.raft.events import Source
from yakt.raft.messages import BeginQuorumEpochRequest, FetchRequest, FetchResponse, VoteRequest, VoteResponse


def key(node: int) -> ReplicaKey:
    return ReplicaKey(NodeId(node), Uuid(bytes([node]) * 16))


@attrs.define
class FakeNode:
    """A node whose state the test sets."""

    id: NodeId
    disk: SimulatedDisk = attrs.Factory(SimulatedDisk)
    high_watermark: Offset = Offset(0)
    vote_requests: dict[tuple[Source, int], VoteRequest] = attrs.Factory(dict)
    role: str = "unattached"
    epoch: Epoch = Epoch(0)
    leader_id: NodeId | None = None
    voters_in_force: Voters | None = None
    disks: int = 0
    change_asked_at: float = 0.0

    @property
    def key(self) -> ReplicaKey:
        return ReplicaKey(self.id, key(self.id + self.disks).directory_id)

    def append(self, *batches: RecordBatch, flushed: bool = True) -> None:
        self.disk.append(batches)
        if flushed and self.disk.begin_flush():
            self.disk.finish_flush()


class Cluster:
    """Three nodes and their checker."""

    def __init__(self) -> None:
        self.nodes = {NodeId(each): FakeNode(NodeId(each)) for each in (1, 2, 3)}
        self.checker = Checker(self.nodes.keys(), state_machine.writes_of)
        for node in self.nodes.values():
            self.checker.joined(node)
            self.checker.started(node)

    def __getitem__(self, node: int) -> FakeNode:
        return self.nodes[NodeId(node)]

    def become(self, node: int, role: str, epoch: int, leader: int | None = None) -> None:
        changed = self[node]
        changed.role, changed.epoch = role, Epoch(epoch)
        changed.leader_id = NodeId(leader) if leader is not None else None
        self.checker.stepped(changed)

    def elect(self, node: int, epoch: int, on: tuple[int, ...] = (1, 2, 3)) -> None:
        """`node` leads `epoch`, and its LeaderChange is durable on the nodes `on`."""
        self.become(node, "unattached", epoch - 1)
        self.become(node, "prospective", epoch - 1)
        self.become(node, "candidate", epoch)
        self.become(node, "leader", epoch, node)
        opening = batch(self[node].disk.end_offset, epoch, leader=node)
        self.put(opening, *on)

    def put(self, record_batch: RecordBatch, *on: int, flushed: bool = True) -> None:
        for each in on:
            node = self[each]
            node.epoch = max(node.epoch, record_batch.leader_epoch)
            if node.disk.quorum_state.epoch < node.epoch:
                node.disk.quorum_state = SavedElection(node.epoch, None, None)
            node.append(record_batch, flushed=flushed)
            self.checker.appended(node, [record_batch])

    def commit(self, node: int, high_watermark: int) -> None:
        self.checker.committing(self[node], Offset(high_watermark))
        self[node].high_watermark = Offset(high_watermark)


def batch(base: int, epoch: int, *requests: WriteId, leader: int | None = None) -> RecordBatch:
    if leader is not None:
        change = (LeaderChange(NodeId(leader), (NodeId(1), NodeId(2), NodeId(3)), (NodeId(leader),)),)
        crc, body = state_machine.seal_control(change)
        return RecordBatch(Offset(base), Epoch(epoch), 1, crc, body, change)
    crc, body = state_machine.seal(requests)
    return RecordBatch(Offset(base), Epoch(epoch), len(requests), crc, body)


@contextmanager
def caught(check: str) -> Iterator[None]:
    with pytest.raises(ViolationError, match=re.escape(check)) as caught_error:
        yield
    assert caught_error.value.check.startswith(check)


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def test_a_correct_run_passes(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    cluster.commit(1, 2)
    cluster.commit(2, 2)
    history = ClientHistory(cluster.checker)
    history.write_acknowledged((0, 1), Offset(1), history.last_acknowledged)
    start = history.start_read(moment=7)
    history.leadership_confirmed(7)
    history.read_answered(2, Offset(2), start)
    cluster.elect(2, 2)
    cluster.commit(2, 3)


def test_s1_two_leaders_of_one_epoch(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    with caught("S1 "):
        cluster.elect(2, 1, on=(2,))


def test_s1_a_response_names_another_leader(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster[2].disk.quorum_state = SavedElection(Epoch(1), None, None)
    with caught("S1 "):
        cluster.checker.sent(cluster[2], NodeId(3), FetchResponse(leader_id=NodeId(2), epoch=Epoch(1)), 1)


def test_s2_an_epoch_decreases(cluster: Cluster) -> None:
    cluster.become(1, "unattached", 3)
    with caught("S2 "):
        cluster.become(1, "unattached", 2)


def test_s2_a_restart_forgets_the_epoch(cluster: Cluster) -> None:
    cluster.become(1, "unattached", 3)
    cluster[1].epoch = Epoch(2)
    with caught("S2 "):
        cluster.checker.started(cluster[1])


def test_s2_a_lower_epoch_is_stored(cluster: Cluster) -> None:
    cluster[1].disk.quorum_state = SavedElection(Epoch(3), None, None)
    with caught("S2 "):
        cluster.checker.saving_election(cluster[1], Epoch(2))


def vote_request(candidate: int, epoch: int, *, pre_vote: bool = False) -> VoteRequest:
    return VoteRequest(
        epoch=Epoch(epoch), candidate=key(candidate), last_epoch=Epoch(0), log_end_offset=Offset(0), pre_vote=pre_vote
    )


def grant(cluster: Cluster, voter: int, request: VoteRequest) -> None:
    cluster[voter].vote_requests[request.candidate.id, 1] = request
    answer = VoteResponse(leader_id=None, epoch=request.epoch, granted=True)
    cluster.checker.sent(cluster[voter], request.candidate.id, answer, 1)


def test_s3_two_votes_in_one_epoch(cluster: Cluster) -> None:
    cluster[3].disk.quorum_state = SavedElection(Epoch(1), None, key(1))
    grant(cluster, 3, vote_request(1, 1))
    grant(cluster, 3, vote_request(1, 1))
    cluster[3].disk.quorum_state = SavedElection(Epoch(1), None, key(2))
    with caught("S3 "):
        grant(cluster, 3, vote_request(2, 1))


def test_s3_a_stored_vote_is_dropped_within_its_epoch(cluster: Cluster) -> None:
    cluster[3].disk.quorum_state = SavedElection(Epoch(1), None, key(1))
    cluster.checker.saving_election(cluster[3], Epoch(2), None)
    with caught("S3 "):
        cluster.checker.saving_election(cluster[3], Epoch(1), None)


def test_s4_a_fetch_names_another_epoch_than_the_log_has(cluster: Cluster) -> None:
    cluster.elect(1, 2)
    cluster[2].disk.quorum_state = SavedElection(Epoch(2), NodeId(1), None)
    fetch = FetchRequest(
        replica=key(2), epoch=Epoch(2), fetch_offset=Offset(1), last_fetched_epoch=Epoch(1), max_wait_ms=0, max_bytes=1
    )
    with caught("S4 "):
        cluster.checker.sent(cluster[2], NodeId(1), fetch, 1)


def test_s4_a_vote_is_sent_before_it_is_durable(cluster: Cluster) -> None:
    cluster[3].disk.quorum_state = SavedElection(Epoch(1), None, None)
    with caught("S4 "):
        grant(cluster, 3, vote_request(1, 1))


def test_a_pre_vote_need_not_be_durable(cluster: Cluster) -> None:
    grant(cluster, 3, vote_request(1, 0, pre_vote=True))
    grant(cluster, 3, vote_request(2, 0, pre_vote=True))


def test_s4_a_candidate_asks_for_votes_before_its_own_is_durable(cluster: Cluster) -> None:
    cluster[1].disk.quorum_state = SavedElection(Epoch(1), None, None)
    with caught("S4 "):
        cluster.checker.sent(cluster[1], NodeId(2), vote_request(1, 1), 1)


def test_s4_a_fetch_acknowledges_more_than_is_durable(cluster: Cluster) -> None:
    cluster[2].append(batch(0, 0, (0, 1)), flushed=False)
    fetch = FetchRequest(
        replica=key(2), epoch=Epoch(0), fetch_offset=Offset(1), last_fetched_epoch=Epoch(0), max_wait_ms=0, max_bytes=1
    )
    with caught("S4 "):
        cluster.checker.sent(cluster[2], NodeId(1), fetch, 1)


def test_a_fetch_may_acknowledge_records_that_are_durable_in_a_snapshot_only(cluster: Cluster) -> None:
    """A node can take a snapshot of committed records, and trim its log, before it has flushed its own copy of them."""
    disk = cluster[2].disk
    cluster[2].append(batch(0, 0, (0, 1)), batch(1, 0, (0, 2)), flushed=False)
    disk.snapshots[OffsetAndEpoch(Epoch(0), Offset(1))] = StoredSnapshot(b"", disk.hash_at(1) or 0)
    for offset in (1, 2):
        fetch = FetchRequest(
            replica=key(2),
            epoch=Epoch(0),
            fetch_offset=Offset(offset),
            last_fetched_epoch=Epoch(0),
            max_wait_ms=0,
            max_bytes=1,
        )
        with caught("S4 ") if offset == 2 else nullcontext():
            cluster.checker.sent(cluster[2], NodeId(1), fetch, 1)


def test_s4_an_epoch_is_sent_before_it_is_durable(cluster: Cluster) -> None:
    with caught("S4 "):
        begin = BeginQuorumEpochRequest(epoch=Epoch(1), leader_id=NodeId(1))
        cluster.checker.sent(cluster[1], NodeId(2), begin, 1)


def test_s5_two_logs_differ_at_the_same_offset_and_epoch(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1)
    with caught("S5 "):
        cluster.put(batch(1, 1, (0, 2)), 2)


def test_s6_a_leader_lacks_committed_records(cluster: Cluster) -> None:
    cluster.elect(1, 1, on=(1, 2))
    cluster.commit(1, 1)
    with caught("S6 "):
        cluster.checker.became_leader(attrs.evolve(cluster[3], role="leader", epoch=Epoch(2)))


def test_s6_a_leader_of_an_older_epoch_may_lack_what_a_newer_one_committed(cluster: Cluster) -> None:
    cluster.elect(1, 2, on=(1, 2))
    cluster.commit(1, 1)
    cluster.checker.became_leader(attrs.evolve(cluster[3], role="leader", epoch=Epoch(1)))


def test_s7_two_nodes_commit_different_records(cluster: Cluster) -> None:
    cluster.elect(1, 1, on=(1, 2))
    cluster.put(batch(1, 1, (0, 1)), 1, 2)
    cluster.commit(1, 2)
    cluster.elect(3, 2, on=(3,))
    cluster.put(batch(1, 2, (0, 2)), 3)
    with caught("S7 "):
        cluster.checker.committing(attrs.evolve(cluster[3], role="follower"), Offset(2))


def test_s8_a_high_watermark_decreases_or_exceeds_the_log(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    with caught("S8 "):
        cluster.checker.committing(cluster[1], Offset(0))
    with caught("S8 "):
        cluster.checker.committing(cluster[1], Offset(2))


def test_s9_a_leader_counts_records_that_are_not_flushed(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    record = batch(1, 1, (0, 1))
    cluster.put(record, 1, flushed=False)
    cluster.put(record, 2)
    with caught("S9 "):
        cluster.commit(1, 2)


def test_s9_a_voter_in_an_earlier_epoch_is_counted_for_a_commit(cluster: Cluster) -> None:
    cluster.elect(1, 2, on=(1, 2))
    cluster[2].disk.quorum_state = SavedElection(Epoch(1), None, None)
    with caught("S9 "):
        cluster.commit(1, 1)


def move_to_another_lineage(cluster: Cluster, node: int) -> None:
    """The node leaves with an empty disk, and then stores a record that equals the first one of this lineage."""
    cluster.checker.left(cluster[node], now=0.0)
    cluster[node].disk.quorum_state = SavedElection(Epoch(1), None, None)
    cluster[node].append(batch(0, 1, leader=1))


def test_s9_a_record_that_a_disk_has_stored_in_another_lineage_is_counted(cluster: Cluster) -> None:
    move_to_another_lineage(cluster, 2)
    cluster.elect(1, 1, on=(1,))
    with caught("S9 "):
        cluster.commit(1, 1)


def test_a_new_disk_is_a_first_voter_if_the_old_one_has_records_only_of_another_lineage(cluster: Cluster) -> None:
    move_to_another_lineage(cluster, 2)
    cluster[2].disk, cluster[2].disks = SimulatedDisk(), 10
    cluster.checker.joined(cluster[2])
    assert cluster.checker.voters_of(cluster[1].disk) == {key(1), cluster[2].key, key(3)}


def test_s9_a_follower_commits_before_any_leader(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster[2].role = "follower"
    with caught("S9 "):
        cluster.commit(2, 1)


def test_s10_committed_records_are_truncated(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    cluster.commit(2, 1)
    with caught("S10 "):
        cluster.checker.truncating(cluster[2], Offset(0))


def test_s10_a_node_truncates_records_that_it_does_not_know_to_be_committed(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    with caught("S10 "):
        cluster.checker.truncating(cluster[3], Offset(0))


def commit_a_record_of_epoch_1_in_epoch_3(cluster: Cluster) -> None:
    """Node 2 leads epoch 2 without a write of epoch 1. Then node 1 leads epoch 3, and commits that write."""
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 3)
    cluster.elect(2, 2, on=(2,))
    cluster[2].disk.quorum_state = SavedElection(Epoch(2), NodeId(2), key(2))
    cluster.elect(1, 3, on=(1, 3))
    cluster.commit(1, 3)


def test_a_follower_of_an_old_leader_may_truncate_what_a_later_leader_has_committed(cluster: Cluster) -> None:
    commit_a_record_of_epoch_1_in_epoch_3(cluster)
    late = FakeNode(NodeId(4))
    cluster.nodes[late.id] = late
    cluster.checker.joined(late)
    late.append(*cluster[1].disk.between(0, 2))
    cluster.become(4, "follower", 2, leader=2)
    cluster.checker.truncating(late, Offset(1))

    cluster.become(4, "follower", 3, leader=1)
    with caught("S10 "):
        cluster.checker.truncating(late, Offset(1))


def test_s37_a_follower_truncates_an_uncommitted_record_that_its_leader_has(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster[1].disk.quorum_state = SavedElection(Epoch(1), NodeId(1), key(1))
    cluster.become(2, "follower", 1, leader=1)
    with caught("S37 "):
        cluster.checker.truncating(cluster[2], Offset(0))

    # In a later epoch, the former leader's log no longer shows what it had while it led.
    cluster[1].disk.quorum_state = SavedElection(Epoch(2), None, None)
    cluster.checker.truncating(cluster[2], Offset(0))


def test_s11_a_leader_commits_records_of_an_older_epoch_only(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2)
    cluster.elect(2, 2, on=(2,))
    with caught("S11 "):
        cluster.commit(2, 2)


def test_s12_epochs_decrease_within_the_log(cluster: Cluster) -> None:
    cluster.elect(1, 2, on=(1,))
    with caught("S12 "):
        cluster.put(batch(1, 1, (0, 1)), 1)


def test_s13_a_snapshot_of_uncommitted_records(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    with caught("S13 "):
        cluster.checker.snapshot_taken(cluster[1], OffsetAndEpoch(Epoch(1), Offset(1)))


def test_s13_a_log_starts_without_a_snapshot(cluster: Cluster) -> None:
    cluster[1].disk.start_offset = Offset(5)
    with caught("S13 "):
        cluster.checker.log_start_changed(cluster[1])
    cluster[1].disk.snapshots[OffsetAndEpoch(Epoch(1), Offset(5))] = StoredSnapshot(b"", 0)
    cluster.checker.log_start_changed(cluster[1])


def test_s14_a_leader_loads_a_snapshot(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    with caught("S14 "):
        cluster.checker.snapshot_installed(cluster[1], OffsetAndEpoch(Epoch(1), Offset(1)))


def test_s16_a_write_is_acknowledged_before_it_is_committed(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    cluster.commit(1, 1)
    history = ClientHistory(cluster.checker)
    with caught("S16 "):
        history.write_acknowledged((0, 1), Offset(1), history.last_acknowledged)


def test_s16_a_request_is_applied_twice(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    cluster.put(batch(2, 1, (0, 1)), 1, 2, 3)
    with caught("S16 "):
        cluster.commit(1, 3)


def test_s17_a_read_misses_a_write_acknowledged_before_it(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    cluster.commit(1, 2)
    history = ClientHistory(cluster.checker)
    history.write_acknowledged((0, 1), Offset(1), history.last_acknowledged)
    with caught("S17 "):
        history.read_answered(3, Offset(1), history.start_read(moment=7))


def test_s17_a_read_misses_a_committed_write_that_is_not_acknowledged_yet(cluster: Cluster) -> None:
    """Another read may have seen that write."""
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    cluster.commit(1, 2)
    history = ClientHistory(cluster.checker)
    with caught("S17 "):
        history.read_answered(3, Offset(1), history.start_read(moment=7))


def test_s36_a_read_has_the_newest_state_but_rests_on_an_earlier_confirmation(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    history = ClientHistory(cluster.checker)
    history.leadership_confirmed(6)
    with caught("S36 "):
        history.read_answered(1, Offset(1), history.start_read(moment=7))


def test_s18_two_nodes_have_different_states_at_the_same_offset(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    cluster.commit(2, 1)
    cluster.checker.applied(cluster[1], Offset(1), 7)
    with caught("S18 "):
        cluster.checker.applied(cluster[2], Offset(1), 8)


@pytest.mark.parametrize(
    ("before", "after", "epochs"),
    [
        ("unattached", "candidate", (0, 1)),
        ("unattached", "leader", (0, 0)),
        ("follower", "leader", (1, 1)),
        ("follower", "unattached", (1, 1)),
        ("leader", "follower", (1, 1)),
        ("resigned", "follower", (1, 1)),
        ("resigned", "candidate", (1, 2)),
        ("prospective", "candidate", (1, 3)),
        ("candidate", "candidate", (1, 2)),
    ],
)
def test_s19_illegal_changes_of_role(cluster: Cluster, before: str, after: str, epochs: tuple[int, int]) -> None:
    cluster[1].role, cluster[1].epoch = before, Epoch(epochs[0])
    if before != "leader":
        cluster.checker.started(cluster[1])
    else:
        cluster[1].role = "candidate"
        cluster.checker.started(cluster[1])
        cluster.become(1, "leader", epochs[0], 1)
    with caught("S19 "):
        cluster.become(1, after, epochs[1])


def test_s19_a_node_starts_as_leader(cluster: Cluster) -> None:
    cluster[1].role = "leader"
    with caught("S19 "):
        cluster.checker.started(cluster[1])


def test_s20_a_queue_exceeds_its_bound(cluster: Cluster) -> None:
    cluster.checker.check_queues(NodeId(1), {"parked fetches": (3, 3)})
    with caught("S20 "):
        cluster.checker.check_queues(NodeId(1), {"parked fetches": (4, 3)})


# --- S15


def voters(base: int, epoch: int, *nodes: int, disk: int = 0) -> RecordBatch:
    """A control batch with a voter set: each node by its directory, or by another disk's."""
    members = tuple(Voter(NodeId(node), Uuid(bytes([node + disk]) * 16), ()) for node in nodes)
    records = (KRaftVersion(1), Voters(members))
    crc, body = state_machine.seal_control(records)
    return RecordBatch(Offset(base), Epoch(epoch), 2, crc, body, records)


@pytest.fixture
def cluster_with_leader() -> Cluster:
    """Node 1 leads, and its LeaderChange is committed."""
    cluster = Cluster()
    cluster.elect(1, 1)
    cluster.commit(1, 1)
    return cluster


def test_voter_sets_may_follow_once_the_last_is_committed(cluster_with_leader: Cluster) -> None:
    cluster_with_leader.put(voters(1, 1, 1, 2, 3), 1, 2, 3)
    cluster_with_leader.commit(1, 3)
    cluster_with_leader.put(voters(3, 1, 1, 2, 3), 1)


def test_s15_voters_are_written_before_a_commit_in_the_epoch() -> None:
    cluster = Cluster()
    cluster.elect(1, 1)
    with caught("S15"):
        cluster.put(voters(1, 1, 1, 2, 3), 1)


def test_s15_voters_are_written_before_the_last_are_committed(cluster_with_leader: Cluster) -> None:
    cluster_with_leader.put(voters(1, 1, 1, 2, 3), 1)
    with caught("S15"):
        cluster_with_leader.put(voters(3, 1, 1, 2, 3), 1)


def test_s15_two_voters_change_at_once(cluster_with_leader: Cluster) -> None:
    cluster_with_leader.put(voters(1, 1, 1, 2, 3), 1, 2, 3)
    cluster_with_leader.commit(1, 3)
    with caught("S15"):
        cluster_with_leader.put(voters(3, 1, 1, 2, 3, disk=10), 1)


def test_s15_a_replaced_disk_is_swapped_in_one_record(cluster_with_leader: Cluster) -> None:
    """Two of the three voters before and two of those after it need not have one in common (KIP-853)."""
    cluster_with_leader.put(voters(1, 1, 1, 2, 3), 1, 2, 3)
    cluster_with_leader.commit(1, 3)
    members = (Voter(NodeId(1), key(1).directory_id, ()), Voter(NodeId(2), key(2).directory_id, ()))
    record = Voters((*members, Voter(NodeId(3), key(13).directory_id, ())))
    crc, body = state_machine.seal_control((record,))
    with caught("S15"):
        cluster_with_leader.put(RecordBatch(Offset(3), Epoch(1), 1, crc, body, (record,)), 1)


def test_s15_the_first_voter_set_lacks_two_voters_of_the_configuration(cluster_with_leader: Cluster) -> None:
    with caught("S15"):
        cluster_with_leader.put(voters(1, 1, 1), 1)


def test_s9_a_majority_is_one_of_the_voters_in_force(cluster_with_leader: Cluster) -> None:
    cluster_with_leader.put(voters(1, 1, 2, 3), 1, 2)
    with caught("S9"):
        cluster_with_leader.commit(1, 3)  # Node 1 has removed itself, so its own copy does not count.


def test_s15_two_nodes_have_different_voters_in_the_same_snapshot(cluster_with_leader: Cluster) -> None:
    cluster_with_leader.commit(2, 1)
    taken = OffsetAndEpoch(Epoch(1), Offset(1))
    cluster_with_leader.checker.snapshot_taken(cluster_with_leader[1], taken, ())
    with caught("S15"):
        cluster_with_leader.checker.snapshot_taken(cluster_with_leader[2], taken, (KRaftVersion(1),))


def test_s15_a_truncated_voter_set_stays_in_force(cluster_with_leader: Cluster) -> None:
    cluster_with_leader.put(voters(1, 1, 1, 2, 3), 2)
    node = cluster_with_leader[2]
    node.voters_in_force = node.disk.batches[-1].control[1]  # type: ignore[assignment]
    cluster_with_leader.checker.turn_ended(node)
    cluster_with_leader.checker.truncating(node, Offset(1))
    node.disk.truncate(1)
    with caught("S15"):
        cluster_with_leader.checker.turn_ended(node)


# --- S22


def test_s22_a_write_is_committed_after_it_was_refused_for_certain(cluster: Cluster) -> None:
    ClientHistory(cluster.checker).write_refused((0, 1))
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    with caught("S22"):
        cluster.commit(1, 2)


def test_s22_a_write_is_refused_for_certain_after_it_was_committed(cluster: Cluster) -> None:
    cluster.elect(1, 1)
    cluster.put(batch(1, 1, (0, 1)), 1, 2, 3)
    cluster.commit(1, 2)
    with caught("S22"):
        ClientHistory(cluster.checker).write_refused((0, 1))


def test_a_lost_disk_counts_as_a_holder_of_what_it_acknowledged(cluster: Cluster) -> None:
    cluster.elect(1, 1, on=(1, 2))
    cluster.checker.left(cluster[2], now=1.0)
    cluster[2].disk, cluster[2].disks = SimulatedDisk(), 10
    cluster.checker.joined(cluster[2])
    cluster.commit(1, 1)


@pytest.mark.parametrize("asked_at", [0.5, 1.5])
def test_s24_a_change_rests_on_a_disk_that_was_lost_before(cluster_with_leader: Cluster, asked_at: float) -> None:
    """No leader can know of a disk that is lost after it has answered."""
    cluster_with_leader.checker.left(cluster_with_leader[2], now=1.0)
    cluster_with_leader[1].change_asked_at = asked_at
    with caught("S24") if asked_at > 1.0 else nullcontext():
        cluster_with_leader.put(voters(1, 1, 1, 2), 1)


def roll_back(cluster: Cluster, node: int) -> None:
    cluster[node].disk = SimulatedDisk()
    cluster.checker.disk_rolled_back(cluster[node])


def test_a_second_leader_is_excused_only_if_a_disk_that_was_rolled_back_has_voted_again(cluster: Cluster) -> None:
    cluster.elect(1, 1, on=(1, 2))
    cluster[2].disk.quorum_state = SavedElection(Epoch(1), None, cluster[1].key)
    roll_back(cluster, 2)
    with caught("S1"):
        cluster.elect(3, 1, on=(3,))
    cluster.checker.saving_election(cluster[2], Epoch(1), cluster[3].key)
    cluster.checker.became_leader(cluster[3])
    assert cluster.checker.excuse.startswith("S1 ElectionSafety, since a disk that was rolled back voted in an epoch")
    with caught("S4"):  # The checks of what a node owes by itself go on.
        cluster.checker.sent(cluster[2], NodeId(3), BeginQuorumEpochRequest(epoch=Epoch(1), leader_id=NodeId(1)), 0)
