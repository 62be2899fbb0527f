"""What a node remembers of forwarded requests never changes a later answer, and is bounded."""

import gc
import sys

import pytest

from tests.kafka.harness import error_codes
from yakt.image.access import AccessRules
from yakt.image.acl_table import RIGHTS_MAX
from yakt.image.effective_configs import effective_topic_config
from yakt.kafka import apis, codec, envelope
from yakt.kafka.authorization import Authorizer
from yakt.kafka.dispatch import Dispatcher, DispatcherSettings
from yakt.kafka.messages import configs, connections, security, topics
from yakt.metadata.acls import OPERATIONS
from yakt.metadata.config_keys import TOPIC_KEYS
from yakt.metadata.tags import origin_tag_of
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

PRINCIPAL = codec_of(schema_of(connections.Principal))
DENIED = {29}


def changing(resource_type, name, key, value):
    resource = configs.IncrementalAlterConfigsResource(
        resource_type, name, (configs.IncrementalAlterConfig(key, 1 if value is None else 0, value),)
    )
    return apis.INCREMENTAL_ALTER_CONFIGS, 1, configs.IncrementalAlterConfigsRequest((resource,))


def creating(name, *given):
    return apis.CREATE_TOPICS, 7, topics.CreateTopicsRequest((topics.CreatableTopic(name, 1, 1, configs=given),))


def envelope_from(user, inside):
    return connections.EnvelopeRequest(
        inside, bytes(2) + PRINCIPAL.encode(connections.Principal("User", user)), bytes(4)
    )


@pytest.mark.parametrize("is_required", [False, True])
async def test_users_alternate_on_one_connection_and_a_revoked_acl_counts_at_once(server, broker, is_required):
    server.authorizer = Authorizer(AccessRules(frozenset({"User:admin"})), is_required)
    client = await server.connect(principal="User:admin")
    await client.forward("admin", *creating("t"))
    acl = security.AclCreation(2, "t", 3, "User:ann", "10.0.0.7", OPERATIONS["ALTER_CONFIGS"], 3)
    await client.forward("admin", apis.CREATE_ACLS, 3, security.CreateAclsRequest((acl,)))

    async def change(user, host="10.0.0.7"):
        value = str(server.service.applied_end_offset)
        return error_codes(await client.forward(user, *changing(2, "t", "retention.ms", value), host))

    offset = server.service.applied_end_offset
    for _ in range(2):
        assert not await change("ann")
        assert await change("bob") == DENIED
        assert not await change("admin")
        assert await change("ann", "10.0.0.8") == DENIED
    origins = [origin_tag_of(first) for first, *_ in server.operations_since(offset)]
    assert [one.principal if is_required else one.by for one in origins] == ["User:ann", "User:admin"] * 2

    everything = security.DeleteAclsFilter(1, None, 1, None, None, 1, 1)
    await client.forward("admin", apis.DELETE_ACLS, 3, security.DeleteAclsRequest((everything,)))
    assert await change("ann") == DENIED


async def test_a_new_topic_is_reported_with_the_defaults_of_that_moment(server, broker):
    client = await server.connect()
    steps = [
        ("", "7", ("7", 3)),
        ("", "8", ("8", 3)),
        ("1", "9", ("9", 2)),
        ("1", None, ("8", 3)),
        ("", None, ("-1", 5)),
    ]
    for number, (node, value, expected) in enumerate(steps):
        assert not error_codes(await client.ask(*changing(4, node, "log.retention.bytes", value)))
        [created] = (await client.forward("ann", *creating(f"t{number}"))).topics
        found = {one.name: (one.value, one.config_source) for one in created.configs}
        assert found["retention.bytes"] == expected
        shown = [name for name, key in TOPIC_KEYS.items() if key.is_shown]
        assert found == {name: effective_topic_config(server.service.image, 1, "", name) for name in shown}

        own = topics.CreatableTopicConfig("retention.bytes", "8")
        [created] = (await client.forward("ann", *creating(f"own{number}", own))).topics
        assert topics.CreatableTopicConfigs("retention.bytes", "8", config_source=1) in created.configs


@pytest.mark.parametrize(("user", "client_id", "is_kept"), [(5, 5, True), (2000, 5, False), (5, 2000, False)])
def test_only_a_caller_with_short_names_is_remembered(user, client_id, is_kept):
    inside = codec.encode_request(apis.CREATE_TOPICS, 7, 5, "c" * client_id, topics.CreateTopicsRequest())
    first, second = (envelope.open_envelope(envelope_from("u" * user, inside)).caller for _ in range(2))
    assert first == second
    assert (first.origin is second.origin) is is_kept


@pytest.mark.slow
@pytest.mark.before_release
async def test_a_hundred_thousand_principals_do_not_grow_the_memory(server):
    settings = DispatcherSettings(
        node_id=1,
        cluster_id=server.cluster_id,
        find_address=server.find_address,
        authorizer=Authorizer(AccessRules(frozenset())),
    )
    dispatcher = Dispatcher(server.service, settings, "127.0.0.1:5", print)
    header = codec.Header(apis.ENVELOPE, 0, 1, "11", 0)
    api, version, body = changing(2, "t", "retention.ms", "1")
    inside = codec.encode_request(api, version, 5, "tool", body)

    async def blocks_after(users):
        for user in users:
            response = await dispatcher.answer(header, envelope_from(str(user), inside))
        assert error_codes(codec.decode_response(api, version, response.response_data)[1]) == DENIED
        gc.collect()
        return sys.getallocatedblocks()

    with_full_caches = await blocks_after(range(RIGHTS_MAX))
    assert await blocks_after(range(RIGHTS_MAX, 25 * RIGHTS_MAX)) < with_full_caches + 1000
