"""The safety invariants of the cluster, checked after each event, and when a node sends a message or writes to disk.

- S1 ElectionSafety: an epoch has one leader, and all nodes that know it agree.
- S2 MonotonicEpoch: the epoch of a node never decreases.
- S3 VoteOnce: a node votes for one candidate in an epoch, and does not forget that vote.
- S4 DurableBeforeSend: what a message says is on disk before it is sent.
- S5 LogMatching: two logs with the same epoch at an offset are equal up to there.
- S6 LeaderCompleteness: a new leader has all committed records.
- S7 StateMachineSafety: all nodes commit and apply the same records.
- S8 HWBounds: a high watermark never decreases, and is within the log.
- S9 MajorityReachedHW: what is committed is on the disks of a majority that has reached the leader's epoch.
- S10 NoTruncateBelowHW: a node truncates no record that was committed in its own epoch or before.
- S11 CommitOnlyOwnEpoch: a leader commits only with a record of its own epoch (Raft paper, figure 8).
- S12 EpochCacheConsistent: epochs never decrease within a log.
- S13 SnapshotAtLogStart: a log that does not start at 0 starts at a snapshot of committed records.
- S14 LeaderNeverLoadsSnapshot: only followers load snapshots.
- S15 VoterSetSafety: the voter set changes by one voter at a time, and the last one in the log is in force.
- S16 AckedNotLost, ExactlyOnce: an acknowledged write is committed at its offset, and no write twice.
- S17 Linearizable: an operation sees all writes that were acknowledged before it began.
- S18 StateEquality: nodes that have applied the same records have the same state.
- S19 LegalTransition: roles change only as KIP-595 and KIP-996 allow.
- S20 BoundedQueues: no queue exceeds its bound.
- S22 RefusedNotApplied: a write that was refused for certain is never committed.
- S23 HistoriesNeverMix: a node with a log takes no epoch, vote or record from a node of another lineage.
- S24 ChangeConfirmed: no change of the voters rests on a disk that was lost before the change was asked for.
- S25 CountersJump: a restored or recovered cluster uses no offset and no epoch again.
- S26 NoMinorityFounds: where the files were kept as the manual says, no minority with empty disks founds a cluster.
- S27 NoNeedlessSnapshot: no node downloads a snapshot while the leader could continue its log.
- S28 FirstLeadersVoters: while a log names no voters, its node has those of the first leader, whatever its file says.
- S29 to S32 are about the bootstrap: see `yakt.lab.sim.bootstrap.checks`.
- S33 to S35 are the rules that each node must follow with what it has been told: see `yakt.lab.sim.rule_checks`.
- S36 ReadConfirmed: after a read has begun, a leader hears from a majority before the read is answered.
- S37 OnlyConflictsTruncated: a follower truncates no record that its leader has.

S16, S17 and S36 are in `yakt.lab.sim.client_history`, S23 and S26 in `yakt.lab.sim.node`, and S25 in
`yakt.lab.sim.repairs`. The liveness properties are in `yakt.lab.sim.liveness` and in the modules of the trials.
`yakt.lab.sim.node` checks one of these whenever two lineages meet: L14 MajorityKeepsServing, another lineage never
stops one of two or more voters.

A checker sees all nodes of one lineage at once. It remembers which records belong to each offset and epoch, what is
committed, and who led and got votes in each epoch. The cost of a check depends only on what has changed.

**A disk that is rolled back** can split a lineage, and `yakt.lab.sim.rollbacks` says when that excuses a violation.
After a split the nodes no longer agree on what is committed, so the checks of that agreement end. All other checks
continue: among them, equal offsets, epochs and marks mean equal logs, no node truncates below the high watermark that
it knows, and no node ends.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import wraps
from itertools import combinations
from math import inf
from typing import Concatenate, ParamSpec, TypeAlias

from yakt.batch import ControlRecord, LeaderChange, RecordBatch, Voters
from yakt.errors import ViolationError
from yakt.ids import ZERO_UUID, Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey
from yakt.lab.sim.disk import SimulatedDisk
from yakt.lab.sim.message_checks import CheckedNode, MessageChecks
from yakt.lab.sim.rollbacks import Rollbacks
from yakt.lab.sim.state_machine import WriteId
from yakt.raft.events import Source
from yakt.raft.messages import FetchRequest, FetchSnapshotRequest, Message

SAME_EPOCH = frozenset(
    {
        ("unattached", "prospective"),
        ("unattached", "follower"),
        ("prospective", "unattached"),
        ("prospective", "follower"),
        ("candidate", "prospective"),
        ("candidate", "unattached"),  # a node whose disk was replaced turns out to be no voter
        ("candidate", "leader"),
        ("candidate", "follower"),
        ("leader", "resigned"),
        ("follower", "prospective"),
    }
)
"""Changes of role that are possible within an epoch (KIP-595 and KIP-996). All others need a higher epoch."""
HIGHER_EPOCH = frozenset({"unattached", "follower"})
"""Roles that any node may have when it learns of a higher epoch. Only a candidate raises the epoch itself, by one."""


WritesOf: TypeAlias = Callable[[RecordBatch], Iterable[WriteId | None]]
"""Returns, for each record of a batch, the client's write that it comes from, if any."""


