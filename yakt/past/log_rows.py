"""The records of a batch as rows, for LOG and `yakt log`."""

from collections.abc import Iterator
from itertools import chain, islice
from typing import cast

from yakt.batch import RecordBatch
from yakt.ids import Offset
from yakt.image.image import MetadataImage
from yakt.metadata.answers import Pairs, Row
from yakt.metadata.codec import decode_pieces, kind_of, shown_record
from yakt.metadata.tags import Operation, OriginReader, OriginTag, plain_tags
from yakt.past.service_store import ServiceStore
from yakt.queries.explain import duration
from yakt.wire.batch import timestamp_ms
from yakt.wire.control import describe_control, kind_of_control, plain_control

WHO = ("principal", "by", "reason", "client", "request", "address", "override_policy")
"""The keys that say who sent a command, and why."""
SAY = "say"
"""The key of a control record's description in words."""
PIECE_RECORDS = 100
"""How many records are decoded at a time, so that callers can do something else in between."""


def rows_of(batch: RecordBatch, start: int = 0) -> Iterator[Row]:
    """A row for each record from offset `start` on; records are decoded as the rows are taken.

    A row has the offset, the epoch, the kind, the time in milliseconds, who sent the command and why (where that is
    known), and the record's fields by Kafka's names. A control record is also described in words. Of a record that
    cannot be decoded, the row has the type and the size.
    """
    time_ms = timestamp_ms(batch.body)
    first = start - batch.base_offset
    for i, control in enumerate(batch.control):
        if i >= first:
            yield _row(
                batch, i, kind_of_control(control), time_ms, {SAY: describe_control(control)}, plain_control(control)
            )
    if batch.control:
        return
    origins = OriginReader()
    pieces = decode_pieces(batch.body, PIECE_RECORDS, lenient=True)
    for i, record in enumerate(chain.from_iterable(records for records, _ in pieces)):
        origin = origins.next(record)
        if i < first:
            continue
        fields = shown_record(record)
        if record.tags and (tags := plain_tags(record)):
            fields["tags"] = tags
        yield _row(batch, i, kind_of(record), time_ms, who(origin), fields)


def origin_pairs(batch: RecordBatch, offset: int) -> Pairs:
    """The `time` of the record at `offset` in this batch, and who sent its command and why, where that is known."""
    origins, found = OriginReader(), None
    records = chain.from_iterable(records for records, _ in decode_pieces(batch.body, PIECE_RECORDS, lenient=True))
    for record in islice(records, offset - batch.base_offset + 1):
        found = origins.next(record)
    return {"time": timestamp_ms(batch.body), **who(found)}


def who(origin: OriginTag | None) -> Pairs:
    """Who sent a command, and why, as far as it is known."""
    return {} if origin is None else {key: value for key in WHO if (value := getattr(origin, key))}


def operation_pairs(operation: Operation | None) -> Pairs:
    """Who sent a command and why, and `last_offset`, which all changes of its operation share."""
    return {} if operation is None else {**who(operation.origin), "last_offset": operation.last_offset}


def _row(batch: RecordBatch, i: int, kind: str, time_ms: int, asked: Pairs, fields: dict[str, object]) -> Row:
    pairs: Pairs = {"offset": batch.base_offset + i, "epoch": batch.leader_epoch, "kind": kind, "time": time_ms}
    pairs.update(asked)
    pairs["fields"] = cast(Pairs, fields)
    return Row(kind="record", pairs=pairs)


def describe_offset(store: ServiceStore, image: MetadataImage, wall_ms: int, offset: int) -> str:
    """When the record at an offset that `image` names was written, by whom and why."""
    kept = max(image.exact_from, min(store.start_offset, image.end_offset))
    if offset < kept:
        is_first = kept == store.start_offset
        return f"before offset {kept}" + (", the first one that this node still has" if is_first else "")
    origin = origin_pairs(store.read(Offset(offset), Offset(offset + 1), 1)[0], offset)
    ago = duration((wall_ms - int(str(origin["time"]))) / 1000)
    text = f"at offset {offset}, {ago} ago"
    for key, word in (("by", "by"), ("client", "by client"), ("address", "from")):
        if key in origin:
            text += f", {word} {origin[key]}"
            break
    return f"{text} ({origin['reason']})" if "reason" in origin else text
