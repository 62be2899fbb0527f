"""Batches of NoOps, and a way to compare the readers of runs with reading each batch."""

import sys
from unittest.mock import patch

from yakt.batch import RecordBatch
from yakt.metadata.codec import encode
from yakt.metadata.records import NoOpRecord
from yakt.wire.batch import seal

START_MS = 1_800_000_000_000


def no_ops_at(base_offset, epoch, times_ms):
    values = [encode(NoOpRecord())]
    return [RecordBatch(offset, epoch, 1, *seal(values, ms)) for offset, ms in enumerate(times_ms, base_offset)]


def idle(base_offset, epoch, count):
    return no_ops_at(base_offset, epoch, (START_MS + 501 * (base_offset + number) for number in range(count)))


def without_runs():
    """A context in which every reader decodes each batch by itself."""
    return patch("yakt.wire.no_ops.COUNT_MIN", sys.maxsize)
