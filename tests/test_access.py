"""Who may do what: every command, route and API for nobody, somebody, a user with the one permission, and an admin."""

import base64
import contextlib
import http.client
import json
import re
import ssl
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import attrs
import msgspec
import pytest
import trio
import trio.testing

from tests.kafka.harness import KafkaServer, Quorum, error_codes, running_quorum, running_server
from tests.kafka.requests import sample
from tests.line.service import FakeService, Server, Typist, serving
from tests.node.cluster import parse
from yakt.cli import main
from yakt.client import BlockingClient, open_client
from yakt.errors import RefusedError
from yakt.http import listener as http_listener
from yakt.http.api_request import ApiRequest
from yakt.http.application import Application
from yakt.http.event_stream import EventStreams
from yakt.http.rest.aliases import ALIASES
from yakt.http.rest.routes import ROUTES
from yakt.ids import format_uuid
from yakt.image.access import AccessRules
from yakt.kafka.apis import APIS, Api
from yakt.kafka.authorization import Authorizer
from yakt.line.declarations import COMMANDS
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import Batch, Command
from yakt.metadata.permissions import PERMISSIONS, ROW_NEEDS
from yakt.metadata.queries import AdminCommand, Query
from yakt.metadata.request import THIS_NODE, Origin, Request
from yakt.net.credentials import Credentials
from yakt.node.interface import Traffic
from yakt.node.replica.request_groups import WriteGroup
from yakt.node.service import NodeService
from yakt.ops.certs import make_authority, make_certificates
from yakt.raft import events

ANYBODY, KNOWN = "", "known"
CLUSTER = "cluster/"
COMMAND_ROWS: Mapping[str, tuple[str, str]] = {
    # The words after the command, and what it needs.
    "HELLO": ("", ANYBODY),
    "AUTH": ("nobody password=x", ANYBODY),
    "PING": ("", ANYBODY),
    "HELP": ("", ANYBODY),
    "QUIT": ("", ANYBODY),
    "WATCH": ("", KNOWN),
    "UNWATCH": ("", KNOWN),
    "STATUS": ("", "DESCRIBE cluster/"),
    "HEALTH": ("", "DESCRIBE cluster/"),
    "EXPLAIN": ("t:0", "DESCRIBE topic/t"),
    "QUORUM SHOW": ("", "DESCRIBE cluster/"),
    "QUORUM FIGURES": ("", "DESCRIBE cluster/"),
    "QUORUM TRANSFER": ("", "ALTER cluster/"),
    "QUORUM ADD": ("id=1 check=true", "ALTER cluster/"),
    "QUORUM REMOVE": ("id=9 check=true", "ALTER cluster/"),
    "QUORUM ENSURE": ("id=9 timeout=1", "ALTER cluster/"),
    "QUORUM REPLACE": ("id=9 timeout=1", "ALTER cluster/"),
    "LOG": ("from=0", "CLUSTER_ACTION cluster/"),
    "SNAPSHOT CREATE": ("", "CLUSTER_ACTION cluster/"),
    "SNAPSHOT LIST": ("", "DESCRIBE cluster/"),
    "SNAPSHOT VERIFY": ("1-1", "CLUSTER_ACTION cluster/"),
    "SNAPSHOT READ": ("1-1", "CLUSTER_ACTION cluster/"),
    "BROKER REGISTER": ("1 host=h port=1 check=true", "CLUSTER_ACTION cluster/"),
    "BROKER HEARTBEAT": ("1", "CLUSTER_ACTION cluster/"),
    "BROKER CHANGE": ("1 port=2", "ALTER cluster/"),
    "BROKER UNREGISTER": ("1", "ALTER cluster/"),
    "BROKER FENCE": ("1", "ALTER cluster/"),
    "BROKER DEMOTE": ("1", "ALTER cluster/"),
    "BROKER PROMOTE": ("1", "ALTER cluster/"),
    "BROKER LIST": ("", "DESCRIBE cluster/"),
    "BROKER SHOW": ("1", "DESCRIBE cluster/"),
    "TOPIC CREATE": ("t", "CREATE topic/t"),
    "TOPIC DELETE": ("t", "DELETE topic/t"),
    "TOPIC LIST": ("", KNOWN),
    "TOPIC SHOW": ("t", "DESCRIBE topic/t"),
    "PARTITION ADD": ("t count=2", "ALTER topic/t"),
    "PARTITION CREATE": ("t", "ALTER topic/t"),
    "PARTITION DELETE": ("t:0", "DELETE topic/t"),
    "PARTITION REASSIGN": ("t:0 replicas=[1]", "ALTER cluster/"),
    "PARTITION CANCEL": ("t:0", "ALTER cluster/"),
    "PARTITION LEADER": ("t:0", "ALTER cluster/"),
    "PARTITION ELECT": ("topic=t", "ALTER cluster/"),
    "PARTITION ISR": ("t:0 broker=1 epoch=1 leader-epoch=0 isr=[1]", "CLUSTER_ACTION cluster/"),
    "PARTITION LIST": ("", KNOWN),
    "CONFIG SET": ("topic/t retention.ms=1", "ALTER_CONFIGS topic/t"),
    "CONFIG GET": ("topic/t", "DESCRIBE_CONFIGS topic/t"),
    "CONFIG DELETE": ("topic/t retention.ms", "ALTER_CONFIGS topic/t"),
    "FEATURE SET": ("metadata.version=21", "ALTER cluster/"),
    "FEATURE LIST": ("", KNOWN),
    "CONTROLLER LIST": ("", "DESCRIBE cluster/"),
    "PID ALLOC": ("broker=1 epoch=1", "CLUSTER_ACTION cluster/"),
    "PRODUCER REGISTER": ("broker=1 epoch=1", "CLUSTER_ACTION cluster/"),
    "PRODUCER LIST": ("", "DESCRIBE cluster/"),
    "PRODUCER SHOW": ("1", "DESCRIBE cluster/"),
    "PRODUCER DELETE": ("1", "ALTER cluster/"),
    "QUOTA SET": ("user=a producer_byte_rate=1", "ALTER_CONFIGS cluster/"),
    "QUOTA LIST": ("", "DESCRIBE_CONFIGS cluster/"),
    "QUOTA DELETE": ("user=a", "ALTER_CONFIGS cluster/"),
    "SCRAM SET": ("a password=b check=true", "ALTER cluster/"),
    "SCRAM LIST": ("", "DESCRIBE cluster/"),
    "SCRAM DELETE": ("a", "ALTER cluster/"),
    "ACL ADD": ("topic/x principal=User:x operation=READ", "ALTER cluster/"),
    "ACL LIST": ("", "DESCRIBE cluster/"),
    "ACL DELETE": ("topic/x principal=User:x", "ALTER cluster/"),
    "TOKEN LIST": ("", KNOWN),
    "TOKEN DELETE": ("a", "ALTER cluster/"),
    "SUMMARY": ("", "DESCRIBE cluster/"),
    "FETCH": ("broker=1", "CLUSTER_ACTION cluster/"),
    "VIEW": ("", KNOWN),
    "HISTORY": ("topic/t", "DESCRIBE topic/t"),
    "BLAME": ("broker/1", "DESCRIBE cluster/"),
    "DIFF": ("0 1", KNOWN),
    "CHECK": ("", KNOWN),
    "TIMELINE": ("", "DESCRIBE cluster/"),
    "WHATIF DOWN": ("brokers=[1,2,3]", "DESCRIBE cluster/"),
    "WHATIF EACH": ("broker", "DESCRIBE cluster/"),
}
ZOOKEEPER_WORDS = {"RUOK", "ISRO", "SRVR", "STAT", "MNTR"}
"""They have a format of their own, in which a refusal says that the node does not serve."""
NEEDS = sorted({need for _, need in COMMAND_ROWS.values() if " " in need})
REFUSED = {"UNAUTHENTICATED", "FORBIDDEN"}