BEGINNING = OffsetAndEpoch(Epoch(0), Offset(0))
EXCUSABLE = frozenset({"S1", "S6", "S7", "S8", "S9", "S10", "S15", "S17", "S28"})
"""The invariants that a rolled-back disk can violate first, by forgetting a vote or an acknowledgement."""

P = ParamSpec("P")
Check: TypeAlias = Callable[Concatenate["Checker", CheckedNode, P], None]


def of_agreement(check: Check[P]) -> Check[P]:
    """Decorate a check of agreement between nodes, so that it reports through `Checker.report`, and is skipped once the
    lineage has split."""

    @wraps(check)
    def checked(checker: "Checker", node: CheckedNode, /, *arguments: P.args, **keywords: P.kwargs) -> None:
        if checker.split is None:
            try:
                check(checker, node, *arguments, **keywords)
            except ViolationError as violation:
                checker.report(violation, min(node.epoch, checker._last_seen[node.id][1]))

    return checked


class Checker:
    """The safety checks of one lineage.

    Nodes call its methods, which raise a ViolationError that names the invariant.
    """

    def __init__(
        self, voters: Collection[NodeId], writes_of: WritesOf, start: OffsetAndEpoch = BEGINNING, log_hash: int = 0
    ) -> None:
        self.nodes: dict[NodeId, CheckedNode] = {}
        self.first_voters = {voter: ReplicaKey(voter, ZERO_UUID) for voter in sorted(voters)}
        """The configured voters, which are in force on a node whose log names none.

        Each has the first of its disks that stored a record.
        """
        self._are_first_voters_fixed = False
        self.start = start
        self.rolled_back = Rollbacks()
        self.split: ViolationError | None = None
        """The violation that a rollback has led to."""
        self.excuse = ""
        """Why the violation in `split` was excused."""
        self.leaders: dict[Epoch, NodeId] = {}
        self._elected: dict[Epoch, ReplicaKey] = {}
        self._messages = MessageChecks(self._record_named_leader)
        self.has_rival_candidates = False
        """Whether empty voters may elect the leaders of several lineages, and so name one of another lineage."""
        self.hashes: dict[tuple[Offset, Epoch, int], int] = {}
        """The hash of every log, by its end offset, the epoch of its last record, and the epoch's mark."""
        self.committed_end = start.offset
        self.committed: dict[Offset, tuple[Epoch, int]] = {start.offset: (start.epoch, log_hash)}
        """By end offset of each committed batch: its epoch, and the hash of the log up to that offset."""
        self.writes: dict[WriteId, Offset] = {}
        """The offset of each committed write."""
        self._refused: set[WriteId] = set()
        self._disks: dict[ReplicaKey, SimulatedDisk] = {}
        """Every disk that has existed in this lineage.

        What one of them acknowledged counts even if it is lost afterwards.
        """
        self._lost_at: dict[ReplicaKey, float] = {}
        self.states: dict[Offset, int] = {}
        self._quorum_records: dict[OffsetAndEpoch, tuple[ControlRecord, ...]] = {}
        """The KRaftVersion and Voters records of each snapshot."""
        self._writes_of = writes_of
        self._epoch_starts: dict[Epoch, Offset] = {}
        self._committed_in: dict[Epoch, Offset] = {}
        """What the leader of each epoch has committed."""
        self._last_seen: dict[NodeId, tuple[str, Epoch]] = {}
        """The role and epoch of each node after its last step."""
        self._highest: dict[NodeId, Epoch] = {}
        """The highest epoch of each node, over all its starts."""
        self._voters_may_differ: set[NodeId] = set()
        """Nodes whose log has changed in a way that may concern the voter set."""

    def report(self, violation: ViolationError, epoch: Epoch) -> None:
        """Raise a violation by a node in `epoch`, unless a disk that was rolled back took part in it."""
        if self.split is not None:
            return
        breach = self.rolled_back.breach_since(min(epoch, max(self._committed_in, default=epoch)))
        if breach is None or violation.check.split()[0] not in EXCUSABLE:
            raise violation
        self.split, self.excuse = violation, f"{violation.check}, since a disk that was rolled back {breach}"

    # --- the nodes of this lineage

    def joined(self, node: CheckedNode, role: str = "unattached") -> None:
        """A node and its disk belong to this lineage from now on. `role` is what it has in the epoch on its disk."""
        self.nodes[node.id] = node
        self._disks[node.key] = node.disk
        self._lost_at.pop(node.key, None)
        self._highest[node.id] = node.disk.quorum_state.epoch
        self._last_seen[node.id] = (role, node.disk.quorum_state.epoch)
        if node.id in self.first_voters and not self._are_first_voters_fixed:
            before = self._disks.get(self.first_voters[node.id])
            if before is None or before.end_offset <= self.start.offset:
                self.first_voters[node.id] = node.key

    def fix_first_voters(self, voters: Iterable[ReplicaKey]) -> None:
        """Record for good which disks were formatted as the voters, or have elected the first leader."""
        self.first_voters = {voter.id: voter for voter in sorted(voters)}
        self._are_first_voters_fixed = True

    def left(self, node: CheckedNode, now: float) -> None:
        """This lineage is about to lose a node's disk."""
        del self.nodes[node.id]
        self._lost_at[node.key] = now
        if not node.disk.end_offset:
            # An empty disk can go on in another lineage. What it stores there must not count here.
            self._disks[node.key] = node.disk.copy()

    def disk_rolled_back(self, node: CheckedNode) -> None:
        """A node has an earlier copy of its disk, and cannot know what it has promised since."""
        self.rolled_back.rolled_back(node.key, self._disks[node.key])
        self.joined(node)
        self._messages.votes = {at: vote for at, vote in self._messages.votes.items() if at[0] != node.key.directory_id}

    # --- roles and epochs

    def started(self, node: CheckedNode) -> None:
        """A node has read its disk and sent nothing yet."""
        if node.epoch < self._highest[node.id]:
            raise ViolationError(
                "S2 MonotonicEpoch", f"node {node.id} restarts in epoch {node.epoch} after {self._highest[node.id]}"
            )
        if node.role == "leader" and not self._is_alone(node):
            raise ViolationError("S19 LegalTransition", f"node {node.id} starts as leader of {node.epoch}")
        self._last_seen[node.id] = (node.role, node.epoch)
        self._leader_known(node)

    def stepped(self, node: CheckedNode) -> None:
        """A step of the core and all its effects are done."""
        role, epoch = now = (node.role, node.epoch)
        before = self._last_seen[node.id]
        if now == before:
            return
        self._last_seen[node.id] = now
        if epoch < self._highest[node.id]:
            raise ViolationError("S2 MonotonicEpoch", f"node {node.id} went from epoch {before[1]} to {epoch}")
        self._highest[node.id] = epoch
        if epoch == before[1]:
            legal = role == before[0] or (before[0], role) in SAME_EPOCH
        else:
            legal = role in HIGHER_EPOCH or self._is_own_election(node, before, now)
        if not legal:
            raise ViolationError("S19 LegalTransition", f"node {node.id} went from {before} to {now}")
        self._leader_known(node)

    def _is_alone(self, node: CheckedNode) -> bool:
        """Whether the node takes itself for the only voter.

        A disk that was rolled back to before its first record knows only the voters of its configuration.
        """
        disk = node.disk
        if node.key in self.rolled_back and disk.voters_below(disk.end_offset) is None and disk.voters == (node.id,):
            return True
        return self.voters_of(disk) == {node.key}

    def _is_own_election(self, node: CheckedNode, before: tuple[str, Epoch], now: tuple[str, Epoch]) -> bool:
        if self._is_alone(node):
            return now[0] in ("candidate", "leader")
        return now[0] == "candidate" and before[0] == "prospective" and now[1] == before[1] + 1

    def _leader_known(self, node: CheckedNode) -> None:
        if node.role == "leader":  # An only voter leads before it has stored its vote.
            self.rolled_back.voted(node.key, node.disk, node.epoch, node.disk)
        if node.leader_id is not None:
            # The address of a leader that was added as a voter since may be unknown.
            if node.role == "unattached" and node.leader_id in node.disk.voters:
                raise ViolationError(
                    "S19 LegalTransition", f"node {node.id} is unattached but knows the leader {node.leader_id}"
                )
            self._record_named_leader(node.epoch, node.leader_id)
        if node.role == "leader":
            self._record_leader(node.epoch, node.id)

    def _record_named_leader(self, epoch: Epoch, leader: NodeId) -> None:
        if not self.has_rival_candidates:
            self._record_leader(epoch, leader)

    def _record_leader(self, epoch: Epoch, leader: NodeId) -> None:
        if self.leaders.setdefault(epoch, leader) != leader:
            problem = f"epoch {epoch} is led by {self.leaders[epoch]} and by {leader}"
            self.report(ViolationError("S1 ElectionSafety", problem), epoch)

    @of_agreement
    def became_leader(self, node: CheckedNode) -> None:
        """A node has become leader, and has appended at most its LeaderChange."""
        self.rolled_back.voted(node.key, node.disk, node.epoch, node.disk)  # The copy may be that of a candidate.
        self._record_leader(node.epoch, node.id)
        # An only voter that has lost its disk before the first commit starts anew, and nobody knows its old epochs.
        earlier_disk = self._elected.get(node.epoch)
        starts_anew = earlier_disk != node.key and len(self.first_voters) == 1 and not self.committed_end
        if earlier_disk is not None and not starts_anew:
            raise ViolationError("S1 ElectionSafety", f"node {node.id} is elected in epoch {node.epoch} a second time")
        self._elected[node.epoch] = node.key
        # If a later epoch has a leader this one may lack what that leader committed. It cannot commit anything.
        end = self._committed_until(Epoch(node.epoch - 1))
        if node.disk.hash_at(end) != self.committed[end][1]:
            raise ViolationError(
                "S6 LeaderCompleteness", f"node {node.id} leads {node.epoch} without all committed below {end}"
            )

    def _committed_until(self, last_epoch: Epoch) -> Offset:
        """The end of the records that the leaders of this epoch and of all earlier ones have committed."""
        ends = (end for epoch, end in self._committed_in.items() if epoch <= last_epoch)
        return max(ends, default=self.start.offset)

    def saving_election(self, node: CheckedNode, epoch: Epoch, voted: ReplicaKey | None = None) -> None:
        """quorum-state is about to be replaced by one of `epoch`."""
        stored = node.disk.quorum_state
        if voted is not None and (epoch, voted) != (stored.epoch, stored.voted):
            self.rolled_back.voted(node.key, node.disk, epoch, self._disks.get(voted, node.disk))
        if epoch < node.disk.quorum_state.epoch:
            raise ViolationError(
                "S2 MonotonicEpoch", f"node {node.id} saves {epoch} over {node.disk.quorum_state.epoch}"
            )
        if epoch == stored.epoch and stored.voted not in (None, voted):
            raise ViolationError("S3 VoteOnce", f"node {node.id} forgets its vote for {stored.voted} in {epoch}")

    # --- messages

    def sent(self, node: CheckedNode, to: Source, message: Message, correlation: int) -> None:
        """A node sends a message."""
        if isinstance(to, int) and self._last_seen.get(to) == ("leader", message.epoch):
            leader = self.nodes.get(to)
            if type(message) is FetchRequest:
                self.rolled_back.fetched(node.key, message.epoch)
            elif type(message) is FetchSnapshotRequest and leader and leader.disk.can_continue(node.disk):
                raise ViolationError("S27 NoNeedlessSnapshot", f"node {to} could continue the log of node {node.id}")
        self._messages.sent(node, to, message, correlation)

    # --- the log

    def appended(self, node: CheckedNode, batches: Iterable[RecordBatch]) -> None:
        """A node has appended `batches`."""
        disk, marks = node.disk, node.disk.marks
        for batch in batches:
            key = (batch.end_offset, batch.leader_epoch, marks.get(batch.leader_epoch, 0))
            log_hash = disk.hash_at(batch.end_offset)
            assert log_hash is not None
            if self.hashes.setdefault(key, log_hash) != log_hash:
                raise ViolationError(
                    "S5 LogMatching",
                    f"node {node.id} has other records below {key[:2]} than another node",
                )
            if batch.leader_epoch < disk.epoch_at(batch.base_offset) or batch.leader_epoch > node.epoch:
                raise ViolationError(
                    "S12 EpochCacheConsistent",
                    f"node {node.id} in {node.epoch} appends a batch of {batch.leader_epoch}",
                )
            if batch.control and isinstance(batch.control[0], LeaderChange):
                self._epoch_starts[batch.leader_epoch] = batch.base_offset
            for record in batch.control:
                if isinstance(record, Voters):
                    self._voters_appended(node, batch, record)
                    self._voters_may_differ.add(node.id)

    @of_agreement
    def turn_ended(self, node: CheckedNode) -> None:
        """A turn has ended. The voter set in force must be the last one in the log."""
        if node.id in self._voters_may_differ:
            self._voters_may_differ.discard(node.id)
            self._check_majorities(node)
            last = node.disk.voters_below(node.disk.end_offset)
            is_formatted = not node.disk.end_offset and node.voters_in_force == node.disk.formatted
            if not is_formatted and node.voters_in_force != (last[1] if last is not None else None):
                raise ViolationError(
                    "S15 VoterSetSafety",
                    f"node {node.id} uses the voters {node.voters_in_force}, but its log has {last}",
                )
        self._check_static_voters(node)

    def _check_static_voters(self, node: CheckedNode) -> None:
        disk = node.disk
        has_first_record = disk.end_offset > 0 and disk.start_offset == 0
        if has_first_record and disk.voters != tuple(self.first_voters) and disk.voters_below(disk.end_offset) is None:
            problem = f"node {node.id} has the voters {disk.voters}, the first leader had {tuple(self.first_voters)}"
            raise ViolationError("S28 FirstLeadersVoters", problem)

    @of_agreement
    def _voters_appended(self, node: CheckedNode, batch: RecordBatch, record: Voters) -> None:
        """A leader that has committed in its epoch may add or remove one voter at a time (KIP-853)."""
        check = "S15 VoterSetSafety"
        now = _keys(record)
        before = node.disk.voters_below(batch.base_offset)
        if before is not None and before[0] >= self.committed_end:
            raise ViolationError(check, f"{batch} at node {node.id}, but the voters at {before[0]} are not committed")
        if before is None:
            changed = {voter.id for voter in now} ^ self.first_voters.keys()
        else:
            changed = {voter.id for voter in now ^ _keys(before[1])}
        if len(changed) > 1 or (before is not None and len(now ^ _keys(before[1])) > 1):
            raise ViolationError(check, f"{batch} at node {node.id} changes more than one voter: {sorted(changed)}")
        if changed and node.role == "leader":
            lost = {voter for voter in now if self._lost_at.get(voter, inf) < node.change_asked_at}
            if len(now - lost) <= len(now) // 2 or any(voter.id in changed for voter in lost):
                raise ViolationError(
                    "S24 ChangeConfirmed", f"node {node.id} goes to {_names(now)}, but {_names(lost)} were lost before"
                )
        if not isinstance(batch.control[0], LeaderChange) and batch.leader_epoch not in self._committed_in:
            raise ViolationError(check, f"{batch}, before a commit in its epoch")

    def _check_majorities(self, node: CheckedNode) -> None:
        """Two majorities that can elect a leader have a common voter, whichever voter sets they belong to."""
        active = [{voter.id for voter in voters} for voters in self.active_voter_sets()]
        for one, other in combinations(active, 2):
            if len(one) // 2 + 1 + len(other) // 2 + 1 <= len(one | other):
                raise ViolationError(
                    "S15 VoterSetSafety",
                    f"since node {node.id} has new voters, {sorted(one)} and {sorted(other)} have majorities without a "
                    "common voter",
                )

    def voters_of(self, disk: SimulatedDisk, end_offset: Offset | None = None) -> frozenset[ReplicaKey]:
        """The voters that a node with this disk must use: the last ones in its log, or below `end_offset`."""
        last = disk.voters_below(disk.end_offset if end_offset is None else end_offset)
        return frozenset(self.first_voters.values()) if last is None else _keys(last[1])

    def active_voter_sets(self) -> list[frozenset[ReplicaKey]]:
        """The voter sets whose majorities can elect a leader now, or after the loss of what is not committed.

        A node that lacks a committed record cannot be elected, so the voters that it uses do not matter.
        """
        found: dict[frozenset[ReplicaKey], None] = {}
        for node in self.nodes.values():
            if self.has_all_committed(node.disk):
                found[self.voters_of(node.disk, self.committed_end)] = None
                found[self.voters_of(node.disk)] = None
        return list(found)

    def has_all_committed(self, disk: SimulatedDisk) -> bool:
        """Whether the log on this disk has every committed record."""
        return self._holds(disk, self.committed_end, self.committed[self.committed_end][1], disk.end_offset)

    @of_agreement
    def truncating(self, node: CheckedNode, end_offset: Offset) -> None:
        """The node is about to remove everything from `end_offset` on.

        A node that still follows the leader of an old epoch may truncate a record that a later leader has committed.
        Raft allows that: the later leader cannot have counted this node, which would be in its epoch then. S9
        checks that, so a majority keeps the record. The old leader cannot commit anything in its place.
        """
        disk = node.disk
        self._voters_may_differ.add(node.id)
        removed = disk.between(end_offset, disk.end_offset)
        if not removed:
            return
        # Each hash covers all earlier records. If another log lacks the first removed batch, it lacks the later ones.
        first_end = removed[0].end_offset
        log_hash = disk.hash_at(first_end)

        held = self.committed.get(first_end)
        if held is not None and held[1] == log_hash and first_end <= self._committed_until(node.epoch):
            raise ViolationError(
                "S10 NoTruncateBelowHW", f"node {node.id} truncates to {end_offset} and loses committed records"
            )

        # In a later epoch, the former leader may have got the same records from its successor.
        leader = None if node.leader_id is None else self.nodes.get(node.leader_id)
        is_in_same_epoch = leader is not None and leader.disk.quorum_state.epoch == node.epoch
        if leader is not None and is_in_same_epoch and leader.disk.hash_at(first_end) == log_hash:
            problem = f"node {node.id} truncates to {end_offset}, but its leader {leader.id} has the next record too"
            raise ViolationError("S37 OnlyConflictsTruncated", problem)

    # --- committed records

    @of_agreement
    def committing(self, node: CheckedNode, high_watermark: Offset) -> None:
        """The node is about to raise its high watermark."""
        disk = node.disk
        if high_watermark == node.high_watermark:
            return  # after a start, the end of its snapshot
        if high_watermark < node.high_watermark or high_watermark > disk.end_offset:
            raise ViolationError(
                "S8 HWBounds",
                f"node {node.id}: {node.high_watermark} -> {high_watermark}, the log ends at {disk.end_offset}",
            )
        log_hash = disk.hash_at(high_watermark)
        if log_hash is None:
            if high_watermark < disk.start_offset:
                return
            raise ViolationError("S8 HWBounds", f"node {node.id}: {high_watermark} is within a batch")
        # The role before this step: a leader may resign in the same step, after it has committed.
        role, epoch = self._last_seen[node.id]
        if role == "leader":
            self._leader_commits(node, epoch, high_watermark, log_hash)
        if high_watermark > self.committed_end:
            raise ViolationError(
                "S9 MajorityReachedHW", f"node {node.id} commits {high_watermark}, which no leader has committed"
            )
        if self.committed[high_watermark][1] != log_hash:
            raise ViolationError(
                "S7 StateMachineSafety", f"node {node.id} commits other records below {high_watermark} than another"
            )

    def _leader_commits(self, node: CheckedNode, epoch: Epoch, high_watermark: Offset, log_hash: int) -> None:
        start = self._epoch_starts.get(epoch)
        if start is None or high_watermark <= start:
            raise ViolationError(
                "S11 CommitOnlyOwnEpoch",
                f"leader {node.id} of {epoch}, begun at {start}, commits {high_watermark}",
            )
        self._committed_in[epoch] = high_watermark
        if high_watermark <= self.committed_end:
            if epoch == max(self.leaders) and high_watermark < self.committed_end:
                raise ViolationError(
                    "S8 HWBounds", f"the newest leader {node.id} commits {high_watermark}, below {self.committed_end}"
                )
            return
        voters = self.voters_of(node.disk)
        disks = [(one, self._disks[one]) for one in voters if one in self._disks] + self.rolled_back.lost
        # A voter that is still in an earlier epoch does not count, since the leader of that epoch may truncate its log.
        holders = {
            voter.id
            for voter, disk in disks
            if voter in voters and disk.quorum_state.epoch >= epoch and self._holds(disk, high_watermark, log_hash)
        }
        if len(holders) <= len(voters) // 2:
            raise ViolationError(
                "S9 MajorityReachedHW",
                f"leader {node.id} commits {high_watermark}, durable only on {sorted(holders)} of {_names(voters)}",
            )
        if node.disk.hash_at(self.committed_end) != self.committed[self.committed_end][1]:
            raise ViolationError(
                "S7 StateMachineSafety", f"leader {node.id} commits other records below {self.committed_end}"
            )
        for batch in node.disk.between(self.committed_end, high_watermark):
            self._extend(node, batch)
        self.committed_end = high_watermark

    @staticmethod
    def _holds(disk: SimulatedDisk, end_offset: Offset, log_hash: int, until: Offset | None = None) -> bool:
        """Whether the disk has these records below `until`, by default below the end of what is durable."""
        if (disk.safe_end if until is None else until) < end_offset:
            return False
        return disk.start_offset > end_offset or disk.hash_at(end_offset) == log_hash

    def _extend(self, node: CheckedNode, batch: RecordBatch) -> None:
        log_hash = node.disk.hash_at(batch.end_offset)
        assert log_hash is not None
        self.committed[batch.end_offset] = (batch.leader_epoch, log_hash)
        offset = batch.base_offset
        for write in self._writes_of(batch):
            if write is not None:
                if write in self.writes:
                    raise ViolationError(
                        "S16 ExactlyOnce", f"write {write} is committed at {self.writes[write]} and at {offset}"
                    )
                self.writes[write] = offset
                self._check_refused(write)
            offset = Offset(offset + 1)

    def write_refused(self, write: WriteId) -> None:
        """Every attempt to apply this write was refused for certain."""
        self._refused.add(write)
        self._check_refused(write)

    def _check_refused(self, write: WriteId) -> None:
        if write in self._refused and write in self.writes:
            raise ViolationError(
                "S22 RefusedNotApplied",
                f"write {write} was refused for certain, and is committed at {self.writes[write]}",
            )

    @of_agreement
    def applied(self, node: CheckedNode, offset: Offset, state: int) -> None:
        """A node has applied everything below `offset`; `state` is the hash of the result."""
        if offset > node.high_watermark:
            raise ViolationError(
                "S7 StateMachineSafety", f"node {node.id} applies {offset}, which it has not committed"
            )
        if self.states.setdefault(offset, state) != state:
            raise ViolationError("S18 StateEquality", f"node {node.id} has another state at {offset} than another node")

    def check_queues(self, node: NodeId, queues: Mapping[str, tuple[int, int]]) -> None:
        """`queues` has the size and the bound of each queue of a node."""
        for name, (size, bound) in queues.items():
            if size > bound:
                raise ViolationError("S20 BoundedQueues", f"node {node} has {size} {name}, {bound} are allowed")

    # --- snapshots

    @of_agreement
    def snapshot_taken(
        self, node: CheckedNode, snapshot_id: OffsetAndEpoch, control: tuple[ControlRecord, ...] = ()
    ) -> None:
        """A node has taken a snapshot; `control` are its KRaftVersion and Voters records."""
        if self._quorum_records.setdefault(snapshot_id, control) != control:
            raise ViolationError("S15 VoterSetSafety", f"node {node.id}: {snapshot_id} has other voters than elsewhere")
        self._check_snapshot_end(node, snapshot_id)
        if snapshot_id.offset > node.high_watermark or snapshot_id.offset < node.disk.start_offset:
            raise ViolationError(
                "S13 SnapshotAtLogStart",
                f"node {node.id} takes {snapshot_id}; its log starts at {node.disk.start_offset}, "
                f"committed below {node.high_watermark}",
            )

    @of_agreement
    def snapshot_installed(self, node: CheckedNode, snapshot_id: OffsetAndEpoch) -> None:
        """A node has installed a snapshot of another node. `applied` checks its contents."""
        self._check_snapshot_end(node, snapshot_id)
        self._voters_may_differ.add(node.id)
        if node.role == "leader":
            raise ViolationError("S14 LeaderNeverLoadsSnapshot", f"leader {node.id} loads {snapshot_id}")

    def log_start_changed(self, node: CheckedNode) -> None:
        """The log of a node starts at another offset, or the node has started."""
        start = node.disk.start_offset
        if start > 0 and not any(each.offset == start for each in node.disk.snapshots):
            raise ViolationError(
                "S13 SnapshotAtLogStart", f"node {node.id} starts at {start}, without a snapshot there"
            )

    def _check_snapshot_end(self, node: CheckedNode, snapshot_id: OffsetAndEpoch) -> None:
        held = self.committed.get(snapshot_id.offset)
        if held is None or held[0] != snapshot_id.epoch:
            raise ViolationError(
                "S13 SnapshotAtLogStart", f"node {node.id}: {snapshot_id} does not end at a committed record ({held})"
            )


def _keys(record: Voters) -> frozenset[ReplicaKey]:
    return frozenset(ReplicaKey(voter.id, voter.directory_id) for voter in record.voters)


def _names(voters: Iterable[ReplicaKey]) -> str:
    return f"voters {', '.join(str(voter.id) for voter in sorted(voters))}"
