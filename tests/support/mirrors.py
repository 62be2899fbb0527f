"""Mirrors of a node's state, one for each feed. They know the key of each kind of entity, and none of Kafka's rules.

A mirror's `step` takes a drawn part of what is new, and keeps only what a program would store to resume. `catch_up`
takes the rest. `expected` is what the mirror must then hold, according to the lists.
"""

import json
from collections import deque
from contextlib import aclosing

import trio

from yakt.line import grammar, replies
from yakt.line.declarations import COMMANDS
from yakt.metadata.entities import Entity
from yakt.metadata.queries import GetConfigs
from yakt.metadata.request import Request
from yakt.metadata.rows import ENTITY_KINDS

KINDS = COMMANDS.get("WATCH").option("kind").type.choices
VIEW_KINDS = COMMANDS.get("VIEW").rows
KEYS = {
    "broker": ("id",),
    "topic": ("name",),
    "partition": ("topic", "partition"),
    "config": ("entity", "key"),
    "feature": ("name",),
    "producer": ("producer",),
    "quota": ("user", "client_id", "ip", "key"),
    "scram": ("user", "mechanism"),
    "acl": ("id",),
    "token": ("id",),
}
HTTP_LISTS = {kind: f"/v1/{kind}s" for kind in ("broker", "topic", "partition", "producer")}
KIND_OF_RECORD = {
    "RegisterBrokerRecord": "broker", "TopicRecord": "topic", "PartitionRecord": "partition",
    "ProducerIdsRecord": "producer", "ConfigRecord": "config", "FeatureLevelRecord": "feature",
    "ClientQuotaRecord": "quota", "UserScramCredentialRecord": "scram", "AccessControlEntryRecord": "acl",
    "DelegationTokenRecord": "token",
}  # fmt: skip
NOT_OF_THE_ENTITY = ("_", "event", "offset", "more", "reassigned", "time", "say")
DERIVED = ("demoted",)
"""A list takes this from the broker's configs, so it changes without an event of the broker."""
IDLE_S = 0.01
"""The clock is virtual, so this much passes only when a feed has nothing more to send."""
FETCHING_BROKER = 99


async def ask(ports, line):
    """The rows of a reply and its last line, as a client reads them in JSON."""
    request = line if isinstance(line, Request) else grammar.parse(line.encode()).request
    [result] = await ports.service.submit_all([request])
    *rows, end = map(json.loads, replies.format_reply(result, form="json").encode().splitlines())
    assert end["_"] == "ok", (line, end)
    return rows, end


def apply(state, row):
    key = (row["_"], *(row[name] for name in KEYS[row["_"]]))
    if row.get("deleted"):
        state.pop(key, None)
    else:
        state[key] = {name: value for name, value in row.items() if name not in (*NOT_OF_THE_ENTITY, *DERIVED)}


async def read_lists(ports):
    """The state according to the lists of the line protocol."""
    lines = [spec.name for spec in COMMANDS if spec.words[-1] == "LIST" and spec.rows[0] in KINDS]
    assert len(lines) == len(KINDS) - 1, "a new kind of entity needs its list here"
    # As in Kafka, its protocol can store configs for the broker "011", which a line would read as 11.
    entities = [Entity(ENTITY_KINDS[kind], name) for kind, name in ports.service.image.configs.all_keys()]
    lines += [Request(GetConfigs(entity)) for entity in entities]
    state = {}
    for line in lines:
        rows, end = await ask(ports, line)
        assert "next" not in end
        for row in rows:
            # FEATURE LIST also has the features that are off, and the one that belongs to the quorum.
            if row["_"] != "feature" or (row["level"] and row["name"] != "kraft.version"):
                apply(state, row)
    return state


class EventMirror:
    """Follows events, of all kinds or of one."""

    def __init__(self, random, kind=None):
        self.random, self.kind = random, kind
        self.state = {}

    async def step(self, ports):
        await self.read(ports, self.random.choice((1, 1, 2, 3, 5, 20)))

    async def catch_up(self, ports):
        await self.read(ports, float("inf"))

    async def expected(self, ports, lists):
        state = {key: dict(row) for key, row in lists.items() if self.kind in (None, key[0])}
        for key, row in state.items():
            if key[0] == "topic":
                del row["partitions"], row["replication"]
        return state


class WatchMirror(EventMirror):
    since = 0

    async def read(self, ports, count):
        async with aclosing(ports.service.watch(self.since, self.kind, None)) as events:
            with trio.move_on_after(IDLE_S):
                while count:
                    event = await anext(events)
                    text = replies.format_event(event.kind, event.pairs, "", "json")
                    apply(self.state, json.loads(text))
                    self.since = event.offset if "more" in event.pairs else event.offset + 1
                    count -= 1


