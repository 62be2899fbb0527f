"""Clients with the versions that Kafka 4 has removed (KIP-896) work through a broker of the oldest release."""

import pytest
import trio

from tests.kafka.lab.one_controller import brokers_on
from tests.kafka.lab.releases import BEFORE_RELEASE, OLDEST
from tests.lab.broker.wire import Wire
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import connections, security, topics
from yakt.lab.broker.authorizer import ALLOW_WITHOUT_ACL, CLASS_NAME, STANDARD_AUTHORIZER

pytestmark = [pytest.mark.processes, pytest.mark.slow]
TOPIC, ANY, LITERAL, PREFIXED, READ, ALLOW = 2, 1, 3, 4, 3, 3
WITH_ACLS = {CLASS_NAME: STANDARD_AUTHORIZER, ALLOW_WITHOUT_ACL: "true"}


def negotiate_and_ask(address, api, version, body):
    """Send a request on a new connection, if the broker offers its version.

    A broker offers its own versions until it has forwarded a request, and then only those of the controller.
    """
    with Wire(address) as wire:
        offers = wire.ask(apis.API_VERSIONS, connections.ApiVersionsRequest(), 0).api_keys
        [offer] = [one for one in offers if one.api_key == api.key]
        assert offer.min_version <= version <= offer.max_version, api.name
        response = wire.ask(api, body, version)
    assert response is not None, f"the broker has closed the connection at {api.name} {version}"
    return response


def use_topic(address, name, version):
    creation = topics.CreateTopicsRequest((topics.CreatableTopic(name, 1, 1),))
    deletion = topics.DeleteTopicsRequest(topic_names=(name,), timeout_ms=60_000)
    for code in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
        [created] = negotiate_and_ask(address, apis.CREATE_TOPICS, version, creation).topics
        assert (created.name, created.error_code) == (name, code)
    for code in (ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
        [deleted] = negotiate_and_ask(address, apis.DELETE_TOPICS, 0, deletion).responses
        assert (deleted.name, deleted.error_code) == (name, code)


def use_acls(address, name):
    for version, pattern in ((0, LITERAL), (1, PREFIXED)):
        creation = security.AclCreation(TOPIC, name, pattern, "User:ann", "*", READ, ALLOW)
        created = negotiate_and_ask(address, apis.CREATE_ACLS, version, security.CreateAclsRequest((creation,)))
        assert created.results[0].error_code == ErrorCode.NONE

    # Version 0 has no patterns, and leaves the prefixed ACL for the next request.
    everything = security.DeleteAclsRequest((security.DeleteAclsFilter(ANY, None, ANY, None, None, ANY, ANY),))
    for version, pattern in ((0, LITERAL), (1, PREFIXED)):
        [deleted] = negotiate_and_ask(address, apis.DELETE_ACLS, version, everything).filter_results
        assert [(acl.resource_name, acl.pattern_type) for acl in deleted.matching_acls] == [(name, pattern)]


@pytest.mark.parametrize("controller", ["yakt", pytest.param("kafka", marks=BEFORE_RELEASE)])
async def test_a_client_that_negotiates_an_old_version_works_again_and_again(kafka_tools, tmp_path, controller):
    async with brokers_on(controller, kafka_tools(OLDEST), tmp_path, 1, WITH_ACLS) as servers:
        address = servers.brokers[11].address
        for number, version in enumerate((0, 1, 0, 1)):
            await trio.to_thread.run_sync(use_topic, address, f"topic-{number}", version)
            await trio.to_thread.run_sync(use_acls, address, f"acl-{number}")
