"""Whom a replica does not follow, although the other has the higher epoch. These rules are YAKt's own.

Raft assumes that disks keep what they have acknowledged, and that all nodes with one cluster id share one log.
Operators break both: they restore backups, make a survivor the only voter, and put back old copies of disks. So each
node says in its hello where it stands (`Standing`), and there are three reasons to distrust it:

- **Another history.** The first leader of a cluster, a restore and a recovery each begin a history, and name it. Nodes
  of different histories ignore one another altogether. A node with an empty log has no history yet, and joins that of
  its first leader.
- **Another disk.** The node has a voter's id but not that voter's disk, and no newer voter set explains that. It may
  follow, but is not believed when it says that it leads.
- **It lacks committed records.** As the leader, it has asked this node to remove records that are committed.

While the log names no voters, `yakt.raft.first_disks` decides which disk is a voter's.
"""

from collections.abc import Collection

from yakt.batch import LeaderChange
from yakt.ids import ZERO_UUID, NodeId, Offset, ReplicaKey, Uuid
from yakt.raft import first_disks
from yakt.raft.effects import Disconnect, Effects, SaveHistory, SaveVoters
from yakt.raft.messages import Message, Standing, VoteRequest
from yakt.raft.peers import Distrust, Peer, RefusedTruncation
from yakt.raft.quorum import Quorum
from yakt.raft.voters import BOOTSTRAP_OFFSET

STRANGERS_MAX = 20
FOUNDED = b"new-"
"""The name that a first leader gives begins with these bytes."""


def are_strangers(one: Standing | None, other: Standing | None) -> bool:
    """Whether two nodes are known to be of different histories.

    A node that has joined its cluster with an earlier release has the name zero, even if the first leader gave one.
    """
    if one is None or other is None or one.history_id is None or other.history_id is None:
        return False
    lower, higher = sorted((one.history_id, other.history_id))
    return lower != higher and not (lower == ZERO_UUID and higher.startswith(FOUNDED))


def standing(quorum: Quorum) -> Standing:
    """What this node says in its hello."""
    history_id = quorum.history_id if quorum.log.end_offset else None
    voters = quorum.voters
    return Standing(history_id, voters.ids, voters.record_offset, quorum.named_in_file, first_disks.known(quorum))


def on_peer_met(quorum: Quorum, effects: Effects, replica: ReplicaKey, said: Standing | None) -> None:
    """Judge a node by its hello. `said` is None from a release that does not say where it stands."""
    before = quorum.peers.pop(replica.id, None)
    peer = quorum.peers[replica.id] = Peer(replica, said, effects.now)
    if before is not None and before.key == replica:
        peer.claimed_epoch, peer.doubted_epoch = before.claimed_epoch, before.doubted_epoch
    if len(quorum.peers) > quorum.config.observers_max + len(quorum.voters.ids):
        del quorum.peers[next(node for node in quorum.peers if node not in quorum.voters.ids)]
    judge_peers(quorum)
    quorum.strangers.pop(replica.id, None)
    if said is not None and quorum.distrusted.get(replica.id) is Distrust.OTHER_HISTORY:
        on_stranger_met(quorum, effects, replica, said)


def on_stranger_met(quorum: Quorum, effects: Effects, replica: ReplicaKey, said: Standing) -> None:
    """Remember a node of another history, so that an operator can be told."""
    quorum.strangers.pop(replica.id, None)
    quorum.strangers[replica.id] = Peer(replica, said, effects.now)
    if len(quorum.strangers) > STRANGERS_MAX:
        del quorum.strangers[next(iter(quorum.strangers))]
    if quorum.history_id in (_name_by(quorum.me), quorum.me.directory_id) and quorum.voters.ids == (quorum.me.id,):
        # This node has begun its cluster alone. If the other counts on another disk of it, that one was there first.
        quorum.is_second_cluster |= any(disk.id == quorum.me.id and disk != quorum.me for disk in said.disks)


def is_founder(quorum: Quorum, replica: ReplicaKey) -> bool:
    """Whether this replica has named the history of this node, as its first leader."""
    return quorum.log.end_offset > 0 and quorum.history_id == _name_by(replica)


def judge_peers(quorum: Quorum) -> None:
    """Compute `Quorum.distrusted`, after the peers, the voters or the history have changed."""
    mine = standing(quorum)
    verdicts = ((node, _judge(quorum, mine, peer)) for node, peer in quorum.peers.items())
    quorum.distrusted = {node: verdict for node, verdict in verdicts if verdict is not None}