def user_of(need: str) -> str:
    """The user who may do this and nothing else."""
    return need.replace(" ", "-").replace("/", "-") if " " in need else "somebody"


@asynccontextmanager
async def closed_kafka() -> AsyncIterator[KafkaServer]:
    """A node that serves known users only. Each has the password `pw`."""
    async with running_server() as running:
        service = running.service
        lines = [f"SCRAM SET {user} password=pw" for user in ("admin", "somebody", *map(user_of, NEEDS))]
        for need in NEEDS:
            operation, _, resource = need.partition(" ")
            lines += [
                f"ACL ADD {resource} principal=User:{name} operation={operation}"
                for name in (user_of(need), f"CN={user_of(need)}")
            ]
        for line in lines:
            assert isinstance(await service.submit(parse(line)), Answer), line
        super_users = frozenset({"User:admin", "User:CN=admin"})
        service.submissions.access = AccessRules(super_users)
        running.authorizer = Authorizer(AccessRules(super_users), is_required=True)
        yield running


@asynccontextmanager
async def closed_node(certs: Path | None = None) -> AsyncIterator[tuple[NodeService, Server]]:
    """The same, with a port for lines. With `certs`, its clients use TLS."""
    async with closed_kafka() as running, serving(cast(FakeService, running.service), certs=certs) as server:
        yield running.service, server


def test_every_command_is_in_the_matrix_and_declares_its_permission() -> None:
    assert {spec.name for spec in COMMANDS} == COMMAND_ROWS.keys() | ZOOKEEPER_WORDS
    assert PERMISSIONS.keys() == {*Command.__args__, *Query.__args__, *AdminCommand.__args__}
    shown = {
        row
        for spec in COMMANDS
        if spec.name == "WATCH" or (spec.command in PERMISSIONS and PERMISSIONS[spec.command].has_own_rows)
        for row in spec.rows
    }
    assert shown == ROW_NEEDS.keys()


