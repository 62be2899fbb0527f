"""Nothing gets past the permissions: no list, page, sentence, hint or error, and no half of a refused request."""

import ast
import json
import re
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import attrs
import msgspec
import pytest
import trio
import trio.testing

import yakt
from tests.kafka.harness import KafkaServer, running_server
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.http.application import Application
from yakt.http.authentication import CERTIFICATE_PRINCIPAL
from yakt.ids import ZERO_UUID, format_uuid
from yakt.image.access import AccessRules
from yakt.image.image import MetadataImage
from yakt.kafka import apis
from yakt.kafka.authorization import Authorizer
from yakt.kafka.messages import cluster, security, topics
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import AddAcls, DeleteTopicById
from yakt.metadata.queries import FetchChanges, ListTokens
from yakt.metadata.records import DelegationTokenRecord, RemoveDelegationTokenRecord
from yakt.metadata.request import Origin, Request
from yakt.node.interface import Traffic
from yakt.queries.answer import answer

SUPER_USERS = frozenset({"User:admin"})


@attrs.frozen
class Closed:
    """A node that serves known users only. They have certificates."""

    server: KafkaServer

    def apply(self, rules: AccessRules) -> None:
        self.server.service.submissions.access = rules
        self.server.authorizer = Authorizer(rules, is_required=True)

    async def ask(self, user: str, line: str) -> Result:
        request = parse(line)
        origin = msgspec.structs.replace(request.origin, principal=f"User:{user}")
        return await self.server.service.submit(msgspec.structs.replace(request, origin=origin))

    async def ok(self, user: str, line: str) -> Answer:
        result = await self.ask(user, line)
        assert isinstance(result, Answer), (line, result)
        return result

    async def code(self, user: str, line: str) -> str:
        return getattr(await self.ask(user, line), "code", "OK")

    async def admin(self, *lines: str) -> None:
        for line in lines:
            await self.ok("admin", line)

    async def http(self, user: str, method: str, path: str, body: object = None) -> tuple[int, str]:
        names = (
            "commit_seconds",
            "fsync_seconds",
            "disk_bytes",
            "certificate_expires_at",
            "last_fetch_seconds",
            "crashes",
        )
        quiet = SimpleNamespace(elections=0, **dict.fromkeys(names))
        application = Application(self.server.service, quiet, frozenset(), {"http": Traffic()}, trio.Event())
        path, _, query = path.partition("?")
        scope = {
            "type": "http", "method": method, "path": path, "query_string": query.encode(), "scheme": "http",
            "headers": [(b"host", b"127.0.0.1"), (b"content-type", b"application/json")], "client": ("127.0.0.1", 5),
            "state": {CERTIFICATE_PRINCIPAL: f"User:{user}"},
        }  # fmt: skip
        sent: list[Any] = []

        async def receive() -> Any:
            return {"type": "http.request", "body": b"" if body is None else json.dumps(body).encode()}

        async def send(message: Any) -> None:
            sent.append(message)

        await application(scope, receive, send)
        return sent[0]["status"], sent[1]["body"].decode()

    async def kafka(self, user: str, api: apis.Api, body: object) -> Any:
        return await (await self.server.connect(principal=f"User:{user}")).ask(api, api.max_version, body)


@pytest.fixture
async def node() -> AsyncIterator[Closed]:
    """The user `a` may describe the topic `t`, and `monitor` the cluster. Both topics are on brokers 11 and 12."""
    async with running_server() as server:
        closed = Closed(server)
        closed.apply(AccessRules(SUPER_USERS))
        await closed.admin(
            *(f"BROKER REGISTER {one} host=host{one} port=1 alive=true session=3600000" for one in (11, 12, 13)),
            "TOPIC CREATE hidden assignment=[[11,12]]",
            "TOPIC CREATE t assignment=[[11,12]]",
            "ACL ADD topic/t principal=User:a operation=DESCRIBE",
            "ACL ADD cluster/ principal=User:monitor operation=DESCRIBE",
        )
        yield closed


def test_no_handler_of_lines_or_http_reads_the_image() -> None:
    """They ask queries, which are filtered. The metrics only count, for somebody who may DESCRIBE the cluster."""
    root = Path(yakt.__file__).parent
    readers = {
        str(path.relative_to(root))
        for path in (*root.glob("http/**/*.py"), *root.glob("line/**/*.py"))
        for part in ast.walk(ast.parse(path.read_text()))
        if (isinstance(part, ast.Attribute) and part.attr == "image")
        or (isinstance(part, ast.ImportFrom) and re.match(r"yakt\.(image(?!\.access)|queries)", part.module or ""))
    }
    assert readers == {"http/metrics.py"}


