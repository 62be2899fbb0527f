"""The log of a node that was one of three voters, for tests of restores and recoveries."""

from yakt.batch import Endpoint, KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.ids import Epoch, NodeId, Offset, ReplicaKey, Uuid
from yakt.metadata.codec import encode
from yakt.metadata.records import (
    ControllerEndpoint,
    FeatureLevelRecord,
    RegisterControllerRecord,
)
from yakt.storage.store import Store
from yakt.wire import batch as wire

ME = ReplicaKey(NodeId(1), Uuid(bytes(range(1, 17))))
OLD_VOTERS = (NodeId(1), NodeId(2), NodeId(3))
REGISTERED = RegisterControllerRecord(
    1, Uuid(bytes(16)), False, (ControllerEndpoint("CONTROLLER", "a.local", 7401, 0),), ()
)


def control_batch(offset: int, epoch: int, *records: LeaderChange | KRaftVersion | Voters) -> RecordBatch:
    crc, body = wire.seal_control(records, 1)
    return RecordBatch(Offset(offset), Epoch(epoch), len(records), crc, body, records)


def old_log(kraft_version: int = 0) -> list[RecordBatch]:
    """The log of a node that was one of three voters."""
    opening = control_batch(0, 5, LeaderChange(NodeId(2), OLD_VOTERS, OLD_VOTERS))
    crc, body = wire.seal([encode(FeatureLevelRecord("metadata.version", 21)), encode(REGISTERED)], 1_700_000_000_000)
    log = [opening, RecordBatch(Offset(1), Epoch(5), 2, crc, body)]
    if kraft_version:
        voters = Voters(tuple(Voter(node, ME.directory_id, (Endpoint("C", "h", node),)) for node in OLD_VOTERS))
        log.append(control_batch(3, 5, KRaftVersion(1), voters))
    return log


def write(store: Store, log: list[RecordBatch]) -> None:
    store.save_election(Epoch(7), None, None)
    store.append(log)
    flush = store.begin_flush()
    assert flush is not None
    flush.run()
    store.finish_flush(flush)
