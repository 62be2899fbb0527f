"""`ask` returns a whole list or fails, unless its caller has asked for a page."""

from collections.abc import Callable
from pathlib import Path

import pytest
import trio

from tests.client.answering_server import CLOSE, answering
from tests.client.either_client import each_client
from tests.support.cluster import HANGS_S, real_cluster
from yakt.client import COMMANDS, BlockingClient, open_client
from yakt.errors import RefusedError
from yakt.line.words import split


def in_turn(*replies: str) -> Callable[[str], str]:
    left = list(replies)
    return lambda _line: left.pop(0)


def two_pages(line: str) -> str:
    if "after=" in line:
        return "- topic name=b\n- topic name=c\nOK count=2 offset=9\n"
    return "- topic name=a\nOK count=1 offset=7 next=a\n"


def names(reply) -> str:
    return "".join(row.value("name", str) for row in reply.rows)


@each_client
def test_every_list_is_joined_with_the_offset_from_which_a_watch_misses_nothing(client_of):
    lists = [spec for spec in COMMANDS if spec.paged]
    assert len(lists) > 10
    with answering(two_pages) as server:
        for spec in lists:
            reply = client_of(server.address).ask(spec.name, *["1" for _ in spec.arguments])
            assert (names(reply), reply.pairs) == ("abc", {"count": 3, "offset": 7}), spec.name


@each_client
def test_a_typed_line_is_joined_too_and_keeps_its_filters(client_of):
    with answering(two_pages) as server:
        assert names(client_of(server.address).call("ask_line", '@x acl list "topic/a b" principal=User:CN=b')) == "abc"
    assert server.heard[1] == 'ACL LIST "topic/a b" principal=User:CN=b after=a'


@each_client
def test_limit_or_after_asks_for_one_page(client_of):
    with answering(lambda _line: "- topic name=a\nOK count=1 offset=7 next=a\n") as server:
        client = client_of(server.address)
        for reply in (
            client.ask("TOPIC LIST", limit=1),
            client.ask("TOPIC LIST", after="0"),
            client.call("ask_line", "TOPIC LIST limit=1"),
            client.ask("LOG", from_=0),
        ):
            assert (names(reply), reply.pairs["next"]) == ("a", "a")
    assert len(server.heard) == 4


@each_client
def test_a_list_whose_later_page_is_refused_fails(client_of):
    replies = in_turn(two_pages(""), "ERR FORBIDDEN msg=no retry=false applied=no\n")
    with answering(replies) as server, pytest.raises(RefusedError, match="no"):
        client_of(server.address).ask("TOPIC LIST")


@each_client
def test_a_list_continues_after_a_lost_connection_at_a_node_that_is_behind(client_of):
    replies = in_turn(two_pages(""), f"- topic name=b\n{CLOSE}", "- topic name=b\nOK count=1 offset=5\n")
    with answering(replies) as server:
        reply = client_of(server.address).ask("TOPIC LIST", read="local")
    assert (names(reply), reply.pairs["offset"]) == ("ab", 5)


@each_client
def test_a_forecast_is_safe_only_if_every_page_says_so(client_of):
    replies = in_turn("OK safe=true count=0 offset=7 next=a\n", "OK safe=false count=0 offset=9\n")
    with answering(replies) as server:
        assert client_of(server.address).ask("WHATIF EACH", "broker").pairs["safe"] is False


@each_client
def test_all_pages_of_a_diff_end_at_the_same_offset(client_of):
    with answering(two_pages) as server:
        client_of(server.address).ask("DIFF", 1, "2999-01-01T00:00:00Z")
    assert server.heard[1] == "DIFF 1 7 after=a limit=10000"


@each_client
def test_a_fetch_is_joined_without_a_second_wait_or_heartbeat(client_of):
    replies = in_turn("- topic name=a\nOK next=5 high_watermark=9\n", "- topic name=b\nOK next=11 high_watermark=11\n")
    with answering(replies) as server:
        reply = client_of(server.address).ask("FETCH", since=1, wait=50, broker=3, epoch=4)
    assert (names(reply), reply.pairs) == ("ab", {"next": 11, "high_watermark": 11})
    assert server.heard[1] == "FETCH since=5 limit=10000"


@each_client
def test_a_whole_state_replaces_the_changes_before_it(client_of):
    replies = in_turn(
        "- topic name=a\nOK next=5 high_watermark=9\n", "- topic name=b\nOK snapshot=true next=11 high_watermark=11\n"
    )
    with answering(replies) as server:
        reply = client_of(server.address).ask("VIEW", since=1)
    assert (names(reply), reply.pairs["snapshot"]) == ("b", True)


def test_all_rows_holds_one_page_at_a_time():
    with answering(two_pages) as server, BlockingClient(server.address) as client:
        rows = client.all_rows("TOPIC LIST")
        assert (next(rows).pairs["name"], len(server.heard)) == ("a", 1)
        assert len(list(rows)) == 2


async def test_tasks_that_share_a_connection_each_get_their_own_list():
    def page(line: str) -> str:
        name = split(line).pairs["match"]
        return f"- topic name={name}\nOK count=1 offset=7{'' if 'after=' in line else ' next=a'}\n"

    found = {}

    async def ask(name: str) -> None:
        found[name] = names(await client.ask("TOPIC LIST", match=name))

    with answering(page) as server:
        async with open_client(server.address) as client, trio.open_nursery() as nursery:
            for name in "abc":
                nursery.start_soon(ask, name)
    assert found == {"a": "aa", "b": "bb", "c": "cc"}


@pytest.mark.slow
@pytest.mark.processes
async def test_a_reconciler_sees_and_revokes_every_acl(tmp_path: Path):
    async with (
        real_cluster(tmp_path, 1) as cluster,
        open_client([cluster.node(1).line_address], timeout=HANGS_S) as client,
    ):
        start = (await client.ask("SUMMARY")).value("offset", int)
        for number in range(260):
            operations = ["READ", "WRITE", "CREATE", "ALTER"]
            await client.ask("ACL ADD", f"topic/t{number}", principal="User:CN=app", operation=operations)
        acls = await client.ask("ACL LIST")
        ids = {row.pairs["id"] for row in acls.rows}
        assert len(ids) == acls.pairs["count"] == 1040

        changes = await client.ask("FETCH", since=start)
        differences = await client.ask("DIFF", start, acls.value("offset", int))
        for reply in (changes, differences):
            assert sorted(row.pairs["id"] for row in reply.rows if row.kind == "acl") == sorted(ids)

        for resource in {row.value("resource", str) for row in acls.rows}:
            await client.ask("ACL DELETE", resource, principal="User:CN=app")
        assert not (await client.ask("ACL LIST")).rows
