"""Sends 256 requests that Kafka's own controllers have answered, and compares the errors (tests/testdata/README.md)."""

import json
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeAlias

import attrs
import msgspec
import pytest
import trio
import trio.testing

from tests.kafka.harness import Client, running_follower, running_server
from tests.kafka.recorded import lowered, plain
from tests.node.cluster import CLUSTER_ID
from yakt.ids import parse_uuid
from yakt.image.image import MetadataImage
from yakt.kafka import apis, codec
from yakt.kafka.apis import APIS, Api
from yakt.kafka.messages import brokers as wire

BY_NAME = {api.name: api for api in APIS.values()}
NAMES = (
    "name", "topicname", "partitionindex", "partitionid", "resourcetype", "resourcename", "index", "user", "entity",
)  # fmt: skip
"""The fields that identify an item of a response."""

NO_ID = "A" * 22
SNAPSHOT_ERRORS = "Kafka fails to encode the errors of this API, and answers UNKNOWN_SERVER_ERROR instead"
THIRD_CONTROLLER = "Kafka refused every update, because its third controller had not registered"
OWN_PROTOCOL = "YAKt's voters have a protocol of their own"
OLD = "no broker that is supported sends this version"
KEPT = "Kafka refuses it without an authorizer; YAKt stores ACLs for the brokers that have one"
ALONE = "the follower in this test does not know a leader"
SENT_AWAY = "a broker of 4.3 or later would stay after UNKNOWN_LEADER_EPOCH, so YAKt answers BROKER_NOT_AVAILABLE"
FOREIGN = "a broker with records that were never committed is refused, and not told to truncate"
DIFFERENCES: dict[str, str] = {
    "apiversions-too-new-v5": "YAKt supports version 5, but the body of the request has version 4",
    "assigndirs-unknown-dir": "such a report comes from a process that has not registered, and could lose records",
    "beginquorumepoch-current": OWN_PROTOCOL,
    "beginquorumepoch-old": OWN_PROTOCOL,
    "beginquorumepoch-wrong-cluster": OWN_PROTOCOL,
    "createacls-no-authorizer": KEPT,
    "deleteacls-no-authorizer": KEPT,
    "describeacls-no-authorizer": KEPT,
    "describecluster-v0": OLD,
    "fetch-beyond-end": FOREIGN,
    "fetch-discovery-follower": ALONE,
    "fetch-diverging-epoch-0": FOREIGN,
    "fetch-higher-epoch": SENT_AWAY,
    "fetch-higher-epoch-follower": SENT_AWAY,
    "fetch-same-epoch-follower": ALONE,
    "fetch-v12-by-name": OLD,
    "fetchsnapshot-0-0": SNAPSHOT_ERRORS,
    "fetchsnapshot-follower": f"{SNAPSHOT_ERRORS}; {ALONE}",
    "fetchsnapshot-new-epoch": SNAPSHOT_ERRORS,
    "fetchsnapshot-old-epoch": SNAPSHOT_ERRORS,
    "fetchsnapshot-other-topic": SNAPSHOT_ERRORS,
    "fetchsnapshot-partition-1": SNAPSHOT_ERRORS,
    "fetchsnapshot-unknown": SNAPSHOT_ERRORS,
    "incrementalalterconfigs-controller-node": "YAKt has no node with the id 3000",
    "incrementalalterconfigs-null-value": "these releases of Kafka delete the config, which is a bug (KAFKA-21785)",
    "registration-v0": OLD,
    "registration-v1": OLD,
    "registration-v2": OLD,
    "registration-v3": OLD,
    "updatefeatures-same-level-safe-downgrade": THIRD_CONTROLLER,
    "updatefeatures-up-by-downgrade": THIRD_CONTROLLER,
    "vote-last-epoch-not-below": OWN_PROTOCOL,
    "vote-old-epoch": OWN_PROTOCOL,
    "vote-other-voter-id": OWN_PROTOCOL,
    "vote-same-epoch-follower": OWN_PROTOCOL,
    "vote-same-epoch-leader": OWN_PROTOCOL,
    "vote-wrong-cluster": OWN_PROTOCOL,
}
"""The requests with other error codes, and the reason."""


LONG_VALUE = bytes.fromhex(
    "002c 0001 0000004d 0005 70726f6265 00"  # IncrementalAlterConfigs 1
    "02 02 02 74 02 0d 726574656e74696f6e2e6d73 00 818002"  # topic t: retention.ms is set to 32,768 bytes
) + b"1" * 32_768 + bytes(4)  # fmt: skip
"""The only request that the recording describes, but does not contain."""

