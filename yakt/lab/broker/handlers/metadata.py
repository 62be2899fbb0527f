"""Metadata, DescribeCluster, DescribeTopicPartitions and ApiVersions: how clients find their way."""

import math
from collections.abc import Collection, Iterator
from contextlib import contextmanager

import msgspec
import trio

from yakt.ids import ZERO_UUID
from yakt.kafka import api_versions as controller_versions
from yakt.kafka.apis import CREATE_TOPICS
from yakt.kafka.cluster import BROKERS, CONTROLLERS
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import cluster, connections, topics
from yakt.kafka.messages import replicas as wire
from yakt.kafka.plan import attempt
from yakt.lab.broker import apis
from yakt.lab.broker.call import CONTROLLER_S, Call
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.coordinator import INTERNAL_TOPICS, OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from yakt.lab.broker.permissions import AUTO_CREATION, CLUSTER, NOT_ASKED, TOPIC, authorized_operations
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionRow, TopicRow
from yakt.metadata.topic_names import check_name

PARTITIONS_MAX = 2000
"""Of one DescribeTopicPartitions response. Kafka calls this max.request.partition.size.limit."""
CREATION_S = 0.05
"""How long strict brokers hide a topic that they have created. By default, clients wait longer before they retry."""
TOPIC_IDS_SINCE = 12
"""The first version of Metadata in which a client may name a topic by its id."""


def api_versions(request: connections.ApiVersionsRequest, call: Call) -> connections.ApiVersionsResponse:
    """Produce is listed from version 0, as in Kafka: otherwise old releases of librdkafka do not compress."""
    call.client.software = request.client_software_name, request.client_software_version
    response = controller_versions.api_versions(
        request, call.version, call.image, call.shared.cluster_id, has_sasl=False
    )
    offered = tuple(
        connections.ApiVersion(key, 0 if api is apis.PRODUCE else api.min_version, api.max_version)
        for key, api in sorted(apis.APIS.items())
    )
    if response.error_code:
        return response
    # Clients choose the version of transactions by this level, so they must never see a higher one than works here.
    finalized = tuple(
        connections.FinalizedFeature(one.name, 1, 1) if one.name == apis.TRANSACTION_VERSION else one
        for one in response.finalized_features
    )
    levels = {feature.name: feature.max_version_level for feature in finalized}
    supported = tuple(_supported_here(feature, levels.get(feature.name, 0)) for feature in response.supported_features)
    return msgspec.structs.replace(
        response, api_keys=offered, supported_features=supported, finalized_features=finalized
    )


def _supported_here(feature: connections.SupportedFeature, finalized_level: int) -> connections.SupportedFeature:
    """Narrow the controller's range to the levels that work here, since tools such as `yakt check` advise the highest.

    A user may still raise share.version or streams.version. As in Kafka, the range then includes the finalized level.
    """
    level_max = apis.LEVELS_MAX.get(feature.name, feature.max_version)
    return msgspec.structs.replace(feature, max_version=max(level_max, finalized_level))


async def metadata(request: wire.MetadataRequest, call: Call) -> wire.MetadataResponse:
    """The brokers that are not fenced, and the topics. Those that are missing are created if the client allows it.

    A topic that the client may not describe is left out of a list of all topics. If the client names it, the error is
    the same whether or not it exists.
    """
    asked = list(dict.fromkeys(request.topics or ()))
    refused: dict[str, int] = {}
    if request.topics is None or (call.version == 0 and not asked):
        asked = [wire.MetadataRequestTopic(name=name) for name in _visible_topics(call) if not is_hidden(name, call)]
    elif (
        request.allow_auto_topic_creation and call.shared.config.is_on("auto.create.topics.enable") and not call.failure
    ):
        names = {one.name for one in asked if one.name and one.topic_id == ZERO_UUID}
        refused = await _create_for_client(names - call.topic_failures.keys(), call)
    endpoints = call.endpoints(call.image.broker_ids())
    alive = {endpoint[0] for endpoint in endpoints}

    def describe(one: wire.MetadataRequestTopic) -> wire.MetadataResponseTopic:
        if one.topic_id != ZERO_UUID and call.version >= TOPIC_IDS_SINCE:
            topic = call.image.topic_by_id(one.topic_id)
            if topic is None:
                return wire.MetadataResponseTopic(ErrorCode.UNKNOWN_TOPIC_ID, None, one.topic_id)
            if code := call.topic_failures.get(topic.name) or call.denial(TOPIC, topic.name):
                return wire.MetadataResponseTopic(code, None, one.topic_id)
        else:
            name = one.name or ""
            if code := call.topic_failures.get(name) or call.denial(TOPIC, name):
                return wire.MetadataResponseTopic(code, name)
            topic = call.image.topics.get(name)
            if topic is None or name in refused or is_hidden(name, call):
                return wire.MetadataResponseTopic(refused.get(name) or _why_missing(name), name)
        partitions = tuple(_partition(row, alive) for row in call.image.partitions_of(topic))
        is_asked = request.include_topic_authorized_operations
        operations = authorized_operations(call.viewer, TOPIC, topic.name) if is_asked else NOT_ASKED
        return wire.MetadataResponseTopic(
            0, topic.name, topic.id, topic.name in INTERNAL_TOPICS, partitions, operations
        )

    return wire.MetadataResponse(
        brokers=tuple(wire.MetadataResponseBroker(*endpoint) for endpoint in endpoints),
        cluster_id=call.shared.cluster_id,
        controller_id=_controller_id(alive, call),
        topics=tuple(map(describe, asked)),
        cluster_authorized_operations=authorized_operations(call.viewer, CLUSTER)
        if request.include_cluster_authorized_operations
        else NOT_ASKED,
    )