@pytest.fixture(scope="module")
def certs_of_all_users(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certs")
    make_authority(directory)
    make_certificates(directory, {1: ["127.0.0.1"]}, ["admin", "somebody", *map(user_of, NEEDS)])
    return directory


@pytest.mark.slow
@pytest.mark.parametrize("quarter", range(4))  # All commands need about 300 logins, too many for one deadline.
@pytest.mark.parametrize("how", ["password", "certificate"])
async def test_lines(how: str, quarter: int, certs_of_all_users: Path) -> None:
    async with closed_node(certs_of_all_users if how == "certificate" else None) as (_, server):

        async def code(user: str, line: str) -> str:
            """OK, or the code of the refusal."""
            login = f"AUTH {user} password=pw\n" if user and how == "password" else ""
            found = await server.say(f"{login}@x {line}\n", certificate=user if how == "certificate" else "")
            end = [words for text in found.splitlines() if (words := text.split(" "))[0] == "@x"][-1]
            return end[2] if end[1] == "ERR" else end[1]

        wrong = []
        for name, (words, need) in list(COMMAND_ROWS.items())[quarter::4]:
            line = f"{name} {words}"
            found = {user: await code(user, line) for user in ("", "somebody", user_of(need), "admin")}
            if name == "AUTH":
                assert set(found.values()) == {"UNAUTHENTICATED"}
                continue
            expected = {
                "": need == ANYBODY or found[""] == "UNAUTHENTICATED",
                "somebody": found["somebody"] == "FORBIDDEN" if " " in need else found["somebody"] not in REFUSED,
                user_of(need): found[user_of(need)] not in REFUSED if " " in need else True,
                "admin": found["admin"] not in REFUSED,
            }
            if not all(expected.values()) or (need == ANYBODY and found[""] != "OK"):
                wrong.append((line, found))
        assert not wrong
        assert await server.say("ruok\n") == "imok"
        assert "imok" in await server.say("AUTH admin password=pw\nruok\n")
        for word in ("srvr", "mntr", "stat"):
            assert "not currently serving" in await server.say(f"AUTH somebody password=pw\n{word}\n")


OTHER_ROUTES = {
    "/livez": ANYBODY,
    "/": KNOWN,
    "/docs": KNOWN,
    "/openapi.json": KNOWN,
    "/page/{path:path}": KNOWN,
    "/status": "DESCRIBE cluster/",
    "/readyz": ANYBODY,
    "/voterz": ANYBODY,
    "/metrics": "DESCRIBE cluster/",
    "/v1/watch": KNOWN,
    "/v1/lines": KNOWN,
}


def application_of(service: NodeService) -> Application:
    quiet = SimpleNamespace(
        elections=0,
        commit_seconds=None,
        fsync_seconds=None,
        disk_bytes=None,
        certificate_expires_at=None,
        last_fetch_seconds=None,
        crashes=None,
    )
    return Application(service, quiet, frozenset(), {"http": Traffic()}, trio.Event())


async def ask_http(application: Application, method: str, path: str, user: str) -> tuple[int, str]:
    """The status and the body. Streams are left once they have begun."""
    headers = [(b"host", b"127.0.0.1"), (b"connection", b"close")]
    if user:
        headers.append((b"authorization", b"Basic " + base64.b64encode(f"{user}:pw".encode())))
    path, _, query = path.partition("?")
    scope = {
        "type": "http", "method": method, "path": path, "raw_path": path.encode(), "query_string": query.encode(),
        "headers": headers, "client": ("127.0.0.1", 5), "server": ("127.0.0.1", 80), "scheme": "http",
        "http_version": "1.1", "root_path": "",
    }  # fmt: skip
    statuses: list[int] = []
    received: list[bytes] = []
    body = [{"type": "http.request", "body": b"" if path == "/v1/lines" else b"{}", "more_body": False}]

    async def receive() -> Any:
        return body.pop() if body else {"type": "http.disconnect"}

    async def send(message: Any) -> None:
        if message["type"] == "http.response.start":
            statuses.append(message["status"])
        received.append(message.get("body", b""))

    await application(scope, receive, send)
    return statuses[0], b"".join(received).decode()


def route_rows() -> dict[tuple[str, str], str]:
    """What each route needs, by method and path."""
    rows = {(spec.method, spec.path): COMMAND_ROWS[spec.command][1] for spec in (*ROUTES, *ALIASES)}
    rows["GET", "/v1/topics/{name}/partitions"] = "DESCRIBE topic/t"
    rows["GET", "/v1/brokers/{id}/changes"] = "DESCRIBE cluster/"
    for path in ("/broker_mgmt", "/metadata-fetch-broker"):
        rows["POST", path] = KNOWN  # without a broker in the body, it is no heartbeat
    rows |= {("POST" if path == "/v1/lines" else "GET", path): need for path, need in OTHER_ROUTES.items()}
    return rows


def test_the_size_of_the_matrix(capsys: pytest.CaptureFixture[str]) -> None:
    """Each row is tried with nobody, somebody, a user with the one permission, and an admin."""
    rows = {"lines": 2 * len(COMMAND_ROWS), "routes": len(route_rows()), "Kafka requests": len(API_ROWS)}
    size = 4 * sum(rows.values())
    with capsys.disabled():
        print(f"\npermissions: {size} cases, {', '.join(f'{4 * count} of {name}' for name, count in rows.items())}")
    assert size >= 900


@pytest.mark.slow
async def test_a_probe_gets_a_yes_or_no_without_a_login_and_the_reasons_only_with_one() -> None:
    async with closed_node() as (service, server):
        application = application_of(service)
        for path in ("/readyz", "/voterz"):
            for user in ("", "somebody", "unknown"):
                assert await ask_http(application, "GET", path, user) == (200, "ok\n")
            assert (await ask_http(application, "GET", f"{path}?verbose", ""))[0] == 401
            assert (await ask_http(application, "GET", f"{path}?verbose", "somebody"))[0] == 403
        application._requests = 10_000
        assert await ask_http(application, "GET", "/livez", "") == (200, "ok\n"), "or a busy node would be killed"
        assert await server.say("isro") == "rw"
        service.driver.take(events.ShutdownRequested())
        service.end_turn()
        assert await server.say("ruok") == "not ready\n"
        assert "not ready: no leader" in await server.say("AUTH admin password=pw\nruok\n")


async def test_a_password_that_has_kept_the_line_end_of_its_file_is_right() -> None:
    async with closed_node() as (service, server):
        for end in ("\\n", "\\r\\n"):
            assert (await server.say(f'AUTH admin password="pw{end}"\n')).startswith("OK ")
        assert "ERR" not in await server.say('AUTH admin password=pw\nSCRAM SET ann password="pw\\r"\n')
        assert await service.authenticate("ann", "pw\r", "") == "User:ann", "as an earlier release may have set it"


async def test_routes() -> None:
    async with closed_node() as (service, _):
        application = application_of(service)

        async def status(method: str, path: str, user: str) -> int:
            return (await ask_http(application, method, path, user))[0]

        rows = route_rows()
        assert {
            (method, one.path) for one in application._starlette.routes for method in one.methods - {"HEAD"}
        } == set(rows)
        wrong = []
        for (method, template), need in rows.items():
            path = template
            for part, value in {"{id}": "1", "{name}": "t", "{partition}": "0", "{broker}": "1"}.items():
                path = path.replace(part, value)
            path = path.replace("{path:path}", "app.js")
            found = {user: await status(method, path, user) for user in ("", "somebody", user_of(need), "admin")}
            is_right = (
                (found[""] == 200 if need == ANYBODY else found[""] == 401)
                and found["admin"] not in (401, 403)
                and found[user_of(need)] not in (401, 403)
                # Without a valid body, some requests are refused before it matters who sends them.
                and (found["somebody"] >= 400 if " " in need else found["somebody"] not in (401, 403))
            )
            if not is_right:
                wrong.append((method, path, need, found))
        assert not wrong
        assert await status("GET", "/status", "DESCRIBE-cluster-") == 200
        assert await status("GET", "/metrics", "DESCRIBE-cluster-") == 200
        assert await status("GET", "/nowhere", "") == 401


NOBODY = "refused"
API_ROWS: Mapping[str, str] = {
    # What Kafka's ControllerApis checks.
    "ApiVersions": ANYBODY,
    "SaslHandshake": ANYBODY,
    "SaslAuthenticate": ANYBODY,
    "Fetch": "CLUSTER_ACTION cluster/",
    "FetchSnapshot": "CLUSTER_ACTION cluster/",
    "Envelope": "CLUSTER_ACTION cluster/",
    "BrokerRegistration": "CLUSTER_ACTION cluster/",
    "BrokerHeartbeat": "CLUSTER_ACTION cluster/",
    "AlterPartition": "CLUSTER_ACTION cluster/",
    "AllocateProducerIds": "CLUSTER_ACTION cluster/",
    "AssignReplicasToDirs": "CLUSTER_ACTION cluster/",
    "ControllerRegistration": "CLUSTER_ACTION cluster/",
    "UpdateRaftVoter": "CLUSTER_ACTION cluster/",
    "CreateTopics": "CREATE topic/t",
    "DeleteTopics": "DELETE topic/t",
    "CreatePartitions": "ALTER topic/t",
    "AlterConfigs": "ALTER_CONFIGS topic/t",
    "IncrementalAlterConfigs": "ALTER_CONFIGS topic/t",
    "DescribeConfigs": "DESCRIBE_CONFIGS topic/t",
    "DescribeAcls": "DESCRIBE cluster/",
    "DescribeDelegationToken": "DESCRIBE cluster/",
    "DescribeQuorum": "DESCRIBE cluster/",
    "ListPartitionReassignments": "DESCRIBE cluster/",
    "AlterClientQuotas": "ALTER_CONFIGS cluster/",
    "CreateAcls": "ALTER cluster/",
    "DeleteAcls": "ALTER cluster/",
    "ElectLeaders": "ALTER cluster/",
    "AlterPartitionReassignments": "ALTER cluster/",
    "AlterUserScramCredentials": "ALTER cluster/",
    "UpdateFeatures": "ALTER cluster/",
    "DescribeCluster": "ALTER cluster/",
    "UnregisterBroker": "ALTER cluster/",
    "AddRaftVoter": "ALTER cluster/",
    "RemoveRaftVoter": "ALTER cluster/",
    "UnregisterController": "ALTER cluster/",
    "CreateDelegationToken": NOBODY,
    "RenewDelegationToken": NOBODY,
    "ExpireDelegationToken": NOBODY,
}
AUTHORIZATION_FAILED = {29, 30, 31}


async def test_apis() -> None:
    assert {api.name for api in APIS.values()} == API_ROWS.keys()
    async with closed_kafka() as server:

        async def is_refused(api: Api, user: str) -> bool:
            """Whether the user lacks a permission for a request about the topic `t`."""
            client = await server.connect(principal=f"User:{user}" if user else "")
            body = sample(api.request, api.max_version)
            if api.name in ("AlterConfigs", "IncrementalAlterConfigs", "DescribeConfigs"):
                [resource] = body.resources
                body = msgspec.structs.replace(body, resources=(msgspec.structs.replace(resource, resource_type=2),))
            answer = await client.ask(api, api.max_version, body)
            await client.stream.aclose()
            return bool(error_codes(answer) & AUTHORIZATION_FAILED)

        wrong = []
        for api in APIS.values():
            need = API_ROWS[api.name]
            found = {user: await is_refused(api, user) for user in ("", "somebody", user_of(need), "admin")}
            expected = dict.fromkeys(found, False) | {"": need != ANYBODY, "somebody": " " in need}
            if found != expected:
                wrong.append((api.name, need, found))
        assert not wrong


async def test_a_client_certificate_says_who_asks(tmp_path: Path) -> None:
    make_authority(tmp_path)
    make_certificates(tmp_path, {1: ["127.0.0.1"]}, ["admin", "alice"])
    ca = tmp_path / "ca.pem"
    async with closed_node(tmp_path) as (service, server):
        address = "{}:{}".format(*server.address)

        def files(name: str) -> Any:
            return {"ca": ca, "cert": tmp_path / f"{name}.pem", "key": tmp_path / f"{name}.key"}

        async with open_client(address, **files("admin")) as admin, open_client(address, **files("alice")) as alice:
            with pytest.raises(RefusedError, match="User:CN=alice has no permission to DESCRIBE topic/t"):
                await alice.ask("TOPIC SHOW", "t")
            await admin.ask("ACL ADD", "topic/t", principal="User:CN=alice", operation="DESCRIBE")
            with pytest.raises(RefusedError, match="topic t does not exist"):
                await alice.ask("TOPIC SHOW", "t")
            [row] = (await admin.ask("BLAME", "user/CN=alice")).rows
            assert (row.pairs["principal"], row.pairs["by_principal"]) == ("User:CN=alice", "User:CN=admin")
        async with open_client(address, ca=ca) as nobody:
            with pytest.raises(RefusedError, match="known users only"):
                await nobody.ask("TOPIC LIST")
        async with open_client(address, **files("admin"), user="somebody", password="pw") as somebody:
            with pytest.raises(RefusedError, match="User:somebody has no permission"):
                await somebody.ask("QUORUM SHOW")

        credentials = Credentials(tmp_path / "node1.pem", tmp_path / "node1.key", ca, "cn")
        listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
        port, stopping = listeners[0].socket.getsockname()[1], trio.Event()

        def status(name: str | None, **headers: str) -> int:
            context = ssl.create_default_context(cafile=ca)
            if name is not None:
                context.load_cert_chain(tmp_path / f"{name}.pem", tmp_path / f"{name}.key")
            connection = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=60)
            with contextlib.closing(connection):
                connection.request("GET", "/status", headers=headers)
                return connection.getresponse().status

        async with trio.open_nursery() as nursery:
            traffic = {"http": Traffic()}
            nursery.start_soon(
                http_listener.serve, service, listeners, cast(Any, None), frozenset(), traffic, stopping, None,
                credentials,
            )  # fmt: skip
            somebody_else = {"authorization": f"Basic {base64.b64encode(b'somebody:pw').decode()}"}
            found = [
                await trio.to_thread.run_sync(partial(status, name, **headers))
                for name, headers in (("admin", {}), ("alice", {}), (None, {}), ("admin", somebody_else))
            ]
            stopping.set()
        assert found == [200, 403, 401, 403]


