"""Recognizes a broker's next Fetch by comparing it with the previous one, so that it need not be decoded.

A broker that has caught up sends the same bytes again and again, except for the correlation id, the offset and, from
version 18 on, its high watermark.
"""

import struct

from msgspec.structs import replace

from yakt.ids import Offset
from yakt.kafka.codec import Header
from yakt.kafka.fetch import UNKNOWN_HIGH_WATERMARK
from yakt.raft.messages import FetchRequest
from yakt.wire.frame import LENGTH_SIZE, encode_frame

_OFFSET_AT = 47
"""The bytes of the body before the fetch offset. Below version 15, the replica's id comes before them."""
_HIGH_WATERMARK_TAG = b"\x01\x08"


class RepeatedFetch:
    """The pattern of one broker's Fetch. `frame` is a request without its length prefix, and `header` and `request`
    are its decoded form."""

    def __init__(self, frame: bytes, header: Header, request: FetchRequest) -> None:
        self.header = header
        self._request = request
        offset_at = header.body_at + _OFFSET_AT + (4 if header.version < 15 else 0)
        rest = frame[offset_at + 8 :]
        before, tag, _ = rest.partition(_HIGH_WATERMARK_TAG + (request.high_watermark or 0).to_bytes(8, signed=True))
        kept, varying = (len(before) + 2, 8) if tag and header.version >= 18 else (len(rest), 0)
        self._layout = struct.Struct(
            f">{LENGTH_SIZE + 4}s4s{offset_at - 8}sq{kept}s{varying}s{len(rest) - kept - varying}s"
        )
        start, _, middle, offset, before, _, after = self._layout.unpack(b"".join(encode_frame((frame,))))
        # A client may encode a varint with more bytes than needed. Then the offset is elsewhere, and nothing matches.
        self._same = (start, middle, before, after) if offset == request.fetch_offset else None

    def read(self, data: bytes, last_high_watermark: Offset | None) -> tuple[bytes, FetchRequest] | None:
        """The header of the response and the request, if `data` is exactly one such frame with its length. For
        `last_high_watermark`, see `read_fetch`."""
        if len(data) != self._layout.size:
            return None
        start, correlation, middle, offset, before, tagged, after = self._layout.unpack(data)
        if (start, middle, before, after) != self._same:
            return None
        known = int.from_bytes(tagged, signed=True) if tagged else UNKNOWN_HIGH_WATERMARK
        high_watermark = last_high_watermark if known == UNKNOWN_HIGH_WATERMARK else known
        return correlation + b"\0", replace(self._request, fetch_offset=offset, high_watermark=high_watermark)
