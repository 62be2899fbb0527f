"""Trust: what a replica knows of lineages and disks. Only this class changes that, by `yakt.raft.trust.rules`."""

from collections.abc import Collection

import attrs
import msgspec

from yakt.batch import LeaderChange
from yakt.ids import ZERO_UUID, Epoch, Instant, NodeId, Offset, ReplicaKey, Uuid
from yakt.raft.effects import Disconnect, Effects, RememberVoter, SaveGivenWay, SaveLineage, SaveVoters
from yakt.raft.log import RaftLog
from yakt.raft.messages import Message, PeerState, VoteRequest
from yakt.raft.trust import rules
from yakt.raft.trust.rules import DROPPED, FOUNDED, DiskStatus, Finding, Says, Sender, This, are_strangers
from yakt.raft.voters import BOOTSTRAP_OFFSET, VoterSet

STRANGERS_MAX = 20
REMOVED_DISK = Uuid(b"a removed voter.")
"""Stands for the disk of a node that was a voter at the start of the log, and has been removed since."""


class RefusedTruncation(msgspec.Struct, frozen=True):
    """The leader of `epoch` wanted this node to remove its records from `offset` on."""

    epoch: Epoch
    offset: Offset


class Peer(msgspec.Struct):
    """Another node, as its hello at `met_at` described it. `said` is None from a release that does not say."""

    key: ReplicaKey
    said: PeerState | None
    met_at: Instant
    claimed_epoch: Epoch = Epoch(-1)  # the last one that it claimed to lead with another disk than the voter's
    doubted_epoch: Epoch = Epoch(-1)  # the last one that was not taken from it or told to it, since it had no log
    refusal: RefusedTruncation | None = None

    @property
    def lineage_id(self) -> Uuid | None:
        return None if self.said is None else self.said.lineage_id