async def test_a_login_ends_with_its_password() -> None:
    async with closed_node() as (service, server):

        async def change(line: str) -> None:
            request = msgspec.structs.replace(parse(line), origin=Origin(principal="User:admin"))
            assert isinstance(await service.submit(request), Answer)

        somebody, admin = await server.connect(), await server.connect()
        for typist, user in ((somebody, "somebody"), (admin, "admin")):
            assert await typist.ask(f"AUTH {user} password=pw") == [f"OK principal=User:{user}"]
            assert (await typist.ask("@w WATCH"))[0].startswith("@w OK watching=true ")
        listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
        async with trio.open_nursery() as nursery:
            traffic, stopping = {"http": Traffic()}, trio.Event()
            nursery.start_soon(http_listener.serve, service, listeners, cast(Any, None), frozenset(), traffic, stopping)
            stream = await trio.open_tcp_stream(*listeners[0].socket.getsockname())
            login = base64.b64encode(b"somebody:pw").decode()
            await stream.send_all(f"GET /v1/watch HTTP/1.0\r\nauthorization: Basic {login}\r\n\r\n".encode())
            received = b""
            while b"id: " not in received:
                received += await stream.receive_some()

            await change("ACL ADD topic/x principal=User:x operation=READ")
            assert (await admin.line()).startswith("@w * acl ")
            await change("SCRAM SET somebody password=new")
            assert await somebody.line() == (
                f"@w * lost since={service.applied_end_offset - 1} "
                'reason="the password of this user has changed, or the user was deleted"'
            )
            async with stream:
                async for _ in stream:
                    pass  # the stream ends
            stopping.set()
        assert (await somebody.ask("TOPIC LIST"))[0].startswith("ERR UNAUTHENTICATED ")
        assert (await somebody.ask("AUTH somebody password=pw"))[0].startswith("ERR UNAUTHENTICATED ")
        assert await somebody.ask("AUTH somebody password=new") == ["OK principal=User:somebody"]
        assert (await somebody.ask("TOPIC LIST"))[0].startswith("OK count=0 ")
        assert (await admin.line()).startswith("@w * scram ")
        assert (await admin.ask("TOPIC LIST"))[0].startswith("OK count=0 ")
        await change("SCRAM DELETE somebody")
        assert (await somebody.ask("TOPIC LIST"))[0].startswith("ERR UNAUTHENTICATED ")


