"""The connections of a registered broker outlast a new password, but not the deletion of its credential."""

import pytest
import trio

from tests.kafka.logins import is_closed, is_served, log_in, prove
from tests.kafka.requests import fetching
from tests.node.cluster import CLUSTER_ID, parse
from yakt.controller.registrations import FEATURES
from yakt.image.access import AccessRules
from yakt.kafka import apis
from yakt.kafka.authorization import Authorizer
from yakt.metadata.answers import Answer

NEW_PASSWORD = "SCRAM SET broker password=new"
GRANT = "cluster/ principal=User:broker operation=CLUSTER_ACTION"
BROKER_APIS = (
    apis.BROKER_HEARTBEAT,
    apis.ALTER_PARTITION,
    apis.ALLOCATE_PRODUCER_IDS,
    apis.ASSIGN_REPLICAS_TO_DIRS,
    apis.FETCH,
    apis.ENVELOPE,
)


async def write(server, *lines):
    """Write the lines in one batch."""
    results = await server.service.submit_all([parse(line) for line in lines])
    assert all(isinstance(result, Answer) for result in results), results


@pytest.fixture
async def server(server):
    server.has_sasl = True
    await write(server, "SCRAM SET broker password=old", "BROKER REGISTER 11 host=h port=1")
    return server


async def send(client, api, broker_id=11, epoch=-1):
    if api is apis.FETCH:
        return await client.ask(api, 17, fetching(0, 0, 0))
    body = api.request.cls() if api is apis.ENVELOPE else api.request.cls(broker_id=broker_id, broker_epoch=epoch)
    return await client.ask(api, 2 if api is apis.ALTER_PARTITION else 0, body)


async def connect(server, api=apis.BROKER_HEARTBEAT, authenticate=prove, broker_id=11, user="broker", epoch=None):
    client = await server.connect()
    await authenticate(client, user, "old")
    await send(client, api, broker_id, epoch or server.service.image.brokers.get(11).epoch)
    return client


@pytest.mark.parametrize("authenticate", [prove, log_in])
@pytest.mark.parametrize("deletion", [["SCRAM DELETE broker"], ["SCRAM DELETE broker", NEW_PASSWORD]])
async def test_each_connection_of_a_broker_lasts_until_the_credential_is_deleted(server, authenticate, deletion):
    clients = [await connect(server, api, authenticate) for api in BROKER_APIS]
    for line in (NEW_PASSWORD, f"{NEW_PASSWORD}er", f"{NEW_PASSWORD} mechanism=SCRAM-SHA-512"):
        await write(server, line)
        assert all([await is_served(client) for client in clients])
    await write(server, *deletion)
    assert all([await is_closed(client) for client in clients])


async def test_only_the_credential_of_its_own_mechanism_matters(server):
    client, other = await connect(server), f"{NEW_PASSWORD} mechanism=SCRAM-SHA-512"
    await write(server, other)
    await write(server, "SCRAM DELETE broker mechanism=SCRAM-SHA-512")
    assert await is_served(client)
    await write(server, other, "SCRAM DELETE broker mechanism=SCRAM-SHA-256")
    assert await is_closed(client)


async def test_other_logins_of_the_brokers_user_end(server):
    tool, unregistered = await server.connect(), await connect(server, broker_id=99)
    await prove(tool, "broker", "old")
    await write(server, NEW_PASSWORD)
    assert await is_closed(tool)
    assert await is_closed(unregistered)
    assert (await prove(await server.connect(), "broker", "old")).error_code == 58


async def test_a_connection_needs_the_permission_of_a_broker_before_and_after_the_change(server):
    server.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
    refused = await connect(server)
    await write(server, f"ACL ADD {GRANT}")
    broker = await connect(server)
    await write(server, NEW_PASSWORD)
    assert await is_closed(refused)
    assert (await send(broker, apis.FETCH)).error_code == 0
    await write(server, f"ACL DELETE {GRANT}")
    assert (await send(broker, apis.FETCH)).error_code == 31


async def test_sending_a_brokers_requests_is_not_enough_to_keep_a_login(server):
    await write(server, "SCRAM SET tool password=old")
    broker = await connect(server)
    others = [await connect(server, api, user="tool") for api in (apis.FETCH, apis.ENVELOPE)]
    others.append(await connect(server, epoch=999))
    await write(server, NEW_PASSWORD, "SCRAM SET tool password=new")
    assert all([await is_closed(client) for client in others])
    assert await is_served(broker)


async def test_only_an_accepted_registration_keeps_a_login(server):
    accepted, refused = await server.connect(), await server.connect()
    for client, cluster_id, uuid, error in ((accepted, CLUSTER_ID, b"a" * 16, 0), (refused, "other", b"b" * 16, 104)):
        await prove(client, "broker", "old")
        body = apis.BROKER_REGISTRATION.request.cls(12, cluster_id, uuid, features=FEATURES, log_dirs=(uuid,))
        assert (await client.ask(apis.BROKER_REGISTRATION, 4, body)).error_code == error
    await write(server, NEW_PASSWORD)
    assert await is_closed(refused)
    assert await is_served(accepted)


@pytest.mark.parametrize("end", [["BROKER UNREGISTER 11"], ["BROKER FENCE 11", "BROKER REGISTER 11 host=h port=1"]])
async def test_a_login_with_the_old_password_ends_with_the_brokers_registration(server, end):
    renewed, *clients = [await connect(server, api) for api in (apis.FETCH, *BROKER_APIS)]
    await write(server, NEW_PASSWORD)
    await prove(renewed, "broker", "new")
    await write(server, *end)
    for client in clients:
        with pytest.raises((EOFError, trio.BrokenResourceError)):
            await is_served(client)
    assert await is_served(renewed)
