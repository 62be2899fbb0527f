"""MetadataImage: the committed state at one offset. It is changed in place, a batch of records at a time.

Nothing awaits within a batch, so no reader sees half of one. A reader that needs one version over an await pins it:
while a version is pinned, each row is saved before it changes for the first time.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import count, repeat
from types import TracebackType
from typing import Any, Self

from yakt.batch import ControlRecord, KRaftVersion, Tags, Voters
from yakt.errors import CodecError, ReplayError
from yakt.image.acl_table import AclTable
from yakt.image.bounded_tables import ClosedBrokerTable, RequestTable
from yakt.image.partition_table import PartitionTable, PinnedPartitions
from yakt.image.recent_changes import RecentChanges
from yakt.image.replay import REPLAY, topics
from yakt.image.row_records import (
    HASH_FORM,
    hash_broker,
    hash_config,
    hash_controller,
    hash_feature,
    hash_next_producer_id,
    hash_record_row,
    hash_topic,
)
from yakt.image.shared_values import SharedDirectories, SharedValues
from yakt.image.state import NO_TOPIC, State
from yakt.image.tables import HASH_MASK, Change, CopiedRows, CountingTable, PinnedRows, RowHash, Table
from yakt.metadata import records as r
from yakt.metadata.codec import without_tags
from yakt.metadata.records import Record
from yakt.metadata.rows import ScramRow
from yakt.metadata.tags import image_hash_of, origin_tag_of, remembered_request
from yakt.wire.interpreter import encode_tags

KNOWN_TAGS_MAX = 1024
CLOCK_STEP_MAX_MS = 1000
"""The most that one batch can advance the image's clock."""


