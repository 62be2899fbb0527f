"""Which operation wrote a record."""

from tests.past.timed_log import Log
from yakt.batch import RecordBatch
from yakt.ids import Epoch, Offset
from yakt.metadata.codec import encode
from yakt.metadata.records import ConfigRecord
from yakt.metadata.tags import OriginTag, with_origin
from yakt.past import record_operations
from yakt.past.record_operations import RecordOperations
from yakt.wire.batch import seal

RECORD = ConfigRecord(2, "t", "segment.ms", "1")


def operation(by, count):
    return [with_origin(RECORD, OriginTag(count, by=by)), *[RECORD] * (count - 1)]


def log_of(*batches, start=0):
    log = Log(0, start)
    offset = 0
    for records in batches:
        crc, body = seal([encode(record) for record in records], 1000)
        log.batches.append(RecordBatch(Offset(offset), Epoch(1), len(records), crc, body))
        offset += len(records)
    return log


async def authors(operations, offsets):
    return [one and (one.origin.by, one.last_offset) for one in await operations.of(offsets)]


async def test_each_record_has_its_own_operation_in_whatever_order_it_is_asked_for():
    log = log_of([RECORD], [*operation("ann", 2), RECORD, *operation("bob", 150)], operation("cy", 1), start=1)
    operations = RecordOperations(log)
    found = await authors(operations, (154, 153, 0, 1, 2, 3, 4))
    assert found == [("cy", 154), ("bob", 153), None, ("ann", 2), ("ann", 2), None, ("bob", 153)]
    assert log.reads == 2


async def test_streams_in_different_large_batches_do_not_make_each_other_decode_them_again(monkeypatch):
    monkeypatch.setattr(record_operations, "KNOWN_MAX", 20)
    log = log_of(*(operation(by, 10) for by in "abc"))
    operations = RecordOperations(log)
    for place in range(10):
        assert await authors(operations, (place, 10 + place, 20 + place)) == [("a", 9), ("b", 19), ("c", 29)]
    assert log.reads == 3


async def test_only_a_limited_number_of_operations_is_kept(monkeypatch):
    monkeypatch.setattr(record_operations, "KNOWN_MAX", 2)
    log = log_of(*(operation(by, 1) for by in "abc"))
    assert await authors(RecordOperations(log), (0, 1, 2, 0)) == [("a", 0), ("b", 1), ("c", 2), ("a", 0)]
    assert log.reads == 4
