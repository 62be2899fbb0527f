"""A request of every API, with what Kafka answers if the client has each permission that it needs, or lacks one.

The cluster has the topic `t`; the group `g`, with an offset for it; the group `c`, whose member reads it with
`group.protocol=consumer`; and the transactional id `x`, whose open transaction includes it.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

import attrs
import msgspec

from tests.lab.broker.parties import join_request, sync_request
from tests.lab.broker.records import TRANSACTIONAL, encoded
from yakt.ids import Uuid
from yakt.kafka import apis as forwarded
from yakt.kafka.apis import Api
from yakt.kafka.messages import brokers, cluster, configs, fetch, security, topics, voters
from yakt.kafka.messages.replicas import DescribeTopicPartitionsRequest, TopicRequest
from yakt.lab.broker import apis
from yakt.lab.broker.messages import descriptions, groups, logs, offsets, transactions
from yakt.lab.broker.permissions import CLUSTER, GROUP, TOPIC, TRANSACTIONAL_ID
from yakt.metadata.acls import CLUSTER_NAME

TOPIC_ID = Uuid(b"the id of topic!")
"""Stands for the id of `t`, which the controller chooses."""


@attrs.frozen
class Scenario:
    """`denied` has the outcome for each type of resource on which the permission is missing.

    An outcome names each error with the list of the response in which it stands, or `top`. `shows` adds to it.
    """

    api: Api
    request: Any
    denied: Mapping[str, str]
    allowed: str = "ok"
    version: int | None = None
    variant: str = ""
    topic: str = "t"
    group: str = "g"
    shows: Callable[[Any], object] | None = None

    def __str__(self) -> str:
        return "-".join(filter(None, (self.api.name, "" if self.version is None else f"v{self.version}", self.variant)))

    def name_of(self, resource: str) -> str:
        return {TOPIC: self.topic, GROUP: self.group, TRANSACTIONAL_ID: "x", CLUSTER: CLUSTER_NAME}[resource]

    def outcome(self, response: Any) -> str:
        errors = " ".join(dict.fromkeys(_errors(response, "top"))) or "ok"
        return errors if self.shows is None else f"{errors} {self.shows(response)}"


def _errors(value: Any, place: str) -> Iterator[str]:
    if isinstance(value, tuple):
        for one in value:
            yield from _errors(one, place)
    elif isinstance(value, msgspec.Struct):
        for name, one in msgspec.structs.asdict(value).items():
            if name == "error_code" and one:
                yield f"{place}:{one}"
            yield from _errors(one, "partition" if "partition" in name else "item")


def with_topic_id(value: Any, topic_id: Uuid) -> Any:
    """The same request with the real id in place of TOPIC_ID."""
    if isinstance(value, tuple):
        return tuple(with_topic_id(one, topic_id) for one in value)
    if isinstance(value, msgspec.Struct):
        return type(value)(*with_topic_id(msgspec.structs.astuple(value), topic_id))
    return topic_id if value == TOPIC_ID else value


def _produce(name: str = "t", transactional_id: str | None = None, **batch: Any) -> logs.ProduceRequest:
    data = (logs.ProducePartition(0, encoded(b"a", **batch)),)
    return logs.ProduceRequest(transactional_id, -1, 100_000, (logs.ProduceTopic(name, TOPIC_ID, data),))


def _fetch(name: str = "t", **more: Any) -> fetch.FetchRequest:
    partitions = (fetch.FetchPartition(partition_max_bytes=1000),)
    return fetch.FetchRequest(topics=(fetch.FetchTopic(name, TOPIC_ID, partitions),), **more)


def _metadata(name: str) -> descriptions.MetadataRequest:
    return descriptions.MetadataRequest((descriptions.MetadataRequestTopic(name=name),), False)


def _offset_fetch(asked: tuple[offsets.OffsetFetchRequestTopic, ...] | None) -> offsets.OffsetFetchRequest:
    return offsets.OffsetFetchRequest("g", asked, (offsets.OffsetFetchRequestGroup("g", topics=asked),))


def _offsets_shown(response: offsets.OffsetFetchResponse) -> list[int]:
    found = response.groups[0].topics if response.groups else response.topics
    return [one.committed_offset for topic in found for one in topic.partitions]


def _has(field: str, key: str, name: str) -> Callable[[Any], str]:
    return lambda response: "listed" if name in [getattr(one, key) for one in getattr(response, field)] else "hidden"


def _on_configs(resource: str, kind: int, name: str, key: str, value: str, code: int) -> Iterator[Scenario]:
    denied = {resource: f"item:{code}"}
    described = configs.DescribeConfigsRequest((configs.DescribeConfigsResource(kind, name),))
    yield Scenario(
        apis.DESCRIBE_CONFIGS, described, {resource: f"item:{code} False"}, "ok True", variant=resource,
        shows=lambda response: bool(response.results[0].configs) or (kind == 32 and not response.results[0].error_code),
    )  # fmt: skip
    whole = configs.AlterConfigsResource(kind, name, (configs.AlterConfig(key, value),))
    yield Scenario(forwarded.ALTER_CONFIGS, configs.AlterConfigsRequest((whole,), True), denied, variant=resource)
    yield Scenario(forwarded.INCREMENTAL_ALTER_CONFIGS, _set_config(kind, name, key, value), denied, variant=resource)


def _set_config(kind: int, name: str, key: str, value: str) -> configs.IncrementalAlterConfigsRequest:
    resource = configs.IncrementalAlterConfigsResource(kind, name, (configs.IncrementalAlterConfig(key, 0, value),))
    return configs.IncrementalAlterConfigsRequest((resource,), True)


_T0 = (transactions.NamedPartitions("t", (0,)),)
_OFFSET = (offsets.OffsetFetchRequestTopic("t", TOPIC_ID, (0,)),)
_COMMIT = offsets.OffsetCommitRequest(
    "g", topics=(offsets.OffsetCommitRequestTopic("t", TOPIC_ID, (offsets.OffsetCommitRequestPartition(0, 7),)),)
)
_PER_TOPIC, _PER_PARTITION, _CLUSTER = {TOPIC: "item:29"}, {TOPIC: "partition:29"}, {CLUSTER: "top:31"}
_MEMBER = {GROUP: "top:30"}
_STRANGER = 10**9, 0
"""A producer id and epoch that `x` does not have. A client that has the permission is told so, with error 49."""

# fmt: off
SCENARIOS = (
    # Topics and records.
    Scenario(apis.METADATA, _metadata("t"), _PER_TOPIC),
    Scenario(apis.METADATA, _metadata("missing"), _PER_TOPIC, "item:3", variant="missing", topic="missing"),
    Scenario(apis.METADATA, descriptions.MetadataRequest((descriptions.MetadataRequestTopic(TOPIC_ID),)),
             {TOPIC: "item:29 None"}, "ok t", variant="id", shows=lambda response: response.topics[0].name),
    Scenario(apis.METADATA, descriptions.MetadataRequest(None), {TOPIC: "ok hidden"}, "ok listed", variant="all",
             shows=_has("topics", "name", "t")),
    Scenario(apis.DESCRIBE_TOPIC_PARTITIONS,
             DescribeTopicPartitionsRequest((TopicRequest("t"),)), _PER_TOPIC),
    Scenario(apis.DESCRIBE_TOPIC_PARTITIONS, DescribeTopicPartitionsRequest(), {TOPIC: "ok hidden"},
             "ok listed", variant="all", shows=_has("topics", "name", "t")),
    Scenario(apis.PRODUCE, _produce(), _PER_PARTITION),
    Scenario(apis.PRODUCE, _produce("missing"), _PER_PARTITION, "partition:3", 9, "missing", "missing"),
    Scenario(apis.PRODUCE, _produce(producer=(10**8, 0, 0)), _PER_PARTITION, version=9, variant="idempotent"),
    Scenario(apis.PRODUCE, _produce("t", "x", producer=(*_STRANGER, 0), attributes=TRANSACTIONAL),
             {TOPIC: "partition:29", TRANSACTIONAL_ID: "partition:53"}, "partition:49", 11, "transactional"),
    Scenario(apis.FETCH, _fetch(), _PER_PARTITION),
    Scenario(apis.FETCH, _fetch("missing"), _PER_PARTITION, "partition:3", 12, "missing", "missing"),
    Scenario(apis.FETCH, _fetch("missing", replica_id=12), {CLUSTER: "partition:29"}, "partition:3", 12, "follower"),
    Scenario(apis.LIST_OFFSETS,
             logs.ListOffsetsRequest(-1, 0, (logs.ListOffsetsTopic("t", (logs.ListOffsetsPartition(0, -1, -1),)),)),
             _PER_PARTITION),
    Scenario(apis.OFFSET_FOR_LEADER_EPOCH,
             logs.OffsetForLeaderEpochRequest(
                 -1, (logs.OffsetForLeaderTopic("t", (logs.OffsetForLeaderPartition(),)),)),
             _PER_PARTITION),
    Scenario(apis.DELETE_RECORDS,
             logs.DeleteRecordsRequest((logs.DeleteRecordsTopic("t", (logs.DeleteRecordsPartition(),)),), 100_000),
             _PER_PARTITION),
    Scenario(apis.DESCRIBE_PRODUCERS, transactions.DescribeProducersRequest(_T0), _PER_PARTITION),
    # Groups and their offsets.
    Scenario(apis.FIND_COORDINATOR, groups.FindCoordinatorRequest("", 0, ("g",)), {GROUP: "item:30"}),
    Scenario(apis.FIND_COORDINATOR, groups.FindCoordinatorRequest("x", 1), {TRANSACTIONAL_ID: "top:53"}, version=3),
    Scenario(apis.JOIN_GROUP, join_request("new"), _MEMBER, "top:79", group="new"),
    Scenario(apis.SYNC_GROUP, sync_request("g", "nobody", 1), _MEMBER, "top:25"),
    Scenario(apis.HEARTBEAT, groups.HeartbeatRequest("g", 1, "nobody"), _MEMBER, "top:25"),
    Scenario(apis.LEAVE_GROUP, groups.LeaveGroupRequest("g", "", (groups.MemberIdentity("nobody"),)), _MEMBER,
             "item:25"),
    Scenario(apis.CONSUMER_GROUP_HEARTBEAT,
             groups.ConsumerGroupHeartbeatRequest("c2", "m", 0, None, None, 100_000, ("t",), topic_partitions=()),
             {GROUP: "top:30", TOPIC: "top:29"}, group="c2"),
    Scenario(apis.LIST_GROUPS, groups.ListGroupsRequest(), {GROUP: "ok hidden"}, "ok listed",
             shows=_has("groups", "group_id", "g")),
    Scenario(apis.DESCRIBE_GROUPS, groups.DescribeGroupsRequest(("g",)), {GROUP: "item:30"}),
    Scenario(apis.CONSUMER_GROUP_DESCRIBE, groups.ConsumerGroupDescribeRequest(("c",)),
             {GROUP: "item:30", TOPIC: "item:29"}, group="c"),
    Scenario(apis.DELETE_GROUPS, groups.DeleteGroupsRequest(("missing",)), {GROUP: "item:30"}, "item:69",
             group="missing"),
    Scenario(apis.OFFSET_COMMIT, _COMMIT, {GROUP: "partition:30", TOPIC: "partition:29"}),
    Scenario(apis.OFFSET_COMMIT, _COMMIT, {GROUP: "partition:30", TOPIC: "partition:29"}, version=2),
    Scenario(apis.OFFSET_FETCH, _offset_fetch(_OFFSET), {GROUP: "item:30 []", TOPIC: "partition:29 [-1]"}, "ok [7]",
             shows=_offsets_shown),
    Scenario(apis.OFFSET_FETCH, _offset_fetch(_OFFSET), {GROUP: "partition:30 [-1]", TOPIC: "partition:29 [-1]"},
             "ok [7]", 1, shows=_offsets_shown),
    Scenario(apis.OFFSET_FETCH, _offset_fetch(None), {GROUP: "top:30 []", TOPIC: "ok []"}, "ok [7]", 7, "all",
             shows=_offsets_shown),
    Scenario(apis.OFFSET_DELETE,
             offsets.OffsetDeleteRequest(
                 "c", (offsets.OffsetDeleteRequestTopic("t", (offsets.OffsetDeleteRequestPartition(0),)),)),
             {GROUP: "top:30", TOPIC: "partition:29"}, "partition:86", group="c"),
    # Transactions.
    Scenario(apis.INIT_PRODUCER_ID, logs.InitProducerIdRequest(), _CLUSTER, variant="idempotent"),
    Scenario(apis.INIT_PRODUCER_ID, logs.InitProducerIdRequest("x", 2**31 - 1), {TRANSACTIONAL_ID: "top:53"}, "top:50"),
    Scenario(apis.ADD_PARTITIONS_TO_TXN, transactions.AddPartitionsToTxnRequest((), "x", *_STRANGER, _T0),
             {TRANSACTIONAL_ID: "partition:53", TOPIC: "partition:29"}, "partition:49", 3),
    Scenario(apis.ADD_PARTITIONS_TO_TXN,
             transactions.AddPartitionsToTxnRequest(
                 (transactions.AddPartitionsToTxnTransaction("x", *_STRANGER, False, _T0),)),
             _CLUSTER, "partition:49", 5),
    Scenario(apis.ADD_OFFSETS_TO_TXN, transactions.AddOffsetsToTxnRequest("x", *_STRANGER, "g"),
             {TRANSACTIONAL_ID: "top:53", GROUP: "top:30"}, "top:49"),
    Scenario(apis.TXN_OFFSET_COMMIT,
             offsets.TxnOffsetCommitRequest(
                 "x", "g", *_STRANGER,
                 topics=(offsets.TxnOffsetCommitRequestTopic("t", (offsets.TxnOffsetCommitRequestPartition(),)),)),
             {TRANSACTIONAL_ID: "partition:53", GROUP: "partition:30", TOPIC: "partition:29"}, "partition:49", 4),
    Scenario(apis.END_TXN, transactions.EndTxnRequest("x", *_STRANGER), {TRANSACTIONAL_ID: "top:53"}, "top:49", 4),
    Scenario(apis.WRITE_TXN_MARKERS,
             transactions.WriteTxnMarkersRequest((transactions.WritableTxnMarker(10**7, 0, False, _T0),)),
             {CLUSTER: "partition:31"}),
    Scenario(apis.DESCRIBE_TRANSACTIONS, transactions.DescribeTransactionsRequest(("x",)),
             {TRANSACTIONAL_ID: "item:53 hidden", TOPIC: "ok hidden"}, "ok listed",
             shows=lambda response: _has("topics", "name", "t")(response.transaction_states[0])),
    Scenario(apis.LIST_TRANSACTIONS, transactions.ListTransactionsRequest(), {TRANSACTIONAL_ID: "ok hidden"},
             "ok listed", shows=_has("transaction_states", "transactional_id", "x")),
    # Administration.
    *_on_configs(TOPIC, 2, "t", "retention.ms", "5", 29),
    *_on_configs(GROUP, 32, "g", "consumer.session.timeout.ms", "50000", 30),
    *_on_configs(CLUSTER, 4, "11", "message.max.bytes", "5000", 31),
    Scenario(forwarded.INCREMENTAL_ALTER_CONFIGS, _set_config(4, "11", "num.partitions", "3"), {CLUSTER: "item:31"},
             "item:42", variant="invalid"),
    Scenario(apis.LIST_CONFIG_RESOURCES, descriptions.ListConfigResourcesRequest(), _CLUSTER),
    Scenario(apis.DESCRIBE_CLIENT_QUOTAS, descriptions.DescribeClientQuotasRequest(), _CLUSTER),
    Scenario(apis.DESCRIBE_ACLS, security.DescribeAclsRequest(1, None, 1, None, None, 1, 1), _CLUSTER),
    Scenario(apis.DESCRIBE_LOG_DIRS, logs.DescribeLogDirsRequest(None), _CLUSTER),
    Scenario(apis.DESCRIBE_USER_SCRAM_CREDENTIALS,
             descriptions.DescribeUserScramCredentialsRequest((descriptions.UserName("nobody"),)),
             {CLUSTER: "top:31 item:31"}, "item:91"),
    Scenario(apis.CREATE_TOPICS, topics.CreateTopicsRequest((topics.CreatableTopic("new", 1, 1),), 60_000, True),
             _PER_TOPIC, topic="new"),
    Scenario(apis.DELETE_TOPICS, topics.DeleteTopicsRequest((topics.DeleteTopicState("old"),), (), 100_000),
             _PER_TOPIC, topic="old"),
    Scenario(forwarded.CREATE_PARTITIONS,
             topics.CreatePartitionsRequest((topics.CreatePartitionsTopic("t", 2),), 100_000, True), _PER_TOPIC),
    Scenario(forwarded.ALTER_CLIENT_QUOTAS,
             configs.AlterClientQuotasRequest((configs.AlterClientQuotasEntry(
                 (configs.AlterClientQuotasEntity("user", "bob"),),
                 (configs.AlterClientQuotasOp("producer_byte_rate", 1000),)),), True),
             {CLUSTER: "item:31"}),
    Scenario(forwarded.LIST_PARTITION_REASSIGNMENTS, topics.ListPartitionReassignmentsRequest(), _CLUSTER),
    Scenario(forwarded.DESCRIBE_QUORUM,
             cluster.DescribeQuorumRequest(
                 (cluster.DescribeQuorumTopic("__cluster_metadata", (cluster.DescribeQuorumPartition(0),)),)),
             _CLUSTER),
    Scenario(apis.CREATE_ACLS,
             security.CreateAclsRequest((security.AclCreation(2, "bobs", 3, "User:bob", "*", 3, 3),)),
             {CLUSTER: "item:31"}),
    Scenario(apis.DELETE_ACLS,
             security.DeleteAclsRequest((security.DeleteAclsFilter(1, None, 1, "User:bob", None, 1, 1),)),
             {CLUSTER: "item:31"}),
    Scenario(forwarded.ELECT_LEADERS, topics.ElectLeadersRequest(0, (topics.ElectLeadersTopicPartitions("t", (0,)),)),
             {CLUSTER: "top:31 partition:31"}, "partition:84"),
    Scenario(forwarded.ALTER_PARTITION_REASSIGNMENTS,
             topics.AlterPartitionReassignmentsRequest(
                 topics=(topics.ReassignableTopic("t", (topics.ReassignablePartition(0),)),)),
             {CLUSTER: "top:31 partition:31"}, "partition:85"),
    Scenario(forwarded.ALTER_USER_SCRAM_CREDENTIALS,
             security.AlterUserScramCredentialsRequest((security.ScramCredentialDeletion("nobody", 1),)),
             {CLUSTER: "item:31"}, "item:91"),
    Scenario(forwarded.UPDATE_FEATURES,
             cluster.UpdateFeaturesRequest(60_000, (cluster.FeatureUpdate("group.version", 1),), True), _CLUSTER),
    Scenario(forwarded.UNREGISTER_BROKER, brokers.UnregisterBrokerRequest(99), _CLUSTER, "top:102"),
    Scenario(forwarded.UNREGISTER_CONTROLLER, cluster.UnregisterControllerRequest(99), _CLUSTER, "top:136"),
    Scenario(forwarded.ADD_RAFT_VOTER, voters.AddRaftVoterRequest("another", 1000, 99), _CLUSTER, "top:104"),
    Scenario(forwarded.REMOVE_RAFT_VOTER, voters.RemoveRaftVoterRequest("another", 99), _CLUSTER, "top:104"),
)
# fmt: on