class StreamMirror(EventMirror):
    last_id = None

    async def read(self, ports, count):
        parameters = {"since": 0} if self.kind is None else {"since": 0, "kind": self.kind}
        headers = [] if self.last_id is None else [(b"last-event-id", self.last_id)]
        sent = deque()
        with trio.move_on_after(IDLE_S):
            await ports.run_http("GET", "/v1/watch", b"", sent.append, parameters, headers)
        assert sent.popleft()["status"] == 200

        for block in b"".join(message["body"] for message in sent).split(b"\n\n")[:-1]:
            fields = dict(line.split(b": ", 1) for line in block.split(b"\n"))
            self.last_id = fields.get(b"id", self.last_id)
            if b"data" in fields:
                apply(self.state, json.loads(fields[b"data"]))
                count -= 1
            if not count:
                break


class PollingMirror:
    """Takes pages of a drawn size."""

    def __init__(self, random, kinds=KINDS):
        self.random, self.kinds = random, kinds
        self.state = {}
        self.since = 0

    async def catch_up(self, ports):
        while self.since < ports.service.applied_end_offset:
            await self.step(ports)

    async def expected(self, ports, lists):
        return {key: row for key, row in lists.items() if key[0] in self.kinds}

    def limit(self):
        return self.random.choice((1, 2, 5, 20, 1000))


class FetchMirror(PollingMirror):
    async def step(self, ports):
        command = "FETCH" if self.kinds == KINDS else "VIEW"
        rows, end = await ask(ports, f"{command} since={self.since} limit={self.limit()}")
        if end.get("snapshot"):
            self.state.clear()
        for row in rows:
            apply(self.state, row)
        self.since = end["next"]


class DiffMirror(PollingMirror):
    """Goes from one drawn offset to the next, also into the middle of an operation."""

    async def step(self, ports):
        end_offset = ports.service.applied_end_offset
        to = self.random.choice((end_offset, self.random.randint(self.since, end_offset)))
        after = ""
        while after is not None:
            rows, end = await ask(ports, f"DIFF {self.since} {to} limit={self.limit()} {after}")
            for row in rows:
                apply(self.state, row)
            after = f"after={end['next']}" if "next" in end else None
        self.since = to


class HttpMirror(PollingMirror):
    """Follows MetadataFetch as a broker or as a client. `topic_key` is "uuid" or "name"."""

    def __init__(self, random, kinds, topic_key):
        super().__init__(random, kinds)
        self.keys = KEYS | {"broker": ("brokerId",), "producer": ("producerId",)}
        self.keys["topic"] = ("topicUUID",) if topic_key == "uuid" else ("name",)
        self.keys["partition"] = ("topicUUID" if topic_key == "uuid" else "topicName", "partitionId")

    async def step(self, ports):
        body = await self._fetch(ports)
        if body["kind"] == "snapshot":
            self.state.clear()
        for envelopes in body.get("deleted", {}).values():
            for envelope in envelopes:
                self.state.pop(self._key(envelope), None)
        for envelopes in body.get("upserted", body.get("state")).values():
            self.state |= self._by_key(envelopes)
        self.since = body["offset"]

    async def expected(self, ports, lists):
        state = {}
        for kind in self.kinds:
            if kind in HTTP_LISTS:
                state |= self._by_key(await ports.http_json("GET", HTTP_LISTS[kind]))
            else:
                state |= {key: dict(row) for key, row in lists.items() if key[0] == kind}
        for key, row in state.items():
            if key[0] == "feature":
                del row["min"], row["max"]
        return state

    async def _fetch(self, ports):
        if self.kinds == VIEW_KINDS:
            return await ports.http_json("GET", "/v1/metadata/client", offset=self.since)
        if ports.service.image.brokers.get(FETCHING_BROKER) is None:
            await ask(ports, f"BROKER REGISTER {FETCHING_BROKER} host=h port=1 session=3600000 alive=true")
        body = json.dumps({"brokerId": FETCHING_BROKER, "offset": self.since}).encode()
        return await ports.http_json("POST", "/v1/metadata/broker", body)

    def _key(self, envelope):
        kind = KIND_OF_RECORD[envelope["name"]]
        return (kind, *(envelope["fields"].get(name) for name in self.keys[kind]))

    def _by_key(self, envelopes):
        found = {self._key(envelope): dict(envelope["fields"]) for envelope in envelopes}
        for key, fields in found.items():
            if key[0] == "producer":
                del fields["brokerId"]  # It is derived: the uuid of the broker's present registration.
        return found


def all_mirrors(random):
    """A mirror of each feed, by a name for messages."""
    kind = random.choice(("partition", "config", *KINDS))
    return {
        "WATCH": WatchMirror(random),
        f"WATCH kind={kind}": WatchMirror(random, kind),
        "the stream": StreamMirror(random),
        "the stream of partitions": StreamMirror(random, "partition"),
        "FETCH": FetchMirror(random),
        "VIEW": FetchMirror(random, VIEW_KINDS),
        "DIFF": DiffMirror(random),
        "a broker's MetadataFetch": HttpMirror(random, KINDS, "uuid"),
        "a client's MetadataFetch, by uuid": HttpMirror(random, VIEW_KINDS, "uuid"),
        "a client's MetadataFetch, by name": HttpMirror(random, VIEW_KINDS, "name"),
    }
