"""Three nodes in memory that require logins: each interface for sending a command, and ways to try out access.

The clock moves only in short steps, and only while no message is on its way. So a busy machine causes no election.
"""

import base64
import hashlib
import json
from collections import deque
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import attrs
import trio
import trio.testing

from tests.kafka.harness import error_codes, running_quorum
from tests.kafka.logins import prove
from tests.line.service import serving
from tests.lock_out.model import ALL_PERMISSIONS, MECHANISMS, SPELLINGS, TOPICS, USERS, Permission
from tests.node.cluster import Node, parse
from yakt.client import open_client
from yakt.console import one_shot
from yakt.console.translation import translate_line
from yakt.errors import RefusedError
from yakt.http.application import Application
from yakt.image.access import AccessRules
from yakt.kafka import apis
from yakt.kafka.authorization import Authorizer
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import security, tokens, topics
from yakt.kafka.token_index import TokenIndex
from yakt.metadata import acls
from yakt.metadata.request import Origin, Request
from yakt.node.interface import Traffic
from yakt.server import forwarded

LEADER, FOLLOWER = 1, 2
ADMIN_PASSWORD = "admin-password"
SHORT_TIMER_S = 0.05
OWN_INTERFACES = ("line", "shell", "cli", "python", "http")
_READS = {"DESCRIBE": "TOPIC SHOW {}", "DESCRIBE_CONFIGS": "CONFIG GET topic/{}"}
_READ_COMMANDS = {(name, topic): parse(line.format(topic)).command for name, line in _READS.items() for topic in TOPICS}


@attrs.frozen
class Command:
    """A command of YAKt's own, which each interface writes in its way."""

    name: str
    words: tuple[str, ...] = ()
    options: dict[str, str] = attrs.Factory(dict)

    def changed(self, *words, **options):
        """With other words, if any are given, and with more options. None removes an option."""
        merged = {key: value for key, value in (self.options | options).items() if value is not None}
        return Command(self.name, words or self.words, merged)

    @property
    def line(self):
        pairs = (f"{key}={json.dumps(value)}" for key, value in self.options.items())
        return " ".join([self.name, *map(json.dumps, self.words), *pairs])

    @property
    def arguments(self):
        """For `yakt`, where a password has no flag."""
        flags = (f"{key}={value}" if key == "password" else f"--{key}={value}" for key, value in self.options.items())
        return [*self.name.lower().split(), *self.words, *flags]


class _Mail(deque):
    """The messages between the nodes, for which a task can wait."""

    arrived = None

    def append(self, message):
        super().append(message)
        if self.arrived is not None:
            self.arrived.set()


