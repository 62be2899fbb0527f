"""GET /v1/watch: server-sent events, and how a client resumes them."""

import http.client
import itertools
import json
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import cast

import attrs
import pytest
import trio
import trio.testing
from starlette.types import Message

from tests.http.events import read_events
from tests.http.nodes import START_S, Nodes, open_nodes
from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.event_stream import EVENTS_PER_SEND, KEEP_ALIVE_S, EventStreams
from yakt.http.timestamps import format_timestamp
from yakt.metadata.answers import Answer, Result
from yakt.metadata.queries import FindTimes
from yakt.metadata.request import Origin, Request
from yakt.node.interface import ControllerService, WatchEvent

_serial = itertools.count(500)


@pytest.mark.processes
def test_a_client_that_reconnects_misses_nothing(nodes: Nodes) -> None:
    since = nodes[0].get("/v1/metadata/client").body["offset"]
    names = [f"event-{next(_serial)}" for _ in range(4)]
    for name in names:
        assert nodes[0].post("/v1/topics", {"name": name}).status == 201
    path = f"/v1/watch?since={since}&kind=topic"
    first = read_events(nodes[0].port, path, 2)
    rest = read_events(nodes[1].port, path, 2, {"Last-Event-ID": first[-1]["id"]})  # at another node
    heard = [*first, *rest]
    assert [name for name in names if any(name in event["data"] for event in heard)] == names
    assert len({event["id"] for event in heard}) == 4
    assert all(event["event"] == "topic" for event in heard)


@pytest.mark.slow
@pytest.mark.processes
def test_a_client_resumes_at_another_node_when_its_own_crashes(tmp_path: Path) -> None:
    with open_nodes(tmp_path) as nodes:
        leader = nodes.leader()
        victim, other = (node for node in nodes.all if node is not leader)
        since = leader.get("/status").body["high_watermark"]
        names = [f"event-{number}" for number in range(6)]
        for name in names[:3]:
            assert leader.post("/v1/topics", {"name": name}).status == 201
        first = read_events(victim.port, f"/v1/watch?since={since}&kind=topic", 3)
        victim.kill()
        for name in names[3:]:
            assert leader.post("/v1/topics", {"name": name}).status == 201
        rest = read_events(other.port, "/v1/watch?kind=topic", 3, {"Last-Event-ID": first[-1]["id"]})
        assert [json.loads(event["data"])["name"] for event in (*first, *rest)] == names


@pytest.mark.slow
@pytest.mark.processes
def test_a_node_that_stops_ends_its_streams(tmp_path: Path) -> None:
    with open_nodes(tmp_path, 1) as nodes:
        node = nodes[0]
        ended = threading.Event()
        began = threading.Event()

        def listen() -> None:
            connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=START_S)
            connection.request("GET", "/v1/watch")
            with connection.getresponse() as response:
                response.readline()
                began.set()
                while response.readline():
                    pass
            connection.close()
            ended.set()  # if the last chunk were missing, IncompleteRead would be raised

        reader = threading.Thread(target=listen)
        reader.start()
        assert began.wait(START_S)
        assert node.stop() == 0
        assert ended.wait(START_S)
        reader.join()
        assert not any("Traceback" in line for line in node.log), "".join(node.log)


STREAM = {"Accept": "text/event-stream"}
"""What a browser's EventSource sends."""


@pytest.mark.processes
def test_events_have_the_time_of_the_change(nodes: Nodes) -> None:
    since = nodes[0].get("/status").body["applied"]
    names = [f"timed-{next(_serial)}" for _ in range(3)]
    made = [nodes[0].post("/v1/topics", {"name": name}).body["timestamp"] for name in names]
    events = read_events(nodes[0].port, f"/v1/watch?since={since}&match=timed-*", 3)
    assert [format_timestamp(json.loads(event["data"])["time"]) for event in events] == made


