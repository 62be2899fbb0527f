"""Every argument and option that a command declares reaches the node through `ask`, with its value."""

import keyword
import time
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from tests.client.answering_server import answering
from tests.client.either_client import each_client
from tests.support.cluster import HANGS_S, real_cluster
from yakt.client import COMMANDS, BlockingClient, Reply, open_client
from yakt.client.login import Login
from yakt.errors import NotReachedError, RefusedError
from yakt.line import arguments as types
from yakt.line.common_options import keys_of, option_of
from yakt.line.grammar import parse
from yakt.line.words import split
from yakt.net.address import Address

UUID = "-AAAAAAAAAAAAAAAAAAAAQ"
TEXTS = ["plain", "CN=app", "check=true", "--dry-run", 'a "b" [c]', "#x", "@x", "a_b", "größe\n", "[1]"]
SAMPLES = {
    types.AclHost: [("10.0.0.1", "10.0.0.1")],
    types.AclResource: [("group/a=b c", "group/a=b c")],
    types.AddressText: [("[::1]:7101", "[::1]:7101")],
    types.Boolean: [(True, "true"), (False, "false")],
    types.BrokerIds: [([1, 2], [1, 2]), ((1,), [1])],
    types.EntityName: [("group/a=b c", "group/a=b c")],
    types.ExplainSubject: [("broker/1", "broker/1")],
    types.HistorySubject: [("user/CN=app", "user/CN=app")],
    types.Host: [("::1", "::1")],
    types.Number: [(5, "5"), (12.5, "12.5"), (1e16, "10000000000000000"), (1e-05, "0.00001")],
    types.OffsetOrTime: [(0, "0"), (datetime(2026, 3, 1, tzinfo=UTC), "2026-03-01")],
    types.PartitionName: [("a_b:0", "a_b:0")],
    types.ReplicaAssignment: [([[1, 2], [2, 1]], [[1, 2], [2, 1]])],
    types.Text: [(text, text) for text in TEXTS],
    types.TopicNames: [(["a_b", "c"], "a_b,c")],
    types.UuidText: [(UUID, UUID)],
}
"""For each type: values as a program gives them, each with what a line has for it."""


def samples_of(kind):
    match kind:
        case types.Integer(low=low, high=high):
            return [(low, str(low)), (high, str(high))]
        case types.Choice(choices=choices):
            return [(word, word) for word in choices]
        case types.Choices(choices=words) | types.Names(known=words):
            return [(list(words[:2]), ",".join(words[:2]))]
    return SAMPLES[type(kind)]


def keyword_of(key: str) -> str:
    """The spelling of the manual."""
    return f"{key}_" if keyword.iskeyword(key) or key == "timeout" else key.replace("-", "_")


def calls_of(spec):
    """Calls that together give each sample to each argument and option, with the words and pairs of their lines."""
    samples = {key: samples_of(option_of(spec, key).type) for key in keys_of(spec)}
    for number in range(len(TEXTS)):
        words = []
        for argument in spec.arguments:
            choices = samples_of(argument.type)
            is_key_or_command = argument.repeated and isinstance(argument.type, types.Text)
            words.append(
                (argument.type, *(("a_b.c", "a_b.c") if is_key_or_command else choices[number % len(choices)]))
            )
        pairs = {key: (option_of(spec, key).type, *found[number % len(found)]) for key, found in samples.items()}
        yield words, pairs


@each_client
def test_every_declared_argument_and_option_arrives_with_its_value(client_of):
    with answering(lambda _line: "OK\n") as server:
        for spec in COMMANDS:
            if spec.name == "HELLO" or not (spec.arguments or keys_of(spec)):  # The clients send HELLO themselves.
                continue
            for words, pairs in calls_of(spec):
                keys = {keyword_of(key): given for key, (_, given, _) in pairs.items()}
                client_of(server.address).ask(spec.name, *(given for _, given, _ in words), **keys)

                line = split(server.heard[-1])
                assert line.pairs.keys() == pairs.keys(), server.heard[-1]
                arrived = [*line.words[len(spec.words) :], *(line.pairs[key] for key in pairs)]
                for value, (kind, _, expected) in zip(arrived, [*words, *pairs.values()], strict=True):
                    assert kind.read(value) == kind.read(expected), server.heard[-1]


@each_client
def test_every_example_of_the_reference_means_the_same_through_ask(client_of):
    examples = [(spec, example.line) for spec in COMMANDS if spec.kind != "connection" for example in spec.examples]
    assert len(examples) > 50
    with answering(lambda _line: "OK\n") as server:
        for spec, line in examples:
            typed = split(line)
            keys = {keyword_of(key) if option_of(spec, key) else key: value for key, value in typed.pairs.items()}
            client_of(server.address).ask(spec.name, *typed.words[len(spec.words) :], **keys)
            assert parse(server.heard[-1].encode()).request.command == parse(line.encode()).request.command, line


@each_client
def test_the_name_of_a_config_keeps_its_underscores(client_of):
    with answering(lambda _line: "OK\n") as server:
        client_of(server.address).ask("CONFIG SET", "broker/1", request="r", **{"listener.name.sasl_ssl.x": 1})
    assert server.heard == ["CONFIG SET broker/1 request=r listener.name.sasl_ssl.x=1 forward=false"]


