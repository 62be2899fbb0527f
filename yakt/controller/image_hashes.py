"""Reports the hash of the leader's image in the log, so that a follower whose image differs notices it and stops."""

import math
from collections import deque

from yakt.controller.delta import MetadataDelta
from yakt.ids import Instant
from yakt.image.row_records import HASH_FORM
from yakt.metadata.records import NoOpRecord
from yakt.metadata.tags import ImageHashTag, image_hash_record

INTERVAL_S = 1.0


class ImageHashes:
    """Decides when a report is due: once a second at most, and only if the metadata has changed since the last one."""

    def __init__(self, delta: MetadataDelta, now: Instant) -> None:
        self._delta = delta
        self._reported = delta.image.hash_agreed
        self._due_at = Instant(now + INTERVAL_S)
        self._pending: deque[tuple[int, int]] = deque()
        """Reports that are not committed: the offset below which each hash holds, and the hash."""

    @property
    def deadline(self) -> Instant:
        """When the next report is due; infinity if there is nothing to report."""
        return self._due_at if self._delta.hash != self._reported else Instant(math.inf)

    def report(self, offset: int, now: Instant) -> NoOpRecord:
        """The record that reports the present hash, to be written at `offset`."""
        self._reported = self._delta.hash
        self._due_at = Instant(now + INTERVAL_S)
        self._pending.append((offset, self._reported))
        return image_hash_record(ImageHashTag(HASH_FORM, offset, self._reported))

    def commit(self, end_offset: int) -> None:
        """Everything below `end_offset` is committed: note the last report below it in the image, as followers do."""
        image = self._delta.image
        while self._pending and self._pending[0][0] < end_offset:
            image.hash_agreed_offset, image.hash_agreed = self._pending.popleft()
