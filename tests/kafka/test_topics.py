"""CreateTopics, DeleteTopics and CreatePartitions."""

import pytest
import trio
import trio.testing

from tests.kafka.harness import CALLER, KafkaServer, context, error_codes
from yakt.ids import ZERO_UUID, Uuid, format_uuid
from yakt.image.image import MetadataImage
from yakt.kafka import apis
from yakt.kafka.apis import CREATE_TOPICS
from yakt.kafka.codec import Header, decode_response, encode_response
from yakt.kafka.messages import topics as wire
from yakt.kafka.topics import create_topics
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer
from yakt.metadata.request import Request


@pytest.fixture
def server(server: KafkaServer, broker: None) -> KafkaServer:
    """A server of a cluster with a broker."""
    return server


def counted(name: str, count: int) -> wire.CreatableTopic:
    return wire.CreatableTopic(name, count, 1)


def assigned(name: str, count: int) -> wire.CreatableTopic:
    return wire.CreatableTopic(name, -1, -1, tuple(wire.CreatableReplicaAssignment(n, (1,)) for n in range(count)))


@pytest.mark.parametrize(
    ("topics", "is_too_many"),
    [
        ((counted("a", 6000), counted("b", 4000)), False),
        ((counted("a", 6000), counted("b", 4001)), True),
        ((counted("a", 6000), assigned("b", 4000)), False),
        ((counted("a", 6000), assigned("b", 4001)), True),
        ((counted("a", 9_999), counted("b", 1)), False),
        ((counted("a", 9_999), counted("b", -1)), False),
        ((counted("a", 10_000), counted("b", -1)), True),  # -1 is the default, one partition
    ],
)
def test_a_request_may_create_10000_partitions(topics: tuple[wire.CreatableTopic, ...], is_too_many: bool) -> None:
    plan = create_topics(wire.CreateTopicsRequest(topics), context())
    assert len(plan.requests(CALLER)) == (not is_too_many)
    if is_too_many:
        assert [one.error_code for one in plan.response(()).topics] == [44, 44]


@pytest.mark.parametrize("version", [2, 5, 7])
def test_topics_with_equal_configs_share_them_in_the_response(version: int) -> None:
    """They are then encoded only once."""
    given = (wire.CreatableTopicConfig("retention.ms", "5"),)
    topics = [wire.CreatableTopic(f"t{n}", 1, 1, configs=given if n in (2, 3) else ()) for n in range(5)]
    plan = create_topics(wire.CreateTopicsRequest(tuple(topics), 1000), context(MetadataImage(), version=version))
    items = [Answer({"id": format_uuid(Uuid(bytes([n]) * 16)), "partitions": 1, "replication": 1}) for n in range(5)]
    response = plan.response([Answer({}, items=items)])
    assert response.topics[0].configs is response.topics[1].configs
    header = Header(CREATE_TOPICS, version, 1, None, 0)
    _, told = decode_response(CREATE_TOPICS, version, encode_response(header, response))
    assert [topic.name for topic in told.topics] == [f"t{n}" for n in range(5)]
    if version < 5:  # later responses have the partitions, replication factor and configs
        assert {topic.configs for topic in told.topics} == {None}
        return
    assert [topic.configs for topic in told.topics] == [topic.configs for topic in response.topics]
    retention = [next(one.value for one in topic.configs if one.name == "retention.ms") for topic in told.topics]
    assert [value == "5" for value in retention] == [False, False, True, True, False]


