"""ApiVersions, SaslHandshake, SaslAuthenticate and Envelope."""

from typing import Annotated

import msgspec

from yakt.wire.schema import Int16, Int32, Int64, wire


class ApiVersionsRequest(msgspec.Struct, frozen=True, gc=False):
    client_software_name: Annotated[str, wire(since=3)] = ""
    client_software_version: Annotated[str, wire(since=3)] = ""
    cluster_id: Annotated[str | None, wire(since=5)] = None
    node_id: Annotated[Int32, wire(since=5)] = -1


class ApiVersion(msgspec.Struct, frozen=True, gc=False):
    api_key: Int16 = 0
    min_version: Int16 = 0
    max_version: Int16 = 0


class SupportedFeature(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(since=3)] = ""
    min_version: Annotated[Int16, wire(since=3)] = 0
    max_version: Annotated[Int16, wire(since=3)] = 0


class FinalizedFeature(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(since=3)] = ""
    max_version_level: Annotated[Int16, wire(since=3)] = 0
    min_version_level: Annotated[Int16, wire(since=3)] = 0


class ApiVersionsResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    api_keys: tuple[ApiVersion, ...] = ()
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    supported_features: Annotated[tuple[SupportedFeature, ...], wire(since=3, tag=0)] = ()
    finalized_features_epoch: Annotated[Int64, wire(since=3, tag=1)] = -1
    finalized_features: Annotated[tuple[FinalizedFeature, ...], wire(since=3, tag=2)] = ()
    zk_migration_ready: Annotated[bool, wire(since=3, tag=3)] = False


class SaslHandshakeRequest(msgspec.Struct, frozen=True, gc=False):
    mechanism: str = ""


class SaslHandshakeResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    mechanisms: tuple[str, ...] = ()


class SaslAuthenticateRequest(msgspec.Struct, frozen=True, gc=False):
    auth_bytes: bytes = b""


class SaslAuthenticateResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: str | None = None
    auth_bytes: bytes = b""
    session_lifetime_ms: Annotated[Int64, wire(since=1)] = 0


class EnvelopeRequest(msgspec.Struct, frozen=True, gc=False):
    request_data: bytes = b""
    request_principal: bytes | None = None
    client_host_address: bytes = b""


class EnvelopeResponse(msgspec.Struct, frozen=True, gc=False):
    response_data: bytes | None = None
    error_code: Int16 = 0


class Principal(msgspec.Struct, frozen=True, gc=False):
    """Kafka's `DefaultPrincipalData`, inside an EnvelopeRequest."""

    type: str = ""
    name: str = ""
    token_authenticated: bool = False
