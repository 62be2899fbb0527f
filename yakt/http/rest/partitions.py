"""The REST handlers that create, list, show and delete partitions, and add or remove their replicas.

The handlers receive values from the URL path that have not been validated yet: `given` is the name or UUID of the
topic, and `number` is the partition number. Each is None for a route whose path does not include it.
"""

from collections.abc import Sequence

from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.problems import bad_field
from yakt.http.rest.fields import Fields, read_number
from yakt.http.rest.lookup import find_broker, find_brokers, find_topic, find_uuids
from yakt.http.rest.records import integer_of
from yakt.http.rest.replies import RouteReply, dry_run_reply, list_reply, record_reply
from yakt.metadata.answers import Answer, Row
from yakt.metadata.commands import CreatePartition, DeletePartition, ReassignPartition
from yakt.metadata.queries import FindTopicsWith, ListPartitions, ShowTopic

REASSIGNMENT_TRIES = 8
"""The maximum number of attempts to change a partition's replicas when concurrent writes to the topic cause conflicts.
"""
_TOPIC_FIELDS = ("topicUUID", "topicName", "topic_name", "topic")


async def create(request: ApiRequest, given: str | None, fields: Fields) -> RouteReply:
    """Add a partition to a topic, or recreate a deleted one. If the path has no topic, the body must name it."""
    name = await find_topic(request, given if given is not None else fields.required_text(*_TOPIC_FIELDS))
    replicas, isr, leader = fields.items("replicas"), fields.items("ISR"), fields.get("leader")
    command = CreatePartition(
        name,
        partition=fields.number("partitionId"),
        replicas=None if replicas is None else await find_brokers(request, replicas, "replicas"),
        isr=None if isr is None else await find_brokers(request, isr, "ISR"),
        leader=None if leader is None else (await find_brokers(request, [leader], "leader"))[0],
    )
    answer = await request.run(command)
    dry_run = await dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    return await _read_back(request, name, integer_of(answer.pairs, "partition"), answer, 201)


async def list_all(request: ApiRequest, given: str | None = None) -> RouteReply:
    """List the partitions of all topics, or of the topic that the path, `topicUUID=` or `topic=` names.

    If the query includes `partitionId=`, the reply is that single partition instead of a list.
    """
    topic = given or request.take_parameter("topicUUID") or request.take_parameter("topic")
    number = request.take_parameter("partitionId")
    if number is not None:
        if topic is None:
            raise bad_field("topicUUID", "is required with partitionId")
        return await show(request, topic, number)
    name = None if topic is None else await find_topic(request, topic)
    path = "/v1/partitions" if given is None else f"/v1/topics/{name}/partitions"
    return await list_reply(request, await request.run(ListPartitions(topic=name, full=True)), path)


async def show(request: ApiRequest, given: str, number: object) -> RouteReply:
    """Return one partition. Raises RefusedError if the topic or the partition does not exist."""
    name = await find_topic(request, given)
    partition = _read_partition_id(number)
    answer = await request.run(_partition_query(name, partition))
    return await record_reply(request, _require_partition(answer, name, partition))


async def delete(request: ApiRequest, given: str | None, number: object) -> RouteReply:
    """Delete a partition by removing its replicas and its leader. Lists omit a partition that has no replicas.

    If the path does not name the topic and the partition, the query parameters must name them.
    """
    topic = given or request.take_parameter("topicUUID") or request.take_parameter("topic")
    if topic is None:
        raise bad_field("topicUUID", "is required")
    partition = _read_partition_id(number if number is not None else request.take_parameter("partitionId"))
    name = await find_topic(request, topic)
    uuid = (await find_uuids(request, topics=[name])).topic_uuid(name)
    answer = await request.run(DeletePartition(name, partition))
    dry_run = await dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    return RouteReply({"topicUUID": uuid, "partitionId": partition, "offset": answer.pairs["offset"]})


async def add_replica(request: ApiRequest, given: str, number: object, broker: object) -> RouteReply:
    """Add a replica on a broker. The broker is listed in `addingReplicas` until the leader has added it to the ISR."""
    broker_id = await find_broker(request, broker)
    return await _reassign(request, await find_topic(request, given), _read_partition_id(number), add=broker_id)


async def remove_replica(request: ApiRequest, given: str, number: object, broker: object) -> RouteReply:
    """Remove a broker's replica. The status is 404 if the broker has no replica of this partition."""
    broker_id = await find_broker(request, broker, with_closed=True)
    return await _reassign(request, await find_topic(request, given), _read_partition_id(number), remove=broker_id)