@pytest.mark.processes
def test_on_request_an_event_says_who_made_its_change_as_the_history_does(nodes: Nodes) -> None:
    node, name = nodes.leader(), f"asked-{next(_serial)}"
    since = node.get("/status").body["applied"]
    [written] = node.lines(f"ACL ADD topic/{name} principal=User:bob operation=READ,WRITE by=ann reason=audit")
    path = f"/v1/watch?since={since}&kind=acl"
    events = [json.loads(event["data"]) for event in read_events(node.port, f"{path}&origin=true", 2)]
    assert events[::-1] == node.lines(f"HISTORY cluster say=true limit=2 at={written['offset'] + 1}")[:2]
    assert {(one["by"], one["reason"], one["last_offset"]) for one in events} == {("ann", "audit", written["offset"])}
    assert "by" not in json.loads(read_events(node.port, path, 1)[0]["data"])
    assert node.get(f"{path}&origin=yes").status == 400
    node.lines(f"ACL DELETE topic/{name}")


@pytest.mark.processes
def test_a_browser_whose_offset_is_past_the_end_is_told_so_in_the_stream(nodes: Nodes) -> None:
    """After an error status it would never connect again: the live page stayed silent when `yakt dev` was restarted."""
    (event,) = read_events(nodes[0].port, "/v1/watch", 1, {**STREAM, "Last-Event-ID": "99999999"})
    assert event["event"] == "lost"
    assert json.loads(event["data"])["end"] == int(event["id"]) + 1
    assert nodes[0].get("/v1/watch?since=99999999").status == 400  # any other client
    # The browser now connects again with the id of that event.
    name = f"after-{next(_serial)}"
    assert nodes[0].post("/v1/topics", {"name": name}).status == 201
    (event,) = read_events(nodes[0].port, "/v1/watch?kind=topic", 1, {**STREAM, "Last-Event-ID": event["id"]})
    assert json.loads(event["data"])["name"] == name


@pytest.mark.processes
def test_a_request_that_is_wrong_gets_no_stream(nodes: Nodes) -> None:
    for query in ("kind=nothing", "since=x", "colour=red"):
        assert nodes[0].get(f"/v1/watch?{query}", headers=STREAM).status == 400


@pytest.mark.processes
def test_head_ends_after_the_headers(nodes: Nodes) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", nodes[0].port, timeout=START_S)
    for path in ("/v1/watch", "/livez", "/v1/topics"):  # all on one connection
        connection.request("HEAD", path)
        response = connection.getresponse()
        assert (response.status, response.read()) == (200, b"")
    connection.close()


@attrs.define(eq=False)
class FakeWatcher:
    """Tells of the changes that a test puts into `events`, and then waits."""

    next_offset: int
    events: list[WatchEvent] = attrs.Factory(list)
    refusal: RefusedError | None = None

    def __aiter__(self) -> "FakeWatcher":
        return self

    async def __anext__(self) -> WatchEvent:
        if not self.events:
            if self.refusal is not None:
                raise self.refusal
            await trio.sleep_forever()
        event = self.events.pop(0)
        self.next_offset = event.offset + 1
        return event

    async def aclose(self) -> None:
        """End the watch."""


@attrs.define(eq=False)
class FakeService:
    """A service with one watcher. Its clock is such that the record at offset n has the time n."""

    watcher: FakeWatcher
    applied_end_offset: int = 100

    def watch(self, since: int | None, kind: str | None, match: str | None, origin: object) -> FakeWatcher:
        return self.watcher

    async def submit_all(self, requests: Sequence[Request]) -> Sequence[Result]:
        (request,) = requests
        if isinstance(request.command, FindTimes):
            return [Answer({"times": list(request.command.offsets)})]
        return [Answer({})]


