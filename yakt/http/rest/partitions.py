"""Partitions: create, list, show and delete them, and add or remove their replicas."""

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
"""The maximum number of attempts to change the replicas while other writes to the topic conflict."""
_TOPIC_FIELDS = ("topicUUID", "topicName", "topic_name", "topic")


async def create(request: ApiRequest, given: str | None, fields: Fields) -> RouteReply:
    """Create a topic's next partition, or one that was deleted. `given` None: the body names the topic."""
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
    dry_run = dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    return await _read_back(request, name, integer_of(answer.pairs, "partition"), answer, 201)


async def list_all(request: ApiRequest, given: str | None = None) -> RouteReply:
    """The partitions of all topics, or of the one given in the path, in `topicUUID=` or in `topic=`.

    With `partitionId=` that partition alone.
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
    """One partition."""
    name = await find_topic(request, given)
    partition = _read_partition_id(number)
    answer = await request.run(_query_of(name, partition))
    return await record_reply(request, _only(answer, name, partition))


async def delete(request: ApiRequest, given: str | None, number: object) -> RouteReply:
    """Take a partition's replicas and leader away, which removes it from all lists.

    `given` and `number` None: the query parameters name the topic and the partition.
    """
    topic = given or request.take_parameter("topicUUID") or request.take_parameter("topic")
    if topic is None:
        raise bad_field("topicUUID", "is required")
    partition = _read_partition_id(number if number is not None else request.take_parameter("partitionId"))
    name = await find_topic(request, topic)
    uuid = (await find_uuids(request, topics=[name])).topic_uuid(name)
    answer = await request.run(DeletePartition(name, partition))
    dry_run = dry_run_reply(answer)
    if dry_run is not None:
        return dry_run
    return RouteReply({"topicUUID": uuid, "partitionId": partition, "offset": answer.pairs["offset"]})


async def add_replica(request: ApiRequest, given: str, number: object, broker: object) -> RouteReply:
    """Add a broker to the replicas. It is in `addingReplicas` until the leader has taken it into the ISR."""
    broker_id = await find_broker(request, broker)
    return await _reassign(request, await find_topic(request, given), _read_partition_id(number), add=broker_id)


async def remove_replica(request: ApiRequest, given: str, number: object, broker: object) -> RouteReply:
    """Remove a broker from the replicas. 404 if it is none of them."""
    broker_id = await find_broker(request, broker, with_closed=True)
    return await _reassign(request, await find_topic(request, given), _read_partition_id(number), remove=broker_id)


async def change_replicas(request: ApiRequest, fields: Fields, key: str) -> RouteReply:
    """Add the one broker in `addingReplicas`, or remove the one in `removingReplicas`; `key` says which field it is.

    The body may leave out the topic if only one topic that the client may see has a partition of that number.
    """
    partition = fields.required_number("partitionId")
    brokers = fields.items(key)
    if brokers is None or len(brokers) != 1:
        raise bad_field(key, "must hold one broker")
    topic = fields.text(*_TOPIC_FIELDS) or await _only_topic_with(request, partition)
    change = add_replica if key == "addingReplicas" else remove_replica
    return await change(request, topic, partition, brokers[0])


async def _only_topic_with(request: ApiRequest, partition: int) -> str:
    await request.wait_until_current()
    found = (await request.look_up(FindTopicsWith(partition))).pairs["topics"]
    assert isinstance(found, list)
    if len(found) == 1:
        return str(found[0])
    if not found:
        raise _no_partition("?", partition)
    raise RefusedError(
        "BAD_ARGUMENT",
        f"{len(found)} topics have a partition {partition}: name the topic in topicUUID",
        details={"key": "topicUUID", "topics": found[:100]},
    )


async def _reassign(
    request: ApiRequest, name: str, partition: int, *, add: int | None = None, remove: int | None = None
) -> RouteReply:
    """Read the replicas, and write the changed ones unless the topic has changed since (`if-offset`); then try again.

    A client that sends `if-offset` itself wants no second try.
    """
    has_own_offset = "if-offset" in request.parameters
    for tries_left in reversed(range(REASSIGNMENT_TRIES)):
        answer = _only(await request.run_related(_query_of(name, partition)), name, partition)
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
        return dry_run_reply(done) or await _read_back(request, name, partition, done, 200)
    raise AssertionError


async def _read_back(request: ApiRequest, name: str, partition: int, written: Answer, status: int) -> RouteReply:
    """The partition after the write whose answer is `written`. Waits until this node has applied that."""
    offset = integer_of(written.pairs, "offset")
    answer = await request.run_related(_query_of(name, partition), min_offset=offset)
    return await record_reply(request, _only(answer, name, partition), status)


def _query_of(name: str, partition: int) -> ShowTopic:
    """The page of the topic that starts with this partition and ends there."""
    return ShowTopic(name, limit=1, after=str(partition - 1), full=True)


def _only(answer: Answer, name: str, partition: int) -> Answer:
    """The answer to `_query_of`. Raises RefusedError (UNKNOWN_TOPIC_OR_PARTITION) if it has another partition."""
    if not answer.rows or answer.rows[0].pairs["partition"] != partition:
        raise _no_partition(name, partition)
    return answer


def _no_partition(name: str, partition: int) -> RefusedError:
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