def _visible_topics(call: Call) -> list[str]:
    return [name for name in call.image.topics.sorted_keys() if call.may(TOPIC, name)]


def _partition(row: PartitionRow, alive: Collection[int]) -> wire.MetadataResponsePartition:
    code, leader = (ErrorCode.NONE, row.leader) if row.leader in alive else (ErrorCode.LEADER_NOT_AVAILABLE, NO_LEADER)
    offline = tuple(one for one in row.replicas if one not in alive)
    return wire.MetadataResponsePartition(code, row.partition, leader, row.leader_epoch, row.replicas, row.isr, offline)


def _is_valid(name: str) -> bool:
    return attempt(check_name, name) is None


def _why_missing(name: str) -> ErrorCode:
    return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if _is_valid(name) else ErrorCode.INVALID_TOPIC_EXCEPTION


def _controller_id(alive: Collection[int], call: Call) -> int:
    """The broker to which clients send their administration. Any would do, but a node would not."""
    return call.broker_id if call.broker_id in alive else min(alive, default=-1)


async def _create_for_client(names: Collection[str], call: Call) -> dict[str, int]:
    """As `create_missing`, for the topics that the client may both describe and create.

    Kafka answers before the topic exists. Strict brokers give that answer too.
    """
    missing = {name for name in names if call.image.topics.get(name) is None and call.may(TOPIC, name)}
    denied = {name for name in missing if not call.viewer.may(AUTO_CREATION.need(name))}
    for name in denied:
        call.shared.report_denial(call.client, AUTO_CREATION.need(name))
    wanted = missing - denied
    errors = await create_missing(wanted, call)
    if call.shared.config.is_strict:
        errors = {name: errors.get(name) or _why_missing(name) for name in wanted}
    elif created := [name for name in wanted if call.image.topics.get(name) is not None]:
        call.shared.report_once(
            f"Kafka would have answered UNKNOWN_TOPIC_OR_PARTITION while it created {min(created)} automatically, "
            "which some clients do not retry; here, that needs strict=True (--strict)",
            "topic creation",
        )
    return errors | dict.fromkeys(denied, ErrorCode.TOPIC_AUTHORIZATION_FAILED)


async def create_missing(names: Collection[str], call: Call) -> dict[str, int]:
    """Create those of the topics that do not exist, with the defaults; the error code for each that this fails for."""
    missing = [name for name in sorted(names) if call.image.topics.get(name) is None and _is_valid(name)]
    wanted = tuple(automatic_topic(name, call.shared.config) for name in missing[:PARTITIONS_MAX])
    if wanted:
        with trio.move_on_after(CONTROLLER_S), _hiding([topic.name for topic in wanted], call):
            created = await call.shared.controller.administer(CREATE_TOPICS, topics.CreateTopicsRequest(wanted))
            final = (ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.INVALID_REPLICATION_FACTOR)
            return {topic.name: topic.error_code for topic in created.topics if topic.error_code in final}
    return {}


@contextmanager
def _hiding(names: Collection[str], call: Call) -> Iterator[None]:
    """Strict brokers hide these topics while the block creates them, and for a moment afterwards.

    On Kafka, a request that a client sends without waiting may not find the topic either. librdkafka sends two
    requests at once, and shows only the second response.
    """
    shared = call.shared
    if not shared.config.is_strict:
        yield
        return
    shared.hidden_until = {name: end for name, end in shared.hidden_until.items() if end > call.client.received_at}
    shared.hidden_until |= dict.fromkeys(names, math.inf)
    try:
        yield
    finally:
        now = trio.current_time()
        for name in names:
            is_created = call.image.topics.get(name) is not None
            shared.hidden_until[name] = now + CREATION_S if is_created else now