@attrs.define
class GuardedQuorum:
    """`servers` has each node's Kafka listener and service, `ports` its line port, and `applications` its HTTP API."""

    servers: dict
    ports: dict
    applications: dict
    hmacs: dict = attrs.Factory(dict)
    """Of all tokens that were ever created, by id."""

    # --- YAKt's own interfaces. Each tells whether the command has succeeded.

    async def send(self, interface, node, command):
        return await getattr(self, f"_by_{interface}")(node, command)

    async def _by_line(self, node, command):
        return await self._type(node, command.line)

    async def _by_shell(self, node, command):
        flags = (
            f"{key}={value}" if key == "password" else f"--{key} {json.dumps(value)}"
            for key, value in command.options.items()
        )
        return await self._type(node, translate_line(" ".join([command.name.lower(), *command.words, *flags])))

    async def _type(self, node, line):
        replies = await self.ports[node].say(f"AUTH admin password={ADMIN_PASSWORD}\n{line}\n")
        return replies.splitlines()[-1].startswith("OK")

    async def _by_cli(self, node, command):
        arguments = [*command.arguments, "--server", self._address(node), "--user", "admin"]
        status = await trio.to_thread.run_sync(one_shot.run, arguments)
        assert status in (0, 1, 2), "the outcome is unknown"
        return status == 0

    async def _by_python(self, node, command):
        async with open_client(self._address(node), user="admin", password=ADMIN_PASSWORD) as client:
            try:
                await client.ask(command.name, *command.words, **command.options)
            except RefusedError:
                return False
        return True

    async def _by_http(self, node, command):
        status, body = await self._post(node, "admin", ADMIN_PASSWORD, command.line)
        assert status == 200
        return json.loads(body.splitlines()[-1])["_"] == "ok"

    def _address(self, node):
        return "{}:{}".format(*self.ports[node].address)

    async def _post(self, node, user, password, line):
        login = b"Basic " + base64.b64encode(f"{user}:{password}".encode())
        scope = {
            "type": "http", "method": "POST", "path": "/v1/lines", "raw_path": b"/v1/lines", "query_string": b"",
            "headers": [(b"host", b"127.0.0.1"), (b"authorization", login)], "client": ("127.0.0.1", 5),
            "server": ("127.0.0.1", 80), "scheme": "http", "http_version": "1.1", "root_path": "",
        }  # fmt: skip
        unread = [{"type": "http.request", "body": f"{line}\n".encode(), "more_body": False}]
        sent = []

        async def receive():
            return unread.pop() if unread else await trio.sleep_forever()

        async def send(message):
            sent.append(message)

        await self.applications[node](scope, receive, send)
        return sent[0]["status"], b"".join(message.get("body", b"") for message in sent).decode()

    # --- Kafka's port

    async def send_as_kafka(self, node, api, body, user="admin"):
        """The response to a request that a broker forwards. None if the node is not the active controller."""
        async with self._kafka_client(node) as broker:
            if node == LEADER:
                return await broker.forward(user, api, api.max_version, body)
            # A follower answers no Envelope, so this is what a tool with --bootstrap-controller gets.
            assert error_codes(await broker.ask(api, api.max_version, body))
            return None

    @asynccontextmanager
    async def _kafka_client(self, node, *, has_sasl=False):
        server = attrs.evolve(self.servers[node], has_sasl=has_sasl)
        client = await server.connect(principal="" if has_sasl else "User:admin")
        async with client.stream:
            yield client

    async def create_token(self, owner):
        token = await self.send_as_kafka(
            LEADER, apis.CREATE_DELEGATION_TOKEN, tokens.CreateDelegationTokenRequest("User", owner, (), -1)
        )
        self.hmacs[token.token_id] = owner, token.hmac
        return token.token_id

    # --- trying out access

    async def permissions(self, node):
        """What the users may do. Reads are tried at this node, and creations as a broker forwards them."""
        reads = [one for one in ALL_PERMISSIONS if one.operation in _READS]
        found = set()
        for one in reads:
            address = f"[{one.host}]:5" if ":" in one.host else f"{one.host}:5"
            origin = Origin(address=address, principal=f"User:{one.user}")
            result = await self.servers[node].service.submit(Request(_READ_COMMANDS[one.operation, one.topic], origin))
            code = getattr(result, "code", "OK")
            assert code in ("OK", "FORBIDDEN")
            if code == "OK":
                found.add(one)

        creation = topics.CreateTopicsRequest(tuple(topics.CreatableTopic(name, 1, 1) for name in TOPICS))
        async with self._kafka_client(LEADER) as broker:
            for user in USERS:
                for host in SPELLINGS:
                    response = await broker.forward(user, apis.CREATE_TOPICS, 7, creation, host)
                    for topic in response.topics:
                        if topic.error_code != ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                            assert topic.error_code == ErrorCode.TOPIC_ALREADY_EXISTS
                            found.add(Permission(user, host, "CREATE", topic.name))
        return found

    async def logs_in(self, node, user, password):
        """The ways in which this password logs in: with each mechanism at Kafka's port, `line` and `http`."""
        await self.servers[node].service.read_barrier()
        ways = set()
        for mechanism in MECHANISMS:
            async with self._kafka_client(node, has_sasl=True) as client:
                if (await prove(client, user, password, mechanism)).error_code == 0:
                    ways.add(mechanism)
        if (await self.ports[node].say(f"AUTH {user} password={password}\n")).startswith("OK"):
            ways.add("line")
        if (await self._post(node, user, password, "PING"))[0] == 200:
            ways.add("http")
        return ways

    async def valid_tokens(self):
        """The tokens that their owners can renew."""
        valid = set()
        for token_id, (owner, hmac) in self.hmacs.items():
            renewal = tokens.RenewDelegationTokenRequest(hmac, -1)
            if (await self.send_as_kafka(LEADER, apis.RENEW_DELEGATION_TOKEN, renewal, owner)).error_code == 0:
                valid.add(token_id)
        return valid


def kafka_creation(acl, host):
    """The API and the request that add an ACL of the model, with this spelling of its host."""
    creation = security.AclCreation(
        acls.TOPIC_TYPE, acl.name, acls.PATTERNS[acl.pattern], f"User:{acl.user}", host,
        acls.OPERATIONS[acl.operation], acls.PERMISSIONS[acl.permission],
    )  # fmt: skip
    return apis.CREATE_ACLS, security.CreateAclsRequest((creation,))


