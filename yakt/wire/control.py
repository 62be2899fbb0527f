"""Control records: those that the quorum itself writes into the log and into snapshots (KIP-595, KIP-630, KIP-853)."""

import struct
from collections.abc import Callable
from typing import Any

import msgspec

from yakt import batch
from yakt.batch import Tags
from yakt.errors import CodecError
from yakt.ids import ZERO_UUID, NodeId, Uuid, format_uuid
from yakt.wire.codec import codec_of
from yakt.wire.plain import plain
from yakt.wire.schema import ARRAY, INT16, INT32, INT64, STRING, UINT16, UUID, Struct, field, struct_of

_KEY = struct.Struct(">hh")
PEER = 10_004
"""The tagged field of YAKt's own that a voter has in VotersRecord (see `yakt/metadata/TAGS.md`)."""
HISTORY = 10_006
"""YAKt's tagged field of LeaderChangeMessage that holds the lineage id."""
MARK = 10_007
"""YAKt's tagged field of LeaderChangeMessage and SnapshotHeaderRecord that holds the epoch's mark."""


class LeaderChangeVoter(msgspec.Struct, frozen=True):
    """A voter in LeaderChangeMessage."""

    voter_id: int
    voter_directory_id: Uuid = ZERO_UUID
    tags: Tags = ()


