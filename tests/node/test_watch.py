"""Watches: the events of one record, and the end of a watch at a node that may be missing changes."""

import attrs
import pytest
import trio
import trio.testing

from tests.kafka.harness import running_quorum
from tests.logs import capture_logs
from tests.node.client import make_client
from tests.node.cluster import Cluster, parse
from yakt.errors import RefusedError
from yakt.node import watch
from yakt.node.log_view import LogView

LONGEST_SILENCE_S = 15
"""What the manual promises."""


@attrs.define(eq=False)
class Heard:
    """What a watch has delivered so far, and why it has ended."""

    events: list = attrs.Factory(list)
    refusal: RefusedError | None = None

    async def listen(self, watcher):
        try:
            async for event in watcher:
                self.events.append(event)
        except RefusedError as refusal:
            self.refusal = refusal


def listen(nursery, service, kind=None):
    heard = Heard()
    nursery.start_soon(heard.listen, service.watch(None, kind, None))
    return heard


async def run_for(quorum, seconds, until=lambda: False):
    """As `Quorum.run_until`, but the timers of watches count too."""
    end = trio.current_time() + seconds
    while not until() and trio.current_time() < end:
        with trio.move_on_after(0.1):
            await quorum.run_until(until)


def cut_off(quorum, node_id):
    others = set(quorum.cluster.nodes) - {node_id}
    quorum.cluster.cut |= {link for other in others for link in ((node_id, other), (other, node_id))}


async def write(quorum, node_id, line):
    quorum.nursery.start_soon(quorum.servers[node_id].service.submit, parse(line))
    await run_for(quorum, 1)


@pytest.fixture
async def client(nursery, autojump_clock):
    [node] = Cluster(size=1, trio_clock=True).up()
    made = make_client(node, nursery)
    await made.ask("BROKER REGISTER 11 host=h port=1 session=3600000 alive=true")
    return made


async def events_of(client, nursery, line, kind=None):
    heard = listen(nursery, client.service, kind)
    assert (await client.text(line)).startswith("OK")
    await trio.testing.wait_all_tasks_blocked()
    return heard.events


async def test_a_deleted_topic_is_followed_by_what_it_still_had(client, nursery):
    topic_id = (await client.ask("TOPIC CREATE t partitions=3 replication=1 config.preallocate=true")).pairs["id"]
    await client.ask("PARTITION DELETE t:1")
    events = await events_of(client, nursery, "TOPIC DELETE t")
    assert len({event.offset for event in events}) == 1
    assert [(event.kind, event.pairs) for event in events] == [
        ("topic", {"name": "t", "id": topic_id, "deleted": True, "more": True}),
        ("partition", {"topic": "t", "partition": 0, "topic_id": topic_id, "deleted": True, "more": True}),
        ("partition", {"topic": "t", "partition": 2, "topic_id": topic_id, "deleted": True, "more": True}),
        ("config", {"entity": "topic/t", "key": "preallocate", "deleted": True}),
    ]
    assert events[-1].say == "preallocate of topic/t was deleted with the topic"


@pytest.mark.parametrize(("kind", "marks"), [("topic", [False]), ("partition", [True, False]), ("config", [False])])
async def test_the_last_event_that_passes_the_filter_ends_its_record(client, nursery, kind, marks):
    await client.ask("TOPIC CREATE t partitions=2 replication=1 config.preallocate=true")
    events = await events_of(client, nursery, "TOPIC DELETE t", kind)
    assert ["more" in event.pairs for event in events] == marks


async def test_a_new_topic_does_not_claim_to_have_no_partitions(client, nursery):
    [event] = await events_of(client, nursery, "TOPIC CREATE t partitions=2 replication=1", "topic")
    assert list(event.pairs) == ["name", "id"]
    assert "partitions=" not in await client.text("HISTORY topic/t")


