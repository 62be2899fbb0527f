"""The times of records, and the first offset after a time."""

import pytest

from tests.past.timed_log import Log
from yakt.image.image import MetadataImage
from yakt.past.record_times import RecordTimes


def image_of(log: Log) -> MetadataImage:
    image = MetadataImage()
    image.skip(2 * len(log.batches), 1)
    return image


async def test_a_record_has_the_time_of_its_batch() -> None:
    log = Log(5)
    times = RecordTimes(log)
    assert await times.of((0, 1, 2, 9), image_of(log)) == [1000, 1000, 1010, 1040]
    reads = log.reads
    assert reads == 3  # each batch is read once
    assert await times.of((9, 0, 1), image_of(log)) == [1040, 1000, 1000]
    assert log.reads == reads


async def test_a_deleted_offset_gets_the_time_of_the_first_that_is_kept() -> None:
    log = Log(5, start=4)
    assert await RecordTimes(log).of((0, 3, 4), image_of(log)) == [1020, 1020, 1020]


@pytest.mark.parametrize(
    ("time_ms", "offset"), [(0, 0), (1000, 0), (1001, 2), (1010, 2), (1035, 8), (1040, 8), (1041, 10), (10**12, 10)]
)
async def test_the_first_offset_at_or_after_a_time(time_ms: int, offset: int) -> None:
    assert await RecordTimes(Log(5)).first_at(time_ms, 10) == offset


async def test_a_time_before_the_log_and_an_empty_log() -> None:
    assert await RecordTimes(Log(5, start=4)).first_at(0, 10) == 4
    assert await RecordTimes(Log(0)).first_at(5, 0) == 0