async def test_the_error_of_add_replica_lists_no_hidden_topics(node: Closed) -> None:
    body = {"partitionId": 0, "addingReplicas": [13]}
    status, text = await node.http("monitor", "POST", "/add_replica", body)
    assert (status, "hidden" in text) == (404, False)
    assert '"hidden"' in (await node.http("admin", "POST", "/add_replica", body))[1]


async def test_a_refused_patch_changes_nothing(node: Closed) -> None:
    await node.admin("ACL ADD cluster/ principal=User:ops operation=ALTER")
    end_offset = node.server.service.applied_end_offset
    for path in ("/v1/brokers/11", "/v1/brokers/11?check=true"):
        assert (await node.http("ops", "PATCH", path, {"brokerPort": 2, "brokerStatus": "ALIVE"}))[0] == 403
    assert node.server.service.applied_end_offset == end_offset
    assert (await node.http("ops", "PATCH", "/v1/brokers/11", {"brokerPort": 2, "brokerStatus": "FENCED"}))[0] == 200


async def test_a_broker_that_may_describe_nothing_goes_on_using_its_uuid(node: Closed) -> None:
    await node.admin("ACL ADD cluster/ principal=User:b operation=CLUSTER_ACTION")
    uuid = (await node.ok("admin", "BROKER SHOW 11")).rows[0].pairs["uuid"]
    status, text = await node.http("b", "POST", "/v1/producers", {"brokerId": uuid})
    assert (status, json.loads(text)["fields"]["brokerId"]) == (201, uuid)


async def test_a_request_id_of_one_user_does_not_answer_the_command_of_another(node: Closed) -> None:
    add, delete = "ACL ADD topic/x principal=User:x operation=READ", "ACL DELETE principal=User:x request=9"
    await node.admin("ACL ADD cluster/ principal=User:ops operation=ALTER", add)
    first = await node.ok("admin", delete)
    await node.admin(add)
    assert (await node.ok("admin", delete)).pairs == first.pairs
    assert (await node.ok("admin", "ACL LIST principal=User:x")).rows
    assert (await node.ok("ops", delete)).pairs["offset"] != first.pairs["offset"]
    assert not (await node.ok("admin", "ACL LIST principal=User:x")).rows


async def test_explain_shows_configs_and_broker_addresses_only_with_permission(node: Closed) -> None:
    async def explained(user: str) -> str:
        return " ".join(str(row.pairs["text"]) for row in (await node.ok(user, "EXPLAIN t:0")).rows)

    await node.admin("CONFIG SET topic/t min.insync.replicas=2 unclean.leader.election.enable=true")
    await node.admin("BROKER UNREGISTER 12", "BROKER FENCE 11")
    for told in ("unclean.leader.election.enable", "BROKER HEARTBEAT 11"):
        assert told in await explained("admin")
        assert told not in await explained("a")
    assert "min.insync.replicas" not in await explained("a")
    await node.admin("BROKER HEARTBEAT 11")
    for told in ("min.insync.replicas", "host12"):
        assert told in await explained("admin")
        assert told not in await explained("a")


async def test_hidden_rows_are_left_out_before_pages_are_cut(node: Closed) -> None:
    start = node.server.service.applied_end_offset
    await node.admin(
        "CONFIG SET topic/t retention.ms=1", "PARTITION LEADER t:0 to=12", "CONFIG SET topic/t segment.ms=9"
    )
    end = node.server.service.applied_end_offset
    for line in (
        "BLAME topic/t",
        f"HISTORY topic/t after={start - 1} limit=1",
        f"DIFF {start} {end} limit=1",
        f"FETCH since={start} limit=1",
        f"FETCH since={start} limit=1 at={end}",
    ):
        found = await node.ok("a", line)
        assert [(row.kind, row.pairs["partition"]) for row in found.rows] == [("partition", 0)], line


async def test_hidden_changes_do_not_wake_a_waiting_fetch(node: Closed) -> None:
    found: list[Answer] = []

    async def fetch(since: int) -> None:
        found.append(await node.ok("a", f"FETCH since={since} wait=60000"))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(fetch, node.server.service.applied_end_offset)
        for line in ("PARTITION LEADER hidden:0 to=12", "PARTITION LEADER t:0 to=12"):
            await trio.testing.wait_all_tasks_blocked()
            assert not found
            await node.admin(line)
    assert [row.pairs["topic"] for row in found[0].rows] == ["t"]


