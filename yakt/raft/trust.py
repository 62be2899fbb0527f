"""Whom a replica does not follow, although the other has the higher epoch. These rules are YAKt's own.

Raft assumes that disks keep what they have acknowledged, and that all nodes with one cluster id share one log.
Operators break both: they restore backups, make a survivor the only voter, and put back old copies of disks. So each
node says in its hello where it stands (`Standing`), and there are three reasons to distrust it:

- **Another history.** A restore or a recovery begins a new history, and names it. Nodes of different histories ignore
  one another altogether. A node with an empty log has no history yet, and joins that of its first leader.
- **Another disk.** The node has a voter's id but not that voter's disk, and no newer voter set explains that. It may
  follow, but is not believed when it says that it leads.
- **It lacks committed records.** As the leader, it has asked this node to remove records that are committed.
"""

from yakt.ids import ZERO_UUID, NodeId, Offset, ReplicaKey, Uuid
from yakt.raft.effects import Disconnect, Effects, SaveHistory, SaveVoters
from yakt.raft.messages import Message, Standing, VoteRequest
from yakt.raft.peers import Distrust, Peer, RefusedTruncation
from yakt.raft.quorum import Quorum
from yakt.raft.voters import BOOTSTRAP_OFFSET

STRANGERS_MAX = 20


def are_strangers(one: Standing | None, other: Standing | None) -> bool:
    """Whether two nodes are known to be of different histories."""
    if one is None or other is None or one.history_id is None or other.history_id is None:
        return False
    return one.history_id != other.history_id


def standing(quorum: Quorum) -> Standing:
    """What this node says in its hello."""
    history_id = quorum.history_id if quorum.log.end_offset else None
    return Standing(history_id, quorum.voters.ids, quorum.voters.record_offset, quorum.named_in_file)


def on_peer_met(quorum: Quorum, effects: Effects, replica: ReplicaKey, said: Standing | None) -> None:
    """Judge a node by its hello. `said` is None from a release that does not say where it stands."""
    before = quorum.peers.pop(replica.id, None)
    peer = quorum.peers[replica.id] = Peer(replica, said, effects.now)
    if before is not None and before.key == replica:
        peer.claimed_epoch = before.claimed_epoch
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
    if quorum.history_id == quorum.me.directory_id and quorum.voters.ids == (quorum.me.id,):
        # `on_not_recognized` has named this history, before the node was restarted.
        quorum.is_second_cluster |= quorum.me.id in said.voters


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
    if voters.others or said is None:
        quorum.disk_replaced |= not voters.is_in_log
    elif said.history_id is not None:
        quorum.disk_replaced = quorum.is_second_cluster = True
        if quorum.log.end_offset:  # Offsets and epochs of this log may look like those of the other.
            _enter_history(quorum, effects, quorum.me.directory_id)
            judge_peers(quorum)


def join(quorum: Quorum, effects: Effects, leader_id: NodeId) -> None:
    """This node is about to store its first record: it takes the history and the voters of its leader."""
    peer = quorum.peers.get(leader_id)
    said = None if peer is None else peer.standing
    history_id = ZERO_UUID
    if said is not None:
        history_id = said.history_id or ZERO_UUID
        quorum.is_second_cluster = False
        take_voters(quorum, effects, said.voters)
    elif peer is not None:  # The leader runs an earlier release, but other voters may know.
        others = (quorum.peers[node].standing for node in quorum.voters.others if node in quorum.peers)
        history_id = max((one.history_id for one in others if one is not None and one.history_id), default=ZERO_UUID)
    _enter_history(quorum, effects, history_id)


def take_voters(quorum: Quorum, effects: Effects, voters: tuple[NodeId, ...]) -> None:
    """The leader counts these voters. They hold here too, as long as the log has no Voters record."""
    voters = tuple(sorted(set(voters)))
    if quorum.voters.record_offset == BOOTSTRAP_OFFSET and voters and voters != quorum.voters.configured:
        quorum.voters.configure(voters)
        effects.add(SaveVoters(voters))


def _enter_history(quorum: Quorum, effects: Effects, history_id: Uuid) -> None:
    """Peers that may now be of another history have to hear a new hello."""
    if history_id != quorum.history_id:
        quorum.history_id = history_id
        effects.add(SaveHistory(history_id))
    for node, peer in quorum.peers.items():
        if peer.standing is not None and (peer.standing.history_id or ZERO_UUID) != history_id:
            effects.add(Disconnect(node))
