"""A request has the leadership confirmed at most once for its reads, which are still linearizable."""

import json
from types import SimpleNamespace

import pytest
import trio

from tests.node.brokers import finish_flushes
from tests.node.distant import DistantQuorum
from yakt.http.application import Application
from yakt.http.rest.aliases import ALIASES
from yakt.http.rest.routes import ROUTES
from yakt.image.access import AccessRules
from yakt.line import grammar
from yakt.line.declarations import COMMANDS
from yakt.metadata.answers import Answer
from yakt.metadata.queries import ListTopics
from yakt.metadata.request import Confirmation, Request
from yakt.node.interface import Traffic

LEADER, FOLLOWER = 1, 3
BODIES = {
    "RegisterBrokerRecord": {"brokerId": 14, "brokerHost": "h", "brokerPort": 1},
    "RegistrationChangeBrokerRecord": {"brokerId": 11, "rackId": "r", "brokerStatus": "FENCED"},
    "TopicRecord": {"name": "new", "partitions": 1},
    "PartitionRecord": {"topic": "orders", "replicas": [11]},
    "ProducerIdsRecord": {"brokerId": 11},
    "BrokerKey": {"brokerId": 11},
    "TopicKey": {"name": "orders"},
    "MetadataFetch": {"brokerId": 11, "timestamp": 1_700_000_000},
    "/add_replica": {"partitionId": 0, "addingReplicas": [13]},
    "/remove_replica": {"partitionId": 0, "removingReplicas": [12]},
}
"""By the path of a route, or else by its record."""


class Http:
    """Calls the ASGI application of one node."""

    def __init__(self, client):
        self.client = client
        self._application = Application(client.service, SimpleNamespace(), {"n"}, {"http": Traffic()}, trio.Event())

    @property
    def confirmations(self):
        return self.client.node.driver.core.read_tickets.asked

    async def ask(self, method, target, body="", principal=""):
        """The status, the body, and how many confirmations the node has asked for."""
        path, _, query = target.partition("?")
        scope = {
            "type": "http",
            "method": method,
            "path": path,
            "query_string": query.encode(),
            "headers": [(b"host", b"n")],
            "client": ("127.0.0.1", 1),
            "state": {"certificate_principal": principal},
        }
        unread = [{"type": "http.request", "body": body.encode()}]
        sent = []

        async def receive():
            return unread.pop() if unread else await trio.sleep_forever()

        async def send(message):
            sent.append(message)

        before = self.confirmations
        await self._application(scope, receive, send)
        return sent[0]["status"], b"".join(part["body"] for part in sent[1:]).decode(), self.confirmations - before


@pytest.fixture
async def quorum(nursery, autojump_clock):
    quorum = await DistantQuorum.start(nursery, 0.01, settings={"broker_session_timeout_ms": 600_000})
    http = Http(quorum.clients[LEADER])
    for path, body in (
        *(("brokers", {"brokerId": broker, "brokerHost": "h", "brokerPort": broker}) for broker in (11, 12, 13)),
        ("topics", {"name": "orders"}),
        ("partitions", {"topic": "orders", "replicas": [11, 12]}),
        ("producers", {"brokerId": 11, "producerId": 11}),
    ):
        status, text, _ = await http.ask("POST", f"/v1/{path}", json.dumps(body))
        assert status == 201, text
    return quorum


@pytest.fixture
async def http(quorum):
    return Http(quorum.clients[FOLLOWER])


@pytest.mark.slow_variants(quick=4)
@pytest.mark.parametrize("route", [*ROUTES, *ALIASES], ids=lambda route: f"{route.method} {route.path}")
async def test_each_route_confirms_at_most_once(http, route):
    http.client.service.submissions.access = AccessRules(frozenset({"User:admin"}))  # which adds queries
    target = route.path.format(id=11, name="orders", partition=0, broker=13 if route.method == "PUT" else 12)
    if "topicUUID" in route.query:
        target += "?topic=orders&partitionId=0"
    body = json.dumps(BODIES.get(route.path, BODIES[route.record])) if route.record else ""

    status, text, confirmations = await http.ask(route.method, target, body, "User:admin")

    assert status == route.status, text
    assert confirmations == 1 if route.method == "GET" else confirmations <= 1


async def test_probes_and_pages_confirm_at_most_once(http):
    for path, expected in {"/readyz": 1, "/voterz": 1, "/status": 0, "/livez": 0, "/": 0}.items():
        assert (await http.ask("GET", path))[2] == expected, path


async def test_a_refusal_for_lack_of_permission_confirms_once(http):
    http.client.service.submissions.access = AccessRules(frozenset())
    status, _, confirmations = await http.ask("GET", "/v1/topics/orders", principal="User:eve")
    assert (status, confirmations) == (403, 1)