def is_hidden(name: str, call: Call) -> bool:
    """Whether this request has come too soon after the automatic creation of the topic to find it."""
    return call.client.received_at < call.shared.hidden_until.get(name, -math.inf)


def automatic_topic(name: str, config: BrokerConfig) -> topics.CreatableTopic:
    """A topic as brokers create it at its first use. The internal topics have settings of their own."""
    prefix = {OFFSETS_TOPIC: "offsets.topic", TRANSACTIONS_TOPIC: "transaction.state.log"}.get(name)
    if prefix is None:
        return topics.CreatableTopic(name, -1, -1)
    configs = {"cleanup.policy": "compact"}
    if name == TRANSACTIONS_TOPIC:
        configs["min.insync.replicas"] = config.values[f"{prefix}.min.isr"]
        configs["unclean.leader.election.enable"] = "false"
    size = config.number(f"{prefix}.num.partitions"), config.number(f"{prefix}.replication.factor")
    return topics.CreatableTopic(
        name, *size, configs=tuple(topics.CreatableTopicConfig(*one) for one in configs.items())
    )


def describe_cluster(request: cluster.DescribeClusterRequest, call: Call) -> cluster.DescribeClusterResponse:
    """The brokers, with the fenced ones if the client asks for them."""
    if request.endpoint_type != BROKERS:
        is_known = request.endpoint_type == CONTROLLERS
        return cluster.DescribeClusterResponse(
            error_code=ErrorCode.MISMATCHED_ENDPOINT_TYPE if is_known else ErrorCode.UNSUPPORTED_ENDPOINT_TYPE,
            error_message=f"The request was sent to an endpoint of type BROKER, but asks for {request.endpoint_type}.",
        )
    alive = {row.id for row in call.image.brokers.rows() if not row.fenced}
    endpoints = call.endpoints(call.image.broker_ids(), fenced=request.include_fenced_brokers)
    return cluster.DescribeClusterResponse(
        cluster_id=call.shared.cluster_id,
        controller_id=_controller_id(alive, call),
        brokers=tuple(cluster.DescribeClusterBroker(*one, is_fenced=one[0] not in alive) for one in endpoints),
        cluster_authorized_operations=authorized_operations(call.viewer, CLUSTER)
        if request.include_cluster_authorized_operations
        else NOT_ASKED,
    )


def describe_topic_partitions(
    request: wire.DescribeTopicPartitionsRequest, call: Call
) -> wire.DescribeTopicPartitionsResponse:
    """One page of partitions, with their eligible leader replicas (KIP-966)."""
    cursor = request.cursor or wire.Cursor()
    names = sorted({topic.name for topic in request.topics}) or _visible_topics(call)
    alive = {row.id for row in call.image.brokers.rows() if not row.fenced}
    left = max(1, min(request.response_partition_limit, PARTITIONS_MAX))
    described: list[wire.DescribeTopicPartitionsResponseTopic] = []
    for name in (name for name in names if name >= cursor.topic_name):
        topic = call.image.topics.get(name)
        if (code := call.denial(TOPIC, name)) or topic is None:
            described.append(wire.DescribeTopicPartitionsResponseTopic(code or _why_missing(name), name))
            continue
        first = max(cursor.partition_index, 0) if name == cursor.topic_name else 0
        rows = [row for row in call.image.partitions_of(topic) if row.partition >= first]
        if left:
            described.append(_page_of(topic, rows[:left], alive, authorized_operations(call.viewer, TOPIC, name)))
        if len(rows) > left:
            return wire.DescribeTopicPartitionsResponse(0, tuple(described), wire.Cursor(name, rows[left].partition))
        left -= len(rows)
    return wire.DescribeTopicPartitionsResponse(0, tuple(described))


def _page_of(
    topic: TopicRow, rows: list[PartitionRow], alive: Collection[int], operations: int
) -> wire.DescribeTopicPartitionsResponseTopic:
    partitions = tuple(
        wire.DescribeTopicPartitionsResponsePartition(
            partition_index=row.partition,
            leader_id=row.leader if row.leader in alive else NO_LEADER,
            leader_epoch=row.leader_epoch,
            replica_nodes=row.replicas,
            isr_nodes=row.isr,
            eligible_leader_replicas=row.elr,
            last_known_elr=row.last_known_elr,
            offline_replicas=tuple(one for one in row.replicas if one not in alive),
        )
        for row in rows
    )
    is_internal = topic.name in INTERNAL_TOPICS
    return wire.DescribeTopicPartitionsResponseTopic(0, topic.name, topic.id, is_internal, partitions, operations)
