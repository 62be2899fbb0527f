"""RaftCore: one replica of a KRaft quorum as a state machine, without sockets, files or clocks.

KRaft is Raft with Kafka's roles and messages (KIP-595). Its main difference is that followers fetch: there is no
AppendEntries, and the offset in a Fetch acknowledges all records below it.

How to drive it: call `start(now)` once, then `step(now, event)` for each event. Carry out the returned effects in order
before the next step. When the time `deadline` has come, step with `TimerFired`. The same inputs always give the same
effects.

    core = RaftCore(me=…, voters=…, config=RaftConfig(), election=ElectionState(), log=LogState(), directories={},
                    random=…, seal_control=…, cluster_id=…)
    effects = core.start(now)
    effects = core.step(now, event)

Where to read on:

1. `events`, `effects`, `messages`: what goes in and out.
2. `roles`, `transitions`: what a replica can be, and how that changes.
3. One module for each exchange of messages, with both of its ends: `vote`, `quorum_epoch`, `fetch` (with
   `parked_fetches`), `fetch_snapshot`, `reads`. Then `leadership_transfer`, `voter_records` and `voter_changes`.
4. `quorum`, `log`, `voters`: the state that all of these share.
5. What Raft does not provide for: `bootstrap` and `trust` (empty, lost and restored disks), `slow_disk` and `pace`,
   and for long links `distances` and `precedence`.

`tests/raft/testdata` has transcripts of elections, diverging logs and more.
"""

from collections.abc import Callable, Mapping
from typing import assert_never

from msgspec.structs import replace

from yakt.batch import Endpoint, RecordBatch
from yakt.ids import NEVER, Epoch, Instant, NodeId, Offset, ReplicaKey, Uuid
from yakt.raft import (
    fetch,
    fetch_snapshot,
    leadership_transfer,
    parked_fetches,
    quorum_epoch,
    reads,
    slow_disk,
    statistics,
    transitions,
    vote,
    voter_changes,
    voter_records,
)
from yakt.raft.bootstrap import Bootstrap
from yakt.raft.distances import Distances
from yakt.raft.effects import Append, ChangeVoters, Commit, Effect, Effects
from yakt.raft.events import (
    AddVoterRequested,
    Blocked,
    BytesArrived,
    Dialled,
    Event,
    FileChanged,
    Flushed,
    LinkLost,
    LinkOpened,
    LogTrimmed,
    MachineRecordDeleted,
    PeerMet,
    ProbeStarted,
    Proposed,
    RareEvent,
    ReadRequested,
    Received,
    RemoveVoterRequested,
    RoomChanged,
    RoundTripMeasured,
    ShutdownRequested,
    SnapshotChecked,
    SnapshotCreated,
    SnapshotLoaded,
    Source,
    StrangerMet,
    TimerFired,
    TransferRequested,
    VoterRecordsRequested,
)
from yakt.raft.log import LogState, RaftLog
from yakt.raft.messages import (
    BeginQuorumEpochRequest,
    EndQuorumEpochRequest,
    FetchRequest,
    FetchResponse,
    FetchSnapshotRequest,
    FetchSnapshotResponse,
    Message,
    PeerState,
    QuorumEpochResponse,
    ReadIndexRequest,
    ReadIndexResponse,
    VoteRequest,
    VoteResponse,
)
from yakt.raft.pace import Pace
from yakt.raft.quorum import (
    EPOCH_MAX,
    ElectionState,
    Quorum,
    RaftConfig,
    ReadTickets,
    SealControl,
    VoterInfo,
)
from yakt.raft.roles import (
    Candidate,
    Follower,
    Leader,
    LeaderContact,
    Prospective,
    Resigned,
    Role,
    Unattached,
)
from yakt.raft.trust.rules import SIDELINED, is_repair, may_give_way
from yakt.raft.trust.state import Trust
from yakt.raft.voters import VoterSet

KRAFT_VERSIONS = (0, 1)
"""The range of kraft.version that this release supports, both ends inclusive."""
RIVAL_WAITS = 10
"""How long a restored or recovered only voter waits after a start for a larger lineage to elect a leader, in multiples
of `founding_wait`."""

__all__ = ["KRAFT_VERSIONS", "ElectionState", "LogState", "RaftConfig", "RaftCore"]