@pytest.mark.slow_variants
@pytest.mark.parametrize("port", ["line", "http"])
@pytest.mark.parametrize("user", ["ALTER-cluster-", "admin"])
async def test_a_deleted_user_does_not_make_itself_again_with_a_line_that_waited(user: str, port: str) -> None:
    async with closed_node() as (service, server), trio.open_nursery() as nursery:
        waiting = f"FETCH since={service.applied_end_offset} wait=20000\nSCRAM SET {user} password=back\n"
        if port == "line":
            typist = await server.connect()
            await typist.ask(f"AUTH {user} password=pw")
            await typist.type(f"{waiting}QUIT\n")
        else:
            listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
            traffic, stopping = {"http": Traffic()}, trio.Event()
            nursery.start_soon(http_listener.serve, service, listeners, cast(Any, None), frozenset(), traffic, stopping)
            typist = Typist(await trio.open_tcp_stream(*listeners[0].socket.getsockname()))
            server.typists.append(typist)
            login = base64.b64encode(f"{user}:pw".encode()).decode()
            head = f"POST /v1/lines HTTP/1.0\r\nauthorization: Basic {login}\r\ncontent-length: {len(waiting)}"
            await typist.type(f"{head}\r\n\r\n{waiting}")
        while not service._slow_counts.total():
            await trio.testing.wait_all_tasks_blocked(0.001)
        deletion = msgspec.structs.replace(parse(f"SCRAM DELETE {user}"), origin=THIS_NODE)
        assert isinstance(await service.submit(deletion), Answer)
        replies = await typist.rest()
        assert replies.count("UNAUTHENTICATED") == replies.count("the user was deleted") == 2
        assert not service.login_of(user)
        nursery.cancel_scope.cancel()


async def test_a_write_does_not_follow_the_deletion_of_its_user_into_the_log() -> None:
    """Both are decided in one turn, so the deletion is not committed yet."""
    async with closed_node() as (service, _):
        admin = Origin(principal="User:admin", login=service.login_of("admin"))
        lines = "SCRAM DELETE admin", "ACL ADD topic/x principal=User:x operation=READ"
        results = await service.submit_all([msgspec.structs.replace(parse(line), origin=admin) for line in lines])
        assert [getattr(result, "code", "OK") for result in results] == ["OK", "UNAUTHENTICATED"]


async def test_no_watch_outlives_its_user_because_another_has_logged_in() -> None:
    async with closed_node() as (service, server):
        typist = await server.connect()
        await typist.ask("AUTH admin password=pw")
        await typist.ask("@w WATCH")
        await typist.ask("AUTH admin password=pw")  # the same user keeps them
        assert (await typist.ask("UNWATCH"))[0] == "OK count=1"
        await typist.ask("@w WATCH")
        await typist.type("AUTH somebody password=pw\n")
        lines = {await typist.line(), await typist.line()}
        lost = f'@w * lost since={service.applied_end_offset} reason="another user has logged in on this connection"'
        assert lines == {"OK principal=User:somebody", lost}


