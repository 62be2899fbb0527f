"""DescribeCluster, DescribeQuorum, UpdateFeatures and the registration of controllers."""

from collections.abc import Sequence

from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID
from yakt.image.listener_names import DEFAULT_NAME, listener_names
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.fetch import METADATA_TOPIC
from yakt.kafka.messages import cluster as wire
from yakt.kafka.plan import Plan, attempt, error_of, message_of
from yakt.kafka.request_context import RequestContext
from yakt.metadata import commands, errors
from yakt.metadata.acls import OPERATIONS
from yakt.metadata.answers import Result
from yakt.metadata.permissions import on_cluster
from yakt.metadata.records import ControllerEndpoint, ControllerFeature, RegisterControllerRecord
from yakt.raft.statistics import ReplicaStatistics, Statistics

BROKERS, CONTROLLERS = 1, 2
"""Endpoint types."""
RESULTS_UNTIL = 2
"""From this version on, a successful UpdateFeatures response does not list the features."""
DOWNGRADES = {1: "", 2: "safe", 3: "unsafe"}
"""How SetFeatures may lower a level, by Kafka's upgrade type. 1 is an upgrade."""
CLUSTER_OPERATIONS = (
    "CREATE",
    "ALTER",
    "DESCRIBE",
    "CLUSTER_ACTION",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "IDEMPOTENT_WRITE",
)
NOT_ASKED = -(2**31)


def describe_cluster(request: wire.DescribeClusterRequest, context: RequestContext) -> wire.DescribeClusterResponse:
    """The registered controllers. Every node answers, because tools ask any of them first."""
    if request.endpoint_type == BROKERS:
        return wire.DescribeClusterResponse(
            error_code=ErrorCode.MISMATCHED_ENDPOINT_TYPE,
            error_message="The request was sent to an endpoint of type CONTROLLER, "
            "but we wanted an endpoint of type BROKER",
            endpoint_type=request.endpoint_type,
        )
    if request.endpoint_type != CONTROLLERS:
        return wire.DescribeClusterResponse(
            error_code=ErrorCode.UNSUPPORTED_ENDPOINT_TYPE,
            error_message=f"Unsupported endpoint type {request.endpoint_type}",
            endpoint_type=request.endpoint_type,
        )
    nodes, name = [], listener_name(context)
    for row in context.image.controllers.rows():
        record = row.record
        assert isinstance(record, RegisterControllerRecord)
        nodes += [
            wire.DescribeClusterBroker(record.controller_id, end_point.host, end_point.port)
            for end_point in record.end_points
            if end_point.name == name
        ]
    operations = _operations(context) if request.include_cluster_authorized_operations else NOT_ASKED
    is_registered = any(node.broker_id == context.leader_id for node in nodes)
    return wire.DescribeClusterResponse(
        endpoint_type=CONTROLLERS,
        cluster_id=context.cluster_id,
        controller_id=context.leader_id if is_registered and context.leader_id is not None else -1,
        brokers=tuple(nodes),
        cluster_authorized_operations=operations,
    )


def _operations(context: RequestContext) -> int:
    """A bit for each operation on the cluster that the caller may perform; none without DESCRIBE (KIP-430)."""
    allowed = [word for word in CLUSTER_OPERATIONS if context.viewer.may(on_cluster(word))]
    return sum(1 << OPERATIONS[word] for word in allowed) if "DESCRIBE" in allowed else 0


def describe_quorum(request: wire.DescribeQuorumRequest, context: RequestContext) -> wire.DescribeQuorumResponse:
    """The state of the metadata partition, known to the leader alone. No other partition can be described."""
    named = [(topic.topic_name, asked.partition_index) for topic in request.topics for asked in topic.partitions]
    if len(request.topics) != 1 or named != [(METADATA_TOPIC, 0)]:
        return wire.DescribeQuorumResponse(
            topics=tuple(
                wire.DescribeQuorumTopicResult(
                    topic.topic_name,
                    tuple(
                        wire.DescribeQuorumPartitionResult(
                            asked.partition_index,
                            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                            "This server does not host this topic-partition.",
                        )
                        for asked in topic.partitions
                    ),
                )
                for topic in request.topics
            )
        )
    if not context.is_controller:
        why = "This node is not the leader of the metadata partition."
        refused = wire.DescribeQuorumPartitionResult(0, ErrorCode.NOT_LEADER_OR_FOLLOWER, why)
        return wire.DescribeQuorumResponse(topics=(wire.DescribeQuorumTopicResult(METADATA_TOPIC, (refused,)),))
    statistics = context.statistics()
    partition = wire.DescribeQuorumPartitionResult(
        error_message="",
        leader_id=statistics.me.id,
        leader_epoch=statistics.epoch,
        high_watermark=statistics.high_watermark if statistics.is_high_watermark_current else -1,
        current_voters=_replicas(
            statistics, statistics.voters, context.wall_ms, has_directories=statistics.kraft_version > 0
        ),
        observers=_replicas(statistics, statistics.observers, context.wall_ms, has_directories=True),
    )
    return wire.DescribeQuorumResponse(
        error_message="",
        topics=(wire.DescribeQuorumTopicResult(METADATA_TOPIC, (partition,)),),
        nodes=_nodes(statistics, context),
    )