async def test_topics_of_one_request_are_written_together(server: KafkaServer) -> None:
    client = await server.connect()
    since = server.service.applied_end_offset
    wanted = [("a.b", 1), ("a_b", 2), ("bad name", 1), ("c", -1)]
    answer = await client.ask(
        apis.CREATE_TOPICS,
        7,
        wire.CreateTopicsRequest(tuple(wire.CreatableTopic(name, count, -1) for name, count in wanted), 5000),
    )
    assert [(one.name, one.error_code) for one in answer.topics] == [("a.b", 0), ("a_b", 0), ("bad name", 17), ("c", 0)]
    assert [one.num_partitions for one in answer.topics] == [1, 2, -1, 1]
    [operation] = server.operations_since(since)
    assert len(operation) == 7
    since = server.service.applied_end_offset
    answer = await client.ask(
        apis.CREATE_PARTITIONS,
        3,
        wire.CreatePartitionsRequest(tuple(wire.CreatePartitionsTopic(name, 3) for name in ("a.b", "nope", "c")), 5000),
    )
    assert [one.error_code for one in answer.results] == [0, 3, 0]
    answer = await client.ask(
        apis.DELETE_TOPICS, 5, wire.DeleteTopicsRequest(topic_names=("a.b", "a_b", "nope"), timeout_ms=5000)
    )
    assert [one.error_code for one in answer.responses] == [0, 0, 3]
    assert [len(operation) for operation in server.operations_since(since)] == [4, 2]


async def test_a_validated_request_has_a_complete_response(server: KafkaServer) -> None:
    client = await server.connect()
    since = server.service.applied_end_offset
    answer = await client.ask(
        apis.CREATE_TOPICS,
        7,
        wire.CreateTopicsRequest(
            (
                wire.CreatableTopic("a", -1, -1),
                wire.CreatableTopic("b", 3, 2),
                wire.CreatableTopic("c", -1, -1, tuple(wire.CreatableReplicaAssignment(n, (1,)) for n in range(3))),
            ),
            5000,
            validate_only=True,
        ),
    )
    assert [(one.error_code, one.num_partitions, one.replication_factor) for one in answer.topics] == [
        (0, 1, 1),
        (38, -1, -1),
        (0, 3, 1),
    ]
    assert server.operations_since(since) == []


async def test_a_request_for_too_many_partitions_creates_none(server: KafkaServer) -> None:
    client = await server.connect()
    create = wire.CreateTopicsRequest((wire.CreatableTopic("a", 1, 1), wire.CreatableTopic("b", 1, 1)), 5000)
    await client.ask(apis.CREATE_TOPICS, 7, create)
    since = server.service.applied_end_offset
    request = wire.CreatePartitionsRequest(
        (wire.CreatePartitionsTopic("a", 6000), wire.CreatePartitionsTopic("b", 6000)), 5000
    )
    answer = await client.ask(apis.CREATE_PARTITIONS, 3, request)
    assert [one.error_code for one in answer.results] == [44, 44]
    assert server.operations_since(since) == []


async def test_topics_are_deleted_by_name_or_id(server: KafkaServer) -> None:
    await server.service.submit(Request(c.CreateTopic("t", partitions=1, replication=1)))
    row = server.service.image.topics.get("t")
    assert row is not None
    client = await server.connect()
    for name, topic_id, error in (
        ("other", row.id, 42),
        (None, ZERO_UUID, 42),
        (None, Uuid(b"?" * 16), 100),
        (None, row.id, 0),
    ):
        request = wire.DeleteTopicsRequest((wire.DeleteTopicState(name, topic_id),), timeout_ms=5000)
        [told] = (await client.ask(apis.DELETE_TOPICS, 6, request)).responses
        assert (told.name, told.topic_id, told.error_code) == (name if error else "t", topic_id, error)


async def test_a_topic_with_too_many_partitions(server: KafkaServer) -> None:
    client = await server.connect()
    request = wire.CreateTopicsRequest((wire.CreatableTopic("big", 10_001, 1),))
    answer = await client.ask(apis.CREATE_TOPICS, 7, request)
    assert [topic.error_code for topic in answer.topics] == [44]