async def test_a_local_read_needs_no_leader(http):
    await http.client.text("SUMMARY")
    for route in ROUTES:
        if route.method == "GET":
            path = route.path.format(id=11, name="orders", partition=0)
            status, _, confirmations = await http.ask("GET", f"{path}?read=local")
            assert (status, confirmations) == (200, 0), path


async def test_each_example_of_a_command_confirms_at_most_once(http):
    lines = [spec.name for spec in COMMANDS] + [example.line for spec in COMMANDS for example in spec.examples]
    lines = [line for line in lines if isinstance(grammar.parse(line.encode()).request, Request)]
    assert len(lines) > 60
    for line in lines:
        before = http.confirmations
        await http.client.ask(line)
        assert http.confirmations - before <= 1, line


async def test_a_fetch_shares_the_confirmation_of_its_heartbeat(quorum):
    http = Http(quorum.clients[LEADER])
    before = http.confirmations
    assert isinstance(await http.client.ask("FETCH broker=11"), Answer)
    assert http.confirmations - before == 1


async def test_lines_that_are_sent_together_confirm_once_and_see_their_writes(http):
    lines = ["TOPIC LIST", "TOPIC CREATE new", "TOPIC SHOW new", "HISTORY topic/new", "CHECK", *["SUMMARY"] * 200]
    _, text, confirmations = await http.ask("POST", "/v1/lines", "\n".join(lines))
    assert [json.loads(line)["_"] for line in text.splitlines()].count("ok") == len(lines)
    assert confirmations == 1

    before = http.confirmations
    replies = await http.client.say("TOPIC SHOW new", "TOPIC DELETE new", "TOPIC SHOW new")
    assert "UNKNOWN_TOPIC" in replies[2]
    assert http.confirmations - before == 1


async def test_no_request_relies_on_the_confirmation_of_an_earlier_one(quorum, http):
    assert (await http.ask("GET", "/v1/topics/orders"))[0] == 200
    quorum.cluster.cut |= {(1, FOLLOWER), (2, FOLLOWER)}
    assert isinstance(await quorum.clients[LEADER].ask("TOPIC DELETE orders"), Answer)

    assert (await http.ask("GET", "/v1/topics/orders"))[0] >= 500
    _, text, _ = await http.ask("POST", "/v1/lines", "SUMMARY read=local\nSUMMARY min=1\nSUMMARY\nHISTORY cluster")
    assert [json.loads(line)["_"] for line in text.splitlines()] == ["ok", "ok", "err", "err"]


@pytest.mark.parametrize("write", ["TOPIC CREATE new", "TOPIC CREATE new request=a", "TOPIC DELETE new check=true"])
async def test_a_read_sees_what_an_earlier_write_without_records_has_seen(quorum, http, nursery, write):
    """The leader answers such a write while the follower may still lack the records on which the answer rests."""
    follower = http.client

    async def create_while_the_follower_lags():
        await trio.sleep(0.05)
        follower.node.holds_flushes = True  # It stops fetching after the next batch.
        await quorum.clients[LEADER].ask("CONFIG SET topic/orders retention.ms=1000000")
        await quorum.clients[LEADER].ask("TOPIC CREATE new request=a")
        await trio.sleep(0.3)  # A read that does not wait for the topic is answered in this time.
        assert follower.node.driver.loader.image.topics.get("new") is None
        finish_flushes(quorum.cluster)
        follower.node.driver.end_turn()

    nursery.start_soon(create_while_the_follower_lags)
    pause = "SUMMARY min=999999 timeout=100"
    _, _, written, shown = await follower.say("SUMMARY", pause, write, "TOPIC SHOW new")
    assert "ERR" not in written or "EXISTS" in written
    assert shown.splitlines()[-1].startswith("OK"), shown
    assert "topic=new" in shown


async def test_concurrent_requests_share_one_group_whose_confirmation_counts_for_each(quorum):
    client = quorum.clients[FOLLOWER]
    submissions = client.service.submissions
    confirmations = [Confirmation() for _ in range(3)]
    answered = []
    for confirmation in confirmations:
        request = Request(ListTopics()).sharing(confirmation)
        submissions.submit(SimpleNamespace(requests=[request], answer=answered.append))
    reads, _ = submissions._turn_reads
    assert len(reads.submissions) == 3
    assert not any(confirmation.is_given for confirmation in confirmations)

    await client.ask("SUMMARY")
    assert len(answered) == 3
    assert all(confirmation.is_given for confirmation in confirmations)
