"""A watch gives each change once while it moves between nodes, and fails where it could only stay silent."""

import math
import socket
from collections.abc import Callable

import pytest

from tests.client.answering_server import CLOSE, answering
from tests.client.either_client import each_client
from yakt.client import Event, Reply
from yakt.client.servers import Routing
from yakt.client.watching import Watch
from yakt.errors import NotReachedError, RefusedError
from yakt.line.words import split
from yakt.net.address import Address

DELETION = [
    "* topic offset=5 n=a deleted=true more=true\n",
    "* partition offset=5 n=b deleted=true more=true\n",
    "* config offset=5 n=c deleted=true\n",
]
OLD_DELETION = ["* topic offset=5 n=a deleted=true\n"]
"""Release 0.16.0 reports only the topic."""
LATER = ["* topic offset=6 n=y\n", "* topic offset=7 n=z\n"]
NO_LEADER = 'ERR NO_LEADER msg="no leader is known" retry=true applied=no\n'


def node_with(*events: str, then: str = "", confirms: bool = True) -> Callable[[str], str]:
    """A node that sends its events from `since=` on, and `then` after its answer to the read that follows WATCH."""

    def answer(line: str) -> str:
        if line.startswith("WATCH"):
            since = int(split(line).pairs["since"])
            due = [event for event in events if int(split(event.strip()).pairs["offset"]) >= since]
            return f"OK watching=true since={since}\n{''.join(due)}"
        return "OK\n" if line == "PING" else ("OK\n" if confirms else NO_LEADER) + then

    return answer


def refusing(error: str) -> Callable[[str], str]:
    return lambda line: f"ERR {error} msg=no retry=false applied=no\n" if line.startswith("WATCH") else "OK\n"


def letters(client, **keys) -> str:
    return "".join(event.value("n", str) for event in client.watch(lambda event: event.pairs["n"] == "z", **keys))


def test_since_stays_at_a_record_until_its_last_event():
    assert (Event("topic", 5, {"more": True}).since, Event("config", 5, {}).since) == (5, 6)


@each_client
@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (DELETION[:1], DELETION, "abcyz"),
        (DELETION[:2], DELETION, "abcyz"),
        (DELETION, DELETION, "abcyz"),
        pytest.param(DELETION[:2], OLD_DELETION, "abyz", id="to a node of 0.16.0"),
        pytest.param(OLD_DELETION, DELETION, "abcyz", id="from a node of 0.16.0"),
        pytest.param(
            ["* topic offset=5 n=a\n"], ["* topic offset=5 n=a\n", "* config offset=5 n=b\n"], "abyz",
            id="within a record whose events lack more=",
        ),
    ],
)  # fmt: skip
def test_a_watch_that_moves_within_a_record_gives_each_event_once(client_of, first, second, expected):
    with answering(node_with(*first, then=CLOSE)) as one, answering(node_with(*second, *LATER)) as other:
        assert letters(client_of(f"{one.address},{other.address}"), since=0) == expected


@each_client
def test_a_watch_continues_at_a_node_whose_log_starts_just_after_its_last_record(client_of):
    def trimmed(line: str) -> str:
        return refusing("OFFSET_COMPACTED oldest=6")(line) if "since=5" in line else node_with(*LATER)(line)

    for events, is_whole in ((DELETION, True), (DELETION[:2], False)):
        nodes = iter([node_with(*events, then=CLOSE)] * 2)
        with answering(lambda line, nodes=nodes: next(nodes, trimmed)(line)) as server:
            if is_whole:
                assert letters(client_of(server.address), since=0) == "abcyz"
            else:
                with pytest.raises(RefusedError) as refused:
                    letters(client_of(server.address), since=0)
                assert refused.value.code == "OFFSET_COMPACTED"


@each_client
@pytest.mark.parametrize(
    "unfit",
    [
        pytest.param(node_with(then="* lost since=0 reason=alone\n"), id="is cut off later"),
        pytest.param(node_with(confirms=False), id="is cut off already"),
        pytest.param(refusing("OFFSET_COMPACTED oldest=9"), id="has a shorter log"),
    ],
)
def test_a_watch_moves_on_from_a_node_that_cannot_serve_it(client_of, unfit):
    with answering(unfit) as one, answering(node_with(*LATER)) as other:
        assert letters(client_of(f"{one.address},{other.address}"), since=0) == "yz"


