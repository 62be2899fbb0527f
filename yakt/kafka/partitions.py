"""AlterPartitionReassignments, ListPartitionReassignments and ElectLeaders."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from yakt.errors import RefusedError
from yakt.image.partition_table import LEADERLESS, NOT_PREFERRED, REASSIGNING
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.error_messages import ELECTIONS, REASSIGNMENTS
from yakt.kafka.messages import topics as wire
from yakt.kafka.plan import Plan, attempt, batch, error_of, outcome_of, refusal
from yakt.kafka.request_context import RequestContext
from yakt.metadata import commands
from yakt.metadata.answers import Result
from yakt.metadata.permissions import on_cluster

PREFERRED, UNCLEAN = 0, 1
"""Election types."""
ELECTIONS_MAX = 25_000
"""Partitions that one ElectLeaders request may name."""
ELECTIONS_TOGETHER = 1000
"""Elections in one operation. The followers copy one while the leader decides the next."""


def alter_partition_reassignments(request: wire.AlterPartitionReassignmentsRequest, context: RequestContext) -> Plan:
    """Starts reassignments; a partition without replicas has its current reassignment cancelled."""

    def item(topic: str, asked: wire.ReassignablePartition) -> commands.ReassignPartition | commands.CancelReassignment:
        if asked.replicas is None:
            return commands.CancelReassignment(topic, asked.partition_index)
        if not request.allow_replication_factor_change:
            _check_replication_factor(topic, asked.partition_index, asked.replicas, context)
        return commands.ReassignPartition(topic, asked.partition_index, asked.replicas)

    def respond(results: Sequence[Result]) -> wire.AlterPartitionReassignmentsResponse:
        remaining = iter(results)

        def partition(asked: wire.ReassignablePartition) -> wire.ReassignablePartitionResponse:
            code, message = outcome_of(next(remaining), REASSIGNMENTS)
            return wire.ReassignablePartitionResponse(asked.partition_index, code, message)

        return wire.AlterPartitionReassignmentsResponse(
            allow_replication_factor_change=request.allow_replication_factor_change,
            responses=tuple(
                wire.ReassignableTopicResponse(topic.name, tuple(map(partition, topic.partitions)))
                for topic in request.topics
            ),
        )

    return Plan(
        [attempt(item, topic.name, asked) for topic in request.topics for asked in topic.partitions],
        respond,
        timeout_ms=request.timeout_ms,
        combine=batch,
    )


def _check_replication_factor(topic: str, partition: int, replicas: tuple[int, ...], context: RequestContext) -> None:
    """Raises RefusedError if a partition has another number of replicas, apart from those being removed.

    Replicas that no partition can have are left to the controller, whose error comes first in Kafka too.
    """
    topic_row = context.image.topics.get(topic)
    row = None if topic_row is None else context.image.partitions.get((topic_row.id, partition))
    is_possible = replicas and len(set(replicas)) == len(replicas) and all(map(context.image.brokers.get, replicas))
    if row is None or not is_possible:
        return
    current = len(set(row.replicas) - set(row.removing))
    if len(replicas) != current:
        raise refusal(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"The replication factor is changed from {current} to {len(replicas)}",
        )


def elect_leaders(request: wire.ElectLeadersRequest, context: RequestContext) -> Plan:
    """Elects leaders for the partitions named, or for all. As in Kafka, the request is not atomic."""
    named = sum(len(topic.partitions) for topic in request.topic_partitions or ())
    is_known_type = request.election_type in (PREFERRED, UNCLEAN)
    if named > ELECTIONS_MAX:
        why = f"{named} partitions were named, but one request may name at most {ELECTIONS_MAX}"
        refused = refusal(ErrorCode.POLICY_VIOLATION, why)
        return Plan([refused], lambda results: wire.ElectLeadersResponse(error_code=error_of(results[0])))
    partitions = list(_partitions_to_elect(request, context))

    items: Sequence[commands.ElectLeader | RefusedError]
    if is_known_type:
        is_unclean = request.election_type == UNCLEAN
        items = [commands.ElectLeader(topic, partition, unclean=is_unclean) for topic, partition in partitions]
    else:
        items = [refusal(ErrorCode.INVALID_REQUEST, f"Unknown election type {request.election_type}")] * len(partitions)

    def respond(results: Sequence[Result]) -> wire.ElectLeadersResponse:
        topics: defaultdict[str, list[wire.ElectLeadersPartitionResult]] = defaultdict(list)
        for (topic, partition), result in zip(partitions, results, strict=True):
            code, message = outcome_of(result, ELECTIONS)
            # Where no partitions were named, those that needed no election are not in the response.
            if request.topic_partitions is not None or code != ErrorCode.ELECTION_NOT_NEEDED:
                topics[topic].append(wire.ElectLeadersPartitionResult(partition, code, message))
        return wire.ElectLeadersResponse(
            error_code=ErrorCode.NONE if is_known_type else ErrorCode.INVALID_REQUEST,
            replica_election_results=tuple(
                wire.ReplicaElectionResult(topic, tuple(results)) for topic, results in topics.items()
            ),
        )

    return Plan(items, respond, timeout_ms=request.timeout_ms, combine=batch, combined_max=ELECTIONS_TOGETHER)


def _partitions_to_elect(request: wire.ElectLeadersRequest, context: RequestContext) -> Iterator[tuple[str, int]]:
    if request.topic_partitions is not None:
        for named in request.topic_partitions:
            for partition in named.partitions:
                yield named.topic, partition
        return

    # The refusal of a request is built from its plan too, and must name no topic that the caller has not named.
    if not context.viewer.may(on_cluster("ALTER")):
        return

    # Only partitions that may need an election, so that a request for all of a large cluster is not thousands of
    # commands.
    marks = (LEADERLESS,) if request.election_type == UNCLEAN else (LEADERLESS, NOT_PREFERRED)
    rows = [row for mark in marks for row in context.image.partitions.having(mark)]
    yield from sorted((row.topic, row.partition) for row in rows)


def list_partition_reassignments(
    request: wire.ListPartitionReassignmentsRequest, context: RequestContext
) -> wire.ListPartitionReassignmentsResponse:
    """The reassignments under way, of the partitions named or of all."""
    wanted = None if request.topics is None else {one.name: set(one.partition_indexes) for one in request.topics}
    topics: dict[str, list[wire.OngoingPartitionReassignment]] = {}
    for row in sorted(context.image.partitions.having(REASSIGNING), key=lambda row: (row.topic, row.partition)):
        if wanted is None or row.partition in wanted.get(row.topic, ()):
            topics.setdefault(row.topic, []).append(
                wire.OngoingPartitionReassignment(row.partition, row.replicas, row.adding, row.removing)
            )
    return wire.ListPartitionReassignmentsResponse(
        topics=tuple(wire.OngoingTopicReassignment(topic, tuple(ones)) for topic, ones in topics.items())
    )