class LeaderChangeMessage(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.LeaderChange`."""

    version: int
    leader_id: int
    voters: tuple[LeaderChangeVoter, ...]
    granting_voters: tuple[LeaderChangeVoter, ...]
    tags: Tags
    history_id: Uuid = ZERO_UUID  # The lineage id. `yakt log` prints the name of this field.
    mark: int = 0


class SnapshotHeaderRecord(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.SnapshotHeader`."""

    version: int
    last_contained_log_timestamp: int
    tags: Tags
    mark: int = 0


class SnapshotFooterRecord(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.SnapshotFooter`."""

    version: int
    tags: Tags


class KRaftVersionRecord(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.KRaftVersion`."""

    version: int
    k_raft_version: int
    tags: Tags


class VoterEndpoint(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.Endpoint`."""

    name: str
    host: str
    port: int
    tags: Tags


class KRaftVersionFeature(msgspec.Struct, frozen=True):
    """The range of kraft.version that a voter supports."""

    min_supported_version: int
    max_supported_version: int
    tags: Tags


class PeerTag(msgspec.Struct, frozen=True):
    """YAKt's own field of a voter: where the other nodes reach it, `host:port`."""

    address: str


_NO_PEER = PeerTag("")


class VotersRecordVoter(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.Voter`."""

    voter_id: int
    voter_directory_id: Uuid
    endpoints: tuple[VoterEndpoint, ...]
    k_raft_version_feature: KRaftVersionFeature
    tags: Tags
    peer: PeerTag = _NO_PEER


class VotersRecord(msgspec.Struct, frozen=True):
    """Kafka's form of `batch.Voters`."""

    version: int
    voters: tuple[VotersRecordVoter, ...]
    tags: Tags


_LEADER_CHANGE_VOTER = struct_of(LeaderChangeVoter, voter_id=INT32, voter_directory_id=field(UUID, since=1))
_LEADER_CHANGE = struct_of(
    LeaderChangeMessage,
    version=INT16,
    leader_id=INT32,
    voters=ARRAY(_LEADER_CHANGE_VOTER),
    granting_voters=ARRAY(_LEADER_CHANGE_VOTER),
    history_id=field(UUID, tag=HISTORY),
    mark=field(INT64, tag=MARK),
)
_SNAPSHOT_HEADER = struct_of(
    SnapshotHeaderRecord, version=INT16, last_contained_log_timestamp=INT64, mark=field(INT64, tag=MARK)
)
_SNAPSHOT_FOOTER = struct_of(SnapshotFooterRecord, version=INT16)
_KRAFT_VERSION = struct_of(KRaftVersionRecord, version=INT16, k_raft_version=INT16)
_VOTERS = struct_of(
    VotersRecord,
    version=INT16,
    voters=ARRAY(
        struct_of(
            VotersRecordVoter,
            voter_id=INT32,
            voter_directory_id=UUID,
            endpoints=ARRAY(struct_of(VoterEndpoint, name=STRING, host=STRING, port=UINT16)),
            k_raft_version_feature=struct_of(
                KRaftVersionFeature, min_supported_version=INT16, max_supported_version=INT16
            ),
            peer=field(struct_of(PeerTag, address=STRING), tag=PEER),
        )
    ),
)


def _leader_change_to_wire(record: batch.LeaderChange) -> LeaderChangeMessage:
    return LeaderChangeMessage(
        version=0,
        leader_id=record.leader_id,
        voters=tuple(LeaderChangeVoter(one) for one in record.voters),
        granting_voters=tuple(LeaderChangeVoter(one) for one in record.granting_voters),
        history_id=record.lineage_id,
        mark=record.mark,
        tags=record.tags,
    )


def _leader_change_from_wire(message: LeaderChangeMessage) -> batch.LeaderChange:
    # Version 1 has directory ids, too. They are dropped: VotersRecord has them.
    return batch.LeaderChange(
        leader_id=NodeId(message.leader_id),
        voters=tuple(NodeId(one.voter_id) for one in message.voters),
        granting_voters=tuple(NodeId(one.voter_id) for one in message.granting_voters),
        lineage_id=message.history_id,
        mark=message.mark,
        tags=message.tags,
    )


def _voters_to_wire(record: batch.Voters) -> VotersRecord:
    return VotersRecord(
        version=0,
        voters=tuple(
            VotersRecordVoter(
                voter_id=one.id,
                voter_directory_id=one.directory_id,
                endpoints=tuple(VoterEndpoint(at.name, at.host, at.port, at.tags) for at in one.endpoints),
                k_raft_version_feature=KRaftVersionFeature(
                    one.kraft_version_min, one.kraft_version_max, one.feature_tags
                ),
                tags=one.tags,
                peer=PeerTag(one.peer_address),
            )
            for one in record.voters
        ),
        tags=record.tags,
    )


def _voters_from_wire(message: VotersRecord) -> batch.Voters:
    return batch.Voters(
        voters=tuple(
            batch.Voter(
                id=NodeId(one.voter_id),
                directory_id=one.voter_directory_id,
                endpoints=tuple(batch.Endpoint(at.name, at.host, at.port, at.tags) for at in one.endpoints),
                kraft_version_min=one.k_raft_version_feature.min_supported_version,
                kraft_version_max=one.k_raft_version_feature.max_supported_version,
                peer_address=one.peer.address,
                tags=one.tags,
                feature_tags=one.k_raft_version_feature.tags,
            )
            for one in message.voters
        ),
        tags=message.tags,
    )


class _Kind(msgspec.Struct, frozen=True):
    number: int
    declared: Struct[Any]
    version_max: int
    cls: type[Any]
    to_wire: Callable[[Any], Any]
    from_wire: Callable[[Any], Any]


_KINDS = (
    _Kind(2, _LEADER_CHANGE, 1, batch.LeaderChange, _leader_change_to_wire, _leader_change_from_wire),
    _Kind(
        3,
        _SNAPSHOT_HEADER,
        0,
        batch.SnapshotHeader,
        lambda record: SnapshotHeaderRecord(0, record.last_contained_log_timestamp, record.tags, record.mark),
        lambda message: batch.SnapshotHeader(message.last_contained_log_timestamp, message.tags, message.mark),
    ),
    _Kind(
        4,
        _SNAPSHOT_FOOTER,
        0,
        batch.SnapshotFooter,
        lambda record: SnapshotFooterRecord(0, record.tags),
        lambda message: batch.SnapshotFooter(message.tags),
    ),
    _Kind(
        5,
        _KRAFT_VERSION,
        0,
        batch.KRaftVersion,
        lambda record: KRaftVersionRecord(0, record.level, record.tags),
        lambda message: batch.KRaftVersion(message.k_raft_version, message.tags),
    ),
    _Kind(6, _VOTERS, 0, batch.Voters, _voters_to_wire, _voters_from_wire),
)
_BY_NUMBER = {kind.number: kind for kind in _KINDS}
_BY_CLASS = {kind.cls: kind for kind in _KINDS}


def encode_control(record: batch.ControlRecord) -> tuple[bytes, bytes]:
    """Encode the key and the value of a control record. Raises CodecError if a field is out of range."""
    if isinstance(record, batch.UnknownControl):
        return record.key, record.value
    kind = _BY_CLASS[type(record)]
    return _KEY.pack(0, kind.number), codec_of(kind.declared).encode(kind.to_wire(record))


def decode_control(key: bytes, value: bytes) -> batch.ControlRecord:
    """Decode a control record. A version above the known ones is decoded as the highest known one, as Kafka does.

    A type above the known ones gives an `UnknownControl`. Raises CodecError, also for the types below them, which end
    the transactions of producers and are not used in the metadata log.
    """
    if len(key) < _KEY.size:
        raise CodecError(f"the key of a control record has {len(key)} bytes, fewer than {_KEY.size}")
    version, number = _KEY.unpack_from(key)
    if version < 0:
        raise CodecError(f"the key of a control record has version {version}")
    if number > _KINDS[-1].number:
        return batch.UnknownControl(number, key, value)
    kind = _BY_NUMBER.get(number)
    if kind is None:
        raise CodecError(f"control records of type {number} are not used in the metadata log")
    # The first field of the value is its version.
    version = min(int.from_bytes(value[:2], "big", signed=True), kind.version_max)
    if version < 0:
        raise CodecError(f"a {kind.declared.cls.__name__} of version {version}")
    record: batch.ControlRecord = kind.from_wire(codec_of(kind.declared, version).decode(value))
    return record


def kind_of_control(record: batch.ControlRecord) -> str:
    """Kafka's name of the record type, such as `LeaderChangeMessage`."""
    if isinstance(record, batch.UnknownControl):
        return "UnknownControlRecord"
    return _BY_CLASS[type(record)].declared.cls.__name__


def plain_control(record: batch.ControlRecord) -> dict[str, object]:
    """The record's fields as JSON values with Kafka's names; of an unknown record, the type and the size."""
    if isinstance(record, batch.UnknownControl):
        return {"type": record.type, "size": len(record.value)}
    kind = _BY_CLASS[type(record)]
    return plain(kind.declared, kind.to_wire(record))


def describe_control(record: batch.ControlRecord) -> str:
    """Describe the record in a sentence."""
    match record:
        case batch.LeaderChange(leader_id=leader_id, granting_voters=granting, voters=voters):
            return f"node {leader_id} leads, elected by {_list(granting)} of the voters {_list(voters)}"
        case batch.KRaftVersion(level=level):
            return f"kraft.version is now {level}"
        case batch.Voters(voters=members):
            return f"the voters are {', '.join(map(_describe_voter, members))}"
        case batch.SnapshotHeader():
            return "start of a snapshot"
        case batch.SnapshotFooter():
            return "end of the snapshot"
        case batch.UnknownControl():
            return f"a control record of type {record.type}, which this release of YAKt does not know"


def _describe_voter(voter: batch.Voter) -> str:
    places = [voter.peer_address] if voter.peer_address else []
    places += [f"{at.name} {at.host}:{at.port}" for at in voter.endpoints]
    return f"{voter.id} with directory id {format_uuid(voter.directory_id)} ({', '.join(places) or 'no address'})"


def _list(nodes: tuple[NodeId, ...]) -> str:
    return ", ".join(map(str, nodes)) or "nobody"
