"""Metadata directories like those of Kafka's servers, without Java."""

from yakt.batch import LeaderChange, RecordBatch
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.wire import batch as wire

CLUSTER_ID = "2RzU5CPhSIOjfQU-PhU-1w"
UUID = bytes(range(16))


def broker(broker_id, *, fenced=False):
    return r.RegisterBrokerRecord(broker_id, UUID, 1, (), (), None, fenced, log_dirs=(broker_id.to_bytes(4) * 4,))


def controller(controller_id, port=0, listener="CONTROLLER"):
    """A registration. Nobody connects to port 0."""
    endpoint = r.ControllerEndpoint(listener, "127.0.0.1", port, 0)
    return r.RegisterControllerRecord(controller_id, UUID, False, (endpoint,), ())


def formatted(directory, node_id):
    """Create a directory without a metadata log."""
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "meta.properties").write_text(f"version=1\ncluster.id={CLUSTER_ID}\nnode.id={node_id}\n")
    return directory


def with_log(directory, node_id, *records, level=21, control=()):
    """Create a directory whose metadata log has these records, or replace its log."""
    log = formatted(directory, node_id) / "__cluster_metadata-0"
    log.mkdir(exist_ok=True)
    sealed = [wire.seal_control((one,), 1) for one in (LeaderChange(1, (1,), (1,)), *control)]
    sealed += [wire.seal([encode(one)], 1) for one in (r.FeatureLevelRecord("metadata.version", level), *records)]
    batches = (RecordBatch(offset, 1, 1, crc, body) for offset, (crc, body) in enumerate(sealed))
    (log / f"{0:020}.log").write_bytes(b"".join(map(wire.encode, batches)))
    return directory