class MetadataImage(State):
    """The committed state below `end_offset`.

    `timestamp_ms` is the largest timestamp of any batch in it. `clock_ms` is a clock by which rows expire. It is made
    from the timestamps as well, but advances by at most a second per batch and never goes back: so a leader whose wall
    clock is wrong, or jumps, makes nothing expire. It stands still while nothing is written.
    """

    def __init__(self) -> None:
        self.end_offset = 0
        self.epoch = 0
        """The leader epoch of the last record; 0 before the first."""
        self.exact_from = 0
        """Rows that changed at or after this offset have exact offsets; older ones come from a snapshot."""
        self.timestamp_ms = 0
        self.clock_ms = 0
        self._last_timestamp_ms = 0
        self.kraft_version = 0
        self.voters = None
        self._changed: list[Change] = []
        """The changes that the current batch has made in watched tables."""
        self.hash = 0
        """See `yakt.image.row_records`."""
        self.hash_agreed_offset = 0
        self.hash_agreed = 0
        """The leader's last hash that this image agreed with, which is that of the image below `hash_agreed_offset`."""
        self.recent_changes = RecentChanges()
        self.shared_brokers, self.shared_directories = SharedValues(), SharedDirectories()
        self.transaction: list[tuple[int, Record]] | None = None
        self._known_tags: dict[Tags, int] = {}
        """Tagged fields that hold nothing but an origin without a request id, with the size of their encoding. There is
        nothing to do for them, and the commands of one connection all have the same."""
        self._pins: list[PinnedImage] = []
        self.tables: list[Table[Any, Any]] = []

        def table(noun: str, hash_of: RowHash | None = None, *, watched: bool = False) -> Table[Any, Any]:
            made: Table[Any, Any] = Table(noun, self.apply, hash_of=hash_of, watched=watched)
            self.tables.append(made)
            return made

        self.features = self.feature_table = table("feature", hash_feature, watched=True)
        brokers = table("broker", hash_broker, watched=True)
        self.brokers = brokers
        self.controllers = table("controller", hash_controller)
        self.topics = table("topic", hash_topic, watched=True)
        self.topic_names = table("topic id")
        self.topics_by_metric_name = table("metric name")
        self.directories = table("directory")
        self.partitions = self.partition_table = PartitionTable(self.apply, brokers)
        self.configs = table("config", hash_config, watched=True)
        self.quotas = table("quota", hash_record_row, watched=True)
        self.next_producer_id = table("producer ids", hash_next_producer_id)
        self.acls = self.acl_table = AclTable(self.apply, hash_record_row)
        self.acl_ids = table("acl id")
        self.scram = self.scram_table = CountingTable[tuple[str, int], ScramRow]("scram", self.apply, hash_record_row)
        self.tokens = table("token", hash_record_row, watched=True)
        self.producers = table("producer", watched=True)
        self.closed = self.closed_table = ClosedBrokerTable(self.apply)
        self.requests = self.request_table = RequestTable(self.apply)
        self.tables += [self.partition_table, self.acl_table, self.scram_table, self.closed_table, self.request_table]

    # --- changing the image -------------------------------------------------------------------------------------------

    def replay(
        self,
        base_offset: int,
        leader_epoch: int,
        timestamp_ms: int,
        records: Sequence[Record],
        values: Sequence[bytes] = (),
        *,
        goes_on: bool = False,
    ) -> Sequence[Change]:
        """Apply the records of one committed data batch, and return what they changed in watched tables.

        `values` are the encoded records, if they are known: most hashes can be computed from them. `goes_on` says
        that the last call applied the records before these, from the same batch.
        Raises ReplayError, which names the offset and the reason. After that the image must not be used any more.
        """
        if base_offset < self.end_offset:
            raise ReplayError(
                f"a batch begins at offset {base_offset}, but the image already ends at {self.end_offset}"
            )
        self.begin_batch(timestamp_ms)
        if not goes_on:
            self.filling_topic = NO_TOPIC
        self._replay_each(base_offset, records, values)
        return self.end_batch(base_offset + len(records), leader_epoch)

    def skip(self, end_offset: int, leader_epoch: int, control: Iterable[ControlRecord] = ()) -> None:
        """Pass over the offsets of a control batch, and note what its records say of the quorum."""
        self.end_offset, self.epoch = end_offset, leader_epoch
        self.take_control(control)

    def take_control(self, control: Iterable[ControlRecord]) -> None:
        """Note the voters and the kraft.version that control records of the log or a snapshot set."""
        for record in control:
            match record:
                case KRaftVersion():
                    self.kraft_version = record.level
                case Voters():
                    self.voters = record

    def begin_batch(self, timestamp_ms: int) -> None:
        """Advance the image's clock to the next batch, and forget the requests that expire by it."""
        passed_ms = timestamp_ms - self._last_timestamp_ms
        if not passed_ms:
            return
        if not self._last_timestamp_ms:
            self.clock_ms = timestamp_ms
        elif passed_ms > 0:
            self.clock_ms += min(passed_ms, CLOCK_STEP_MAX_MS)
        self._last_timestamp_ms = timestamp_ms
        self.timestamp_ms = max(self.timestamp_ms, timestamp_ms)
        self.closed_table.timestamp_ms = timestamp_ms
        requests = self.request_table
        requests.clock_ms = self.clock_ms
        if requests.items:
            requests.expire()

    def set_clock(self, clock_ms: int) -> None:
        """Set the clock to the reading that a snapshot holds."""
        self.clock_ms = self.request_table.clock_ms = clock_ms

    def end_batch(self, end_offset: int, leader_epoch: int) -> Sequence[Change]:
        """Everything below `end_offset` is applied. Return the changes of watched tables since the last batch."""
        self.end_offset, self.epoch = end_offset, leader_epoch
        changed, self._changed = self._changed, []
        self.recent_changes.extend(changed)
        return changed

    def apply(self, change: Change) -> None:
        """Carry out one change, made by a table of this image or by an overlay of one."""
        table = change.table
        if self._pins:
            for pinned in self._pins:
                pinned.save(change)
        table.apply(change)
        if change.hashed:
            self.hash = self.hash + change.hashed & HASH_MASK
        if table.watched:
            self._changed.append(change)

    def _replay_each(self, base_offset: int, records: Sequence[Record], values: Sequence[bytes]) -> None:
        """Apply records, the first of which is at `base_offset`. Raises ReplayError, which names the offset."""
        known_tags = self._known_tags
        partitions_end = 0
        for offset, record, value in zip(count(base_offset), records, values or repeat(None)):
            try:
                if self.transaction is not None:
                    self._replay_in_transaction(self.transaction, offset, record)
                    continue
                tags = record.tags
                if tags:
                    self.filling_topic = NO_TOPIC  # a record with tagged fields begins an operation
                    size = known_tags.get(tags)
                    if size is None:
                        self._take_tags(offset, record)
                        value = None
                    elif value is not None:
                        value = without_tags(record, value, size)
                replay = REPLAY.get(record.__class__)
                if replay is not None:
                    replay(self, record, offset, value)
                elif type(record) is r.PartitionRecord:
                    if offset - base_offset >= partitions_end:
                        partitions_end = topics.partitions(self, records, values, offset - base_offset, offset)
                elif type(record) is r.BeginTransactionRecord:
                    self.transaction = []
                else:
                    raise ReplayError("no transaction is open")
            except (ReplayError, CodecError) as exc:
                raise ReplayError(f"offset {offset}, {type(record).__name__}: {exc}") from exc

    def _replay_in_transaction(self, held: list[tuple[int, Record]], offset: int, record: Record) -> None:
        match record:
            case r.BeginTransactionRecord():
                raise ReplayError("a transaction begins within another")
            case r.AbortTransactionRecord():
                self.transaction = None
            case r.EndTransactionRecord():
                self.transaction = None
                # All records of the transaction count as changes at this offset: whoever has read the state at an
                # earlier offset has not seen their effects yet.
                for _, one in held:
                    self._replay_each(offset, (one,), ())
            case _:
                held.append((offset, record))

    def _take_tags(self, offset: int, record: Record) -> None:
        if type(record) is r.NoOpRecord:
            hash_tag = image_hash_of(record)
            if hash_tag is not None:
                self.compare_hash(hash_tag.form, hash_tag.end_offset, hash_tag.hash)
        origin = origin_tag_of(record)
        if origin is None:
            return
        if origin.request:
            request = remembered_request(origin, offset)
            self.requests.put((request.client, request.id), request, request.offset)
        elif len(record.tags) == 1:
            if len(self._known_tags) >= KNOWN_TAGS_MAX:
                self._known_tags.clear()
            self._known_tags[record.tags] = len(encode_tags(record.tags))

    def compare_hash(self, form: int, offset: int, leaders_hash: int) -> None:
        """Compare this image with the leader's hash of the image below `offset`. Raises ReplayError if they differ."""
        if form != HASH_FORM:
            return  # computed by another release, in a way that this one does not know
        if leaders_hash != self.hash:
            raise ReplayError(
                f"this node's metadata differs from the leader's: the hash of the image below offset {offset} is "
                f"{self.hash:#018x} here and {leaders_hash:#018x} at the leader; the difference arose in the offsets "
                f"[{self.hash_agreed_offset}, {offset})"
            )
        self.hash_agreed_offset, self.hash_agreed = offset, leaders_hash

    # --- keeping a version --------------------------------------------------------------------------------------------

    def pin(self) -> "PinnedImage":
        """Keep this version for use over awaits, as a context manager. Closing it ends the extra work for changes."""
        pinned = PinnedImage(self, self._pins.remove)
        self._pins.append(pinned)
        return pinned


