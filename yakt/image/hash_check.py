"""Compares an image with the hashes that leaders have stored in the log.

Any difference is an error, with one exception: a snapshot that Kafka wrote may lack optional configs
(`yakt.metadata.optional_configs`), and either this image or the leader's may descend from one. A leader therefore also
stores how much those configs contribute to its hash, and the remainder must be equal. The order within the
entity of a quota, which Kafka does not preserve either, is counted with them.

Leaders of YAKt 0.4.0 and earlier stored the total only. If the image was loaded from a snapshot of Kafka's, the first
such hash cannot be checked, but it tells how much is missing. That amount must stay the same in later hashes, unless
an optional config or a quota was written, or a topic was deleted.
"""

from collections.abc import Sequence

from yakt.image.state import State
from yakt.metadata.optional_configs import is_optional
from yakt.metadata.records import ClientQuotaRecord, ConfigRecord, Record, RemoveTopicRecord
from yakt.metadata.tags import ImageHashTag


class HashCheck:
    """What one image has learned from the hashes so far."""

    def __init__(self) -> None:
        self.is_from_kafka = False
        """Whether the image was loaded from a snapshot that Kafka wrote."""
        self.missing: int | None = None
        """The last leader's hash minus the image's: 0 unless their optional configs differ. None before any hash."""
        self._compared_offset = -1
        self._compared_epoch = -1
        self._may_change_at = -1
        """The offset of the last record that can have replaced or deleted what the image lacks."""

    def note_records(self, base_offset: int, records: Sequence[Record]) -> None:
        """Look at records before they are replayed. This is only needed while something may be missing."""
        for offset, record in enumerate(records, base_offset):
            if type(record) in (RemoveTopicRecord, ClientQuotaRecord) or (
                type(record) is ConfigRecord and is_optional(record.resource_type, record.name)
            ):
                self._may_change_at = offset

    def agrees(self, state: State, epoch: int, stored: ImageHashTag) -> bool:
        """Whether the state is that of the leader of `epoch`, apart from what Kafka may have dropped."""
        missing = stored.hash - state.hash
        if missing and not self._is_explained(missing, state, epoch, stored):
            return False
        self.missing, self._compared_offset, self._compared_epoch = missing, stored.end_offset, epoch
        return True

    def _is_explained(self, missing: int, state: State, epoch: int, stored: ImageHashTag) -> bool:
        if self.missing == 0 and epoch == self._compared_epoch:
            return False  # The image was equal to this leader's before, so no snapshot is the cause.
        if missing == (stored.optional or 0) - state.optional_hash:
            return True
        if stored.optional is not None or not self.is_from_kafka or self.missing == 0:
            return False
        return self.missing in (None, missing) or self._may_change_at > self._compared_offset