class RaftCore:
    """One replica.

    `voters` are those that the data directory knows, in any order. They are used while the log has no VotersRecord.
    `election`, `log` and `directories` (of the voters that have connected before) are what was found on disk.
    `random` returns numbers in [0, 1), uniformly distributed.
    `seal_control` encodes control records as the CRC and the body of a batch.
    `endpoints` are this node's listeners for Kafka's brokers, and `peer_address` is where the other nodes reach it.
    `named_in_file` are the voters of the configuration. For `machine_had_log`, see `Bootstrap`.
    """

    def __init__(
        self,
        *,
        me: ReplicaKey,
        voters: tuple[NodeId, ...],
        config: RaftConfig,
        election: ElectionState,
        log: LogState,
        directories: Mapping[NodeId, Uuid],
        random: Callable[[], float],
        seal_control: SealControl,
        cluster_id: str,
        endpoints: tuple[Endpoint, ...] = (),
        peer_address: str = "",
        named_in_file: tuple[NodeId, ...] = (),
        machine_had_log: bool = False,
    ) -> None:
        self.config = config
        self._given_way_by = log.given_way_by
        self._waits_for_rival_until = Instant(-NEVER)
        voter_set = VoterSet(me, voters, directories)
        for offset, record in log.control:
            voter_set.read(offset, record)
        raft_log = RaftLog(log)
        newest, chance, named = raft_log.newest_snapshot, random(), tuple(sorted(named_in_file))
        trust = Trust(me, voter_set, raft_log, config.observers_max, log.lineage_id, named)
        linked: set[NodeId] = set()
        self.quorum = Quorum(
            me=me,
            cluster_id=cluster_id,
            config=config,
            random=random,
            seal_control=seal_control,
            voters=voter_set,
            log=raft_log,
            election=election,
            epoch=election.epoch,
            role=Unattached(NEVER, NEVER),
            # Snapshots hold committed records only.
            high_watermark=max(log.committed_offset, raft_log.start_offset if newest is None else newest.offset),
            trust=trust,
            linked=linked,
            bootstrap=Bootstrap(trust, linked, machine_had_log),
            pace=Pace(unit=config.election_timeout, slack_max=8 * config.fetch_timeout),
            distances=Distances(me.id, voter_set.ids, config.timeouts),
            fetch_bytes=config.fetch_bytes,
            correlation=int(chance * 2**30),
            mark=1 + int(chance * 2**52),
            peer_info={me: VoterInfo(endpoints, KRAFT_VERSIONS, peer_address)},
        )

    def start(self, now: Instant) -> list[Effect]:
        """Take the role that the state on disk allows. Returns the first effects."""
        quorum = self.quorum
        effects = Effects(now)
        role_before = quorum.role

        # Trust comes first, because a node that has given way must not take a role in which it stands for election.
        quorum.trust.on_started(effects, self._given_way_by)
        quorum.bootstrap.on_started(now, quorum.config.founding_wait)
        transitions.take_initial_role(quorum, effects)

        # Records that are known to be committed can be replayed without waiting for a leader.
        if quorum.high_watermark > 0:
            effects.add(Commit(quorum.high_watermark))

        is_only_voter = quorum.is_voter and not quorum.voters.others
        if is_only_voter:
            self._start_as_only_voter(effects)
        self._enter_role(effects, role_before)

        # An only voter that leads already has appended its LeaderChange record, so the first sync is due.
        if quorum.log.flushed_end < quorum.log.end_offset:
            quorum.pace.sync_since = now
        return effects.in_order

    def _start_as_only_voter(self, effects: Effects) -> None:
        """Lead at once, since no other vote is needed, unless the real cluster may be running elsewhere.

        In that case the role's timer starts the election later, so that the nodes of that cluster can connect first.
        """
        quorum = self.quorum
        wait = quorum.config.founding_wait
        if quorum.bootstrap.obstacle() is not None:
            assert not isinstance(quorum.role, Leader)
            quorum.role.deadline = Instant(effects.now + wait)
            return
        if not wait or not self._may_have_rival():
            vote.start_election(quorum, effects)
            return

        assert isinstance(quorum.role, Unattached | Resigned)
        quorum.role.deadline = Instant(effects.now + wait)
        # If a lineage with more voters does connect, `_compare_lineages` may extend the wait up to this time.
        self._waits_for_rival_until = Instant(effects.now + RIVAL_WAITS * wait)

    def _may_have_rival(self) -> bool:
        """Whether this node, which has just started, may have been restored as the only voter by mistake."""
        quorum = self.quorum
        log = quorum.log
        is_restored_or_recovered = is_repair(quorum.trust.lineage_id)

        match quorum.role:
            case Unattached():
                # A restore leaves only a snapshot, and takes the voters from a configuration that may omit some. This
                # also recognizes the restores of earlier releases, whose lineage ids do not show them.
                looks_restored = log.end_offset == log.start_offset and not quorum.voters.is_in_log
                return looks_restored or is_restored_or_recovered
            case Resigned():
                # This node led until it stopped. It waits again only if it knows other nodes that could answer.
                return is_restored_or_recovered and bool(quorum.reachable)
            case _:
                return False

    def step(self, now: Instant, event: Event) -> list[Effect]:
        """Handle one event at the time `now`, which never decreases. Returns what to do, in order.

        Raises AssertionError in cases that a correct driver never causes. The node must then stop.
        """
        quorum = self.quorum
        voters = quorum.voters
        log = quorum.log
        pace = quorum.pace
        effects = Effects(now)

        # Many handlers can change these three. What follows from such a change is done once, after the event.
        role_before = quorum.role
        voters_before = voters.record
        had_log = log.end_offset > 0

        # Every commit needs several events of these three types. Comparing types is much faster than pattern matching.
        if type(event) is Received:
            source = event.source
            message = event.message
            if isinstance(source, int):  # A node. An outside observer changes no role, and is always answered.
                # Raft would believe any higher epoch, even one of another lineage.
                if quorum.trust.drops(effects, source, message, quorum.epoch, quorum.election.leader_id):
                    return effects.in_order
                # Storing a vote or an epoch on a disk that hangs would block the whole node.
                disk_hangs = pace.sync_since != NEVER and quorum.disk_hangs(now)
                if disk_hangs and slow_disk.sits_out(quorum, message):
                    return effects.in_order
                quorum.unreachable.discard(source)  # The sender is alive, so an election may wait for its vote.
            self._receive(effects, source, message, event.correlation)
        elif type(event) is Flushed:
            self._on_flushed(effects, event.end_offset)
        elif type(event) is Proposed:
            self._propose(effects, event)
        else:
            self._take_rare(effects, event)
            # A hello may have shown that another cluster serves in place of this node, which must then stop leading.
            if quorum.trust.disk_status in SIDELINED:
                transitions.become_observer(quorum, effects)
            if not had_log:
                self._count_votes_again(effects)  # The event may have removed an obstacle to the bootstrap.

        # Which peers are distrusted depends on the voters' disks, and on whether this node has a log to protect.
        if voters.record is not voters_before:
            effects.add(ChangeVoters())
            quorum.distances.on_voters(voters.ids)
            quorum.trust.judge_peers()
        elif had_log != (log.end_offset > 0):
            quorum.trust.judge_peers()
        if had_log and not log.end_offset:
            quorum.trust.renew_hellos(effects)  # The first leader's record was truncated before it was committed.

        # Time each sync from the step in which it became due. That is how a slow or hanging disk is noticed.
        awaits_sync = log.flushed_end < log.end_offset or pace.is_probing
        if not awaits_sync:
            pace.sync_since = NEVER
        elif pace.sync_since == NEVER:
            pace.sync_since = now

        # A leader that has removed itself from the voters leads until that record is committed.
        if not voters.includes_me:
            voter_changes.resign_if_removed(quorum, effects)

        # A step can pass through several roles. This comes last, so that the requests are those of the final one.
        if quorum.role is not role_before:
            self._enter_role(effects, role_before)
        return effects.in_order

    def _take_rare(self, effects: Effects, event: RareEvent) -> None:
        """Handle an event that does not come with every commit."""
        quorum = self.quorum
        match event:
            case TimerFired():
                self._on_timer(effects)
            case ReadRequested(ticket=ticket):
                reads.on_read_requested(quorum, effects, ticket)
            case LinkOpened(peer=peer, recognized_as_voter=recognized_as_voter):
                self._on_connected(effects, peer, recognized_as_voter=recognized_as_voter)
            case LinkLost(source=source):
                self._on_disconnected(effects, source)
            case Dialled(peer=peer, progress=progress):
                quorum.bootstrap.on_dialled(peer, progress)
            case MachineRecordDeleted():
                quorum.bootstrap.machine_had_log = False
                quorum.trust.renew_hellos(effects)
            case PeerMet():
                self._on_peer_met(effects, event)
            case StrangerMet(peer=replica, standing=standing):
                quorum.trust.on_stranger_met(effects, replica, standing)
                self._compare_lineages(effects, standing)
            case BytesArrived(source=peer):
                if peer not in quorum.trust.distrusted:
                    fetch.on_bytes_arrived(quorum, effects, peer)
            case RoundTripMeasured(peer=peer, seconds=seconds):
                quorum.distances.on_voters(quorum.voters.ids)  # A static quorum's voters change without a record.
                quorum.distances.on_measured(effects.now, peer, seconds)
            case ProbeStarted():
                quorum.pace.is_probing = True
            case RoomChanged(has_room=has_room, is_displaced=is_displaced):
                quorum.lacks_room = not has_room
                quorum.is_displaced = is_displaced
            case FileChanged(voters=voters):
                quorum.trust.on_file_changed(voters)
            case Blocked(seconds=seconds):
                slow_disk.on_blocked(quorum, effects, seconds)
            case VoterRecordsRequested(kraft_version=kraft_version):
                if isinstance(quorum.role, Leader):
                    quorum.listener_names = event.listener_names
                    voter_records.append(quorum, effects, quorum.role, kraft_version)
            case AddVoterRequested(voter=voter, peer_address=peer_address):
                if isinstance(quorum.role, Leader):
                    voter_changes.add(quorum, effects, quorum.role, voter, peer_address)
            case RemoveVoterRequested(voter=voter):
                if isinstance(quorum.role, Leader):
                    voter_changes.remove(quorum, effects, quorum.role, voter)
            case SnapshotCreated(snapshot_id=snapshot_id, size=size):
                assert snapshot_id.offset <= quorum.high_watermark, "a snapshot of records that are not committed"
                quorum.log.note_snapshot(snapshot_id, size)
            case LogTrimmed(oldest=oldest):
                quorum.log.trim(oldest)
            case SnapshotChecked(is_intact=is_intact):
                fetch_snapshot.on_checked(quorum, effects, is_intact=is_intact)
            case SnapshotLoaded(snapshot_id=snapshot_id, control=control):
                quorum.voters.restart(snapshot_id.offset, control)
            case TransferRequested(to=to):
                if isinstance(quorum.role, Leader):
                    leadership_transfer.begin(quorum, effects, quorum.role, to)
            case ShutdownRequested():
                quorum.is_shutting_down = True
                if isinstance(quorum.role, Leader):
                    transitions.become_resigned(quorum, effects)
            case _:
                assert_never(event)

    def _receive(self, effects: Effects, source: Source, message: Message, correlation: int) -> None:
        quorum = self.quorum
        if type(message) is FetchRequest:
            fetch.on_request(quorum, effects, source, message, correlation)
            if isinstance(quorum.role, Leader) and quorum.role.transfer is not None:
                leadership_transfer.advance(quorum, effects, quorum.role)
            return
        if type(message) is FetchResponse:
            fetch.on_response(quorum, effects, source, message, correlation)
            role = quorum.role
            if isinstance(role, Follower) and effects.now >= role.request_at:
                self._send_requests(effects)  # The response started the download of a snapshot.
            return
        match message:
            case ReadIndexRequest():
                reads.on_request(quorum, effects, source, message, correlation)
            case ReadIndexResponse():
                reads.on_response(quorum, effects, source, message, correlation)
            case VoteRequest():
                vote.on_request(quorum, effects, source, message, correlation)
            case VoteResponse():
                vote.on_response(quorum, effects, source, message, correlation)
            case BeginQuorumEpochRequest():
                quorum_epoch.on_begin_request(quorum, effects, source, message, correlation)
            case EndQuorumEpochRequest():
                quorum_epoch.on_end_request(quorum, effects, source, message, correlation)
            case QuorumEpochResponse():
                quorum_epoch.on_response(quorum, effects, source, message, correlation)
            case FetchSnapshotRequest():
                fetch_snapshot.on_request(quorum, effects, source, message, correlation)
            case FetchSnapshotResponse():
                fetch_snapshot.on_response(quorum, effects, source, message, correlation)
            case _:
                assert_never(message)

    def _propose(self, effects: Effects, event: Proposed) -> None:
        """Append a batch. It is sent to the followers before it is written here: both disks then work at the same time.

        This is safe, because the leader counts its own copy only when it is flushed (Raft dissertation, 10.2.1).
        """
        quorum = self.quorum
        leader = quorum.role
        assert isinstance(leader, Leader), f"a {leader.name} was asked to append"
        batch = RecordBatch(event.base_offset, quorum.epoch, event.count, event.crc, event.body)
        quorum.append(batch)
        parked_fetches.release_all(quorum, effects, leader)
        effects.add(Append((batch,)))

    def _on_flushed(self, effects: Effects, end_offset: Offset) -> None:
        """More of the log is durable: a leader may commit records, and a follower may acknowledge them."""
        quorum = self.quorum
        role = quorum.role
        has_hung = quorum.disk_hangs(effects.now)
        quorum.pace.on_synced(effects.now)

        # A probe makes no record durable. But if it hung, a follower must tell its leader that the disk works again.
        is_more_durable = quorum.log.flush(end_offset)
        if not is_more_durable and not has_hung:
            return

        if isinstance(role, Leader):
            fetch.advance_high_watermark(quorum, effects, role)
        elif isinstance(role, Follower) and role.download is None and end_offset == quorum.log.end_offset:
            # A follower fetches only when its whole log is durable; otherwise the next flush does this. During a
            # download, the request in flight is a FetchSnapshot, which must stay. Any other is replaced, because it
            # may name an older offset, or say that the disk is still busy.
            role.inflight = None
            fetch.send_request(quorum, effects, role)

    def _on_timer(self, effects: Effects) -> None:
        """Do what is due by now. Does nothing if it is called too early."""
        quorum = self.quorum

        # A timer that fires very late shows that this node was paused, and not that the others were silent.
        quorum.extend_timers_after_pause(effects.now, late=effects.now - self.deadline)
        quorum.bootstrap.on_timer(effects.now)

        match quorum.role:
            case Leader() as leader:
                self._on_leader_timer(effects, leader)
            case Follower() as follower:
                self._on_follower_timer(effects, follower)
            case Unattached() as unattached:
                self._on_unattached_timer(effects, unattached)
            case Prospective() | Candidate() as role:
                vote.on_timer(quorum, effects, role)
            case Resigned() as resigned:
                self._on_resigned_timer(effects, resigned)

    def _on_leader_timer(self, effects: Effects, leader: Leader) -> None:
        quorum = self.quorum
        now = effects.now

        # Check-quorum: no majority has fetched in time, so nothing can be committed. If this node went on leading,
        # the voters that still hear from it would refuse to elect another.
        if now >= leader.check_quorum_deadline and quorum.needs_others:
            transitions.become_resigned(quorum, effects)
            return

        # A leader decides nothing during a sync, so it resigns if its disk alone keeps the quorum waiting.
        awaits_sync = quorum.pace.sync_since != NEVER
        if awaits_sync and slow_disk.step_down_if_due(quorum, effects, leader):
            return

        parked_fetches.on_timer(quorum, effects, leader)

        # A read round may have gone only to the fastest voters. They have not confirmed it, so ask the others too.
        if now >= leader.spared_until and leader.open_read_round is not None:
            reads.send_round(quorum, effects, leader)

        # A voter that does not fetch may never have heard of this leader.
        if now >= leader.begin_at:
            quorum_epoch.send_begin_requests(quorum, effects, leader)

        leadership_transfer.on_timer(quorum, effects, leader)  # This may end the leadership, so it comes last.

    def _on_follower_timer(self, effects: Effects, follower: Follower) -> None:
        quorum = self.quorum
        now = effects.now

        is_leader_gone = now >= follower.deadline
        if is_leader_gone:
            if self._may_start_election(now):
                quorum.unreachable.add(follower.leader_id)  # The election does not wait for the old leader's vote.
                vote.start_election(quorum, effects)
                return
            self._wait_for_next_leader(now, follower)

        # Repeat the requests that failed or were not answered.
        if now >= follower.request_at:
            self._send_requests(effects)
        if now >= follower.read_index_at:
            reads.send_read_index(quorum, effects, follower)

    def _wait_for_next_leader(self, now: Instant, follower: Follower) -> None:
        """The leader is gone, and this node cannot stand for election. If it is merely shutting down, it only waits."""
        quorum = self.quorum
        follower.deadline = quorum.fetch_deadline(now, follower.leader_id)

        if not quorum.may_stand or quorum.bootstrap.obstacle() is not None:
            # A new leader announces itself to voters only. So an observer gives up its requests to the old leader, and
            # starts to ask random nodes. So does an empty node that must join, which may be no voter of that cluster.
            follower.leader_contact = LeaderContact.SEARCHING
            follower.download = None
            follower.inflight = None
            follower.request_at = now
        elif not self._may_begin_epoch(now):
            # This voter stays a follower, but must not go on sending its clients to the old leader.
            follower.leader_contact = LeaderContact.LOST

    def _on_unattached_timer(self, effects: Effects, unattached: Unattached) -> None:
        quorum = self.quorum
        now = effects.now

        if now >= unattached.deadline:
            if self._may_start_election(now):
                vote.start_election(quorum, effects)
                return
            unattached.deadline = quorum.fetch_deadline(now)  # Look again later: the disk may recover, for example.

        # Fetch from a random node, whose response names the leader if it knows one.
        if now >= unattached.request_at:
            self._send_requests(effects)

    def _on_resigned_timer(self, effects: Effects, resigned: Resigned) -> None:
        quorum = self.quorum
        now = effects.now

        if now >= resigned.deadline:
            # No successor has announced itself. This node may stand again, but only in a later epoch.
            if self._may_begin_epoch(now):
                transitions.end_resignation(quorum, effects)
            else:
                resigned.deadline = quorum.election_deadline(now)
        elif now >= resigned.request_at:
            # A voter that has missed the resignation would wait for its whole fetch timeout.
            quorum_epoch.send_end_requests(quorum, effects, resigned)

    def _may_start_election(self, now: Instant) -> bool:
        """Whether this node may stand for election now. A node that is shutting down would not stay to lead."""
        quorum = self.quorum
        if quorum.bootstrap.obstacle() is not None:
            return False
        return quorum.may_stand and not quorum.is_shutting_down and self._may_begin_epoch(now)

    def _may_begin_epoch(self, now: Instant) -> bool:
        """Whether the next epoch can be stored: it must fit into 32 bits, and a hanging disk would block the node."""
        return self.quorum.epoch < EPOCH_MAX and not self.quorum.disk_hangs(now)

    def _send_requests(self, effects: Effects) -> None:
        """Send the requests that belong to the current role."""
        quorum = self.quorum
        match quorum.role:
            case Follower() as follower:
                if follower.download is not None:
                    fetch_snapshot.send_request(quorum, effects, follower)
                else:
                    fetch.send_request(quorum, effects, follower)
            case Unattached() as unattached:
                fetch.send_request(quorum, effects, unattached)
            case Prospective() | Candidate() as role:
                vote.send_requests(quorum, effects, role)
            case Leader() as leader:
                quorum_epoch.send_begin_requests(quorum, effects, leader)
            case Resigned() as resigned:
                quorum_epoch.send_end_requests(quorum, effects, resigned)

    def _enter_role(self, effects: Effects, before: Role) -> None:
        """The role has changed: answer what the old one kept waiting, and send the requests of the new one."""
        quorum = self.quorum
        if isinstance(before, Leader):
            parked_fetches.dismiss(quorum, effects, before)
            reads.dismiss(quorum, effects, before)
        self._send_requests(effects)
        if isinstance(quorum.role, Follower):
            reads.send_read_index(quorum, effects, quorum.role)

    def _on_peer_met(self, effects: Effects, event: PeerMet) -> None:
        """Process a peer's hello. Its endpoints and supported versions are ignored if it is of another lineage."""
        quorum = self.quorum
        peer = event.peer
        if peer.id == quorum.me.id:
            # Two nodes have the same id, or this one has dialled itself. `yakt.peer.hello` refuses that already, but
            # the core does not rely on it: another disk must never be taken for this node's.
            return

        quorum.bootstrap.on_hello(peer.id)
        quorum.trust.on_peer_met(effects, peer, event.standing, quorum.epoch, is_leader=self.is_leader)
        if quorum.trust.is_stranger(peer.id):
            self._compare_lineages(effects, event.standing)
            return

        # A restored node needs the votes of the empty voters, which cannot go back to its epoch. So it moves past
        # theirs, in which they may have voted or may know a leader.
        their_epoch = quorum.trust.epoch_of_empty_voters()
        if quorum.epoch < their_epoch < EPOCH_MAX:
            transitions.become_unattached(quorum, effects, Epoch(their_epoch + 1))

        # An observer has no election timer. The hello may have shown that this node is a voter after all.
        role = quorum.role
        if isinstance(role, Unattached) and role.deadline == NEVER and quorum.may_stand:
            role.deadline = quorum.election_deadline(effects.now)

        voter_records.on_peer_info(quorum, peer, VoterInfo(event.endpoints, event.kraft_versions, event.peer_address))
        if isinstance(role, Leader):
            voter_changes.forget_other_disks(role, peer)  # An earlier disk of the peer must not be added as a voter.
        self._count_votes_again(effects)  # One of the granted votes may come from a disk that is now proven.

    def _count_votes_again(self, effects: Effects) -> None:
        """Go on with an election if the votes that were granted earlier suffice now."""
        role = self.quorum.role
        if isinstance(role, Prospective | Candidate) and self.quorum.is_elected_by(role.granted):
            vote.count_votes(self.quorum, effects)

    def _compare_lineages(self, effects: Effects, hello: PeerState | None) -> None:
        """A node of another lineage has just said hello. Give way to it, or wait a little to see whether to do so.

        After a power cut, a node that was recovered by mistake boots together with the real cluster, and would lead
        first, since it needs no votes. Brokers that found it in that moment would keep its epoch for good. The wait is
        bounded and happens only at a start, so an old machine that returns alone delays a wanted repair by seconds.
        """
        quorum, mine = self.quorum, self.standing
        quorum.trust.compare_lineages(effects, mine, hello)
        is_larger = hello is not None and len(hello.voters) > 1
        if is_larger and may_give_way(quorum.me, mine) and isinstance(quorum.role, Unattached | Resigned):
            quorum.role.deadline = max(quorum.role.deadline, self._waits_for_rival_until)

    def _on_connected(self, effects: Effects, peer: NodeId, *, recognized_as_voter: bool) -> None:
        """Requests can be sent to `peer`: send now what could not be sent before."""
        quorum = self.quorum
        quorum.unreachable.discard(peer)
        quorum.linked.add(peer)
        quorum.distances.on_connected(peer)
        if not recognized_as_voter and quorum.is_voter:
            quorum.trust.on_not_recognized(effects, peer)
            if not self.is_voter:
                transitions.become_observer(quorum, effects)
        match quorum.role:
            case Unattached() if quorum.election.leader_id == peer:  # The leader's address was unknown until now.
                transitions.become_follower(quorum, effects, quorum.epoch, peer)
            case Follower(leader_id=leader_id) as follower if leader_id == peer:
                self._send_requests(effects)
                if quorum.reads.is_waiting:
                    reads.send_read_index(quorum, effects, follower)
            case Unattached(inflight=None):
                self._send_requests(effects)
            case Prospective() | Candidate() as role:
                vote.on_connected(quorum, effects, role, peer)
            case Leader() as leader:
                progress = leader.followers.get(peer)
                if progress is not None and effects.now - progress.last_fetch >= quorum.config.fetch_timeout / 2:
                    quorum_epoch.send_begin_request(quorum, effects, leader, peer)
            case Resigned() as resigned:
                quorum_epoch.send_end_request(quorum, effects, resigned, peer)
            case _:
                pass

    def _on_disconnected(self, effects: Effects, source: Source) -> None:
        """Requests in flight to `source` will not be answered. If it was the leader, start a fast election."""
        quorum = self.quorum
        role = quorum.role
        if not isinstance(source, int):
            return  # This node sends no requests to an outside observer.
        if len(quorum.unreachable) > quorum.config.observers_max:
            quorum.unreachable &= {*quorum.voters.ids, *quorum.trust.peers}  # The others have left long ago.
        quorum.unreachable.add(source)
        quorum.linked.discard(source)
        quorum.distances.on_disconnected(source)

        if not isinstance(role, Follower | Unattached):
            return  # The other roles repeat their requests by timer, and when the peer is connected again.

        # Fetch again soon, without waiting for the lost request to time out.
        retry_at = Instant(effects.now + quorum.config.retry_backoff)
        if role.inflight is not None and role.inflight.to == source:
            role.inflight = None
            role.request_at = retry_at

        if isinstance(role, Follower) and role.leader_id == source:
            # The leader's process has probably ended: grant pre-votes from now on, and ask for them after a short
            # wait. If the leader is alive, the voters that still hear from it will refuse.
            if role.leader_contact is LeaderContact.CONFIRMED:
                role.leader_contact = LeaderContact.UNCONFIRMED
            if quorum.may_stand:
                quorum.fast_election_round = max(quorum.fast_election_round, 1)
                role.deadline = min(role.deadline, quorum.fast_election_deadline(effects.now))

            # A ReadIndex request was lost with the connection too.
            if role.read_index is not None:
                role.read_index = None
                role.read_index_at = retry_at

    @property
    def deadline(self) -> Instant:
        """When to step with TimerFired, unless another event changes it; infinity if nothing is due."""
        role = self.quorum.role
        if isinstance(role, Leader):
            first = role.begin_at if role.followers else NEVER
            if role.check_quorum_deadline < first and self.quorum.needs_others:
                first = role.check_quorum_deadline
            if role.spared_until < first and role.open_read_round is not None:
                first = role.spared_until
            if role.transfer is not None:
                first = min(first, leadership_transfer.next_deadline(role.transfer))
            return min(first, role.parked_until, role.high_watermark_at)
        if isinstance(role, Follower):
            return min(role.deadline, role.request_at, role.read_index_at)
        return min(role.deadline, role.request_at)

    def admit_observer(self, now: Instant, request: FetchRequest) -> bool:
        """Note a fetch of an observer outside the cluster for the statistics, without answering it.

        Returns whether the fetch may wait for records. If not, pass it to `step` as `Received` to get the error
        response.
        """
        return fetch.admit_observer(self.quorum, now, request)

    # --- queries

    def recognizes_voter(self, replica: ReplicaKey) -> bool:
        """Whether this node counts `replica` as a voter. A voter's id with another directory id is an observer."""
        return self.quorum.voters.includes(replica) and not self.quorum.trust.is_stranger(replica.id)

    @property
    def standing(self) -> PeerState:
        """What this node says in its hello."""
        quorum = self.quorum
        return replace(
            quorum.trust.my_hello,
            has_leader=quorum.has_leader,
            epoch=quorum.epoch,
            log_end_offset=quorum.log.end_offset,
            is_log_missing=quorum.bootstrap.is_log_missing,
        )

    @property
    def me(self) -> ReplicaKey:
        """This replica."""
        return self.quorum.me

    @property
    def is_leader(self) -> bool:
        """Whether records may be proposed."""
        return isinstance(self.quorum.role, Leader)

    @property
    def epoch_start_offset(self) -> Offset | None:
        """The offset of this leader's LeaderChange record; None on other nodes."""
        role = self.quorum.role
        return role.epoch_start_offset if isinstance(role, Leader) else None

    @property
    def epoch(self) -> Epoch:
        """The current epoch."""
        return self.quorum.epoch

    @property
    def leader_id(self) -> NodeId | None:
        """The leader of the current epoch, if known."""
        return self.quorum.leader_id

    @property
    def is_leader_lost(self) -> bool:
        """Whether the last known leader has stopped answering this node or is not trusted, and no other is known."""
        role = self.quorum.role
        if isinstance(role, Follower):
            is_silent = role.leader_contact in (LeaderContact.LOST, LeaderContact.SEARCHING)
            return is_silent or role.leader_id in self.quorum.trust.distrusted
        return isinstance(role, Prospective)

    @property
    def may_reconnect_to_leader(self) -> bool:
        """Whether this node may close its connections with the leader before it stores its first record or snapshot.

        It does so if it needs a new hello from the leader to join the lineage (see `Trust.join`).
        """
        leader_id = self.quorum.leader_id
        return leader_id is not None and self.quorum.trust.must_meet_again(leader_id)

    @property
    def role_name(self) -> str:
        """One of unattached, prospective, candidate, leader, follower, resigned."""
        return self.quorum.role.name

    @property
    def voter_ids(self) -> tuple[NodeId, ...]:
        """The voter set in force, ascending."""
        return self.quorum.voters.ids

    @property
    def can_be_succeeded(self) -> bool:
        """Whether enough of the other voters are connected to elect one of them."""
        others = set(self.quorum.voters.ids) - self.quorum.unreachable - {self.quorum.me.id}
        return len(others) >= self.quorum.voters.majority

    @property
    def can_activate(self) -> bool:
        """Whether this node leads and has committed its LeaderChange record, so that it knows all committed records."""
        role = self.quorum.role
        return isinstance(role, Leader) and self.quorum.current_high_watermark(role) is not None

    @property
    def read_tickets(self) -> ReadTickets:
        """The read tickets that are requested and confirmed. Only the core changes them."""
        return self.quorum.reads

    def epoch_at(self, offset: Offset) -> Epoch | None:
        """The epoch of the record at `offset`; None if the log does not have it."""
        return self.quorum.log.epoch_at(offset)

    def mark_of(self, epoch: Epoch) -> int:
        """The mark of an epoch of the log, for a snapshot that ends in it; 0 if it has none."""
        return self.quorum.log.marks.get(epoch, 0)

    @property
    def is_voter(self) -> bool:
        """Whether this node may vote and lead. Otherwise it is an observer."""
        return self.quorum.is_voter

    @property
    def are_voter_records_due(self) -> bool:
        """Whether VoterRecordsRequested may have something to append now."""
        role = self.quorum.role
        return isinstance(role, Leader) and role.may_owe_voter_records and voter_records.may_append(self.quorum, role)

    def voters_not_ready_for(self, kraft_version: int) -> tuple[NodeId, ...]:
        """The voters that do not support this level of kraft.version, as far as this node knows."""
        return voter_records.voters_not_ready_for(self.quorum, kraft_version)

    def obstacle_to_adding(self, voter: ReplicaKey, now: Instant) -> voter_changes.Obstacle | None:
        """Why this node cannot add a voter now; None if it can."""
        return voter_changes.obstacle_to_adding(self.quorum, voter, now)

    def obstacle_to_removing(self, voter: ReplicaKey, now: Instant) -> voter_changes.Obstacle | None:
        """Why this node cannot, or should not, remove a voter now; None if it can."""
        return voter_changes.obstacle_to_removing(self.quorum, voter, now)

    def find_newcomer(self, node: NodeId) -> ReplicaKey | None:
        """The replica with this id that could be added as a voter, if any has connected."""
        return voter_changes.find_newcomer(self.quorum, node)

    @property
    def voter_change_records(self) -> int:
        """How many records the next AddVoterRequested or RemoveVoterRequested appends."""
        return voter_changes.record_count(self.quorum)

    @property
    def voters(self) -> VoterSet:
        """The voter set in force, with the directory ids and endpoints. Only the core changes it."""
        return self.quorum.voters

    @property
    def high_watermark(self) -> Offset:
        """The offset below which this node knows all records to be committed."""
        return self.quorum.high_watermark

    @property
    def leader_high_watermark(self) -> Offset | None:
        """The high watermark, if this node leads and has committed a record of its own epoch; otherwise None."""
        role = self.quorum.role
        return self.quorum.current_high_watermark(role) if isinstance(role, Leader) else None

    @property
    def log_end_offset(self) -> Offset:
        """The end of the log, durable or not. The next Proposed must start here."""
        return self.quorum.log.end_offset

    def statistics(self, now: Instant) -> statistics.Statistics:
        """The state of this replica and, if it leads, of the others."""
        return statistics.take(self.quorum, now)
