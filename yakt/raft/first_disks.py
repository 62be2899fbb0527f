"""Which disk is a voter's while the log names no voters, as at kraft.version 0. These rules are YAKt's own.

It is the first that any node of the history has known it by. Nodes say in their hellos which disks they know, so a node
need not have met a voter itself.

If a node with a log meets a voter for the first time, and that voter's log is empty, its disk is **unproven**. The
voter may be new, as when a backup was restored on the other nodes only. Or it has lost a disk with records that only a
node has which is away now. So its vote counts only together with the votes of all others, as in a new cluster. Its disk
is stored when it has a log, or when this node leads.
"""

from yakt.ids import ZERO_UUID, NodeId, ReplicaKey, Uuid
from yakt.raft.effects import Disconnect, Effects, RememberVoter
from yakt.raft.messages import Standing
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Leader

REMOVED_DISK = Uuid(b"a removed voter.")
"""Stands for the disk of a node that was a voter at the start of the log, and has been removed since."""


def known(quorum: Quorum) -> tuple[ReplicaKey, ...]:
    """The disks of the voters that this node is sure of."""
    voters = quorum.voters
    keys = (voters.key(node) for node in voters.ids if voters.is_in_log or node not in quorum.unproven)
    own = voters.replaced_disk if not voters.is_in_log else None
    return tuple(own if own is not None and key == quorum.me else key for key in keys if key is not None)


def on_peer_met(quorum: Quorum, effects: Effects, replica: ReplicaKey, said: Standing | None) -> None:
    """A node of this history, or of none, has said hello."""
    voters = quorum.voters
    if said is None or not quorum.log.end_offset:
        quorum.admit_voter(effects, replica)
    elif said.history_id is not None:
        for disk in (*(said.disks if said.voters_offset < 0 else ()), replica):
            if voters.can_remember(disk.id, again=disk.id in quorum.unproven):
                _store(quorum, effects, disk)
    elif voters.can_remember(replica.id, again=replica.id in quorum.unproven):
        voters.remember(replica)
        quorum.unproven.add(replica.id)
        if isinstance(quorum.role, Leader):
            store_unproven(quorum, effects)


def store_unproven(quorum: Quorum, effects: Effects) -> None:
    """This node leads, so it has all that is committed, and the unproven disks get it from here."""
    for node in sorted(quorum.unproven):
        _store(quorum, effects, ReplicaKey(node, quorum.voters.known_directories[node]))


def take_from_leader(quorum: Quorum, effects: Effects, said: Standing) -> None:
    """This node joins a history. The disks that it has met while it had none may be those of another."""
    voters = quorum.voters
    if voters.is_in_log:
        return
    disks = {disk.id: disk.directory_id for disk in said.disks}
    for node in voters.ids:
        directory_id = disks.get(node, ZERO_UUID)
        if said.voters_offset >= 0 and node not in disks:
            directory_id = REMOVED_DISK
        elif node == quorum.me.id and directory_id == ZERO_UUID:
            continue
        if voters.known_directories.get(node, ZERO_UUID) != directory_id:
            _store(quorum, effects, ReplicaKey(node, directory_id))


def take_from_founder(quorum: Quorum, effects: Effects, said: Standing) -> None:
    """The first leader has had the votes of all voters, so it knows their disks better than one that met them early."""
    voters = quorum.voters
    if voters.is_in_log or said.voters_offset >= 0:
        return
    for disk in said.disks:
        if disk.id in voters.others and voters.key(disk.id) not in (None, disk):
            _store(quorum, effects, disk)
            effects.add(Disconnect(disk.id))  # It was told that it is no voter.
    if quorum.me in said.disks:
        quorum.disk_replaced = voters.replaced_disk is not None


def is_connected(quorum: Quorum, voter: NodeId) -> bool:
    """Whether a voter is connected now, with the disk that this node knows it by."""
    peer = quorum.peers.get(voter)
    return voter in quorum.linked and peer is not None and quorum.voters.includes(peer.key)


def _store(quorum: Quorum, effects: Effects, disk: ReplicaKey) -> None:
    quorum.unproven.discard(disk.id)
    quorum.voters.remember(disk)
    quorum.disk_replaced |= quorum.voters.replaced_disk is not None
    effects.add(RememberVoter(disk))