def test_users_see_only_the_tokens_that_they_own_or_may_renew() -> None:
    image = MetadataImage()
    owners = {"1": "User:x", "2": "User:a", "3": "User:x", "4": "User:x"}
    tokens = [
        DelegationTokenRecord(owner, owner, ("User:a",) if name == "4" else (), 1, 3, 2, name)
        for name, owner in owners.items()
    ]
    image.replay(0, 1, 0, tokens)
    viewer = AccessRules(frozenset()).viewer(lambda: image, "User:a", "")
    first = answer(image, ListTokens(limit=1), viewer)
    assert ([row.pairs["id"] for row in first.rows], first.pairs["next"]) == (["2"], "2")
    assert [row.pairs["id"] for row in answer(image, ListTokens(after="2"), viewer).rows] == ["4"]
    image.replay(4, 1, 0, [RemoveDelegationTokenRecord(name) for name in owners])
    assert [row.pairs["id"] for row in answer(image, FetchChanges(4), viewer).rows] == ["2", "4"]


async def test_a_check_shows_no_partitions_of_hidden_topics(node: Closed) -> None:
    await node.admin("ACL ADD cluster/ principal=User:a operation=ALTER")
    hidden, seen = (format_uuid(node.server.service.image.topics.get(name).id) for name in ("hidden", "t"))
    shown = repr(list((await node.ok("a", "BROKER FENCE 11 check=true")).rows))
    assert (seen in shown, hidden in shown) == (True, False)


async def test_refusals_name_no_hidden_brokers_or_topics(node: Closed) -> None:
    await node.admin("ACL ADD cluster/ principal=User:b operation=ALTER_CONFIGS,CREATE", "TOPIC CREATE hid.den")
    for user in ("admin", "b"):
        refusal = await node.ask(user, "CONFIG SET broker/99 log.retention.ms=1")
        assert isinstance(refusal, RefusedError)
        assert ("registered" in refusal.details) is (user == "admin")
        request = topics.CreateTopicsRequest((topics.CreatableTopic("hid_den", 1, 1),), 5000)
        [created] = (await node.kafka(user, apis.CREATE_TOPICS, request)).topics
        assert ("hid.den" in created.error_message) is (user == "admin")


async def test_neither_an_id_nor_a_forecast_tells_the_name_of_a_hidden_topic(node: Closed) -> None:
    await node.admin(
        "ACL ADD topic/* principal=User:monitor operation=DESCRIBE",
        "ACL ADD topic/hidden principal=User:monitor operation=DESCRIBE permission=DENY",
    )
    topic_id = (await node.ok("admin", "TOPIC LIST match=hidden")).rows[0].pairs["id"]
    for user in ("admin", "monitor"):
        refusal = await node.ask(user, f"TOPIC SHOW {topic_id}")
        assert ("hidden" in f"{refusal.message} {refusal.hint} {refusal.details}") is (user == "admin")
        forecast = await node.ok(user, "WHATIF DOWN brokers=[11,12] except=hidden")
        assert forecast.pairs["left_out"] == (user == "admin")


async def test_the_hint_of_a_refusal_is_one_command_whatever_the_names_are(node: Closed) -> None:
    refusal = await node.ask("CN=a b", 'CONFIG GET "group/g pattern=PREFIXED"')
    assert isinstance(refusal, RefusedError)
    command = parse(str(refusal.hint)).command
    assert isinstance(command, AddAcls)
    assert [(one.resource_name, one.principal) for one in command.acls] == [("g pattern=PREFIXED", "User:CN=a b")]


async def test_deleting_a_topic_by_name_needs_the_permission_to_describe_it(node: Closed) -> None:
    async def delete(user: str, *states: topics.DeleteTopicState) -> list[tuple[str | None, int]]:
        response = await node.kafka(user, apis.DELETE_TOPICS, topics.DeleteTopicsRequest(states, timeout_ms=5000))
        return [(one.name, one.error_code) for one in response.responses]

    await node.admin(
        "ACL ADD topic/t principal=User:b operation=DELETE",
        "ACL ADD topic/t principal=User:b operation=DESCRIBE permission=DENY",
        "ACL ADD topic/gone principal=User:a operation=DESCRIBE",
    )
    by_name = topics.DeleteTopicState("t")
    by_id = topics.DeleteTopicState(None, node.server.service.image.topics.get("t").id)
    assert await delete("b", by_name) == [("t", 29)]
    assert await node.code("b", "TOPIC DELETE t") == await node.code("b", "PARTITION DELETE t:0") == "FORBIDDEN"
    assert await delete("a", topics.DeleteTopicState("gone")) == [("gone", 3)]
    assert await delete("monitor", by_name, by_id) == [("t", 29), (None, 29)], "nothing tells whose id it is"
    assert await delete("admin", by_name, by_id) == [("t", 42)]
    other = await node.server.service.submit(Request(DeleteTopicById("t", ZERO_UUID), Origin(principal="User:b")))
    assert getattr(other, "kafka", 0) == 100
    assert await delete("b", by_id) == [("t", 0)]