def kafka_deletion(wanted):
    """The API and the request that delete the ALLOWs with these parts. Kafka's filters compare a host as text."""
    filters = tuple(
        security.DeleteAclsFilter(
            acls.TOPIC_TYPE, wanted.get("name"), acls.PATTERNS.get(wanted.get("pattern"), acls.ANY),
            f"User:{wanted['user']}" if "user" in wanted else None, host,
            acls.OPERATIONS.get(wanted.get("operation"), acls.ANY), acls.ALLOW,
        )
        for host in SPELLINGS.get(wanted.get("host"), [wanted.get("host")])
    )  # fmt: skip
    return apis.DELETE_ACLS, security.DeleteAclsRequest(filters)


def kafka_password(user, mechanism, text):
    """The API and the request that set a password, or delete it if `text` is None."""
    number = MECHANISMS.index(mechanism) + 1
    if text is None:
        request = security.AlterUserScramCredentialsRequest((security.ScramCredentialDeletion(user, number),))
    else:
        salted = hashlib.pbkdf2_hmac(f"sha{mechanism[-3:]}", text.encode(), b"salt", 4096)
        upsertion = security.ScramCredentialUpsertion(user, number, 4096, b"salt", salted)
        request = security.AlterUserScramCredentialsRequest((), (upsertion,))
    return apis.ALTER_USER_SCRAM_CREDENTIALS, request


@asynccontextmanager
async def guarded_quorum(clock, monkeypatch, *, allows_without_acl):
    """A quorum with the topics of the model, and the super user `admin`."""

    def forward(node, to, correlation, group):
        """As a real node does, with the sender's login."""
        request = forwarded.request_of(group, to, node.now())
        here, there = quorum.servers[node.id].service, quorum.servers[to].service

        def reply(response):
            mail.append((to, node.id, lambda _: forwarded.take_response(here, to, response, correlation)))

        mail.append((node.id, to, lambda _: forwarded.take_request(there, request, reply)))
        return True

    def line_address(_node, leader):
        """The harness would name a default port, and the Python client would follow a redirection to it."""
        return "{}:{}".format(*ports[leader].address) if leader in ports else None

    async def deliver():
        while True:
            quorum.cluster.settle()
            mail.arrived = trio.Event()
            due_in = min(node.driver.deadline for node in quorum.cluster.up()) - trio.current_time()
            if due_in > SHORT_TIMER_S:
                await mail.arrived.wait()
            else:
                clock.jump(max(due_in, 0))
                await trio.lowlevel.checkpoint()

    async def pass_idle_time():
        """For other timers, such as a rest after work that a busy machine has made slow."""
        while True:
            await trio.testing.wait_all_tasks_blocked(SHORT_TIMER_S)
            clock.jump(SHORT_TIMER_S)

    ports = {}
    monkeypatch.setattr(Node, "forward", forward)
    monkeypatch.setattr(Node, "line_address", line_address)
    monkeypatch.setattr("yakt.node.login.passwords.DELAY_MIN_S", 0)
    monkeypatch.setattr("yakt.controller.scram.TURN_ITERATIONS_MAX", 1 << 30)  # A turn ends only when the clock moves.
    monkeypatch.setenv("YAKT_PASSWORD", ADMIN_PASSWORD)
    clock.autojump_threshold = 0
    async with running_quorum(LEADER, FOLLOWER, 3, allows_without_acl=allows_without_acl) as quorum:
        clock.autojump_threshold = float("inf")
        mail = quorum.cluster.mail = _Mail(quorum.cluster.mail)
        quorum.nursery.start_soon(deliver)
        quorum.nursery.start_soon(pass_idle_time)
        for line in (
            f"SCRAM SET admin password={ADMIN_PASSWORD}",
            "ACL ADD cluster/ principal=User:admin operation=ALL",
            "BROKER REGISTER 11 host=h port=1 alive=true",
            *(f"TOPIC CREATE {topic} partitions=1 replication=1" for topic in TOPICS),
        ):
            result = await quorum.servers[LEADER].service.submit(parse(line))
            assert not isinstance(result, RefusedError), result

        rules = AccessRules(frozenset({"User:admin"}), allows_without_acl)
        async with AsyncExitStack() as stack:
            applications = {}
            for node in (LEADER, FOLLOWER):
                server = quorum.servers[node]
                server.service.submissions.access = rules
                server.authorizer = Authorizer(rules, is_required=True)
                server.tokens = TokenIndex(b"the key", server.service)
                ports[node] = await stack.enter_async_context(serving(server.service))
                traffic = {"http": Traffic()}
                applications[node] = Application(server.service, SimpleNamespace(), frozenset(), traffic, trio.Event())
            yield GuardedQuorum(quorum.servers, ports, applications)
