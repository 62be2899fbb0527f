"""Both ends of forwarding, between nodes in one process: nothing that a client sends can end the one that forwards."""

from collections.abc import AsyncIterator, Sequence

import msgspec
import pytest
import trio
import trio.testing

from tests.kafka.harness import Quorum, running_quorum
from tests.node.cluster import Node, parse
from yakt.ids import NodeId
from yakt.image.access import AccessRules
from yakt.line.grammar import parse_result
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer, Result
from yakt.metadata.entities import Entity
from yakt.metadata.request import Origin, Request
from yakt.node.replica.request_groups import WriteGroup
from yakt.peer import codec
from yakt.peer.messages import ForwardRequest, ForwardResponse
from yakt.server import forwarded

LEADER, FOLLOWER = 1, 2


@pytest.fixture
def frames() -> list[ForwardRequest]:
    return []


@pytest.fixture
async def quorum(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch, frames: list[ForwardRequest]
) -> AsyncIterator[Quorum]:
    """Its nodes forward as servers do, and note their frames."""

    def forward(node: Node, to: NodeId, correlation: int, group: WriteGroup) -> bool:
        request = forwarded.request_of(group, to, node.now())
        assert sum(map(len, codec.encode(codec.PeerApi.FORWARD, request, correlation, 1))) <= codec.REQUEST_SIZE_MAX
        frames.append(request)
        here, there = found.servers[node.id].service, found.servers[to].service

        def reply(response: ForwardResponse) -> None:
            node.cluster.mail.append((to, node.id, lambda _: forwarded.take_response(here, to, response, correlation)))

        node.cluster.mail.append((node.id, to, lambda _: forwarded.take_request(there, request, reply)))
        return True

    monkeypatch.setattr(Node, "forward", forward)
    async with running_quorum(LEADER, FOLLOWER, 3) as found:
        yield found


async def submit(quorum: Quorum, node: int, *requests: Request) -> Sequence[Result]:
    results: list[Result] = []

    async def ask() -> None:
        results.extend(await quorum.servers[node].service.submit_all(requests))

    quorum.nursery.start_soon(ask)
    await quorum.run_until(lambda: bool(results))
    return results


def codes(results: Sequence[Result]) -> list[str]:
    return [getattr(result, "code", "OK") for result in results]


def configs(count: int, size: int, first: str = "") -> Request:
    return Request(c.SetConfigs(Entity("broker", ""), tuple((f"k{n}", first + "v" * size) for n in range(count))))


async def test_a_group_that_is_too_large_for_a_frame_goes_in_parts_and_in_order(
    quorum: Quorum, frames: list[ForwardRequest]
) -> None:
    results = await submit(quorum, FOLLOWER, *(configs(1, 30_000, str(number)) for number in range(80)))
    assert codes(results) == ["OK"] * 80
    offsets = [result.pairs["offset"] for result in results if isinstance(result, Answer)]
    assert offsets == sorted(set(offsets))
    assert [len(frame.lines) for frame in frames] == [34, 34, 12]


@pytest.mark.parametrize(
    ("odd", "code"),
    [
        (configs(3, 30_000), "OK"),  # longer than a client's line
        (Request(c.DeleteConfigs(Entity("broker", ""), ("a b",) * 5000)), "OK"),  # more words than it may have
        (configs(40, 30_000), "TOO_LARGE"),
        (Request(c.AddPartitions("t", 2, ((1,),))), "UNKNOWN_SERVER_ERROR"),  # no line stands for it
        (Request(c.FenceBroker(-1)), "BAD_ARGUMENT"),  # the leader cannot read its line
    ],
)
async def test_an_odd_command_concerns_neither_its_node_nor_its_neighbours(
    quorum: Quorum, odd: Request, code: str
) -> None:
    assert codes(await submit(quorum, FOLLOWER, configs(1, 1), odd, configs(1, 2))) == ["OK", code, "OK"]


async def test_a_large_dry_run_is_formatted_and_parsed_outside_the_turns_and_arrives_whole(quorum, monkeypatch):
    await submit(quorum, FOLLOWER, parse("BROKER REGISTER 11 host=h port=1 alive=true"))
    tasks = set()

    def noting_task(function):
        return lambda value: tasks.add(trio.lowlevel.current_task()) or function(value)

    for name in ("format_row", "parse_reply_line"):
        monkeypatch.setattr(forwarded, name, noting_task(getattr(forwarded, name)))
    check, write = await submit(
        quorum, FOLLOWER, *map(parse, ["TOPIC CREATE t partitions=999 check=true", "TOPIC CREATE u"])
    )
    assert [row.pairs["fields"].get("partitionId") for row in check.rows] == [None, *range(999)]
    assert write.pairs["partitions"] == 1
    assert ["start_task" in task.name for task in tasks] == [True, True]


async def test_rows_that_do_not_fit_into_the_response_are_left_out(
    quorum: Quorum, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(forwarded, "REPLIES_SIZE_MAX", 1500)
    check = parse(f"CONFIG SET broker/ log.dirs={'v' * 1000} check=true")
    whole, cut = await submit(quorum, FOLLOWER, check, check)
    assert (len(whole.rows), whole.pairs.get("cut"), cut.rows, cut.pairs["cut"]) == (1, None, [], ["rows"])


@pytest.mark.parametrize(
    "lines", [(), (b"PING",), (b"\xff", b""), (b"QUORUM SHOW", b"TOPIC DELETE a"), (b"TOPIC LIST",)]
)
async def test_each_forwarded_line_gets_one_reply_whatever_it_is(quorum: Quorum, lines: tuple[bytes, ...]) -> None:
    responses: list[ForwardResponse] = []
    request = ForwardRequest(client="", address="", timeout_ms=1000, lines=lines)
    forwarded.take_request(quorum.servers[LEADER].service, request, responses.append)
    await quorum.run_until(lambda: bool(responses))
    assert codes([parse_result(result.text) for result in responses[0].results]).count("OK") == 0
    assert len(responses[0].results) == len(lines)


async def test_the_leader_refuses_a_user_of_whose_deletion_the_follower_does_not_know(quorum: Quorum) -> None:
    await submit(quorum, FOLLOWER, parse("SCRAM SET ops password=pw"))
    ops = Origin(principal="User:ops", login=quorum.servers[FOLLOWER].service.login_of("ops"))
    for server in quorum.servers.values():
        server.service.submissions.access = AccessRules(frozenset({"User:ops"}))
    lines = "CONFIG SET broker/ a=1", "SCRAM DELETE ops", "CONFIG SET broker/ a=2"  # all three are forwarded at once
    results = await submit(quorum, FOLLOWER, *(msgspec.structs.replace(parse(line), origin=ops) for line in lines))
    assert codes(results) == ["OK", "OK", "UNAUTHENTICATED"]
