"""What a replica knows of the other nodes from their hellos, as data. `yakt.raft.trust` has the rules."""

from enum import Enum, auto

import msgspec

from yakt.ids import Epoch, Instant, Offset, ReplicaKey
from yakt.raft.messages import Standing


class Distrust(Enum):
    """Why a node is not followed."""

    OTHER_HISTORY = auto()
    OTHER_DISK = auto()
    LACKS_COMMITTED = auto()


class RefusedTruncation(msgspec.Struct, frozen=True):
    """The leader of `epoch` wanted this node to remove its records from `offset` on."""

    epoch: Epoch
    offset: Offset


class Peer(msgspec.Struct):
    """Another node, as its last hello at `met_at` described it."""

    key: ReplicaKey
    standing: Standing | None
    met_at: Instant
    claimed_epoch: Epoch = Epoch(-1)
    """The last epoch that it claimed to lead with another disk than the voter's; -1 if it never has."""
    doubted_epoch: Epoch = Epoch(-1)
    """The last epoch that was not taken from it or told to it, because its log was empty; -1 if there is none."""
    refusal: RefusedTruncation | None = None
