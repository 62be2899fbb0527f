"""Reports the hash of the leader's image in the log, so that a follower whose image differs notices it and stops.

After a migration, the nodes can differ in optional configs, which Kafka drops from its snapshots
(`yakt.image.hash_check`). The first leader, and any leader whose image differed from its predecessor's, therefore
writes its own optional configs to the log again before its first report. No config is deleted, so the nodes end up with
all that any of those leaders had.
"""

import math
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice

from yakt.controller.delta import MetadataDelta
from yakt.ids import Instant
from yakt.image.image import MetadataImage
from yakt.image.row_records import HASH_FORM, config_records, with_sorted_entity
from yakt.metadata.optional_configs import is_optional
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.records import NoOpRecord, Record
from yakt.metadata.tags import ImageHashTag, image_hash_record

INTERVAL_S = 1.0
PIECE_ROWS = 500


class ImageHashes:
    """Decides when a report is due: once a second at most, and only if the metadata has changed since the last one."""

    def __init__(self, delta: MetadataDelta, now: Instant) -> None:
        self._delta = delta
        self._reported = delta.image.hash_agreed
        self._due_at = Instant(now + INTERVAL_S)
        self._has_differed = False
        """Whether the hash was seen to differ from the last report. The driver asks for `deadline` six times for a lone
        write, and this saves computing the hash each time."""
        self._pending: deque[tuple[int, int]] = deque()
        """Reports that are not committed: the offset below which each hash holds, and the hash."""
        check = delta.image.hash_check
        is_first = check.missing is None and (check.is_from_kafka or not delta.image.exact_from)
        self.is_sharing = bool(delta.optional_hash and (is_first or check.missing))
        """Whether optional configs are still to be written again."""
        self._unshared = _optional_records(delta)

    @property
    def deadline(self) -> Instant:
        """When the next report may be due; infinity if there is nothing to report."""
        if self.is_sharing:
            return Instant(0.0)  # at once
        self._has_differed = self._has_differed or self._delta.hash != self._reported
        return self._due_at if self._has_differed else Instant(math.inf)

    def is_due(self, now: Instant) -> bool:
        """Whether to `report` now. The hash is compared again, because a change may have been undone."""
        self._has_differed = False
        return now >= self.deadline

    def share_piece(self) -> list[Record]:
        """The next records that are written again. Call this until `is_sharing` is false."""
        piece = list(islice(self._unshared, PIECE_ROWS))
        self.is_sharing = len(piece) == PIECE_ROWS
        return [record for records in piece for record in records]

    def report(self, offset: int, now: Instant) -> NoOpRecord:
        """The record that reports the present hash, to be written at `offset`."""
        self._reported, self._has_differed = self._delta.hash, False
        self._due_at = Instant(now + INTERVAL_S)
        self._pending.append((offset, self._reported))
        return image_hash_record(ImageHashTag(HASH_FORM, offset, self._reported, self._delta.optional_hash))

    def commit(self, end_offset: int) -> None:
        """Everything below `end_offset` is committed: note the last report below it in the image, as followers do."""
        image = self._delta.image
        while self._pending and self._pending[0][0] < end_offset:
            image.hash_agreed_offset, image.hash_agreed = self._pending.popleft()
            image.hash_check.missing = 0


def _optional_records(delta: MetadataDelta) -> Iterator[Sequence[Record]]:
    """The records to write again, row by row. Each row is read only when its turn comes, so no change is undone."""
    for key in list(delta.image.configs.all_keys()):
        records = config_records(key, delta.configs.get(key) or ())
        yield [record for record in records if is_optional(record.resource_type, record.name)]
    for row in map(delta.quotas.get, list(delta.image.quotas.all_keys())):
        yield [] if row is None or (record := with_sorted_entity(row.record)) == row.record else [record]


def differing_configs(image: MetadataImage, node_id: int) -> list[Reason]:
    """HEALTH's reason at a node whose optional configs differ from the leader's."""
    if not image.hash_check.missing:
        return []
    text = (
        f"node {node_id} and the leader differ in configs that Kafka drops from its snapshots if its release does not "
        f"know them, such as message.format.version: once all nodes run this release, QUORUM TRANSFER to={node_id} "
        "copies this node's configs to the others"
    )
    return [Reason(ReasonCode.CONFIGS_DROPPED, text)]