def test_a_user_whose_name_looks_like_an_option_can_log_in():
    assert parse(Login("CN=app", "secret").line.encode()).request.user == "CN=app"


@each_client
@pytest.mark.parametrize(
    ("call", "keys"),
    [
        (("ACL DELETE", "topic/orders"), {"principal": None}),
        (("ACL DELETE", None), {"principal": "User:bob"}),
        (("SCRAM DELETE", "bob"), {"mechanism": None}),
        (("SCRAM SET", "bob"), {"password": "secret", "mechanism": None}),
        (("QUOTA DELETE", None), {"user": "bob"}),
        (("CONFIG DELETE", "topic/orders", "retention.ms", "check=true"), {}),
        (("CONFIG DELETE", "topic/orders", "retention.ms", "--dry-run"), {}),
        (("TOPIC DELETE", "orders", "check=true"), {}),
    ],
)
def test_a_slip_that_would_delete_more_sends_nothing(client_of, call, keys):
    with answering(lambda _line: "OK\n") as server, pytest.raises(RefusedError, match="nothing was sent"):
        client_of(server.address).ask(*call, **keys)
    assert server.heard == []


def test_none_still_omits_a_filter_of_a_list_and_a_part_of_a_quota():
    with answering(lambda _line: "OK\n") as server, BlockingClient(server.address) as client:
        client.ask("ACL LIST", principal=None)
        client.ask("QUOTA DELETE", "producer_byte_rate", user="bob", ip=None, request="r")
    assert server.heard == ["ACL LIST", "QUOTA DELETE producer_byte_rate user=bob request=r forward=false"]


NODE = Address("127.0.0.1", 1)
long_commands = pytest.mark.parametrize(
    ("of_client", "call", "keys", "takes_s", "is_answered"),
    [
        ({}, ("ask", "FETCH"), {"wait": 15_000}, 15, True),
        ({"timeout": 2}, ("ask", "VIEW"), {"wait": 15_000}, 15, True),
        ({}, ("ask_line", "FETCH wait=15000"), {}, 15, True),
        ({}, ("ask", "TOPIC DELETE", "a"), {"timeout_": 60_000}, 59, True),
        ({}, ("ask", "CHECK"), {}, 100, True),
        ({}, ("ask", "FETCH"), {"wait": 15_000, "timeout": 3}, 15, False),
        ({}, ("ask", "FETCH"), {}, 15, False),
    ],
)


@long_commands
async def test_the_trio_client_allows_for_a_wait(autojump_clock, of_client, call, keys, takes_s, is_answered):
    async def answer_late(_line):
        await trio.sleep(takes_s)
        return Reply({})

    async with open_client([NODE], **of_client) as client:
        client._connect = AsyncMock(return_value=Mock(address=NODE, ask=answer_late))
        try:
            await getattr(client, call[0])(*call[1:], **keys)
        except NotReachedError:
            assert not is_answered
        else:
            assert is_answered


@long_commands
def test_the_blocking_client_allows_for_a_wait(monkeypatch, of_client, call, keys, takes_s, is_answered):
    clock = SimpleNamespace(monotonic=lambda: 0, sleep=time.sleep)
    monkeypatch.setattr("yakt.client.blocking_client.time", clock)

    def answer_late(_line, deadline):
        if clock.monotonic() + takes_s <= deadline:
            return Reply({})
        clock.monotonic = lambda: deadline
        raise TimeoutError

    with BlockingClient([NODE], **of_client) as client:
        client._connect = Mock(return_value=Mock(address=NODE, ask=answer_late))
        try:
            getattr(client, call[0])(*call[1:], **keys)
        except NotReachedError:
            assert not is_answered
        else:
            assert is_answered


async def test_a_long_poll_that_was_cut_off_late_is_repeated_in_full(autojump_clock):
    outcomes = [None, Reply({})]

    async def answer_late(_line):
        await trio.sleep(14)
        return outcomes.pop(0)

    async with open_client([NODE]) as client:
        client._connect = AsyncMock(return_value=Mock(address=NODE, ask=answer_late))
        await client.ask("FETCH", wait=15_000)
    assert not outcomes


@pytest.mark.slow
@pytest.mark.processes
async def test_a_node_takes_a_quota_and_a_user_with_an_equals_sign(tmp_path: Path):
    async with (
        real_cluster(tmp_path, 1) as cluster,
        open_client([cluster.node(1).line_address], timeout=HANGS_S) as client,
    ):
        await client.ask("QUOTA SET", user="CN=app", client_id="c", producer_byte_rate=1e6)
        await client.ask("SCRAM SET", "CN=app", password="secret")
        [quota] = (await client.ask("QUOTA LIST", user="CN=app")).rows
        [credential] = (await client.ask("SCRAM LIST")).rows
    assert (quota.pairs["key"], quota.pairs["value"]) == ("producer_byte_rate", 1_000_000)
    assert credential.pairs["user"] == "CN=app"
