"""Types for identifiers, offsets and epochs, so that a type checker notices when they are confused. Pure.

Short commands import this module, so it does not import attrs, which takes longer than all the rest.
"""

import base64
import binascii
from typing import NamedTuple, NewType

NodeId = NewType("NodeId", int)
Epoch = NewType("Epoch", int)
"""What the Raft paper calls a term: it never decreases, and has at most one leader."""
Offset = NewType("Offset", int)
"""A record's position in the log, from 0. Names that end in `end_offset` are exclusive."""
Instant = NewType("Instant", float)
"""Seconds on a monotonic clock, whose zero is arbitrary."""
Uuid = NewType("Uuid", bytes)
"""16 bytes. Text shows them as Kafka does, in 22 characters of base64url."""

NEVER = Instant(float("inf"))
"""The deadline of something that is not due."""
ZERO_UUID = Uuid(bytes(16))
METADATA_TOPIC_ID = Uuid(bytes(15) + b"\x01")
FOUNDED = b"new-"
"""The prefix of a lineage id that a first leader gives when it bootstraps a cluster."""
CLUSTER_ID_PATTERN = "[ -~]{1,255}"
"""Kafka treats a cluster id as an opaque string. So it is never normalized, and is escaped wherever it is written."""
CLUSTER_ID_WORDS = "1 to 255 printable ASCII characters"


def next_int32(counter: int) -> int:
    """The next value of a counter that is stored in 32 bits. It wraps as Java's `int` does in a broker's image."""
    return counter + 1 if counter < 2**31 - 1 else -(2**31)


def format_uuid(uuid: Uuid) -> str:
    """Return Kafka's text form: 22 characters of base64url without padding."""
    return base64.urlsafe_b64encode(uuid)[:22].decode("ascii")


def parse_uuid(text: str) -> Uuid:
    """Parse the result of `format_uuid`. Raises ValueError for any other text."""
    if len(text) != 22:
        raise ValueError(f"a uuid has 22 characters of base64url, {text!r} has {len(text)}")
    try:
        raw = base64.b64decode(text.encode("ascii") + b"==", altchars=b"-_", validate=True)
    except (UnicodeEncodeError, binascii.Error) as exc:
        raise ValueError(f"{text!r} is not base64url: {exc}") from None
    return Uuid(raw)


class OffsetAndEpoch(NamedTuple):
    """An exclusive end offset, and the epoch of the record before it.

    Compared by epoch, then by offset. This is how voters find out whose log is more up to date (Raft paper, 5.4.1).
    """

    epoch: Epoch
    offset: Offset


class ReplicaKey(NamedTuple):
    """A node together with its data directory (KIP-853): a node whose disk was replaced has a new directory id."""

    id: NodeId
    directory_id: Uuid
