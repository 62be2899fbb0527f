"""Record batches as the log and the consensus core handle them: offsets, an epoch, and an opaque body. Pure.

Kafka's record batch (magic 2) starts with 21 bytes that its CRC does not cover, among them the base offset and the
leader epoch. So the leader encodes the `body`, which is everything after them, once; the first 21 bytes are added when
the batch is written. `yakt.wire.batch` encodes and decodes both.
"""

from typing import TypeAlias

import msgspec

from yakt.ids import ZERO_UUID, Epoch, NodeId, Offset, Uuid

HEAD_SIZE = 21
"""Size of the fields before the body: base offset, length, leader epoch, magic, CRC."""
BATCH_SIZE_MAX = 8 * 1024 * 1024
"""The largest batch, in bytes with its head, that Kafka's controller writes into the metadata log."""

Tags: TypeAlias = tuple[tuple[int, bytes], ...]
"""Tagged fields that this release does not know, kept unchanged: (tag, bytes), ascending by tag."""


class LeaderChange(msgspec.Struct, frozen=True):
    """The first record of every leader epoch (Kafka's LeaderChangeMessage).

    `lineage_id` is zero if an earlier release or Kafka bootstrapped the cluster (see `yakt.raft.trust`). `mark` is
    a random number that distinguishes this epoch from another with the same number (see `yakt.raft.log`); Kafka and
    earlier releases write 0.
    """

    leader_id: NodeId
    voters: tuple[NodeId, ...]
    granting_voters: tuple[NodeId, ...]
    tags: Tags = ()
    lineage_id: Uuid = ZERO_UUID
    mark: int = 0


class KRaftVersion(msgspec.Struct, frozen=True):
    """The level of the feature kraft.version (KIP-853): at 0 the configuration names the voters, at 1 the log does."""

    level: int
    tags: Tags = ()


class Endpoint(msgspec.Struct, frozen=True):
    """Host and port of one of a voter's listeners. `name` is the listener's, in upper case."""

    name: str
    host: str
    port: int
    tags: Tags = ()


class Voter(msgspec.Struct, frozen=True):
    """One member of the voter set, and the range of kraft.version that it supports (both ends inclusive).

    `endpoints` are its listeners for Kafka's brokers. `peer_address` is where the other nodes reach it, `host:port`; it
    is empty if that is unknown, and the configuration may then have it.
    """

    id: NodeId
    directory_id: Uuid
    endpoints: tuple[Endpoint, ...]
    kraft_version_min: int = 0
    kraft_version_max: int = 1
    tags: Tags = ()
    feature_tags: Tags = ()
    peer_address: str = ""


class Voters(msgspec.Struct, frozen=True):
    """Kafka's VotersRecord: the whole voter set, in force as soon as the record is in a log (KIP-853)."""

    voters: tuple[Voter, ...]
    tags: Tags = ()


class SnapshotHeader(msgspec.Struct, frozen=True):
    """The first record of a snapshot (KIP-630). The timestamp is in milliseconds since 1970.

    `mark` is that of the snapshot's epoch, as in its LeaderChange; 0 if it is unknown.
    """

    last_contained_log_timestamp: int
    tags: Tags = ()
    mark: int = 0


class SnapshotFooter(msgspec.Struct, frozen=True):
    """The last record of a snapshot (KIP-630): a file without it is incomplete."""

    tags: Tags = ()


class UnknownControl(msgspec.Struct, frozen=True):
    """A control record of a type that is newer than this release. Only read-only nodes continue after one."""

    type: int
    key: bytes
    value: bytes


ControlRecord: TypeAlias = LeaderChange | KRaftVersion | Voters | SnapshotHeader | SnapshotFooter | UnknownControl


class RecordBatch(msgspec.Struct, frozen=True, gc=False):
    """Records `[base_offset, end_offset)` appended by the leader of `leader_epoch`.

    `crc` is the CRC-32C of `body`. `control` has the decoded records of a control batch. It is empty for a data batch,
    whose records are decoded only when they are replayed.
    """

    base_offset: Offset
    leader_epoch: Epoch
    count: int
    crc: int
    body: bytes
    control: tuple[ControlRecord, ...] = ()

    def __repr__(self) -> str:
        return (
            f"RecordBatch(base_offset={self.base_offset}, leader_epoch={self.leader_epoch}, count={self.count}, "
            f"crc={self.crc}, body=<{len(self.body)} bytes>, control={self.control})"
        )

    @property
    def end_offset(self) -> Offset:
        """The offset after the last record."""
        return self.base_offset + self.count  # type: ignore[return-value]  # Offset() is a call

    @property
    def size(self) -> int:
        """Bytes on disk and on the wire, with the head."""
        return HEAD_SIZE + len(self.body)
