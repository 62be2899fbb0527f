"""The history of a log that was trimmed to a snapshot which ends within a batch."""

from types import SimpleNamespace

from tests.node.cluster import parse
from tests.storage.directories import NOW_MS, SimulatedDirectory, fill, leader_change, replica, snapshot_bytes
from yakt.batch import RecordBatch
from yakt.image.image import MetadataImage
from yakt.metadata.codec import encode
from yakt.metadata.records import ConfigRecord
from yakt.past import log_queries
from yakt.past.history import History
from yakt.past.pieces import PIECE_RECORDS
from yakt.storage.store import LogLimits
from yakt.wire.batch import seal


async def test_later_changes_are_found_if_the_log_starts_within_a_batch():
    early, late = (encode(ConfigRecord(16, name, "metrics", "a")) for name in ("early", "late"))
    store = SimulatedDirectory().open(limits=LogLimits(retention_bytes=1))
    fill(store, [leader_change(0, 1)])
    for values in ([early] * PIECE_RECORDS, [late]):
        fill(store, [RecordBatch(store.end_offset, 1, len(values), *seal(values, NOW_MS))])

    snapshot_id = replica(1, 2)
    writer = store.begin_snapshot(snapshot_id)
    writer.write(snapshot_bytes(snapshot_id, [early]))
    writer.finish()
    assert store.clean(NOW_MS) == snapshot_id

    history = History(store, SimpleNamespace(image=MetadataImage(), end_offset=store.end_offset))
    request = parse("HISTORY client-metrics/late")
    answer = await log_queries.answer(history, request.command, request.options, log_queries.UNRESTRICTED)
    assert [row.pairs["offset"] for row in answer.rows] == [store.end_offset - 1]
