"""CreateAcls, DeleteAcls and DescribeAcls."""

import trio
import trio.testing

from tests.kafka.harness import KafkaServer, context, running_follower
from yakt.ids import Uuid
from yakt.image import describe
from yakt.kafka import apis
from yakt.kafka.acls import delete_acls
from yakt.kafka.messages import security as wire
from yakt.metadata.answers import Answer, Row
from yakt.metadata.records import AccessControlEntryRecord

READ, WRITE, ALLOW, LITERAL, PREFIXED, TOPIC, ANY, MATCH = 3, 4, 3, 3, 4, 2, 1, 2

DENY = 2

ANY_ACL = wire.DeleteAclsFilter(1, None, 1, None, None, 1, 1)


def test_the_response_has_the_deleted_acls() -> None:
    plan = delete_acls(wire.DeleteAclsRequest((ANY_ACL,)), context())
    for operation in (3, 99):
        record = AccessControlEntryRecord(Uuid(b"x" * 16), 2, "a/b", 4, "User:ann", "10.0.0.7", operation, 2)
        [told] = plan.response([Answer({}, [Row("acl", describe.acl(record))])]).filter_results
        assert told.matching_acls == (
            wire.DeleteAclsMatchingAcl(
                resource_type=2,
                resource_name="a/b",
                pattern_type=4,
                principal="User:ann",
                host="10.0.0.7",
                operation=operation,
                permission_type=2,
            ),
        )


ACLS = tuple(
    wire.AclCreation(TOPIC, name, pattern, "User:alice", "*", operation, ALLOW)
    for name, pattern, operation in (("t", LITERAL, READ), ("t", LITERAL, WRITE), ("u-", PREFIXED, READ))
)


async def test_acls_are_created_described_and_deleted(server: KafkaServer) -> None:
    client = await server.connect()
    since = server.service.applied_end_offset
    wrong = wire.AclCreation(TOPIC, "t", LITERAL, "alice", "*", READ, ALLOW)
    answer = await client.ask(apis.CREATE_ACLS, 3, wire.CreateAclsRequest((*ACLS, ACLS[0], wrong)))
    assert [one.error_code for one in answer.results] == [0, 0, 0, 0, 42]
    [operation] = server.operations_since(since)
    assert len(operation) == 3

    described = await client.ask(
        apis.DESCRIBE_ACLS, 3, wire.DescribeAclsRequest(TOPIC, None, ANY, None, None, ANY, ANY)
    )
    assert {(one.resource_name, one.pattern_type): len(one.acls) for one in described.resources} == {
        ("t", LITERAL): 2,
        ("u-", PREFIXED): 1,
    }
    answer = await client.ask(
        apis.DELETE_ACLS,
        3,
        wire.DeleteAclsRequest(
            (
                wire.DeleteAclsFilter(TOPIC, "t", LITERAL, None, None, READ, ANY),
                wire.DeleteAclsFilter(TOPIC, "t", 9, None, None, READ, ANY),
                wire.DeleteAclsFilter(TOPIC, "u-1", MATCH, None, None, ANY, ANY),
                wire.DeleteAclsFilter(ANY, None, ANY, "User:alice", None, READ, ANY),
            )
        ),
    )
    assert [one.error_code for one in answer.filter_results] == [0, 42, 0, 0]
    told = [sorted((acl.resource_name, acl.operation) for acl in one.matching_acls) for one in answer.filter_results]
    assert told == [[("t", READ)], [], [("u-", READ)], [("t", READ), ("u-", READ)]]
    assert len(server.service.image.acls) == 1


async def test_a_filter_with_unknown_numbers_is_refused(server: KafkaServer) -> None:
    client = await server.connect()
    await client.ask(apis.CREATE_ACLS, 3, wire.CreateAclsRequest(ACLS))
    for wrong in (
        wire.DescribeAclsRequest(99, None, ANY, None, None, ANY, ANY),
        wire.DescribeAclsRequest(ANY, None, 99, None, None, ANY, ANY),
        wire.DescribeAclsRequest(ANY, None, ANY, None, None, 99, ANY),
        wire.DescribeAclsRequest(ANY, None, ANY, None, None, ANY, 99),
    ):
        answer = await client.ask(apis.DESCRIBE_ACLS, 3, wrong)
        assert (answer.error_code, answer.resources) == (42, ())


async def test_a_follower_describes_acls_but_does_not_create_them(autojump_clock: trio.testing.MockClock) -> None:
    async with running_follower() as follower:
        client = await follower.connect()
        described = await client.ask(
            apis.DESCRIBE_ACLS, 3, wire.DescribeAclsRequest(ANY, None, ANY, None, None, ANY, ANY)
        )
        assert described.error_code == 0
        created = await client.ask(apis.CREATE_ACLS, 3, wire.CreateAclsRequest(ACLS))
        assert [one.error_code for one in created.results] == [41] * 3


async def test_what_yakts_own_commands_refuse_as_a_slip_gets_kafkas_answer(server: KafkaServer) -> None:
    client = await server.connect()
    denial = wire.AclCreation(TOPIC, "payroll*", LITERAL, "User:alice", "2001:db8::7", READ, DENY)
    [created] = (await client.ask(apis.CREATE_ACLS, 3, wire.CreateAclsRequest((denial,)))).results
    on_all_topics = wire.DeleteAclsFilter(TOPIC, None, ANY, None, None, ANY, ANY)
    [deleted] = (await client.ask(apis.DELETE_ACLS, 3, wire.DeleteAclsRequest((on_all_topics,)))).filter_results
    assert (created.error_code, [acl.host for acl in deleted.matching_acls]) == (0, ["2001:db8::7"])
