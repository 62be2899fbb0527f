"""A follower replays in slices, and readers see only whole batches."""

import math
from collections.abc import Sequence
from typing import NoReturn

import pytest

from yakt.batch import RecordBatch
from yakt.errors import ReplayError, StorageError
from yakt.ids import Offset, Uuid
from yakt.image import snapshot
from yakt.image.from_log import replay
from yakt.image.image import MetadataImage
from yakt.image.row_records import HASH_FORM
from yakt.lab.bench.scaled_cluster import MemoryLog
from yakt.metadata import records as r
from yakt.metadata.codec import encode
from yakt.metadata.tags import ImageHashTag, OriginTag, encode_origin, image_hash_record
from yakt.node.replica.loader import PIECE_RECORDS, WHOLE_RECORDS_MAX, Loader

ID = Uuid(b"t" * 16)
ORIGIN = encode_origin(OriginTag(WHOLE_RECORDS_MAX + 1, "tool", "", "request-1", "", "", 7, {}))
LARGE: list[r.Record] = [
    r.TopicRecord("large", ID, ORIGIN),
    *(r.PartitionRecord(number, ID, (1,), (1,), (), (), 1, 0, 0, (ID,)) for number in range(WHOLE_RECORDS_MAX)),
]


class Log(MemoryLog):
    def __init__(self, *batches: Sequence[r.Record]) -> None:
        super().__init__()
        for number, records in enumerate(batches, 1):
            self.append([encode(record) for record in records], 500 * number)

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        return [batch for batch in self.batches if start_offset <= batch.base_offset < end_offset]


def never_leads(*_: object) -> NoReturn:
    raise AssertionError


def follow(log: Log) -> tuple[MetadataImage, list[tuple[int, int]]]:
    """The image at the end, and after each slice its end offset and the number of its partitions."""
    loader, seen, has_more = Loader(MetadataImage(), log, never_leads), [], True
    while has_more:
        has_more = loader.advance(Offset(log.end_offset))
        seen.append((loader.image.end_offset, len(loader.image.partitions)))
    return loader.image, seen


def test_nothing_of_a_large_batch_is_seen_before_its_last_slice() -> None:
    _, seen = follow(Log(LARGE))
    pieces = math.ceil(len(LARGE) / PIECE_RECORDS)
    assert seen == [(0, 0)] * (1 + pieces) + [(len(LARGE), WHOLE_RECORDS_MAX)]


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    "batches",
    [
        [LARGE],
        [[r.BeginTransactionRecord(tags=ORIGIN), r.TopicRecord("large", ID), *LARGE[1:], r.EndTransactionRecord()]],
        [[*LARGE, r.PartitionChangeRecord(0, ID, leader=-1), r.ConfigRecord(2, "large", "retention.ms", "1")]],
        [[*LARGE, r.RemoveTopicRecord(ID)], LARGE],
        [[r.BeginTransactionRecord(), *LARGE], [r.EndTransactionRecord()]],
        [[r.BeginTransactionRecord(), LARGE[0]], [*LARGE[1:], r.EndTransactionRecord()]],
        [[r.BeginTransactionRecord()], [*LARGE, r.AbortTransactionRecord()], LARGE],
    ],
)
def test_slices_make_the_same_image_as_whole_batches(batches: list[list[r.Record]]) -> None:
    log, whole = Log(*batches), MetadataImage()
    for batch in log.batches:
        replay(whole, batch)
    sliced, _ = follow(log)
    assert [table.items for table in sliced.tables] == [table.items for table in whole.tables]
    assert list(snapshot.records(sliced)) == list(snapshot.records(whole))
    assert (sliced.hash, len(sliced.requests)) == (whole.hash, 1)


def test_the_leaders_hash_is_compared_within_a_large_batch() -> None:
    right = follow(Log(LARGE))[0].hash
    image, _ = follow(Log([*LARGE, image_hash_record(ImageHashTag(HASH_FORM, len(LARGE), right))]))
    assert image.hash_agreed == right
    with pytest.raises(ReplayError, match=f"offset {len(LARGE)}, NoOpRecord: .* differs"):
        follow(Log([*LARGE, image_hash_record(ImageHashTag(HASH_FORM, len(LARGE), right + 1))]))


def test_a_level_that_is_not_supported_is_found_in_a_large_batch() -> None:
    with pytest.raises(StorageError, match="99"):
        follow(Log([r.FeatureLevelRecord("metadata.version", 99), *LARGE]))


def test_many_batches_that_were_read_together_do_not_stall_the_node() -> None:
    _, seen = follow(Log(*[[r.NoOpRecord()] * (PIECE_RECORDS // 2)] * 6))
    assert [end_offset for end_offset, _ in seen] == [PIECE_RECORDS, 2 * PIECE_RECORDS, 3 * PIECE_RECORDS]