async def change_replicas(request: ApiRequest, fields: Fields, key: str) -> RouteReply:
    """Add or remove the replica of a single broker, which the request body names.

    `key` is the field that contains the broker: `addingReplicas` or `removingReplicas`. The body may omit the topic if
    exactly one of the topics that the client may see has a partition with this number.
    """
    partition = fields.required_number("partitionId")
    brokers = fields.items(key)
    if brokers is None or len(brokers) != 1:
        raise bad_field(key, "must hold one broker")
    topic = fields.text(*_TOPIC_FIELDS) or await _only_topic_with(request, partition)
    change = add_replica if key == "addingReplicas" else remove_replica
    return await change(request, topic, partition, brokers[0])


async def _only_topic_with(request: ApiRequest, partition: int) -> str:
    """Find the topic that has a partition with this number. Raises RefusedError unless there is exactly one."""
    await request.wait_until_current()
    found = (await request.look_up(FindTopicsWith(partition))).pairs["topics"]
    assert isinstance(found, list)
    if len(found) == 1:
        return str(found[0])
    if not found:
        raise _unknown_partition("?", partition)
    raise RefusedError(
        "BAD_ARGUMENT",
        f"{len(found)} topics have a partition {partition}: name the topic in topicUUID",
        details={"key": "topicUUID", "topics": found[:100]},
    )


async def _reassign(
    request: ApiRequest, name: str, partition: int, *, add: int | None = None, remove: int | None = None
) -> RouteReply:
    """Reassign a partition to its current replicas, with the broker `add` added or the broker `remove` removed.

    A reassignment replaces the whole list of replicas, so this function must read the list first. To avoid overwriting
    a concurrent change, the write carries the offset of that read as `if-offset`. If the topic has changed in between,
    the write fails with CONFLICT, and both steps are repeated, for at most `REASSIGNMENT_TRIES` attempts.

    If the client has supplied its own `if-offset`, a conflict is returned to the client without a retry.
    """
    has_own_offset = "if-offset" in request.parameters
    for tries_left in reversed(range(REASSIGNMENT_TRIES)):
        answer = _require_partition(await request.run_related(_partition_query(name, partition)), name, partition)
        row = answer.rows[0]
        replicas, removing = _broker_ids(row, "replicas"), _broker_ids(row, "removing")
        target = [one for one in replicas if one not in removing and one != remove]
        if add is not None:
            if add in target:
                return await record_reply(request, answer)
            target.append(add)
        elif remove not in replicas:
            raise RefusedError(
                "NOT_FOUND",
                f"broker {remove} holds no replica of {name}:{partition}",
                details={"replicas": replicas},
            )
        if not has_own_offset:
            request.parameters["if-offset"] = str(answer.pairs["offset"])
        try:
            done = await request.run(ReassignPartition(name, partition, tuple(target)))
        except RefusedError as refusal:
            if refusal.code != "CONFLICT" or not tries_left or has_own_offset:
                raise
            continue
        return await dry_run_reply(done) or await _read_back(request, name, partition, done, 200)
    raise AssertionError


async def _read_back(request: ApiRequest, name: str, partition: int, written: Answer, status: int) -> RouteReply:
    """Wait until this node has applied a write, and reply with the partition. `written` is the result of that write."""
    offset = integer_of(written.pairs, "offset")
    answer = await request.run_related(_partition_query(name, partition), min_offset=offset)
    return await record_reply(request, _require_partition(answer, name, partition), status)


def _partition_query(name: str, partition: int) -> ShowTopic:
    """Build a query for a single partition: a page of one row that starts after the preceding partition number."""
    return ShowTopic(name, limit=1, after=str(partition - 1), full=True)


def _require_partition(answer: Answer, name: str, partition: int) -> Answer:
    """Return the answer to `_partition_query` after checking that it contains the requested partition.

    If that partition does not exist, the page is empty or contains a later partition. In both cases, this function
    raises RefusedError (UNKNOWN_TOPIC_OR_PARTITION).
    """
    if not answer.rows or answer.rows[0].pairs["partition"] != partition:
        raise _unknown_partition(name, partition)
    return answer


def _unknown_partition(name: str, partition: int) -> RefusedError:
    return RefusedError(
        "UNKNOWN_TOPIC_OR_PARTITION",
        f"there is no partition {name}:{partition}",
        kafka=3,
        hint="PARTITION LIST",
        details={"topic": name, "partition": partition},
    )


def _read_partition_id(given: object) -> int:
    if given is None:
        raise bad_field("partitionId", "is required")
    number = read_number(given, "partitionId")
    if not 0 <= number < 2**31:
        raise bad_field("partitionId", "must be a partition number")
    return number


def _broker_ids(row: Row, key: str) -> list[int]:
    value = row.pairs[key]
    assert isinstance(value, Sequence)
    return [int(one) for one in value]  # type: ignore[arg-type]  # broker ids