async def read_texts(watcher: FakeWatcher, count: int) -> list[str]:
    """The first `count` pieces that a client of the stream is sent; all, if the stream ends before."""
    service = cast(ControllerService, FakeService(watcher))
    stream = await EventStreams(service, trio.Event()).open(ApiRequest(service, Origin(), {}), None)
    texts: list[str] = []

    async def send(message: Message) -> None:
        if message["type"] == "http.response.body" and message["body"]:
            texts.append(message["body"].decode())
            if len(texts) == count:
                scope.cancel()

    async def receive() -> Message:
        await trio.sleep_forever()
        raise AssertionError

    with trio.CancelScope() as scope:
        await stream({"type": "http", "method": "GET"}, receive, send)
    return texts


async def test_a_quiet_stream_tells_how_far_it_has_read(autojump_clock: trio.testing.MockClock) -> None:
    """With a filter that let nothing through, a client reconnected at an old offset and was refused with 410."""
    watcher = FakeWatcher(7)

    async def read_on() -> None:
        await trio.sleep(KEEP_ALIVE_S * 1.5)
        watcher.next_offset = 60

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read_on)
        assert await read_texts(watcher, 3) == ["retry: 1000\nid: 6\n\n", "id: 6\n\n", "id: 59\n\n"]


async def test_events_that_come_together_are_sent_together(autojump_clock: trio.testing.MockClock) -> None:
    watcher = FakeWatcher(0, [WatchEvent("topic", offset, {"name": "t"}, "t") for offset in range(EVENTS_PER_SEND)])
    _, text = await read_texts(watcher, 2)
    assert text.count("event: topic") == EVENTS_PER_SEND
    assert '"offset":5,"time":5,' in text


async def test_a_client_that_falls_behind_the_log_is_told_in_the_stream(
    autojump_clock: trio.testing.MockClock,
) -> None:
    event = WatchEvent("topic", 8, {"name": "t"}, "t")
    watcher = FakeWatcher(8, [event], RefusedError("LOST", "this watch fell too far behind"))
    text = "".join(await read_texts(watcher, 10))
    assert text.index("id: 8\nevent: topic") < text.index("id: 99\nevent: lost")


async def test_a_stream_at_a_node_that_is_cut_off_ends_without_moving_its_id(autojump_clock):
    event = WatchEvent("topic", 8, {"name": "t"}, "t")
    watcher = FakeWatcher(8, [event], RefusedError("NO_LEADER", "no leader confirms", retry=True))
    last = (await read_texts(watcher, 10))[-1]
    assert last.startswith("event: unavailable\ndata: ")
    assert "\nid: " not in last


async def test_only_the_last_event_of_a_record_has_its_offset_as_id(autojump_clock):
    events = [WatchEvent("topic", 8, {"more": True}, ""), WatchEvent("partition", 8, {}, "")]
    _, text = await read_texts(FakeWatcher(8, events), 2)
    assert text.index("id: 7\nevent: topic") < text.index("id: 8\nevent: partition")


async def test_a_browser_that_finds_the_node_busy_tries_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.http.event_stream.STREAMS_MAX", 0)
    service = cast(ControllerService, FakeService(FakeWatcher(0)))
    streams = EventStreams(service, trio.Event())
    with pytest.raises(RefusedError) as refused:
        await streams.open(ApiRequest(service, Origin(), {}), None)
    response = streams.refuse(refused.value)
    assert response is not None
    assert response.status_code == 200
    assert bytes(response.body).startswith(b"retry: 5000\nevent: unavailable\ndata: ")
    assert streams.refuse(RefusedError("BAD_ARGUMENT", "no such kind")) is None


async def test_a_stream_whose_events_cannot_be_completed_in_time_ends_without_moving_its_id(monkeypatch):
    async def refuse(_self, _requests):
        return [RefusedError("OVERLOADED", "too many requests wait", retry=True)]

    monkeypatch.setattr(FakeService, "submit_all", refuse)
    _, last = await read_texts(FakeWatcher(8, [WatchEvent("topic", 8, {"name": "t"}, "t")]), 10)
    assert last.startswith("event: unavailable\ndata: ")
    assert "\nid: " not in last
