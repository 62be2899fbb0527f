"""IncrementalAlterConfigs, AlterConfigs, DescribeConfigs and AlterClientQuotas."""

from typing import Annotated

import msgspec

from yakt.wire.schema import Int8, Int16, Int32, wire


class IncrementalAlterConfig(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    config_operation: Int8 = 0
    value: str | None = None


class IncrementalAlterConfigsResource(msgspec.Struct, frozen=True, gc=False):
    resource_type: Int8 = 0
    resource_name: str = ""
    configs: tuple[IncrementalAlterConfig, ...] = ()


class IncrementalAlterConfigsRequest(msgspec.Struct, frozen=True, gc=False):
    resources: tuple[IncrementalAlterConfigsResource, ...] = ()
    validate_only: bool = False


class IncrementalAlterConfigsResult(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: str | None = None
    resource_type: Int8 = 0
    resource_name: str = ""


class IncrementalAlterConfigsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    responses: tuple[IncrementalAlterConfigsResult, ...] = ()


class AlterConfig(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    value: str | None = None


class AlterConfigsResource(msgspec.Struct, frozen=True, gc=False):
    resource_type: Int8 = 0
    resource_name: str = ""
    configs: tuple[AlterConfig, ...] = ()


class AlterConfigsRequest(msgspec.Struct, frozen=True, gc=False):
    resources: tuple[AlterConfigsResource, ...] = ()
    validate_only: bool = False


class AlterConfigsResult(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: str | None = None
    resource_type: Int8 = 0
    resource_name: str = ""


class AlterConfigsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    responses: tuple[AlterConfigsResult, ...] = ()


class DescribeConfigsResource(msgspec.Struct, frozen=True, gc=False):
    resource_type: Int8 = 0
    resource_name: str = ""
    configuration_keys: tuple[str, ...] | None = None


class DescribeConfigsRequest(msgspec.Struct, frozen=True, gc=False):
    resources: tuple[DescribeConfigsResource, ...] = ()
    include_synonyms: bool = False
    include_documentation: Annotated[bool, wire(since=3)] = False


class DescribeConfigsSynonym(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    value: str | None = None
    source: Int8 = 0


class DescribedConfig(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    value: str | None = None
    read_only: bool = False
    config_source: Int8 = -1
    is_sensitive: bool = False
    synonyms: tuple[DescribeConfigsSynonym, ...] = ()
    config_type: Annotated[Int8, wire(since=3)] = 0
    documentation: Annotated[str | None, wire(since=3)] = None


class DescribeConfigsResult(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: str | None = None
    resource_type: Int8 = 0
    resource_name: str = ""
    configs: tuple[DescribedConfig, ...] = ()


class DescribeConfigsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    results: tuple[DescribeConfigsResult, ...] = ()


class AlterClientQuotasEntity(msgspec.Struct, frozen=True, gc=False):
    entity_type: str = ""
    entity_name: str | None = None


class AlterClientQuotasOp(msgspec.Struct, frozen=True, gc=False):
    key: str = ""
    value: float = 0.0
    remove: bool = False


class AlterClientQuotasEntry(msgspec.Struct, frozen=True, gc=False):
    entity: tuple[AlterClientQuotasEntity, ...] = ()
    ops: tuple[AlterClientQuotasOp, ...] = ()


class AlterClientQuotasRequest(msgspec.Struct, frozen=True, gc=False):
    entries: tuple[AlterClientQuotasEntry, ...] = ()
    validate_only: bool = False


class AlterClientQuotasEntryResult(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: str | None = None
    entity: tuple[AlterClientQuotasEntity, ...] = ()


class AlterClientQuotasResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    entries: tuple[AlterClientQuotasEntryResult, ...] = ()