@each_client
def test_a_filtered_watch_continues_where_the_node_has_ended_it(client_of):
    with answering(node_with(then="* lost since=6 reason=alone\n")) as one, answering(node_with(*LATER)) as other:
        assert letters(client_of(f"{one.address},{other.address}"), since=0, kind="topic") == "yz"
    assert other.heard[0] == "WATCH since=6 kind=topic"


@each_client
def test_a_watch_fails_if_every_node_accepts_it_but_is_cut_off(client_of):
    with (
        answering(node_with(confirms=False)) as one,
        answering(node_with(confirms=False)) as other,
        pytest.raises(NotReachedError) as failed,
    ):
        letters(client_of(f"{one.address},{other.address}"), since=0, timeout=0.2)
    assert str(failed.value).count("no leader is known") == 2


@each_client
def test_a_watch_at_a_wrong_port_fails(client_of):
    with socket.socket() as unused, answering(node_with(), hello="HTTP/1.1 400 Bad Request") as http:
        unused.bind(("127.0.0.1", 0))
        for address in (f"127.0.0.1:{unused.getsockname()[1]}", http.address):
            with pytest.raises(NotReachedError, match=address):
                letters(client_of(address, timeout=0.1))


@each_client
@pytest.mark.parametrize("hello", ["OK cluster=a lineage=two", "OK cluster=b"])
def test_a_watch_does_not_continue_in_another_cluster_with_a_longer_log(client_of, hello):
    def replace_cluster(event: Event) -> bool:
        server.hello = hello
        server.answer = lambda line: node_with(*LATER)(line) if line.startswith("WATCH") else CLOSE
        return event.pairs["n"] == "z"

    with (
        answering(lambda line: node_with(*OLD_DELETION)(line) if line.startswith("WATCH") else CLOSE) as server,
        pytest.raises(RefusedError, match="restored or created anew") as refused,
    ):
        client_of(server.address).watch(replace_cluster, since=0)
    assert refused.value.code == "OFFSET_COMPACTED"


@each_client
def test_a_stored_offset_is_used_only_in_its_own_lineage(client_of):
    with answering(node_with(*LATER)) as server:
        assert letters(client_of(server.address), since=0, lineage="one") == "yz"
        with pytest.raises(RefusedError, match="lineage zero, but the server has the lineage one"):
            letters(client_of(server.address), since=0, lineage="zero")


@each_client
@pytest.mark.parametrize("hello", ["OK cluster=a lineage=two", "OK cluster=a lineage=null"])
def test_one_server_of_another_log_does_not_end_a_watch(client_of, hello):
    with answering(node_with(*DELETION), hello) as stranger, answering(node_with(*LATER)) as server:
        assert letters(client_of(f"{stranger.address},{server.address}"), since=0, lineage="one") == "yz"
    assert stranger.heard == []


@each_client
def test_an_offset_past_the_end_of_the_log_is_refused(client_of):
    with answering(refusing("BAD_ARGUMENT key=since")) as server, pytest.raises(RefusedError) as refused:
        letters(client_of(server.address), since=99)
    assert refused.value.code == "BAD_ARGUMENT"


@pytest.mark.parametrize("timeout_s", [10, math.inf])
def test_each_outage_of_an_idle_watch_gets_the_whole_timeout(timeout_s):
    node = Address("127.0.0.1", 1)
    watch = Watch(Routing([node]), timeout_s, since=0, lineage=None, kind=None, match=None, say=False)

    def fail(*times: float) -> None:
        for now in times:
            watch.failed(node, ConnectionError("down"), now)
            watch.end_round(now)

    for start in (0, 100, 200):
        watch.begin(Reply({}))
        watch.take(Reply({"since": 0}))
        watch.take(Reply({}))
        fail(start, start + 1, start + 9)
    if timeout_s == math.inf:
        fail(1e9)
    else:
        with pytest.raises(NotReachedError, match="down"):
            fail(210)
