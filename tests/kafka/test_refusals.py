"""The refusal of a request tells a caller without permission nothing about the metadata."""

import pytest
from msgspec.structs import replace

from tests.kafka.harness import error_codes
from tests.kafka.requests import sample
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.image.access import AccessRules
from yakt.kafka import apis
from yakt.kafka.apis import APIS
from yakt.kafka.authorization import Authorizer
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.handlers import HANDLERS
from yakt.kafka.messages import topics
from yakt.kafka.partitions import PREFERRED, UNCLEAN
from yakt.wire.schema import Array, Struct

RULES = AccessRules(frozenset({"User:admin"}))
METADATA = (
    *(f"BROKER REGISTER {broker_id} host=h port=1 alive=true session=3600000" for broker_id in (1, 2, 3)),
    "TOPIC CREATE t assignment=[[1,2],[1,2]] config.retention.ms=5",
    "TOPIC CREATE hid.den assignment=[[1,2],[1,2]]",
    "TOPIC CREATE offline assignment=[[3]]",
    "PARTITION LEADER hid.den:0 to=2",
    "BROKER FENCE 3",
    "PARTITION REASSIGN hid.den:1 replicas=[1,3]",
    "CONFIG SET broker/ log.retention.ms=5",
    "ACL ADD topic/t principal=User:b operation=READ",
    "SCRAM SET t password=secret",
)
"""The names and numbers in a sample request are `t` and 1."""


async def write(server, *lines):
    for line in lines:
        assert not isinstance(await server.service.submit(parse(line)), RefusedError), line


def variants(api):
    """A sample request in each version, and the same with each list empty or null, which often means "all"."""
    assert isinstance(api.request, Struct)
    for version in range(api.min_version, api.max_version + 1):
        request = sample(api.request, version)
        yield version, request
        for field in api.request.fields:
            if isinstance(field.type, Array) and field.is_in(version):
                for value in ((), None) if field.type.nullable else ((),):
                    yield version, replace(request, **{field.name: value})


@pytest.mark.parametrize("caller", ["anonymous", "logged in", "forwarded"])
async def test_a_caller_without_permission_gets_the_same_responses_whatever_the_metadata_is(server, caller):
    """Every API that has a handler is tested, and any that is added."""
    is_forwarded = caller == "forwarded"
    server.authorizer = Authorizer(RULES, is_required=not is_forwarded)
    client = await server.connect(principal="User:a" if caller == "logged in" else "")

    async def responses():
        found = {}
        for api in map(APIS.get, HANDLERS):
            for version, request in variants(api):
                if not is_forwarded:
                    found[version, repr(request)] = await client.ask(api, version, request)
                elif api.is_forwardable:
                    found[version, repr(request)] = await client.forward("a", api, version, request)
        return found

    without_metadata = await responses()
    await write(server, *METADATA)
    assert await responses() == without_metadata


@pytest.mark.parametrize(("election_type", "topic"), [(PREFERRED, "hid.den"), (UNCLEAN, "offline")])
async def test_an_election_in_all_partitions_lists_topics_only_for_a_user_who_may_elect(server, election_type, topic):
    await write(server, *METADATA, "ACL ADD cluster/ principal=User:operator operation=ALTER")
    await write(server, "ACL ADD cluster/ principal=User:monitor operation=DESCRIBE")
    server.authorizer = Authorizer(RULES)
    client = await server.connect()
    request = topics.ElectLeadersRequest(election_type=election_type, topic_partitions=None)

    refused = await client.forward("monitor", apis.ELECT_LEADERS, 2, request)
    assert (refused.error_code, refused.replica_election_results) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ())

    elected = await client.forward("operator", apis.ELECT_LEADERS, 2, request)
    assert topic in [result.topic for result in elected.replica_election_results]


async def test_a_refused_election_has_an_error_for_each_partition_that_it_names(server):
    server.authorizer = Authorizer(RULES)
    client = await server.connect()
    response = await client.forward("a", apis.ELECT_LEADERS, 0, sample(apis.ELECT_LEADERS.request, 0))
    assert error_codes(response) == {ErrorCode.CLUSTER_AUTHORIZATION_FAILED}


async def test_a_forwarded_creation_names_a_colliding_topic_only_to_a_user_who_may_describe_it(server):
    await write(server, *METADATA, "ACL ADD topic/hid_den principal=User:a operation=CREATE")
    server.authorizer = Authorizer(RULES)
    client = await server.connect()
    request = topics.CreateTopicsRequest((topics.CreatableTopic("hid_den", 1, 1),), 5000)
    for user in ("admin", "a"):
        [created] = (await client.forward(user, apis.CREATE_TOPICS, 7, request)).topics
        assert "collides with" in created.error_message
        assert ("hid.den" in created.error_message) is (user == "admin")