def _replicas(
    statistics: Statistics, replicas: Sequence[ReplicaStatistics], wall_ms: int, *, has_directories: bool
) -> tuple[wire.DescribeQuorumReplicaState, ...]:
    def timestamp(instant: float | None) -> int:
        return -1 if instant is None else wall_ms - int((statistics.now - instant) * 1000)

    def end_offset(replica: ReplicaStatistics) -> int:
        if replica.id == statistics.me.id and not replica.is_namesake:
            return statistics.log_end_offset
        return -1 if replica.end_offset is None else replica.end_offset

    return tuple(
        wire.DescribeQuorumReplicaState(
            replica.id,
            replica.directory_id if replica.directory_id is not None and has_directories else ZERO_UUID,
            end_offset(replica),
            timestamp(replica.last_fetch),
            timestamp(replica.last_caught_up),
        )
        for replica in replicas
    )


def _nodes(statistics: Statistics, context: RequestContext) -> tuple[wire.DescribeQuorumNode, ...]:
    nodes, name = [], listener_name(context)
    for voter in statistics.voters:
        address = context.find_address(voter.id)
        listeners = () if address is None else (wire.DescribeQuorumListener(name, address.host, address.port),)
        nodes.append(wire.DescribeQuorumNode(voter.id, listeners))
    return tuple(nodes)


def listener_name(context: RequestContext) -> str:
    """The name under which brokers and tools look up the listener of a node."""
    names = listener_names(context.image, context.leader_id)
    return names[0] if names else DEFAULT_NAME


def update_features(request: wire.UpdateFeaturesRequest, context: RequestContext) -> Plan:
    """All features are updated, or none (KIP-1022)."""

    def command() -> commands.SetFeatures:
        changes = []
        for update in request.feature_updates:
            # Version 0 has `allow_downgrade` in place of the type, which is then its default, an upgrade.
            downgrade = "safe" if update.allow_downgrade else DOWNGRADES.get(update.upgrade_type)
            if downgrade is None:
                why = "The controller does not support the given upgrade type."
                raise errors.invalid_feature_update(update.feature, update.max_version_level, why)
            changes.append(commands.FeatureChange(update.feature, update.max_version_level, downgrade))
        return commands.SetFeatures(tuple(changes))

    def respond(results: Sequence[Result]) -> wire.UpdateFeaturesResponse:
        [result] = results
        if isinstance(result, RefusedError):
            message = message_of(result)
            if result.code == "INVALID_UPDATE_VERSION":
                # Kafka's tool prints the message for each feature of the request, including the valid ones.
                message = f"The update failed for all features since the following feature had an error: {message}"
            return wire.UpdateFeaturesResponse(error_code=error_of(result), error_message=message)
        if context.version >= RESULTS_UNTIL:
            return wire.UpdateFeaturesResponse()
        return wire.UpdateFeaturesResponse(
            results=tuple(wire.UpdatableFeatureResult(update.feature) for update in request.feature_updates)
        )

    return Plan([attempt(command)], respond, timeout_ms=request.timeout_ms, is_check=request.validate_only)


def controller_registration(request: wire.ControllerRegistrationRequest, context: RequestContext) -> Plan:
    """Sent by a controller of Kafka's that follows the quorum without being a voter."""
    command = commands.RegisterController(
        request.controller_id,
        request.incarnation_id,
        tuple(
            ControllerEndpoint(listener.name, listener.host, listener.port, listener.security_protocol)
            for listener in request.listeners
        ),
        tuple(
            ControllerFeature(feature.name, feature.min_supported_version, feature.max_supported_version)
            for feature in request.features
        ),
    )

    def respond(results: Sequence[Result]) -> wire.ControllerRegistrationResponse:
        [result] = results
        return wire.ControllerRegistrationResponse(error_code=error_of(result), error_message=message_of(result) or "")

    return Plan([command], respond)


def unregister_controller(request: wire.UnregisterControllerRequest, context: RequestContext) -> Plan:
    """Removes the registration of a controller that has left the quorum."""

    def respond(results: Sequence[Result]) -> wire.UnregisterControllerResponse:
        [result] = results
        return wire.UnregisterControllerResponse(error_code=error_of(result), error_message=message_of(result))

    return Plan([commands.UnregisterController(request.controller_id)], respond)