@attrs.define(eq=False)
class Asked:
    """What users ask the nodes of a quorum, a different line each time, and the results by line."""

    quorum: Quorum
    results: dict[str, Result] = attrs.Factory(dict)

    def start(self, node: int, line: str, principal: str = "User:admin") -> None:
        """Ask without waiting for the result."""
        self.quorum.nursery.start_soon(self._ask, node, line, principal)

    async def _ask(self, node: int, line: str, principal: str) -> None:
        request = msgspec.structs.replace(parse(line), origin=Origin(principal=principal))
        self.results[line] = await self.quorum.servers[node].service.submit(request)

    async def codes(self, *lines: str) -> dict[str, str]:
        """Wait for the results of these lines; OK, or the code of each refusal."""
        await self.quorum.run_until(lambda: all(line in self.results for line in lines))
        return {line: getattr(self.results[line], "code", "OK") for line in lines}

    async def admin(self, *lines: str) -> None:
        """Have these lines carried out by node 1, one after the other."""
        for line in lines:
            self.start(1, line)
            assert await self.codes(line) == {line: "OK"}


@pytest.mark.usefixtures("autojump_clock")
async def test_a_node_that_lags_answers_nothing_that_is_forbidden_by_now() -> None:
    """A permission was taken away, and the node to which the client talks learns that only while it answers."""
    async with running_quorum(1, 2, 3) as quorum:
        asked = Asked(quorum)
        await asked.admin(
            "TOPIC CREATE t partitions=0",
            "ACL ADD topic/t principal=User:a operation=DESCRIBE",
            "ACL ADD cluster/ principal=User:a operation=CLUSTER_ACTION,DESCRIBE",
        )
        lagging, leader = quorum.servers[2].service, quorum.servers[1].service
        await quorum.run_until(lambda: lagging.applied_end_offset == leader.applied_end_offset)
        lagging.submissions.access = AccessRules(frozenset())
        revocation = "ACL DELETE principal=User:a"
        asked.start(1, revocation)
        while revocation not in asked.results:
            await trio.testing.wait_all_tasks_blocked()
            quorum.cluster.deliver(lambda sender, to: 2 not in (sender, to))
        assert lagging.applied_end_offset < leader.applied_end_offset

        lines = ("LOG from=0", "HISTORY topic/t", "BLAME topic/t", "TOPIC SHOW t", "HEALTH", "FETCH since=0 broker=1")
        for line in lines:
            asked.start(2, line, "User:a")
        assert await asked.codes(*lines) == dict.fromkeys(lines, "FORBIDDEN")


@pytest.mark.usefixtures("autojump_clock")
async def test_a_new_leader_does_not_carry_out_what_was_forbidden_just_before_its_election() -> None:
    """It has the ACLs in its log, but does not know yet that they are committed, when a client asks."""
    async with running_quorum(1, 3, 2) as quorum:
        asked = Asked(quorum)
        await asked.admin("TOPIC CREATE t partitions=0", "ACL ADD topic/t principal=User:a operation=ALTER_CONFIGS")
        first, second = quorum.servers[1].service, quorum.servers[3].service
        await quorum.run_until(lambda: second.applied_end_offset == first.applied_end_offset)
        second.submissions.access = AccessRules(frozenset())
        await asked.admin("ACL DELETE principal=User:a")
        assert second.applied_end_offset < first.applied_end_offset
        quorum.kill(1)
        await quorum.run_until(lambda: second.driver.core.is_leader)
        assert second.driver.loader.active is None
        write = "CONFIG SET topic/t retention.ms=1"
        request = msgspec.structs.replace(parse(write), origin=Origin(principal="User:a"))
        assert second.submissions.admit(request) is None
        asked.start(3, write, "User:a")
        assert await asked.codes(write) == {write: "FORBIDDEN"}


async def test_lists_and_watches_show_what_one_may_describe() -> None:
    async with closed_node() as (service, server):
        lines = (
            "BROKER REGISTER 1 host=h port=1 alive=true", "TOPIC CREATE t", "TOPIC CREATE secret",
            "CONFIG SET topic/secret retention.ms=1", "QUOTA SET user=a producer_byte_rate=1",
        )  # fmt: skip
        login = "AUTH admin password=pw\nHELLO 1 format=json\n"
        replies = await server.say(login + "".join(f"{line} by=eve\n" for line in lines))
        assert [json.loads(text)["_"] for text in replies.splitlines()[1:]] == ["ok"] * 6
        who = "AUTH DESCRIBE-topic-t password=pw"
        for line in ("TOPIC LIST", "TOPIC LIST at={end}", "PARTITION LIST", "FETCH since=0", "VIEW", "DIFF 1 {end}"):
            found = await server.say(f"{who}\n{line.format(end=service.applied_end_offset)}\n")
            assert "=t " in found, line
            assert "secret" not in found, line
            assert "- broker" not in found, line
        typist = await server.connect()
        await typist.ask(who)
        await typist.ask("WATCH since=0")
        events = [await typist.line() for _ in range(3)]
        assert [event.split(" ")[1] for event in events] == ["feature", "topic", "partition"]
        assert "near" not in await server.say("AUTH DELETE-topic-t password=pw\nTOPIC SHOW secre\n")
        [blamed, _] = (await server.say(f"{who}\nBLAME topic/t\n")).splitlines()[1:]
        assert " principal=User:admin by=eve " in blamed


