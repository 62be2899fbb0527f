"""A replica that leads, and observers that fetch from it."""

from tests.raft.replica import Replica
from tests.raft.scripted import directory
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.ids import NodeId, Offset, ReplicaKey
from yakt.raft.core import LogState
from yakt.raft.messages import FetchRequest


def leading(size: int = 3) -> Replica:
    """A leader at kraft.version 1 whose voter set is committed."""
    voters = Voters(tuple(Voter(NodeId(node), directory(node), ()) for node in range(1, size + 1)))
    replica = Replica.make(size, log=LogState(control=((Offset(-1), KRaftVersion(1)), (Offset(-1), voters))))
    if size > 1:
        replica.lead()
    replica.flush()
    for node in range(2, size + 1):
        replica.fetched_by(node, 3)
    assert replica.core.high_watermark == 3
    return replica


def fetch_as_observer(replica: Replica, node: ReplicaKey, offset: int) -> None:
    epoch = replica.core.epoch
    request = FetchRequest(
        replica=node, epoch=epoch, fetch_offset=Offset(offset), last_fetched_epoch=epoch, max_wait_ms=0, max_bytes=0
    )
    replica.receive(node.id, request)