class PinnedImage(State):
    """An image as it was when it was pinned. It may be read until it is closed."""

    def __init__(self, image: MetadataImage, forget: "Callable[[PinnedImage], None]") -> None:
        self.image = image
        self.end_offset = image.end_offset
        self.epoch = image.epoch
        self.timestamp_ms = image.timestamp_ms
        self.clock_ms = image.clock_ms
        self.hash = image.hash
        self.kraft_version = image.kraft_version
        self.voters = image.voters
        self.transaction = None if image.transaction is None else list(image.transaction)
        self._forget = forget
        self._open = True
        self._saved: dict[int, dict[Any, Any]] = {}
        for name, rows in list(vars(image).items()):
            if name.endswith("_table"):
                continue  # a second name of the same table, for what only the image's own tables can do
            if isinstance(rows, RequestTable | ClosedBrokerTable):
                setattr(self, name, CopiedRows(rows))
            elif isinstance(rows, Table):
                pinned = PinnedPartitions(rows) if isinstance(rows, PartitionTable) else PinnedRows(rows)
                setattr(self, name, pinned)
                self._saved[id(rows)] = pinned.saved

    def save(self, change: Change) -> None:
        """Keep the row that is about to change, unless an older one is kept already."""
        saved = self._saved.get(id(change.table))
        if saved is not None:
            saved.setdefault(change.key, change.old)

    def close(self) -> None:
        """Stop saving rows for this version."""
        if self._open:
            self._open = False
            self._forget(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