@attrs.define
class Trust:
    """`me`, `voters` and `log` are those of the Quorum. Of `peers`, the newest `peers_max` are kept besides voters."""

    me: ReplicaKey
    voters: VoterSet
    log: RaftLog
    peers_max: int
    lineage_id: Uuid  # the lineage of the log; while that is empty, of the epoch
    named_in_file: tuple[NodeId, ...]  # the voters of the configuration, which are only told to the others
    own: DiskStatus = attrs.field(default=DiskStatus.SOUND, init=False)
    peers: dict[NodeId, Peer] = attrs.Factory(dict)
    distrusted: dict[NodeId, Sender] = attrs.Factory(dict)  # OTHER_LINEAGE, OTHER_DISK or LACKS_COMMITTED
    strangers: dict[NodeId, Peer] = attrs.Factory(dict)  # Their last hello was of another lineage.
    unproven: set[NodeId] = attrs.Factory(set)

    def __attrs_post_init__(self) -> None:
        self._note_stored_disk()

    # This node

    def on_started(self, effects: Effects, given_way_by: Uuid | None) -> None:
        """Stay stopped if this lineage has given way. `given_way_by` is the lineage that `yakt.given-way` names.

        Release 0.3.0 also wrote that file on nodes of larger clusters. Such a file is cleared, and not just ignored:
        otherwise it would stop this node if the cluster were ever reduced to one voter.
        """
        if given_way_by != self.lineage_id:
            return
        if rules.may_give_way(self.me, self.standing):
            self.note(Finding.RIVAL_RESTORE)
        else:
            effects.add(SaveGivenWay(None))

    def note(self, finding: Finding) -> None:
        """Change this node's own standing, by the table `NEXT_DISK_STATUS`."""
        self.own = rules.NEXT_DISK_STATUS.get((self.own, finding), self.own)

    def _note_stored_disk(self) -> None:
        self.note(Finding.KNOWN_BY_THIS_DISK if self.voters.replaced_disk is None else Finding.KNOWN_BY_OTHER_DISK)

    @property
    def may_vote(self) -> bool:
        """Whether this node's own standing allows it to vote."""
        return self.own is DiskStatus.SOUND or (self.own is DiskStatus.OTHER_DISK and self.voters.is_in_log)

    @property
    def standing(self) -> PeerState:
        """What this node says in its hello, except for `has_leader` and `epoch`."""
        lineage_id = self.lineage_id if self.log.end_offset else None
        return PeerState(
            lineage_id, self.voters.ids, self.voters.record_offset, self.named_in_file, self._known_disks()
        )

    def _known_disks(self) -> tuple[ReplicaKey, ...]:
        voters = self.voters
        keys = (voters.key(node) for node in voters.ids if voters.is_in_log or node not in self.unproven)
        own = voters.replaced_disk if not voters.is_in_log else None
        return tuple(own if own is not None and key == self.me else key for key in keys if key is not None)

    # Messages

    def drops(self, effects: Effects, source: NodeId, message: Message, epoch: Epoch, leader_id: NodeId | None) -> bool:
        """Whether to drop a message, by the table `DROPPED`. `epoch` and `leader_id` are those that this node knows."""
        is_news = message.epoch != epoch or leader_id is None
        if not (is_news or source in self.distrusted) or (peer := self.peers.get(source)) is None:
            return False
        if self.own is DiskStatus.SECOND_RESTORE and peer.lineage_id is None:
            return True  # An emptied node must join the side that serves. This side's epoch could keep it from that.
        this, says = self._this(), _says(source, message, epoch, leader_id)
        distrust = self.distrusted.get(source)
        if distrust is not None and says & DROPPED[This.LOG, distrust]:
            if distrust is Sender.OTHER_DISK and message.epoch > peer.claimed_epoch:
                peer.claimed_epoch = message.epoch
                effects.add(Disconnect(source))  # Its hello may be older than the change that made its disk a voter's.
            return True
        sender = self._sender(peer)
        if not says & DROPPED.get((this, sender), Says(0)):
            if this is not This.LOG and Says.HIGHER_EPOCH in says and peer.lineage_id is not None:
                self._save_lineage(effects, peer.lineage_id)
            return False
        if sender is Sender.OTHER_LINEAGE:
            self.on_stranger_met(effects, peer.key, peer.said)
        elif max(message.epoch, epoch) > peer.doubted_epoch:
            peer.doubted_epoch = max(message.epoch, epoch)
            effects.add(Disconnect(source))  # The sender may have got a log since its hello.
        return True

    def _this(self) -> This:
        return This.LOG if self.log.end_offset else This.NOTHING if self.lineage_id == ZERO_UUID else This.EPOCH

    def _sender(self, peer: Peer) -> Sender:
        if peer.said is None:
            return Sender.EARLIER_RELEASE
        if peer.lineage_id is None:
            return Sender.VOTER_WITHOUT_LOG if peer.key in self._known_disks() else Sender.NO_LOG
        return Sender.OTHER_LINEAGE if self._is_of_other_lineage(peer) else Sender.SAME_LINEAGE

    def _is_of_other_lineage(self, peer: Peer) -> bool:
        return are_strangers(self.lineage_id, self._known_disks() if self.log.end_offset else (), peer.said)

    def keeps_epoch_from(self, node: NodeId) -> bool:
        """Whether this node has no log, and must not tell its epoch to `node`, which is of another lineage."""
        peer = self.peers.get(node)
        return peer is not None and (self._this(), self._sender(peer)) == (This.EPOCH, Sender.OTHER_LINEAGE)

    def judge_peers(self) -> None:
        """Compute `distrusted`, after the peers, the voters or the lineage have changed."""
        self.distrusted = {node: why for node, peer in self.peers.items() if (why := self._judge(peer)) is not None}

    def _judge(self, peer: Peer) -> Sender | None:
        if self.log.end_offset and self._is_of_other_lineage(peer):
            return Sender.OTHER_LINEAGE
        if peer.refusal is not None:
            return Sender.LACKS_COMMITTED
        knows_no_newer_voters = peer.said is not None and peer.said.voters_offset <= self.voters.record_offset
        if self.log.end_offset and knows_no_newer_voters and self.voters.key(peer.key.id) not in (None, peer.key):
            return Sender.OTHER_DISK
        return None

    def is_stranger(self, node: NodeId) -> bool:
        """Whether both nodes have a log, and the last hello of `node` was of another lineage."""
        return self.distrusted.get(node) is Sender.OTHER_LINEAGE

    def refuse(self, effects: Effects, leader_id: NodeId, epoch: Epoch, offset: Offset) -> None:
        """The leader of `epoch` lacks the records from `offset` on, which must not be removed. Stop believing it."""
        peer = self.peers.setdefault(leader_id, Peer(ReplicaKey(leader_id, ZERO_UUID), None, effects.now))
        peer.refusal = RefusedTruncation(epoch, offset)
        self.judge_peers()

    def on_leader_named(self, leader_id: NodeId, epoch: Epoch) -> None:
        """A trusted node has named the leader of `epoch`. A leader that was refused earlier may have caught up."""
        peer = self.peers.get(leader_id)
        if peer is not None and peer.refusal is not None and peer.refusal.epoch < epoch:
            peer.refusal = None
            self.judge_peers()

    # Hellos

    def on_peer_met(
        self, effects: Effects, replica: ReplicaKey, said: PeerState | None, epoch: Epoch, *, is_leader: bool
    ) -> None:
        """Judge a node by its hello, and learn the disks of the voters from it unless it is a stranger."""
        voters, before = self.voters, self.peers.pop(replica.id, None)
        peer = self.peers[replica.id] = Peer(replica, said, effects.now)
        if before is not None and before.key == replica:
            peer.claimed_epoch, peer.doubted_epoch = before.claimed_epoch, before.doubted_epoch
        if len(self.peers) > self.peers_max + len(voters.ids):
            del self.peers[next(node for node in self.peers if node not in voters.ids)]
        self.strangers.pop(replica.id, None)
        if self._judge(peer) is Sender.OTHER_LINEAGE:
            self.on_stranger_met(effects, replica, said)
        elif said is None or not self.log.end_offset:
            self.admit_voter(effects, replica, epoch)
            if said is not None and said.lineage_id == _name_by(replica) and self.me in said.disks:
                self._note_stored_disk()  # The first leader had this disk's vote, whichever others have met.
        elif said.lineage_id is not None:
            if self.lineage_id == _name_by(replica) and not voters.is_in_log and said.voters_offset < 0:
                self._take_disks_of_founder(effects, said)
            for disk in (*(said.disks if said.voters_offset < 0 else ()), replica):
                if voters.can_remember(disk.id, again=disk.id in self.unproven):
                    self._store(effects, disk)
        elif voters.can_remember(replica.id, again=replica.id in self.unproven):
            voters.remember(replica)
            self.unproven.add(replica.id)
            if is_leader:
                self._store_unproven(effects)
        self.judge_peers()

    def on_stranger_met(self, effects: Effects, replica: ReplicaKey, said: PeerState | None) -> None:
        """Remember a node of another lineage for the operator.

        If this node has bootstrapped a cluster all by itself, and the stranger knows its id as that of a voter with
        another disk, then this node has lost its disk, and its new cluster is a mistake.
        """
        self.strangers.pop(replica.id, None)
        self.strangers[replica.id] = Peer(replica, said, effects.now)
        if len(self.strangers) > STRANGERS_MAX:
            del self.strangers[next(iter(self.strangers))]
        me = self.me
        has_founded_alone = self.voters.ids == (me.id,) and self.lineage_id in (_name_by(me), me.directory_id)
        if has_founded_alone and said is not None and any(disk.id == me.id and disk != me for disk in said.disks):
            self.note(Finding.CLUSTER_WAS_THERE)

    def compare_lineages(self, effects: Effects, mine: PeerState, said: PeerState | None) -> None:
        """Give way to a stranger if the rule says so. `said` must be from a hello that has just arrived, because an
        older one does not tell whether the stranger has a leader now."""
        if said is not None and self.own not in rules.SIDELINED and rules.gives_way(self.me, mine, said):
            self.note(Finding.RIVAL_RESTORE)
            effects.add(SaveGivenWay(self.lineage_id))  # Otherwise it would serve by starting first after a power cut.

    def on_not_recognized(self, effects: Effects, node: NodeId) -> None:
        """`node` does not count this replica as a voter. That matters if it knows this id by another disk."""
        voters, said = self.voters, self._said_by(node)
        if not voters.includes_me or self.is_stranger(node):
            return
        if said is not None and (self.me.id not in said.voters or said.voters_offset < voters.record_offset):
            return
        if said is not None and said.lineage_id is None and self.log.end_offset:
            return  # A node without a log may remember the disks of an earlier lineage.
        if voters.others or said is None:
            founders = [one.said for one in self.peers.values() if one.said and self.lineage_id == _name_by(one.key)]
            if not voters.is_in_log and not (self.log.end_offset and any(self.me in one.disks for one in founders)):
                self.note(Finding.KNOWN_BY_OTHER_DISK)
        elif said.lineage_id is not None:
            self.note(Finding.CLUSTER_WAS_THERE)
            if self.log.end_offset:  # The offsets and epochs of this log may look like those of the other cluster.
                self._enter_lineage(effects, self.me.directory_id)
                self.judge_peers()

    def _said_by(self, node: NodeId) -> PeerState | None:
        return self.peers[node].said if node in self.peers else None

    # The disks of the voters, while the log does not name them

    def admit_voter(self, effects: Effects, replica: ReplicaKey, epoch: Epoch) -> bool:
        """Whether `replica` counts as a voter. Its disk is stored at its first contact, and again if it comes with
        another one before the first election, when nothing is lost with a disk."""
        if self.voters.includes(replica):
            return True
        if not self.voters.can_remember(replica.id, again=epoch == 0 and not self.log.end_offset):
            return False
        self.voters.remember(replica)
        effects.add(RememberVoter(replica))
        return True

    def _store(self, effects: Effects, disk: ReplicaKey) -> None:
        self.unproven.discard(disk.id)
        self.voters.remember(disk)
        effects.add(RememberVoter(disk))

    def _store_unproven(self, effects: Effects) -> None:
        """This node leads, so it has all committed records, and the unproven disks will get them from it."""
        for node in sorted(self.unproven):
            self._store(effects, ReplicaKey(node, self.voters.known_directories[node]))

    def _take_disks_of_founder(self, effects: Effects, said: PeerState) -> None:
        """The first leader had the votes of all voters, so it knows their disks better than a node that met them."""
        for disk in said.disks:
            if disk.id in self.voters.others and self.voters.key(disk.id) not in (None, disk):
                self._store(effects, disk)
                effects.add(Disconnect(disk.id))  # This node has told that voter that it is none.
        if self.me in said.disks:
            self._note_stored_disk()

    def _take_disks_of_leader(self, effects: Effects, said: PeerState) -> None:
        """The disks that this node has met while it had no log may be those of another lineage."""
        disks = {disk.id: disk.directory_id for disk in said.disks}
        for node in self.voters.ids:
            directory_id = disks.get(node, REMOVED_DISK if said.voters_offset >= 0 else ZERO_UUID)
            is_own_unknown = node == self.me.id and directory_id == ZERO_UUID
            if not is_own_unknown and self.voters.known_directories.get(node, ZERO_UUID) != directory_id:
                self._store(effects, ReplicaKey(node, directory_id))
        self._note_stored_disk()

    # Beginning and joining a lineage

    def on_elected(self, effects: Effects) -> None:
        """A first leader names its lineage if all voters can store the name, and have voted, so that it has no rival.

        A majority is enough to elect it if a 0-0 checkpoint names the voters. The lineage then has no name.
        """
        if not self.log.end_offset:
            can_name = not self.voters.is_in_log and all(map(self._said_by, self.voters.others))
            self._enter_lineage(effects, _name_by(self.me) if can_name else ZERO_UUID, self.voters.ids)
        self._store_unproven(effects)

    def repaired_voters(self, linked: Collection[NodeId]) -> tuple[NodeId, ...]:
        """Those of `linked` beside which no cluster must be founded."""
        return tuple(sorted(node for node in linked if rules.votes_in_repair(node, self._said_by(node))))

    def must_meet_again(self, leader_id: NodeId) -> bool:
        """Whether this node has no log, and the last hello of its leader was too early to name a lineage."""
        said = self._said_by(leader_id)
        return self.log.end_offset == 0 and said is not None and said.lineage_id is None

    def join(
        self,
        effects: Effects,
        leader_id: NodeId,
        linked: Collection[NodeId],
        first: LeaderChange | None = None,
        voted: ReplicaKey | None = None,
    ) -> None:
        """This node is about to store its first record or a snapshot, and takes its leader's lineage, voters and disks.

        `first` is the record at offset 0, if it gets that. `linked` are the nodes that it is connected with.
        """
        said, voters = self._said_by(leader_id), self.voters
        lineage_id = ZERO_UUID if first is None else first.lineage_id
        founders = first.voters if first is not None and voted is not None and voted.id == first.leader_id else ()
        if said is not None:
            lineage_id = said.lineage_id or lineage_id
            self.note(Finding.JOINED)
            self.take_voters(effects, first.voters if first is not None and said.voters_offset >= 0 else said.voters)
            if said.lineage_id is not None and not voters.is_in_log:
                self._take_disks_of_leader(effects, said)
        elif leader_id in self.peers:  # The leader runs an earlier release, but other voters may know the name.
            names = (self.peers[node].lineage_id for node in voters.others if node in self.peers)
            lineage_id = max(filter(None, names), default=lineage_id)
        self._enter_lineage(effects, lineage_id, founders)
        again = [node for node in self.peers if node != leader_id]  # They must hear that this node has a log.
        if founders:  # A voter may have changed its disk before the first election. The leader knows which one voted.
            met = {node for node, peer in self.peers.items() if node in linked and voters.includes(peer.key)}
            is_sure = self.own is DiskStatus.SOUND and met.issuperset(voters.others)
            again = [] if is_sure or said is None or said.lineage_id is not None else [leader_id]
        for node in again:
            if Disconnect(node) not in effects.in_order:
                effects.add(Disconnect(node))

    def take_voters(self, effects: Effects, voters: tuple[NodeId, ...]) -> None:
        """The leader counts these voters. They hold for this node too, as long as the log has no Voters record."""
        voters = tuple(sorted(set(voters)))
        if self.voters.record_offset == BOOTSTRAP_OFFSET and voters and voters != self.voters.configured:
            self.voters.configure(voters)
            effects.add(SaveVoters(voters))

    def _enter_lineage(self, effects: Effects, lineage_id: Uuid, founders: Collection[NodeId] = ()) -> None:
        """Peers that may now be strangers must hear a new hello. The `founders` have begun the lineage together."""
        self._save_lineage(effects, lineage_id)
        for node, peer in self.peers.items():
            if peer.said and peer.lineage_id != lineage_id and (peer.lineage_id is not None or node not in founders):
                effects.add(Disconnect(node))

    def _save_lineage(self, effects: Effects, lineage_id: Uuid) -> None:
        if lineage_id != self.lineage_id:
            self.lineage_id = lineage_id
            effects.add(SaveLineage(lineage_id))


def _says(source: NodeId, message: Message, epoch: Epoch, leader_id: NodeId | None) -> Says:
    says, named = Says.ANYTHING, getattr(message, "leader_id", None)
    if message.epoch != epoch:
        says |= Says.HIGHER_EPOCH if message.epoch > epoch else Says.LOWER_EPOCH
    elif named is not None and leader_id is None:
        says |= Says.WHO_LEADS
    if named == source:
        says |= Says.I_LEAD
    return says | Says.VOTE_FOR_ME if isinstance(message, VoteRequest) else says


def _name_by(founder: ReplicaKey) -> Uuid:
    return Uuid(FOUNDED + founder.directory_id[len(FOUNDED) :])