async def test_who_may_only_describe_a_topic_sees_none_of_its_configs() -> None:
    async with closed_node() as (service, server):
        for line in (
            "BROKER REGISTER 1 host=h port=1 alive=true",
            "TOPIC CREATE t",
            "CONFIG SET topic/t retention.ms=123456",
            "PARTITION ADD t count=2",
            "ACL ADD topic/t principal=User:DESCRIBE_CONFIGS-topic-t operation=DESCRIBE",
        ):
            request = msgspec.structs.replace(parse(line), origin=Origin(principal="User:admin"))
            assert isinstance(await service.submit(request), Answer), line
        for user, may_see in (("DESCRIBE-topic-t", False), ("DESCRIBE_CONFIGS-topic-t", True)):
            for line in ("FETCH since=0", "HISTORY topic/t", f"DIFF 1 {service.applied_end_offset}"):
                found = await server.say(f"AUTH {user} password=pw\n{line}\n")
                assert "ERR" not in found, line
                assert ("retention.ms" in found) is may_see, (user, line)
            typist = await server.connect()
            await typist.ask(f"AUTH {user} password=pw")
            await typist.ask("WATCH since=0")
            events = ""
            while events.count(" partition ") < 2:  # The second partition was added after the config.
                events += await typist.line()
            assert ("retention.ms" in events) is may_see, user


async def test_a_batch_is_refused_if_its_second_command_is_forbidden() -> None:
    async with closed_node() as (service, _):

        async def create(*names: str) -> Result:
            batch = Batch(tuple(parse(f"TOPIC CREATE {name}").command for name in names))
            return await service.submit(Request(batch, Origin(principal="User:CREATE-topic-t")))

        refusal = await create("t", "other")
        assert isinstance(refusal, RefusedError)
        assert refusal.code == "FORBIDDEN"
        assert isinstance(await create("t"), Answer)


async def test_no_answer_names_a_topic_that_one_may_not_describe() -> None:
    """A user who may do much on the cluster, but may not see one topic, asks everything."""
    async with closed_node() as (service, server):

        async def change(*lines: str) -> None:
            for line in lines:
                request = msgspec.structs.replace(parse(line), origin=Origin(principal="User:admin"))
                result = await service.submit(request)
                assert isinstance(result, Answer), (line, result)

        await change(
            "SCRAM SET monitor password=pw",
            "ACL ADD cluster/ principal=User:monitor operation=DESCRIBE,ALTER,DESCRIBE_CONFIGS,ALTER_CONFIGS",
            "ACL ADD topic/t principal=User:monitor operation=ALL",
            "ACL ADD topic/hid_den principal=User:monitor operation=ALL",
            "ACL ADD topic/hidde principal=User:monitor operation=ALL",
            *(f"BROKER REGISTER {broker} host=h port={broker} alive=true" for broker in (1, 2, 3)),
            "TOPIC CREATE hid.den partitions=3 replication=2",
            "CONFIG SET topic/hid.den retention.ms=5",
            "TOPIC CREATE t partitions=3",
            "BROKER FENCE 1",
            "BROKER FENCE 2",
        )
        end = service.applied_end_offset
        lines: list[str] = []
        for broker in (1, 2, 3):
            lines += [f"{line} broker/{broker}" for line in ("EXPLAIN", "HISTORY", "BLAME", "CONFIG GET")] + [
                f"BROKER SHOW {broker}",
                f"PARTITION LIST broker={broker}",
                f"BROKER FENCE {broker} check=true",
            ]
        lines += [
            "EXPLAIN write",
            "HISTORY broker/1 say=true",
            "TOPIC CREATE hid_den",
            "TOPIC SHOW hidde",
            "TOPIC LIST limit=1",
            "PARTITION LIST limit=1",
            "HEALTH",
            f"DIFF 0 {end}",
            f"DIFF 0 {end} say=true",
            f"TOPIC LIST at={end}",
            f"PARTITION LIST at={end}",
            "FETCH since=0",
            "VIEW since=0",
            "SUMMARY",
            f"FETCH since=0 at={end}",
        ]
        lines += [f"{name} {words}" for name, (words, _) in COMMAND_ROWS.items() if name not in {"AUTH", "QUIT"}]
        assert " t:" in await server.say("AUTH monitor password=pw\nEXPLAIN broker/2\n")
        leaks = []
        for line in lines:
            found = await server.say(f"AUTH monitor password=pw\n{line}\n")
            if "hid.den" in found:
                leaks.append((line, found))
        application = application_of(service)
        paths = ["/status", "/metrics", "/readyz?verbose", "/v1/watch?since=0", "/v1/topics?limit=1"]
        for path in paths + [spec.path for spec in (*ROUTES, *ALIASES) if spec.method == "GET"]:
            for part, value in {"{id}": "1", "{name}": "t", "{partition}": "0", "{broker}": "1"}.items():
                path = path.replace(part, value)
            _, found = await ask_http(application, "GET", path, "monitor")
            if "hid.den" in found:
                leaks.append((path, found))
        assert not leaks
        assert "hid.den" in await server.say("AUTH admin password=pw\nTOPIC LIST\n")


async def test_no_refusal_tells_whether_something_hidden_exists() -> None:
    """Whoever may see nothing gets the same answers about what exists and about what does not."""
    async with closed_node() as (service, server):
        for line in ("BROKER REGISTER 1 host=h port=1 alive=true", "TOPIC CREATE there partitions=1"):
            request = msgspec.structs.replace(parse(line), origin=Origin(principal="User:admin"))
            assert isinstance(await service.submit(request), Answer)
        application = application_of(service)
        topic = service.image.topics.get("there")
        assert topic is not None
        uuid = format_uuid(topic.id)

        async def answers(name: str, broker: int) -> dict[str, object]:
            """What somebody is told, with other names in place of these."""
            found: dict[str, object] = {}
            for spec in (*ROUTES, *ALIASES):
                path = spec.path
                for part, value in {"{id}": broker, "{name}": name, "{partition}": 0, "{broker}": broker}.items():
                    path = path.replace(part, str(value))
                status, text = await ask_http(application, spec.method, path, "somebody")
                assert name == "there" or "there" not in text, (path, text)
                text = re.sub(r'"offset":[0-9]+', "", text)  # the leader writes the image's hash when it is due
                found[f"{spec.method} {spec.path}"] = status, text.replace(name, "NAME")
            lines = [
                f"{name} {words}" for name, (words, _) in COMMAND_ROWS.items() if name not in {"AUTH", "QUIT", "DIFF"}
            ]
            for line in (*lines, "PARTITION LIST t"):
                asked = re.sub(r"\bt\b", name, re.sub(r"\b1\b", str(broker), line))
                reply = await server.say(f"AUTH somebody password=pw\n{asked}\n")
                found[line] = re.sub(
                    r"(offset|since|up|time|end|next|high_watermark)=\S+", "", reply.replace(name, "NAME")
                )
            return found

        existing, missing = await answers("there", 1), await answers("nowhere", 7)
        assert {key: (existing[key], missing[key]) for key in existing if existing[key] != missing[key]} == {}
        await answers(uuid, 1)


