"""How plans submit commands, and how a request is refused as a whole."""

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec
import pytest

from tests.kafka.harness import context, error_codes
from tests.kafka.quorum_statistics import statistics
from yakt.errors import NotLeaderError, RefusedError
from yakt.ids import Uuid
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.brokers import broker_heartbeat, broker_registration
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.handlers import HANDLERS
from yakt.kafka.messages import brokers, cluster, configs, security, topics
from yakt.kafka.plan import Plan, batch, error_response, refusal
from yakt.kafka.request_context import Caller
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer, Result

CALLER = Caller("tool", "10.0.0.1", "User:ann")


def respond(results: Sequence[Result]) -> Sequence[Result]:
    """A response that consists of the results themselves."""
    return results


@pytest.mark.parametrize(
    ("asked_ms", "timeout_ms"), [(5000, 5000), (60_000, 60_000), (3_600_000, 60_000), (0, 1), (-1, 1), (-(2**31), 1)]
)
def test_the_timeout_of_a_request_is_limited(asked_ms: int, timeout_ms: int) -> None:
    [request] = Plan([c.DeleteTopic("t")], respond, timeout_ms=asked_ms).requests(CALLER)
    assert (request.options.timeout_ms, request.options.forward, request.options.check) == (timeout_ms, False, False)


def test_registrations_and_heartbeats_are_answered_before_the_broker_gives_up() -> None:
    """From Kafka 4.1 on, a broker closes the connection after one heartbeat interval, 2 seconds by default."""
    for plan in (
        broker_registration(brokers.BrokerRegistrationRequest(), context()),
        broker_heartbeat(brokers.BrokerHeartbeatRequest(), context()),
    ):
        [request] = plan.requests(CALLER)
        assert request.options.timeout_ms == 1500


def test_only_the_start_of_a_long_client_id_is_stored() -> None:
    [request] = Plan([c.DeleteTopic("t")], respond).requests(Caller("x" * 32_000, "10.0.0.1"))
    assert request.origin.client == "x" * 256


def test_items_with_errors_are_not_submitted_and_keep_their_place_in_the_response() -> None:
    wrong = RefusedError("INVALID_REQUEST", "wrong", kafka=42)
    plan = Plan([c.DeleteTopic("a"), wrong, c.DeleteTopic("b")], respond, combine=batch)
    [request] = plan.requests(CALLER)
    assert request.command == c.Batch((c.DeleteTopic("a"), c.DeleteTopic("b")))
    first, second = Answer({"id": 1}), NotLeaderError(None)
    assert plan.response([Answer({}, items=[first, second])]) == [first, wrong, second]
    assert plan.response([second]) == [second, wrong, second]
    assert Plan([wrong], respond, combine=batch).requests(CALLER) == []


