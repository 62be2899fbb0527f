"""DescribeTopicPartitions, DescribeClientQuotas, DescribeUserScramCredentials and ListConfigResources.

The messages of Metadata can be imported from here too.
"""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.kafka.messages.replicas import MetadataRequest as MetadataRequest
from yakt.kafka.messages.replicas import MetadataRequestTopic as MetadataRequestTopic
from yakt.kafka.messages.replicas import MetadataResponse as MetadataResponse
from yakt.kafka.messages.replicas import MetadataResponseBroker as MetadataResponseBroker
from yakt.kafka.messages.replicas import MetadataResponsePartition as MetadataResponsePartition
from yakt.kafka.messages.replicas import MetadataResponseTopic as MetadataResponseTopic
from yakt.wire.schema import Int8, Int16, Int32, wire


class TopicRequest(msgspec.Struct, frozen=True, gc=False):
    name: str = ""


class Cursor(msgspec.Struct, frozen=True, gc=False):
    topic_name: str = ""
    partition_index: Int32 = 0


class DescribeTopicPartitionsRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[TopicRequest, ...] = ()
    response_partition_limit: Int32 = 2000
    cursor: Cursor | None = None


class DescribeTopicPartitionsResponsePartition(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    partition_index: Int32 = 0
    leader_id: Int32 = 0
    leader_epoch: Int32 = -1
    replica_nodes: tuple[Int32, ...] = ()
    isr_nodes: tuple[Int32, ...] = ()
    eligible_leader_replicas: tuple[Int32, ...] | None = None
    last_known_elr: tuple[Int32, ...] | None = None
    offline_replicas: tuple[Int32, ...] = ()


class DescribeTopicPartitionsResponseTopic(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    name: str | None = None
    topic_id: Uuid = ZERO_UUID
    is_internal: bool = False
    partitions: tuple[DescribeTopicPartitionsResponsePartition, ...] = ()
    topic_authorized_operations: Int32 = -2147483648


class DescribeTopicPartitionsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    topics: tuple[DescribeTopicPartitionsResponseTopic, ...] = ()
    next_cursor: Cursor | None = None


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