async def test_a_leader_checks_what_other_nodes_forward() -> None:
    async with closed_node() as (service, _):
        answers: list[list[Result]] = []

        async def forwarded(principal: str, *lines: str) -> list[str]:
            origin = Origin(address="10.0.0.9:5", principal=principal)
            requests = [msgspec.structs.replace(parse(line), origin=origin) for line in lines]
            done = trio.Event()

            def decided(group: WriteGroup) -> None:
                assert len(group.results) == len(group.ends) == len(lines)
                take(group.results)

            def take(results: Sequence[Result]) -> None:
                answers.append(list(results))
                done.set()

            service.submissions.submit_forwarded(requests, 5000, decided, take)
            service.end_turn()
            await done.wait()
            return [one.code if isinstance(one, RefusedError) else "OK" for one in answers[-1]]

        lines = "CONFIG SET topic/t retention.ms=1", "BROKER FENCE 1", "CONFIG DELETE topic/t retention.ms"
        assert await forwarded("", *lines) == ["UNAUTHENTICATED"] * 3, "a node of an earlier release does not say who"
        assert await forwarded("User:ALTER_CONFIGS-topic-t", *lines) == ["UNKNOWN_TOPIC", "FORBIDDEN", "UNKNOWN_TOPIC"]
        assert await forwarded("User:somebody", "QUORUM SHOW") == ["FORBIDDEN"]
        assert await forwarded("User:admin", "QUORUM SHOW") == ["OK"]


async def test_clients_log_in(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    async with closed_node() as (_, server):
        address = "{}:{}".format(*server.address)
        async with open_client(address, user="admin", password="pw") as client:
            assert (await client.ask("STATUS")).value("node", int) == 1
        async with open_client(address, user="admin", password="guess") as client:
            with pytest.raises(RefusedError, match="the user or the password is wrong"):
                await client.ask("STATUS")

        def ask() -> int:
            with BlockingClient(address) as client:
                return client.ask("STATUS").value("node", int)

        with pytest.raises(RefusedError, match="known users only"):
            await trio.to_thread.run_sync(ask)
        monkeypatch.setenv("YAKT_PASSWORD", "pw")
        words = ["quorum", "show", "--server", address]
        assert await trio.to_thread.run_sync(main, words) == 1
        assert await trio.to_thread.run_sync(main, [*words, "--user", "somebody"]) == 1
        assert await trio.to_thread.run_sync(main, [*words, "--user", "admin", "--json"]) == 0
        told = capfd.readouterr()
        refusals = [line.split(" ")[1] for line in told.err.splitlines()]
        assert refusals == ["login", "UNAUTHENTICATED", "FORBIDDEN"]  # the node logs the first
        assert '"_":"ok","leader":1' in told.out
        monkeypatch.setenv("YAKT_USER", "admin")
        assert await trio.to_thread.run_sync(ask) == 1
        monkeypatch.delenv("YAKT_PASSWORD")
        with pytest.raises(ValueError, match="user admin needs a password: set YAKT_PASSWORD"):
            BlockingClient(address)


async def test_an_event_names_its_author_only_to_a_user_who_may_read_that_history() -> None:
    async with closed_node() as (service, _):

        async def change(line: str) -> None:
            request = parse(f"{line} reason=audit")
            origin = msgspec.structs.replace(request.origin, principal="User:admin")
            assert isinstance(await service.submit(msgspec.structs.replace(request, origin=origin)), Answer), line

        async def authored() -> dict[str, bool]:
            """By what each event is about, whether it names its author."""
            origin = Origin(principal="User:somebody")
            request = ApiRequest(service, origin, {"since": str(since), "origin": "true"})
            stream = await EventStreams(service, trio.Event()).open(request, None)
            texts: list[str] = []

            async def send(message: Any) -> None:
                texts.append(message.get("body", b"").decode())
                if "last.one" in texts[-1]:
                    scope.cancel()

            with trio.CancelScope() as scope:
                await stream({"type": "http", "method": "GET"}, trio.sleep_forever, send)
            events = map(json.loads, re.findall(r"(?m)^data: (.*)", "".join(texts)))
            return {event.get("entity", event["_"]): "reason" in event for event in events if event["_"] != "acl"}

        await change("BROKER REGISTER 77 host=a port=1")
        await change("BROKER HEARTBEAT 77")
        await change("TOPIC CREATE hidden replication=1")
        for resource in ("cluster/", "topic/*"):
            await change(f"ACL ADD {resource} principal=User:somebody operation=DESCRIBE_CONFIGS")
        await change("ACL ADD topic/last.one principal=User:somebody operation=DESCRIBE")
        since = service.applied_end_offset
        await change("FEATURE SET share.version=1")
        await change("QUOTA SET user=ann producer_byte_rate=1000")
        await change("CONFIG SET topic/hidden segment.ms=600000")
        await change("TOPIC CREATE last.one replication=1 config.segment.ms=600000")

        of_own_topic = {"topic": True, "topic/last.one": True, "partition": True}
        assert await authored() == {"feature": False, "quota": False, "topic/hidden": False, **of_own_topic}
        await change("ACL ADD cluster/ principal=User:somebody operation=DESCRIBE")
        assert await authored() == {"feature": True, "quota": True, "topic/hidden": False, **of_own_topic}
