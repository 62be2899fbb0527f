"""CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken."""

from typing import Annotated

import msgspec

from yakt.wire.schema import Int16, Int32, Int64, wire


class CreatableRenewers(msgspec.Struct, frozen=True, gc=False):
    principal_type: str = ""
    principal_name: str = ""


class CreateDelegationTokenRequest(msgspec.Struct, frozen=True, gc=False):
    owner_principal_type: Annotated[str | None, wire(since=3)] = None
    owner_principal_name: Annotated[str | None, wire(since=3)] = None
    renewers: tuple[CreatableRenewers, ...] = ()
    max_lifetime_ms: Int64 = 0


class CreateDelegationTokenResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    principal_type: str = ""
    principal_name: str = ""
    token_requester_principal_type: Annotated[str, wire(since=3)] = ""
    token_requester_principal_name: Annotated[str, wire(since=3)] = ""
    issue_timestamp_ms: Int64 = 0
    expiry_timestamp_ms: Int64 = 0
    max_timestamp_ms: Int64 = 0
    token_id: str = ""
    hmac: bytes = b""
    throttle_time_ms: Int32 = 0


class RenewDelegationTokenRequest(msgspec.Struct, frozen=True, gc=False):
    hmac: bytes = b""
    renew_period_ms: Int64 = 0


class RenewDelegationTokenResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    expiry_timestamp_ms: Int64 = 0
    throttle_time_ms: Int32 = 0


class ExpireDelegationTokenRequest(msgspec.Struct, frozen=True, gc=False):
    hmac: bytes = b""
    expiry_time_period_ms: Int64 = 0


class ExpireDelegationTokenResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    expiry_timestamp_ms: Int64 = 0
    throttle_time_ms: Int32 = 0


class DescribeDelegationTokenOwner(msgspec.Struct, frozen=True, gc=False):
    principal_type: str = ""
    principal_name: str = ""


class DescribeDelegationTokenRequest(msgspec.Struct, frozen=True, gc=False):
    """`owners` is None for the tokens of all owners."""

    owners: tuple[DescribeDelegationTokenOwner, ...] | None = None


class DescribedDelegationToken(msgspec.Struct, frozen=True, gc=False):
    principal_type: str = ""
    principal_name: str = ""
    token_requester_principal_type: Annotated[str, wire(since=3)] = ""
    token_requester_principal_name: Annotated[str, wire(since=3)] = ""
    issue_timestamp: Int64 = 0
    expiry_timestamp: Int64 = 0
    max_timestamp: Int64 = 0
    token_id: str = ""
    hmac: bytes = b""
    renewers: tuple[CreatableRenewers, ...] = ()


class DescribeDelegationTokenResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    tokens: tuple[DescribedDelegationToken, ...] = ()
    throttle_time_ms: Int32 = 0
