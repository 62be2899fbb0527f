"""One node in memory behind its three adapters, and a write of each declared kind through each of them."""

import json
import struct
from urllib.parse import urlencode

import trio

from tests.kafka.harness import error_codes, make_server
from yakt.errors import CodecError, RefusedError
from yakt.http.application import Application
from yakt.http.rest.aliases import ALIASES
from yakt.http.rest.routes import ROUTES
from yakt.kafka import apis, codec
from yakt.kafka.token_index import TokenIndex
from yakt.line import grammar, replies
from yakt.line.declarations import COMMANDS
from yakt.node.figures import NodeFigures
from yakt.node.interface import Traffic

LINE_WRITES = [spec for spec in COMMANDS if spec.kind == "write" and spec.words[0] != "QUORUM"]
LINE_WRITES += map(COMMANDS.get, ["CONFIG SET"] * 12 + ["BROKER REGISTER", "TOPIC CREATE", "QUOTA SET"] * 2)
HTTP_WRITES = [route for route in (*ROUTES, *ALIASES) if COMMANDS.get(route.command).kind == "write"]
KAFKA_WRITES = [
    apis.APIS[key]
    for key in (19, 20, 30, 31, 33, 37, 38, 39, 40, 43, 44, 45, 49, 51, 56, 57, 62, 63, 64, 67, 70, 73, 94)
]
TOKEN_WRITES = (38, 39, 40)
"""These requests must come from a broker, which names the user."""


class Ports:
    """The adapters of one node. No request may get an internal error."""

    def __init__(self, node, nursery, directory):
        self.server = make_server(node, nursery)
        self.service = self.server.service
        self.server.tokens = TokenIndex(b"key", self.service)
        figures = NodeFigures(self.service.view, None, directory)
        self.application = Application(self.service, figures, {"127.0.0.1"}, {"http": Traffic()}, trio.Event())
        self.kafka_client = None

    async def http(self, method, path, body=b""):
        """The status of the response."""
        print(method, path, body[:300])
        sent = []
        await self.run_http(method, path, body, sent.append)
        assert b'"code":"UNKNOWN_SERVER_ERROR"' not in b"".join(one.get("body", b"") for one in sent)
        return sent[0]["status"]

    async def http_json(self, method, path, body=b"", **parameters):
        """The body of a response that must be a success."""
        sent = []
        await self.run_http(method, path, body, sent.append, parameters)
        text = b"".join(one.get("body", b"") for one in sent)
        assert sent[0]["status"] == 200, text
        return json.loads(text)

    async def run_http(self, method, path, body, take, parameters=(), headers=()):
        """Pass each ASGI message of the response to `take`."""
        waiting = [{"type": "http.request", "body": body}]

        async def receive():
            return waiting.pop() if waiting else await trio.sleep_forever()

        async def send(message):
            take(message)

        scope = {
            "type": "http", "asgi": {"spec_version": "2.4"}, "method": method, "path": path, "scheme": "http",
            "query_string": urlencode(parameters).encode(), "headers": [(b"host", b"127.0.0.1"), *headers],
            "client": ("127.0.0.1", 5), "http_version": "1.1",
        }  # fmt: skip
        await self.application(scope, receive, send)

    async def line(self, line):
        """The result of a line, after a check that it can be sent and read in both formats."""
        print(ascii(line[:300]))
        result = grammar.parse(line.encode()).request
        if not isinstance(result, RefusedError):
            [result] = await self.service.submit_all([result])
        assert getattr(result, "code", "") != "UNKNOWN_SERVER_ERROR"
        replies.parse_reply(replies.format_reply(result).encode())
        for row in replies.format_reply(result, form="json").encode().split(b"\n")[:-1]:
            json.loads(row)
        return result

    async def kafka(self, api, version, body, *, is_forwarded=False):
        print(api.name, version, ascii(body)[:300])
        self.kafka_client = self.kafka_client or await self.server.connect(principal="User:admin")
        if is_forwarded:
            response = await self.kafka_client.forward("u", api, version, body)
        else:
            response = await self.kafka_client.ask(api, version, body, "u")
        assert -1 not in error_codes(response)


async def write_line(ports, writes, spec):
    await ports.line(writes.fitting_line(spec).decode())


async def write_http(ports, writes, route):
    await ports.http(route.method, *writes.fitting_request(route))


async def write_kafka(ports, writes, api):
    version = writes.random.randint(api.min_version, api.max_version)
    body = writes.message(api.request, version)
    try:
        codec.encode_request(api, version, 1, "u", body)
    except (CodecError, UnicodeError, struct.error):
        return  # No client can send this.
    is_forwarded = api.key in TOKEN_WRITES or (api.is_forwardable and writes.one_of(True, False))
    await ports.kafka(api, version, body, is_forwarded=is_forwarded)


def declared_writes():
    """Each kind of write, with the function that sends one."""
    kinds = {write_line: LINE_WRITES, write_http: HTTP_WRITES, write_kafka: KAFKA_WRITES}
    return [(write, kind) for write, declared in kinds.items() for kind in declared]