async def test_the_quota_for_controller_mutations_is_enforced(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    """As in Kafka (KIP-599), a client may exceed its quota once, and is then refused until it has made up for it."""
    quota = c.AlterQuota((("user", "ann"),), (c.QuotaChange("controller_mutation_rate", 2.0),))
    await server.service.submit(Request(quota))
    client = await server.connect()

    async def create(name: str, user: str) -> wire.CreateTopicsResponse:
        request = wire.CreateTopicsRequest((counted(name, 30),), 5000)
        found = await client.forward(user, apis.CREATE_TOPICS, 7, request)
        assert isinstance(found, wire.CreateTopicsResponse)
        return found

    assert [(await create(name, user)).topics[0].error_code for name, user in (("a", "ann"), ("b", "bob"))] == [0, 0]
    refused = await create("c", "ann")
    assert refused.topics[0].error_code == 89
    assert refused.throttle_time_ms > 0
    deletion = wire.DeleteTopicsRequest((wire.DeleteTopicState("a"),), timeout_ms=5000)
    answer = await client.forward("ann", apis.DELETE_TOPICS, 6, deletion)
    assert (answer.responses[0].error_code, answer.throttle_time_ms > 0) == (89, True)
    await trio.sleep(refused.throttle_time_ms / 1000)
    assert (await create("c", "ann")).topics[0].error_code == 0


async def test_a_request_with_several_topics_is_throttled_as_a_whole(server: KafkaServer) -> None:
    quota = c.AlterQuota((("user", "ann"),), (c.QuotaChange("controller_mutation_rate", 1.0),))
    await server.service.submit(Request(quota))
    client = await server.connect()
    request = wire.CreateTopicsRequest((counted("a", 30), counted("b", 30), counted("c", 1)), 5000)
    answer = await client.forward("ann", apis.CREATE_TOPICS, 7, request)
    assert [topic.error_code for topic in answer.topics] == [0, 89, 89]
    assert 18_000 < answer.throttle_time_ms <= 19_000


async def test_clients_that_do_not_know_the_error_for_quotas_are_told_to_wait(server: KafkaServer) -> None:
    """They send CreateTopics before version 6, DeleteTopics before 5 and CreatePartitions before 3."""
    quota = c.AlterQuota((("user", "ann"),), (c.QuotaChange("controller_mutation_rate", 1.0),))
    await server.service.submit(Request(quota))
    client = await server.connect()
    requests = [
        (apis.CREATE_TOPICS, 5, wire.CreateTopicsRequest((counted("a", 30), counted("b", 1)), 5000)),
        (apis.CREATE_PARTITIONS, 2, wire.CreatePartitionsRequest((wire.CreatePartitionsTopic("b", 2),), 5000)),
        (apis.DELETE_TOPICS, 4, wire.DeleteTopicsRequest((), ("b",), 5000)),
    ]
    for number, (api, version, request) in enumerate(requests):
        answer = await client.forward("ann", api, version, request)
        assert error_codes(answer) == set()
        assert answer.throttle_time_ms > 18_000 + 1000 * number


async def created(server: KafkaServer, *topics: wire.CreatableTopic) -> list[int]:
    """The error codes of a CreateTopics request."""
    client = await server.connect()
    answer = await client.ask(apis.CREATE_TOPICS, 7, wire.CreateTopicsRequest(topics, 5000))
    return [topic.error_code for topic in answer.topics]


async def test_a_colliding_name_is_refused_even_if_both_were_once_created_together(server: KafkaServer) -> None:
    assert await created(server, counted("a.b", 1), counted("a_b", 1)) == [0, 0]
    await server.service.submit(Request(c.DeleteTopic("a_b")))
    assert await created(server, counted("a_b", 1)) == [17]


async def test_an_existing_topic_is_reported_before_invalid_counts(server: KafkaServer) -> None:
    assert await created(server, counted("a", 1)) == [0]
    for again in (counted("a", 0), wire.CreatableTopic("a", 1, 0), wire.CreatableTopic("a", 1, 99)):
        assert await created(server, again) == [36]
