"""Leadership transfer: on request, the leader resigns in favour of a voter (Ongaro's Raft dissertation, 3.10).

First the voter must have caught up, because otherwise it could not win the election. Unlike in the dissertation, the
leader goes on accepting writes meanwhile. Under constant load no voter ever has the whole log, so after half of the
time it is enough to have all committed records.
"""

from yakt.ids import NEVER, Instant, NodeId
from yakt.raft import transitions
from yakt.raft.effects import Effects
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Leader, LeadershipTransfer


def begin(quorum: Quorum, effects: Effects, leader: Leader, to: NodeId | None) -> None:
    """Start a transfer, which replaces an earlier one. Does nothing if `to` is not another voter."""
    if to is None:
        to = next(iter(quorum.rank_successors(leader)), None)
    if to is None or to not in leader.followers:
        return
    timeout = quorum.timeouts.fetch
    leader.transfer = LeadershipTransfer(to, Instant(effects.now + timeout), Instant(effects.now + timeout / 2))
    advance(quorum, effects, leader)


def advance(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Resign if the successor has caught up. There must be a transfer."""
    transfer = leader.transfer
    assert transfer is not None
    needs_whole_log = transfer.relax_at != NEVER
    required = quorum.log.end_offset if needs_whole_log else max(quorum.high_watermark, leader.epoch_start_offset + 1)
    if leader.followers[transfer.to].end_offset >= required:
        transitions.become_resigned(quorum, effects, first=transfer.to)


def on_timer(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Lower the requirement after half of the time, and give up at the end."""
    transfer = leader.transfer
    if transfer is None:
        return
    if effects.now >= transfer.deadline:
        leader.transfer = None
    elif effects.now >= transfer.relax_at:
        transfer.relax_at = NEVER
        advance(quorum, effects, leader)


def next_deadline(transfer: LeadershipTransfer) -> Instant:
    """When `on_timer` has something to do."""
    return min(transfer.relax_at, transfer.deadline)