@pytest.mark.parametrize("node_id", [1, 2], ids=["leader", "follower"])
@pytest.mark.parametrize("quiet_s", [0.1, 2.5, 4.8, 5.1])
async def test_a_watch_ends_at_a_node_that_is_cut_off(autojump_clock, node_id, quiet_s):
    async with running_quorum(1, 2, 3) as quorum:
        heard = listen(quorum.nursery, quorum.servers[node_id].service)
        await run_for(quorum, quiet_s)
        cut_off(quorum, node_id)
        await run_for(quorum, LONGEST_SILENCE_S, until=lambda: heard.refusal is not None)
        assert (heard.refusal.code, heard.refusal.retry) == ("NO_LEADER", True)


@pytest.mark.parametrize("quiet_s", [0.1, 4.5, 4.99])
@pytest.mark.parametrize("fault", ["killed", "hanging"])
async def test_a_watch_outlasts_an_election(autojump_clock, fault, quiet_s):
    async with running_quorum(1, 2, 3) as quorum:
        heard = listen(quorum.nursery, quorum.servers[3].service, "scram")
        await run_for(quorum, quiet_s)
        if fault == "killed":
            quorum.kill(1)
        else:
            cut_off(quorum, 1)
        await run_for(quorum, 2 * LONGEST_SILENCE_S)
        await write(quorum, 2, "SCRAM SET ann password=secret")
        assert heard.refusal is None
        assert [event.pairs["user"] for event in heard.events] == ["ann"]


async def test_a_long_poll_at_a_node_that_is_cut_off_still_ends_after_its_wait(autojump_clock):
    async with running_quorum(1, 2, 3) as quorum:
        await run_for(quorum, 1)
        service, answers = quorum.servers[2].service, []
        heard = listen(quorum.nursery, service)

        async def poll():
            answers.append(await service.submit(parse(f"FETCH since={service.applied_end_offset} wait=20000")))

        quorum.nursery.start_soon(poll)
        await run_for(quorum, 1)
        cut_off(quorum, 2)
        await run_for(quorum, LONGEST_SILENCE_S)
        assert (heard.refusal.code, answers) == ("NO_LEADER", [])
        await run_for(quorum, 5)
        assert [list(answer.rows) for answer in answers] == [[]]


async def test_all_watchers_share_one_confirmation_and_none_follows_the_last(client, monkeypatch):
    confirmed = []
    confirm = LogView.confirm

    async def count(view, options):
        confirmed.append(trio.current_time())
        await confirm(view, options)

    monkeypatch.setattr(LogView, "confirm", count)
    async with trio.open_nursery() as watching:
        for _ in range(50):
            listen(watching, client.service)
        await trio.sleep(3.5 * watch.CONFIRM_S)
        watching.cancel_scope.cancel()
    assert len(confirmed) == 3
    await trio.sleep(10 * watch.CONFIRM_S)
    assert len(confirmed) <= 4


async def test_a_busy_moment_does_not_end_a_watch(client, nursery, monkeypatch):
    refusals = [RefusedError("OVERLOADED", "too many reads wait", retry=True)] * 3
    confirm = LogView.confirm

    async def refuse_at_first(view, options):
        if refusals:
            raise refusals.pop()
        await confirm(view, options)

    monkeypatch.setattr(LogView, "confirm", refuse_at_first)
    heard = listen(nursery, client.service)
    await trio.sleep(2 * LONGEST_SILENCE_S)
    assert (refusals, heard.refusal) == ([], None)


async def test_an_error_in_the_confirmation_ends_the_watches_but_not_the_node(client, nursery, monkeypatch):
    async def fail(_view, _options):
        raise OSError("injected")

    with monkeypatch.context() as patch, capture_logs():
        patch.setattr(LogView, "confirm", fail)
        heard = listen(nursery, client.service)
        await trio.sleep(LONGEST_SILENCE_S)
    assert heard.refusal.retry
    assert await events_of(client, nursery, "TOPIC CREATE t replication=1")