@pytest.mark.parametrize(
    ("api", "body"),
    [
        (apis.CREATE_TOPICS, topics.CreateTopicsRequest(tuple(topics.CreatableTopic(name, 1, 1) for name in "abc"))),
        (apis.CREATE_PARTITIONS, topics.CreatePartitionsRequest((topics.CreatePartitionsTopic("a", 2),))),
        (apis.DELETE_TOPICS, topics.DeleteTopicsRequest(tuple(map(topics.DeleteTopicState, "abc")))),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_a_client_beyond_its_mutation_quota_learns_when_to_retry(api: Api, body: Any) -> None:
    message = "The throttling quota has been exceeded."
    times = (1500, 300)
    over = [
        RefusedError("THROTTLING_QUOTA_EXCEEDED", message, kafka=89, details={"throttle_ms": time}) for time in times
    ]
    plan = HANDLERS[api.key](body, context())
    items = [*over, *[NotLeaderError(None)] * len(plan.items)][: len(plan.items)]
    response = plan.response([Answer({}, items=items)])
    assert response.throttle_time_ms == 1500
    assert 89 in error_codes(response)


ID = Uuid(b"i" * 16)
ITEMS: dict[Api, tuple[Any, list[Any]]] = {
    apis.CREATE_TOPICS: (
        topics.CreateTopicsRequest(tuple(topics.CreatableTopic(name) for name in "aba")),
        [("a", 41), ("b", 41)],
    ),
    apis.DELETE_TOPICS: (
        topics.DeleteTopicsRequest((topics.DeleteTopicState("a"), topics.DeleteTopicState(None, ID)), ("b",)),
        [("a", 41), (None, 41), ("b", 41)],
    ),
    apis.CREATE_PARTITIONS: (
        topics.CreatePartitionsRequest(tuple(topics.CreatePartitionsTopic(name, 2) for name in "aba")),
        [("a", 41), ("b", 41)],
    ),
    apis.ALTER_CONFIGS: (
        configs.AlterConfigsRequest(
            tuple(configs.AlterConfigsResource(*one) for one in ((2, "a"), (4, "1"), (2, "a")))
        ),
        [(41, 2, "a"), (41, 4, "1")],
    ),
    apis.INCREMENTAL_ALTER_CONFIGS: (
        configs.IncrementalAlterConfigsRequest(
            tuple(configs.IncrementalAlterConfigsResource(*one) for one in ((2, "a"), (4, "1"), (2, "a")))
        ),
        [(41, 2, "a"), (41, 4, "1")],
    ),
    apis.ALTER_CLIENT_QUOTAS: (
        configs.AlterClientQuotasRequest(
            tuple(configs.AlterClientQuotasEntry((configs.AlterClientQuotasEntity("user", name),), ()) for name in "ab")
        ),
        [41, ("user", "a"), 41, ("user", "b")],
    ),
    apis.ALTER_PARTITION_REASSIGNMENTS: (
        topics.AlterPartitionReassignmentsRequest(
            topics=(topics.ReassignableTopic("a", tuple(topics.ReassignablePartition(n) for n in (0, 3))),)
        ),
        [41, "a", (0, 41), (3, 41)],
    ),
    apis.ALTER_USER_SCRAM_CREDENTIALS: (
        security.AlterUserScramCredentialsRequest(
            (security.ScramCredentialDeletion("a", 1), security.ScramCredentialDeletion("b", 1)),
            (security.ScramCredentialUpsertion("a", 1),),
        ),
        [("a", 41), ("b", 41)],
    ),
    apis.CREATE_ACLS: (security.CreateAclsRequest((security.AclCreation(),) * 2), [41, 41]),
    apis.DELETE_ACLS: (security.DeleteAclsRequest((security.DeleteAclsFilter(),) * 2), [41, 41]),
    apis.DESCRIBE_QUORUM: (cluster.DescribeQuorumRequest((cluster.DescribeQuorumTopic("a"),)), [41]),
}
"""A request for several items, and the names and errors in the response that refuses it."""
SHOWN = ("name", "topic_name", "partition_index", "error_code", "resource_type", "resource_name", "user", "entity_type",
         "entity_name")  # fmt: skip


def errors(message: Any) -> Iterator[Any]:
    """The names and errors of each struct in a response, outer ones first. Error codes of 0 are left out."""
    if getattr(message, "error_code", 0):
        assert getattr(message, "error_message", "why") == "why"
    own = [(name, getattr(message, name)) for name in message.__struct_fields__ if name in SHOWN]
    if any(name == "error_code" and value for name, value in own) or not any(name == "error_code" for name, _ in own):
        values = tuple(value for _, value in own)
        if values:
            yield values[0] if len(values) == 1 else values
    for name in message.__struct_fields__:
        value = getattr(message, name)
        for part in value if isinstance(value, tuple) else ():
            if isinstance(part, msgspec.Struct):
                yield from errors(part)


def refused(api: Api, body: Any) -> Any:
    """The response that refuses a request with error 41."""
    plan = HANDLERS[api.key](body, context(statistics=statistics))
    return error_response(api, plan if isinstance(plan, Plan) else None, refusal(ErrorCode.NOT_CONTROLLER, "why"))


@pytest.mark.parametrize("api", ITEMS, ids=lambda api: api.name)
def test_the_error_of_a_request_is_reported_for_each_of_its_items(api: Api) -> None:
    request, expected = ITEMS[api]
    assert list(errors(refused(api, request))) == expected


@pytest.mark.parametrize("api", [api for api in apis.APIS.values() if api.key in HANDLERS], ids=lambda api: api.name)
def test_every_api_with_an_error_code_of_its_own_reports_it_there(api: Api) -> None:
    response = refused(api, api.request.cls())
    assert getattr(response, "error_code", 41) == 41
    assert getattr(response, "error_message", "why") == "why"