KEY_WORDS = (
    "already exists", "does not exist", "does not host", "is not currently registered", "No node with id",
    "Unable to find", "Unable to replicate", "No such", "No controller", "Duplicate", "duplicate", "Unknown",
    "Null value not supported", "Neither topic name nor id", "already supplied", "manual partition assignment was",
    "consecutive 0-based", "must be larger than 0", "non-positive value", "Invalid value", "Invalid update version",
    "Attempt to delete", "Too few iterations", "Too many iterations", "must not be empty", "altered twice",
    "Excessively large", "preferred leader was not available", "election not needed", "Topic name is invalid",
    "manual partition assignment includes", "more than once", "empty replica list", "would not be an increase",
    "already has", "is prohibited", "Can't ", "not a valid IP",
)  # fmt: skip
"""What scripts search for in the messages of Kafka's tools."""

Errors: TypeAlias = list[tuple[str, int]] | str
"""The place and the code of every error in a response, or "closed" if the connection was closed."""


def errors(api: Api, version: int, body: Any) -> Errors:
    """The errors in a response of YAKt."""
    return errors_in(plain(api.response, body, version))


def errors_in(response: Any) -> Errors:
    """The errors in a response in the form of the recording."""

    def identity(value: Any) -> str:
        if not isinstance(value, dict):
            return ""
        parts = [value[name] for name in NAMES if name in value]
        return " ".join(str(sorted(part, key=str) if isinstance(part, list) else part) for part in parts)

    def walk(value: Any, path: str) -> Iterator[tuple[str, int]]:
        if isinstance(value, dict):
            for name, part in value.items():
                if name.endswith("errorcode"):
                    yield f"{path}.{name}", part
                else:
                    yield from walk(part, f"{path}.{name}")
        elif isinstance(value, list):
            for part in value:  # in any order
                yield from walk(part, f"{path}[{identity(part)}]")

    return sorted(walk(response, ""), key=str)


def messages(value: Any) -> Iterator[tuple[int, str]]:
    """The code and the message of every error in a response."""
    if isinstance(value, tuple):
        for part in value:
            yield from messages(part)
    elif isinstance(value, msgspec.Struct):
        if getattr(value, "error_code", 0):
            yield value.error_code, getattr(value, "error_message", None) or ""  # type: ignore[attr-defined]
        for name in value.__struct_fields__:
            yield from messages(getattr(value, name))


@attrs.define(eq=False)
class Translator:
    """Replaces the ids and epochs in recorded requests by those of the cluster in this test."""

    cluster_id: str
    image: Callable[[], MetadataImage]
    names: dict[bytes, str]
    """The topics of the recorded cluster, by id."""
    epochs: dict[int, int] = attrs.Factory(dict)
    """Broker epochs here, by the recorded ones."""

    def translate(self, value: Any) -> Any:
        """A recorded body for this cluster."""
        if isinstance(value, tuple):
            return tuple(self.translate(one) for one in value)
        if not isinstance(value, msgspec.Struct):
            return value
        changes = {name: self.translate(getattr(value, name)) for name in value.__struct_fields__}
        for name, found in changes.items():
            if name == "cluster_id" and found == self.cluster_id:
                changes[name] = CLUSTER_ID
            elif name == "broker_epoch":
                changes[name] = self.epochs.get(found, found)
            elif name == "topic_id":
                row = self.image().topics.get(self.names.get(found, ""))
                changes[name] = found if row is None else row.id
        return type(value)(**changes)

    def learn(self, theirs: Any, ours: Any) -> None:
        """Learn epochs from two responses to the same request."""
        if isinstance(theirs, wire.BrokerRegistrationResponse) and theirs.error_code == 0 == ours.error_code:
            self.epochs[theirs.broker_epoch] = ours.broker_epoch


async def ask(client: Client, api: Api, version: int, entry: Any, translator: Translator) -> tuple[Any, Any]:
    """Send a recorded request. Returns Kafka's response and that of YAKt."""
    frame = bytes.fromhex(entry["request"])
    body = codec.decode_body(codec.decode_header(frame), frame)
    _, theirs = codec.decode_response(api, version, bytes.fromhex(entry["response"]))
    body = translator.translate(body)
    if api is apis.BROKER_HEARTBEAT:
        body = msgspec.structs.replace(body, current_metadata_offset=(1 << 40) if theirs.is_caught_up else -1)
    if api is apis.FETCH:
        body = msgspec.structs.replace(body, max_wait_ms=min(body.max_wait_ms, 0))
    if DIFFERENCES.get(entry["case"]) == FOREIGN:  # The node remembers this broker, and would refuse its later probes.
        body = msgspec.structs.replace(body, replica_state=msgspec.structs.replace(body.replica_state, replica_id=999))
    if api is apis.FETCH_SNAPSHOT:  # The recorded snapshot lies beyond the end of this log, so it is foreign too.
        body = msgspec.structs.replace(body, replica_id=998)
    if entry["case"] == "fetch-at-end-nowait":  # The recorded log was longer than this one.
        [topic] = body.topics
        at_end = msgspec.structs.replace(topic.partitions[0], fetch_offset=translator.image().end_offset)
        body = msgspec.structs.replace(body, topics=(msgspec.structs.replace(topic, partitions=(at_end,)),))
    ours = await client.ask(api, version, body, "probe")
    translator.learn(theirs, ours)
    return theirs, ours