def _judge(quorum: Quorum, mine: Standing, peer: Peer) -> Distrust | None:
    said, voters = peer.standing, quorum.voters
    if are_strangers(mine, said):
        return Distrust.OTHER_HISTORY
    if peer.refusal is not None:
        return Distrust.LACKS_COMMITTED
    has_other_disk = voters.key(peer.key.id) not in (None, peer.key)
    if said is not None and mine.history_id and has_other_disk and said.voters_offset <= mine.voters_offset:
        return Distrust.OTHER_DISK
    return None


def ignores(quorum: Quorum, effects: Effects, source: NodeId, message: Message) -> bool:
    """Whether to drop this message of a distrusted node."""
    distrust, peer = quorum.distrusted[source], quorum.peers[source]
    claims_to_lead = getattr(message, "leader_id", None) == source
    if distrust is Distrust.OTHER_DISK:
        if claims_to_lead and message.epoch > peer.claimed_epoch:
            # Its hello may be older than the change that made this disk a voter. A new one will tell.
            peer.claimed_epoch = message.epoch
            effects.add(Disconnect(source))
        return claims_to_lead
    return distrust is Distrust.OTHER_HISTORY or claims_to_lead or isinstance(message, VoteRequest)


def ignores_epoch(quorum: Quorum, effects: Effects, source: NodeId, message: Message) -> bool:
    """Whether to drop a message, because it could carry an epoch, or its leader, from one history to another.

    A node without a log talks to all histories. It stores which one its epoch comes from, and tells it only to the
    nodes of that history. It may not know, so a node with a log takes an epoch from it only if it is a voter.
    """
    peer = quorum.peers.get(source)
    if peer is None or peer.standing is None:
        return False
    epoch, history_id, has_log = message.epoch, peer.standing.history_id, quorum.log.end_offset > 0
    if history_id is None:
        if has_log:
            names_leader = epoch == quorum.epoch and getattr(message, "leader_id", None) is not None
            is_dropped = (epoch > quorum.epoch or names_leader) and peer.key not in first_disks.known(quorum)
        else:
            is_dropped = epoch < quorum.epoch and quorum.history_id != ZERO_UUID
        if is_dropped and max(epoch, quorum.epoch) > peer.doubted_epoch:  # It may have got a log since its hello.
            peer.doubted_epoch = max(epoch, quorum.epoch)
            effects.add(Disconnect(source))
        return is_dropped
    if not has_log and epoch > quorum.epoch and history_id != quorum.history_id:
        quorum.history_id = history_id
        effects.add(SaveHistory(history_id))
    elif epoch < quorum.epoch and keeps_epoch_from(quorum, source):
        on_stranger_met(quorum, effects, peer.key, peer.standing)
        return True
    return False


def keeps_epoch_from(quorum: Quorum, node: NodeId) -> bool:
    """Whether this node has no log, and has its epoch from another history than that of `node`."""
    peer = quorum.peers.get(node)
    if quorum.log.end_offset or quorum.history_id == ZERO_UUID or peer is None:
        return False
    return are_strangers(peer.standing, Standing(quorum.history_id, (), BOOTSTRAP_OFFSET))


def refuse(quorum: Quorum, effects: Effects, leader_id: NodeId, offset: Offset) -> None:
    """The leader lacks the records from `offset` on, which must not be removed. Stop believing it."""
    peer = quorum.peers.setdefault(leader_id, Peer(ReplicaKey(leader_id, ZERO_UUID), None, effects.now))
    peer.refusal = RefusedTruncation(quorum.epoch, offset)
    judge_peers(quorum)


def on_leader_named(quorum: Quorum, leader_id: NodeId) -> None:
    """A trusted node has named the leader of a new epoch. If that was refused before, it may have caught up since."""
    peer = quorum.peers.get(leader_id)
    if peer is not None and peer.refusal is not None and peer.refusal.epoch < quorum.epoch:
        peer.refusal = None
        judge_peers(quorum)


def on_not_recognized(quorum: Quorum, effects: Effects, node: NodeId) -> None:
    """`node` does not count this replica as a voter. That matters only if it knows a voter with this id, but another
    disk: then this node may have voted, and have acknowledged records, that it knows nothing of.

    If this node is the only voter that it knows of, it has begun a second cluster beside its own, or was about to.
    """
    voters, peer = quorum.voters, quorum.peers.get(node)
    said = None if peer is None else peer.standing
    if not voters.includes_me or quorum.distrusted.get(node) is Distrust.OTHER_HISTORY:
        return
    if said is not None and (quorum.me.id not in said.voters or said.voters_offset < voters.record_offset):
        return
    if said is not None and said.history_id is None and quorum.log.end_offset:
        return  # It may remember the disks of an earlier history.
    if voters.others or said is None:
        is_confirmed = any(is_founder(quorum, one.key) and _counts_me(quorum, one) for one in quorum.peers.values())
        quorum.disk_replaced |= not voters.is_in_log and not is_confirmed
    elif said.history_id is not None:
        quorum.disk_replaced = quorum.is_second_cluster = True
        if quorum.log.end_offset:  # Offsets and epochs of this log may look like those of the other.
            _enter_history(quorum, effects, quorum.me.directory_id)
            judge_peers(quorum)


