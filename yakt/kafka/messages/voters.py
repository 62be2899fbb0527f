"""AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.wire.schema import Int16, Int32, UInt16, wire


class RaftVoterListener(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    host: str = ""
    port: UInt16 = 0


class AddRaftVoterRequest(msgspec.Struct, frozen=True, gc=False):
    cluster_id: str | None = None
    timeout_ms: Int32 = 0
    voter_id: Int32 = 0
    voter_directory_id: Uuid = ZERO_UUID
    listeners: tuple[RaftVoterListener, ...] = ()
    ack_when_committed: Annotated[bool, wire(since=1)] = True


class AddRaftVoterResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None


class RemoveRaftVoterRequest(msgspec.Struct, frozen=True, gc=False):
    cluster_id: str | None = None
    voter_id: Int32 = 0
    voter_directory_id: Uuid = ZERO_UUID


class RemoveRaftVoterResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None


class KRaftVersionRange(msgspec.Struct, frozen=True, gc=False):
    min_supported_version: Int16 = 0
    max_supported_version: Int16 = 0


class UpdateRaftVoterRequest(msgspec.Struct, frozen=True, gc=False):
    cluster_id: str | None = None
    current_leader_epoch: Int32 = 0
    voter_id: Int32 = 0
    voter_directory_id: Uuid = ZERO_UUID
    listeners: tuple[RaftVoterListener, ...] = ()
    k_raft_version_feature: KRaftVersionRange = KRaftVersionRange()


class RaftVoterLeader(msgspec.Struct, frozen=True, gc=False):
    leader_id: Int32 = -1
    leader_epoch: Int32 = -1
    host: str = ""
    port: Int32 = 0


class UpdateRaftVoterResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    current_leader: Annotated[RaftVoterLeader, wire(tag=0)] = RaftVoterLeader()
