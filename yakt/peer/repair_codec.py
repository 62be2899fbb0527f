"""The messages of a repair connection, and their bytes. PROTOCOL.md specifies them under "Repair". Pure functions."""

from typing import Any, TypeAlias

import msgspec

from yakt.errors import CodecError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.repair.outline import Offer, Span
from yakt.wire.codec import Codec, codec_of
from yakt.wire.frame import frame_length
from yakt.wire.schema import ARRAY, BYTES, INT32, INT64, MAPPED, OPTIONAL, Struct, struct_of

REPAIR_PROTOCOL = 1000
"""A version of its own, so that a release without repairs refuses the hello and does not take it for a live voter's."""
REQUEST_SIZE_MAX = 4096


class OfferRequest(msgspec.Struct, frozen=True):
    """Asks what a node can supply. The response is an `Offer`."""


class BatchesRequest(msgspec.Struct, frozen=True):
    """Asks for the first batches of `[start, end)`. The response is `LogBytes`."""

    start: Offset
    end: Offset


class SnapshotPartRequest(msgspec.Struct, frozen=True):
    """Asks for bytes of a snapshot file. The response is `LogBytes`."""

    snapshot_id: OffsetAndEpoch
    position: int


class LogBytes(msgspec.Struct, frozen=True):
    """Whole batches, or a part of a snapshot. `data` is empty if the node cannot supply them."""

    data: bytes


class _Snapshot(msgspec.Struct, frozen=True):
    id: OffsetAndEpoch
    size: int


class _Mark(msgspec.Struct, frozen=True):
    epoch: Epoch
    mark: int


RepairMessage: TypeAlias = OfferRequest | BatchesRequest | SnapshotPartRequest | Offer | LogBytes

_POINT = struct_of(OffsetAndEpoch, epoch=INT32, offset=INT64)
_SCHEMAS: tuple[Struct[Any], ...] = (
    struct_of(OfferRequest),
    struct_of(BatchesRequest, start=INT64, end=INT64),
    struct_of(SnapshotPartRequest, snapshot_id=_POINT, position=INT64),
    struct_of(
        Offer,
        spans=ARRAY(struct_of(Span, start=INT64, end=INT64, epoch=INT32)),
        snapshots=MAPPED(
            ARRAY(struct_of(_Snapshot, id=_POINT, size=INT64)),
            lambda sizes: tuple(_Snapshot(*item) for item in sizes.items()),
            lambda sent: {one.id: one.size for one in sent},
        ),
        marks=MAPPED(
            ARRAY(struct_of(_Mark, epoch=INT32, mark=INT64)),
            lambda marks: tuple(_Mark(*item) for item in marks.items()),
            lambda sent: {one.epoch: one.mark for one in sent},
        ),
        leader_epoch=OPTIONAL(INT32),
    ),
    struct_of(LogBytes, data=BYTES),
)
"""The index of a schema is the first byte of its frames."""
_KINDS = {schema.cls: kind for kind, schema in enumerate(_SCHEMAS)}


def encode(message: RepairMessage) -> bytes:
    """A whole frame with its length."""
    kind = _KINDS[type(message)]
    fields = codec_of(_SCHEMAS[kind], 0).encode(message)
    return frame_length(1 + len(fields)) + bytes([kind]) + fields


def decode(payload: bytes) -> RepairMessage:
    """Decode a frame without its length. Raises CodecError."""
    if not payload or payload[0] >= len(_SCHEMAS):
        raise CodecError(f"protocol {REPAIR_PROTOCOL} has no frame that starts with {payload[:1]!r}", 0)
    codec: Codec[RepairMessage] = codec_of(_SCHEMAS[payload[0]], 0)
    message = codec.decode(payload[1:])
    if isinstance(message, Offer):
        _check_spans(message)
    return message


def _check_spans(offer: Offer) -> None:
    for before, span in zip((None, *offer.spans), offer.spans, strict=False):
        is_in_order = before is None or before.end == span.start or (before.end < span.start and not offer.leader_epoch)
        if not (is_in_order and 0 <= span.start < span.end):
            raise CodecError(f"an offer cannot have {span} after {before}")