def _counts_me(quorum: Quorum, peer: Peer) -> bool:
    return peer.standing is not None and quorum.me in peer.standing.disks


def found(quorum: Quorum, effects: Effects) -> None:
    """This node is the first leader of a cluster. It names the history, if all voters can remember the name.

    All of them have voted, so there is no other first leader. That is not so if a 0-0 checkpoint names the voters.
    """
    hellos = [quorum.peers.get(node) for node in quorum.voters.others]
    can_name = quorum.needs_all_votes and all(peer is not None and peer.standing is not None for peer in hellos)
    _enter_history(quorum, effects, _name_by(quorum.me) if can_name else ZERO_UUID, quorum.voters.ids)


def _name_by(founder: ReplicaKey) -> Uuid:
    return Uuid(FOUNDED + founder.directory_id[len(FOUNDED) :])


def must_meet_again(quorum: Quorum, leader_id: NodeId) -> bool:
    """Whether this node has no history yet, and the last hello of its leader was too early to name one."""
    peer = quorum.peers.get(leader_id)
    said = None if peer is None else peer.standing
    return quorum.log.end_offset == 0 and said is not None and said.history_id is None


def join(quorum: Quorum, effects: Effects, leader_id: NodeId, first: LeaderChange | None = None) -> None:
    """This node is about to store its first record, or a snapshot: it takes the history and the voters of its leader.

    `first` is the record at offset 0, unless that is in the snapshot.
    """
    peer = quorum.peers.get(leader_id)
    said = None if peer is None else peer.standing
    history_id = ZERO_UUID if first is None else first.history_id
    voted = quorum.election.voted
    founders = first.voters if first is not None and voted is not None and voted.id == first.leader_id else ()
    if said is not None:
        history_id = said.history_id or history_id
        quorum.is_second_cluster = False
        is_later_set = first is not None and said.voters_offset != BOOTSTRAP_OFFSET
        take_voters(quorum, effects, first.voters if first is not None and is_later_set else said.voters)
        if said.history_id is not None:
            first_disks.take_from_leader(quorum, effects, said)
    elif peer is not None:  # The leader runs an earlier release, but other voters may know.
        others = (quorum.peers[node].standing for node in quorum.voters.others if node in quorum.peers)
        history_id = max((one.history_id for one in others if one is not None and one.history_id), default=history_id)
    _enter_history(quorum, effects, history_id, founders)
    if said is not None and said.history_id is not None and not quorum.voters.is_in_log:
        # Nodes without a log may have told it of disks that were those of an earlier history.
        quorum.disk_replaced = quorum.voters.replaced_disk is not None
    if founders:
        # Until the election, a node may start again with another disk. The leader knows which one has voted.
        is_sure = not quorum.disk_replaced and all(
            first_disks.is_connected(quorum, node) for node in quorum.voters.others
        )
        again = [] if is_sure or said is None or said.history_id is not None else [leader_id]
    else:
        again = [node for node in quorum.peers if node != leader_id]  # They have to hear that this node has a log.
    for node in again:
        if Disconnect(node) not in effects.in_order:
            effects.add(Disconnect(node))


def take_voters(quorum: Quorum, effects: Effects, voters: tuple[NodeId, ...]) -> None:
    """The leader counts these voters. They hold here too, as long as the log has no Voters record."""
    voters = tuple(sorted(set(voters)))
    if quorum.voters.record_offset == BOOTSTRAP_OFFSET and voters and voters != quorum.voters.configured:
        quorum.voters.configure(voters)
        effects.add(SaveVoters(voters))


def _enter_history(quorum: Quorum, effects: Effects, history_id: Uuid, founders: Collection[NodeId] = ()) -> None:
    """Peers that may now be of another history have to hear a new hello. The `founders` have just begun it together."""
    if history_id != quorum.history_id:
        quorum.history_id = history_id
        effects.add(SaveHistory(history_id))
    for node, peer in quorum.peers.items():
        said = peer.standing
        if said is not None and said.history_id != history_id and (said.history_id is not None or node not in founders):
            effects.add(Disconnect(node))
