"""DescribeClientQuotas, DescribeUserScramCredentials and ListConfigResources.

The messages of Metadata can be imported from here too.
"""

from typing import Annotated

import msgspec

from yakt.kafka.messages.replicas import MetadataRequest as MetadataRequest
from yakt.kafka.messages.replicas import MetadataRequestTopic as MetadataRequestTopic
from yakt.kafka.messages.replicas import MetadataResponse as MetadataResponse
from yakt.kafka.messages.replicas import MetadataResponseBroker as MetadataResponseBroker
from yakt.kafka.messages.replicas import MetadataResponsePartition as MetadataResponsePartition
from yakt.kafka.messages.replicas import MetadataResponseTopic as MetadataResponseTopic
from yakt.wire.schema import Int8, Int16, Int32, wire


class QuotaComponent(msgspec.Struct, frozen=True, gc=False):
    entity_type: str = ""
    match_type: Int8 = 0
    match: str | None = None


class DescribeClientQuotasRequest(msgspec.Struct, frozen=True, gc=False):
    components: tuple[QuotaComponent, ...] = ()
    strict: bool = False


class QuotaEntity(msgspec.Struct, frozen=True, gc=False):
    entity_type: str = ""
    entity_name: str | None = None


class QuotaValue(msgspec.Struct, frozen=True, gc=False):
    key: str = ""
    value: float = 0.0


class QuotaEntry(msgspec.Struct, frozen=True, gc=False):
    entity: tuple[QuotaEntity, ...] = ()
    values: tuple[QuotaValue, ...] = ()


class DescribeClientQuotasResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None
    entries: tuple[QuotaEntry, ...] | None = ()


class UserName(msgspec.Struct, frozen=True, gc=False):
    name: str = ""


class DescribeUserScramCredentialsRequest(msgspec.Struct, frozen=True, gc=False):
    users: tuple[UserName, ...] | None = ()


class CredentialInfo(msgspec.Struct, frozen=True, gc=False):
    mechanism: Int8 = 0
    iterations: Int32 = 0


class DescribeUserScramCredentialsResult(msgspec.Struct, frozen=True, gc=False):
    user: str = ""
    error_code: Int16 = 0
    error_message: str | None = None
    credential_infos: tuple[CredentialInfo, ...] = ()


class DescribeUserScramCredentialsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None
    results: tuple[DescribeUserScramCredentialsResult, ...] = ()


class ListConfigResourcesRequest(msgspec.Struct, frozen=True, gc=False):
    resource_types: Annotated[tuple[Int8, ...], wire(since=1)] = ()


class ConfigResource(msgspec.Struct, frozen=True, gc=False):
    resource_name: str = ""
    resource_type: Annotated[Int8, wire(since=1)] = 16


class ListConfigResourcesResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    config_resources: tuple[ConfigResource, ...] = ()