async def ask_unchanged(client: Client, entry: Any) -> Errors:
    """Send a recorded request as it is, because its version is not supported or it is invalid."""
    frame = LONG_VALUE if entry["request"] is None else bytes.fromhex(entry["request"])
    try:
        response = await client.exchange(frame)
    except EOFError:
        return "closed"
    api = BY_NAME[entry["name"]]
    version = 0 if api is apis.API_VERSIONS else entry["version"]
    return errors(api, version, codec.decode_response(api, version, response)[1])


def recorded_errors(entry: Any) -> Errors:
    """The errors in the response of Kafka's controller."""
    if entry["response"] is None:
        return "closed"
    api, version = BY_NAME.get(entry["name"]), entry["version"]
    if not is_supported(api, version) or entry["decoded"]["response"].get("ErrorCode") == 35:
        return errors_in(lowered(entry["decoded"]["response"]))
    assert api is not None
    return errors(api, version, codec.decode_response(api, version, bytes.fromhex(entry["response"]))[1])


def is_supported(api: Api | None, version: int) -> bool:
    return api is not None and api.min_version <= version <= api.max_version


def cluster_of(entries: list[Any]) -> str:
    """The id of the recorded cluster."""
    registrations = [entry for entry in entries if entry["name"] == "BrokerRegistration"]
    [(found, _)] = Counter(entry["decoded"]["request"]["ClusterId"] for entry in registrations).most_common(1)
    return str(found)


def topics_of(entries: list[Any]) -> dict[bytes, str]:
    """The topics of the recorded cluster by id, from all responses."""
    found = {}
    for entry in entries:
        response = entry["decoded"].get("response") or {} if entry["decoded"] else {}
        for topic in response.get("Topics") or response.get("Responses") or ():
            if isinstance(topic, dict) and topic.get("Name") and topic.get("TopicId", NO_ID) != NO_ID:
                found[bytes(parse_uuid(topic["TopicId"]))] = topic["Name"]
    return found


def read(directory: Path, release: str) -> list[Any]:
    return [json.loads(line) for line in (directory / f"probes-{release}.jsonl").read_text().splitlines()]


@pytest.mark.slow_variants
@pytest.mark.parametrize("release", ["3.9.1", "4.3.1"])
async def test_requests_that_kafkas_controllers_answered(
    release: str, kafka_wire: Path, autojump_clock: trio.testing.MockClock
) -> None:
    """The error codes are those of 3.9.1 or 4.3.1, and the messages have the same key words."""
    entries = read(kafka_wire, release)
    other = {entry["case"]: entry for entry in read(kafka_wire, "4.3.1" if release == "3.9.1" else "3.9.1")}
    other_codes: dict[str, Any] = {}
    other_words = []
    async with running_server() as leader, running_follower() as follower:
        servers = {"leader": leader, "follower": follower}
        clients = {role: await server.connect() for role, server in servers.items()}
        translator = Translator(cluster_of(entries), lambda: leader.service.image, topics_of(entries))
        for entry in entries:
            api, version = BY_NAME.get(entry["name"]), entry["version"]
            expected = recorded_errors(entry)
            is_wrong_version = api is apis.API_VERSIONS and expected == [(".errorcode", 35)]
            if api is None or not is_supported(api, version) or entry["response"] is None or is_wrong_version:
                got = await ask_unchanged(await servers[entry["to"]].connect(), entry)
            else:
                theirs, ours = await ask(clients[entry["to"]], api, version, entry, translator)
                got = errors(api, version, ours)
                if got == expected:
                    said = " ".join(text for _, text in messages(ours))
                    words = {word for _, text in messages(theirs) for word in KEY_WORDS if word in text}
                    other_words += [(entry["case"], word, said) for word in words if word not in said]
            if expected != got and got != recorded_errors(other[entry["case"]]):
                other_codes[entry["case"]] = (expected, got)
    assert len(entries) == 256
    assert {case: both for case, both in other_codes.items() if case not in DIFFERENCES} == {}
    assert other_codes.keys() == DIFFERENCES.keys()
    assert other_words == []