async def test_an_acl_for_two_phase_commits_is_accepted(node: Closed) -> None:
    request = security.CreateAclsRequest((security.AclCreation(5, "tx", 3, "User:a", "*", 15, 3),))
    assert (await node.kafka("admin", apis.CREATE_ACLS, request)).results[0].error_code == 0
    assert (await node.ok("admin", "ACL LIST operation=TWO_PHASE_COMMIT")).pairs["count"] == 1


async def test_describe_cluster_returns_the_authorized_operations_on_request(node: Closed) -> None:
    await node.admin("ACL ADD cluster/ principal=User:ops operation=ALTER")
    for user, is_asked, expected in (("admin", True, 8096), ("ops", True, 384), ("ops", False, -(2**31))):
        response = await node.kafka(user, apis.DESCRIBE_CLUSTER, cluster.DescribeClusterRequest(is_asked, 2))
        assert response.cluster_authorized_operations == expected


async def test_with_allow_without_acl_only_resources_with_an_acl_are_closed(node: Closed) -> None:
    node.apply(AccessRules(SUPER_USERS, allow_without_acl=True))
    assert [row.pairs["name"] for row in (await node.ok("b", "TOPIC LIST")).rows] == ["hidden"]
    assert await node.code("b", "TOPIC CREATE new") == "OK"
    assert await node.code("b", "BROKER LIST") == await node.code("b", "TOPIC DELETE t") == "FORBIDDEN"
    await node.admin("ACL ADD topic/hid pattern=PREFIXED principal=User:x host=10.9.9.9 operation=READ")
    assert [row.pairs["name"] for row in (await node.ok("b", "TOPIC LIST")).rows] == ["new"]
    assert getattr(await node.server.service.submit(parse("TOPIC SHOW new")), "code", "OK") == "UNAUTHENTICATED"


async def test_refused_logins_are_in_the_metrics(node: Closed) -> None:
    with pytest.raises(RefusedError):
        await node.server.service.authenticate("nobody", "wrong", "10.0.0.1:5")
    assert 'yakt_logins_refused_total{reason="unknown_user"} 1.0' in (await node.http("monitor", "GET", "/metrics"))[1]


async def test_with_ignore_acls_no_acl_restricts_a_user_at_any_listener(node: Closed) -> None:
    node.apply(AccessRules(frozenset(), ignore_acls=True))
    for resource in ("cluster/", "topic/*"):
        await node.ok("a", f"ACL ADD {resource} principal=User:* operation=ALL permission=DENY")

    assert len((await node.ok("b", "TOPIC LIST")).rows) == 2
    await node.ok("b", "TOPIC DELETE t override-policy=true")
    assert (await node.http("b", "GET", "/metrics"))[0] == 200
    describe = cluster.DescribeClusterRequest(endpoint_type=2)
    assert (await node.kafka("b", apis.DESCRIBE_CLUSTER, describe)).error_code == 0
    await node.ok("b", "ACL DELETE cluster/ principal=User:* permission=DENY")


async def test_with_ignore_acls_a_login_is_still_needed(node: Closed) -> None:
    node.apply(AccessRules(frozenset(), allow_without_acl=True, ignore_acls=True))
    assert getattr(await node.server.service.submit(parse("TOPIC LIST")), "code", "OK") == "UNAUTHENTICATED"

    ended = msgspec.structs.replace(parse("TOPIC LIST"), origin=Origin(principal="User:b", login=b"former"))
    assert getattr(await node.server.service.submit(ended), "code", "OK") == "UNAUTHENTICATED"

    stranger = await node.server.connect()
    describe = cluster.DescribeClusterRequest(endpoint_type=2)
    assert (await stranger.ask(apis.DESCRIBE_CLUSTER, 1, describe)).error_code == 31
