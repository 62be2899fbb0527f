"""The service of one node under Trio: submissions, admin commands, past states, watches and snapshots."""

from base64 import b64decode
from collections.abc import AsyncIterator, Sequence
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from tests.kafka.harness import running_quorum
from tests.logs import capture_logs
from tests.node.client import Client, make_client
from tests.node.cluster import Cluster, parse
from tests.support.passes import longest_pass
from yakt.errors import RefusedError
from yakt.ids import Instant, NodeId
from yakt.metadata.answers import Answer, Result
from yakt.metadata.request import Request
from yakt.node import reads, submissions
from yakt.node.interface import WatchEvent
from yakt.node.snapshots import PROMISED_MAX
from yakt.storage.store import LogLimits


@pytest.fixture
async def client(nursery: trio.Nursery, autojump_clock: trio.testing.MockClock) -> Client:
    cluster = Cluster(size=1, trio_clock=True, limits=LogLimits(segment_bytes=4096, retention_bytes=4096))
    [node] = cluster.up()
    return make_client(node, nursery)


@pytest.fixture
async def alone(nursery: trio.Nursery, autojump_clock: trio.testing.MockClock) -> Client:
    """A node of three that receives no messages from the others."""
    cluster = Cluster(size=3, trio_clock=True)
    cluster.mail.clear()
    return make_client(cluster.nodes[NodeId(1)], nursery)


async def test_requests_sent_together_are_answered_in_order_and_see_earlier_writes(client: Client) -> None:
    replies = await client.say(
        "CONFIG GET client-metrics/a",
        "CONFIG SET client-metrics/a metrics=1",
        "CONFIG GET client-metrics/a",
        "STATUS",
        "CONFIG DELETE client-metrics/a metrics",
        "CONFIG GET client-metrics/a",
    )
    assert [reply.split()[0] for reply in replies] == ["OK", "OK", "-", "OK", "OK", "OK"]
    assert 'value="1"' in replies[2]
    assert "node=1 role=leader leader=1" in replies[3]


async def test_a_thousand_requests_sent_together_do_not_exceed_the_recursion_limit(client: Client) -> None:
    lines = ["STATUS", "CONFIG GET client-metrics/a read=local"] * 512
    assert all(reply.startswith("OK") for reply in await client.say(*lines))


async def test_only_reads_of_the_same_turn_share_a_confirmation(alone: Client) -> None:
    service, answered, all_answered = alone.service, list[Result](), trio.Event()

    class Read:
        requests: Sequence[Request] = [parse("CONFIG GET client-metrics/a")]

        def answer(self, results: Sequence[Result]) -> None:
            answered.extend(results)
            if len(answered) == 4:
                all_answered.set()

    waiting = []
    for _ in range(2):
        service.submit_nowait(Read())
        service.submit_nowait(Read())
        waiting.append(service.driver.queues()["reads to confirm"][0])
        service.end_turn()
    assert waiting == [1, 2]
    with trio.fail_after(30):
        await all_answered.wait()
    assert [getattr(result, "code", None) for result in answered] == ["NO_LEADER"] * 4


async def test_the_keys_of_status(client: Client) -> None:
    answer = await client.ask("STATUS")
    assert isinstance(answer, Answer)
    assert list(answer.pairs)[:9] == [
        "node",
        "role",
        "leader",
        "epoch",
        "log_end",
        "high_watermark",
        "applied",
        "cluster",
        "uptime_ms",
    ]


async def test_health_of_a_cluster_and_of_a_node_without_a_leader(client: Client, alone: Client) -> None:
    assert await client.text("HEALTH") == "OK ready=true reasons=[] tolerates=0\n"
    before = trio.current_time()
    reply = await alone.text("HEALTH")
    assert reply.startswith("OK ready=false reasons=[")
    assert "no leader" in reply
    assert trio.current_time() - before <= 1.1


async def test_quorum_show_without_a_leader_has_what_this_node_knows(alone: Client) -> None:
    lines = (await alone.text("QUORUM SHOW")).splitlines()
    assert len(lines) == 4
    assert lines[1].startswith("- voter id=2 role=null end=null lag=null last_fetch_ms=null")
    assert lines[3].startswith("OK leader=null")


async def test_log_shows_records_and_who_sent_their_commands(client: Client) -> None:
    await client.text('CONFIG SET client-metrics/a metrics=1 by=me reason="just so"')
    reply = await client.text("LOG from=0 limit=4")
    lines = reply.splitlines()
    assert "kind=LeaderChangeMessage" in lines[0]
    assert "kind=FeatureLevelRecord" in lines[1]
    assert "min.insync.replicas" in lines[2]
    assert "kind=ConfigRecord" in lines[3]
    assert 'by=me reason="just so"' in lines[3]
    assert lines[4].startswith("OK count=4")
    assert (await client.text("LOG from=2")).count("- record") >= 1


async def test_a_query_of_a_past_state(client: Client) -> None:
    first = await client.ask("CONFIG SET client-metrics/a metrics=1")
    await client.ask("CONFIG SET client-metrics/a metrics=2")
    assert isinstance(first, Answer)
    end = int(first.pairs["offset"]) + 1  # type: ignore[arg-type]
    assert await client.text(f"CONFIG GET client-metrics/a at={end}") == (
        f'- config entity=client-metrics/a key=metrics value="1"\nOK count=1 offset={end}\n'
    )
    assert (await client.text(f"CONFIG GET client-metrics/a at={end - 1}")).startswith("OK count=0")
    assert (await client.text("TOPIC LIST at=999")).startswith("ERR BAD_ARGUMENT")


async def test_offsets_that_are_no_longer_kept_are_refused(client: Client) -> None:
    for n in range(100):
        await client.ask(f"CONFIG SET client-metrics/k{n} metrics={n}")
    await client.text("SNAPSHOT CREATE wait=true")
    for n in range(100):
        await client.ask(f"CONFIG SET client-metrics/m{n} metrics={n}")
    assert (await client.text("SNAPSHOT CREATE wait=true")).startswith("OK id=")
    client.snapshots.trim()
    start = client.node.store.start_offset
    assert start > 0
    for line in ("LOG from=1", "TOPIC LIST at=1"):
        assert (await client.text(line)).startswith(f"ERR OFFSET_COMPACTED oldest={start}")
    with pytest.raises(RefusedError, match="no longer kept"):
        client.service.watch(1, None, None)
    events = await first_events(client.service.watch(start, None, None), 0)
    assert events == []


async def first_events(watch: AsyncIterator[WatchEvent], count: int) -> list[WatchEvent]:
    """The events of a watch until there was none for a second; there must be `count`."""
    events: list[WatchEvent] = []
    with trio.move_on_after(1):
        async for event in watch:
            events.append(event)
    assert len(events) == count, events
    return events


async def test_a_watch_from_a_past_offset_has_each_change_once(client: Client) -> None:
    for n in range(3):
        await client.ask(f"CONFIG SET client-metrics/a metrics={n}")
    min_isr, *events = await first_events(client.service.watch(0, "config", None), 4)
    assert min_isr.pairs["key"] == "min.insync.replicas"
    assert [event.pairs["value"] for event in events] == ["0", "1", "2"]
    assert [event.offset for event in events] == sorted({event.offset for event in events})
    again = await first_events(client.service.watch(events[1].offset, "config", None), 2)
    assert again == events[1:]


async def test_a_watch_that_fails_after_an_event_knows_where_to_go_on(client: Client) -> None:
    await client.say("CONFIG SET client-metrics/a metrics=1", "CONFIG SET client-metrics/a metrics=2")
    watch = client.service.watch(0, "config", "client-metrics/a")
    await anext(watch)
    second = await anext(watch)
    assert watch.next_offset == second.offset
    await watch.aclose()


async def test_a_watch_that_cannot_begin_is_refused_before_it_is_iterated(client: Client) -> None:
    with pytest.raises(RefusedError, match="past the end"):
        client.service.watch(999, None, None)


async def test_a_watch_without_since_begins_when_it_is_called(client: Client) -> None:
    watch = client.service.watch(None, "config", None)
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    [event] = await first_events(watch, 1)
    assert event.pairs["value"] == "1"


async def test_a_watch_without_events_knows_how_far_it_has_read(client: Client, nursery: trio.Nursery) -> None:
    watch = client.service.watch(0, "topic", None)
    nursery.start_soon(first_events, watch, 0)
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    await trio.testing.wait_all_tasks_blocked()
    assert watch.next_offset == client.service.applied_end_offset
    written, active = client.service.applied_end_offset, client.node.driver.loader.active
    assert active is not None
    await trio.sleep(0.6)
    active.note_observer(client.node.now())
    client.node.driver.on_time()  # a record that changes nothing is written
    await trio.testing.wait_all_tasks_blocked()
    assert watch.next_offset == client.service.applied_end_offset == written + 1


async def test_a_watch_without_since_has_only_later_changes(client: Client, nursery: trio.Nursery) -> None:
    await client.ask("CONFIG SET client-metrics/a metrics=before")
    heard: list[WatchEvent] = []

    async def listen() -> None:
        async for event in client.service.watch(None, None, "client-metrics/b*"):
            heard.append(event)

    nursery.start_soon(listen)
    await trio.testing.wait_all_tasks_blocked()
    await client.say("CONFIG SET client-metrics/a metrics=2", "CONFIG SET client-metrics/b metrics=3")
    await client.ask("CONFIG DELETE client-metrics/b metrics")
    await trio.testing.wait_all_tasks_blocked()
    assert [event.pairs.get("deleted", False) for event in heard] == [False, True]


async def test_a_watch_from_before_a_restart_is_read_from_the_log(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    cluster = Cluster(size=1, trio_clock=True)
    [node] = cluster.up()
    async with trio.open_nursery() as first_life:
        client = make_client(node, first_life)
        for n in range(5):
            await client.ask(f"CONFIG SET client-metrics/a metrics={n}")
        await client.text("SNAPSHOT CREATE wait=true")
        await client.ask("CONFIG SET client-metrics/a metrics=5")
        first_life.cancel_scope.cancel()
    cluster.kill(node)
    node.boot()
    again = make_client(node, nursery)
    assert node.driver.loader.image.recent_changes.start_offset > 3
    events = await first_events(again.service.watch(3, "config", None), 6)
    assert [event.pairs["value"] for event in events] == ["0", "1", "2", "3", "4", "5"]


async def test_fetch_waits_for_a_change(client: Client, nursery: trio.Nursery) -> None:
    answer = await client.ask("CONFIG SET client-metrics/a metrics=1")
    assert isinstance(answer, Answer)
    since = int(answer.pairs["offset"]) + 1  # type: ignore[arg-type]
    replies: list[str] = []

    async def fetch() -> None:
        replies.append(await client.text(f"FETCH since={since} wait=4000"))

    nursery.start_soon(fetch)
    await trio.testing.wait_all_tasks_blocked()
    assert replies == []
    await client.ask("CONFIG SET client-metrics/b metrics=1")
    await trio.testing.wait_all_tasks_blocked()
    assert len(replies) == 1
    assert "entity=client-metrics/b" in replies[0]


@pytest.mark.parametrize("woken_by", ["its confirmation", "a change", "the end of its wait"])
async def test_waiting_fetches_are_answered_in_short_passes(client, autojump_clock, monkeypatch, woken_by) -> None:
    """One long pass would make the voters consider their leader dead."""
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    since, answer = client.service.applied_end_offset - (woken_by == "its confirmation"), reads.answer

    def slowly(*arguments):
        autojump_clock.jump(0.01)
        return answer(*arguments)

    async def fetch() -> None:
        found = await client.ask(f"FETCH since={since} wait=4000")
        assert bool(found.rows) == (woken_by != "the end of its wait")

    async with longest_pass() as passes, trio.open_nursery() as nursery:
        for _ in range(200):
            nursery.start_soon(fetch)
        if woken_by != "its confirmation":
            await trio.sleep(1)
        monkeypatch.setattr(reads, "answer", slowly)
        if woken_by == "a change":
            await client.ask("CONFIG SET client-metrics/b metrics=1")
    assert passes.seconds < 0.05


@pytest.mark.parametrize("line", ["TOPIC LIST", "TOPIC LIST min=1"])
async def test_lists_that_are_confirmed_together_are_answered_in_short_passes(
    client: Client, autojump_clock, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    answer, replies = submissions.answer, []

    def slowly(*arguments):
        autojump_clock.jump(0.01)
        return answer(*arguments)

    async def ask() -> None:
        replies.append(await client.text(line))

    await client.ask("CONFIG SET client-metrics/b metrics=1")
    monkeypatch.setattr(submissions, "answer", slowly)
    async with longest_pass() as passes, trio.open_nursery() as nursery:
        for _ in range(200):
            nursery.start_soon(ask)
    assert passes.seconds < 0.05
    assert [reply[:10] for reply in replies] == ["OK count=0"] * 200


async def test_fetch_returns_without_rows_when_its_wait_is_over(client: Client) -> None:
    answer = await client.ask("STATUS")
    assert isinstance(answer, Answer)
    reply = await client.text(f"FETCH since={answer.pairs['applied']} wait=300")
    assert reply.startswith("OK next=")


async def test_a_node_without_a_leader_does_not_say_that_nothing_has_changed(alone: Client) -> None:
    reply = await alone.ask("FETCH since=0 wait=10 timeout=200")
    assert isinstance(reply, RefusedError)
    assert reply.code == "NO_LEADER"


async def test_min_waits_until_that_offset_is_applied(client: Client) -> None:
    write = await client.ask("CONFIG SET client-metrics/a metrics=1")
    assert isinstance(write, Answer)
    assert (await client.text(f"CONFIG GET client-metrics/a min={write.pairs['offset']}")).startswith("- config")
    reply = await client.text(f"CONFIG GET client-metrics/a min={client.service.applied_end_offset} timeout=200")
    assert reply.startswith("ERR TIMEOUT")
    assert "applied=no" in reply


async def test_an_offset_that_a_client_was_just_told_can_be_read_at_a_follower_that_is_behind(
    autojump_clock: trio.testing.MockClock,
) -> None:
    with trio.fail_after(30):
        async with running_quorum(1, 2, 3) as nodes:
            cluster, behind, results = nodes.cluster, nodes.servers[3], list[Result]()
            await nodes.run_until(lambda: behind.service.leader_id == 1)

            async def ask(node: int, line: str) -> None:
                results.append(await nodes.servers[node].service.submit(parse(line)))

            cluster.cut = {(1, 3)}
            nodes.nursery.start_soon(ask, 1, "CONFIG SET client-metrics/a metrics=1")
            await nodes.run_until(lambda: len(results) == 1)
            [written] = results
            assert isinstance(written, Answer)
            end_offset = int(str(written.pairs["offset"])) + 1
            assert behind.service.applied_end_offset < end_offset
            cluster.cut.clear()
            nodes.nursery.start_soon(ask, 3, f"CONFIG GET client-metrics/a at={end_offset}")
            await nodes.run_until(lambda: len(results) == 2)
            found = results[1]
            assert isinstance(found, Answer), found
            assert len(found.rows) == 1


async def test_a_command_about_the_quorum_is_sent_to_the_next_leader_if_the_first_dies(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with running_quorum(1, 2, 3) as nodes:
        asked, results = nodes.servers[3].service, list[Result]()
        await nodes.run_until(lambda: asked.leader_id == 1)

        async def transfer() -> None:
            results.append(await asked.submit(parse("QUORUM TRANSFER to=3 timeout=60000")))

        nodes.nursery.start_soon(transfer)
        await trio.testing.wait_all_tasks_blocked()
        nodes.kill(1)
        asked.node.leadership.link_lost(NodeId(1))
        await nodes.run_until(lambda: bool(results))
        assert isinstance(results[0], Answer), results
        assert results[0].pairs["leader"] == 3


async def test_a_transfer_to_a_voter_that_is_too_slow_at_first_is_tried_again(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with running_quorum(1, 2, 3) as nodes:
        leader, results = nodes.servers[1].service, list[Result]()
        await nodes.run_until(lambda: leader.leader_id == 1)

        async def ask(line: str) -> None:
            results.append(await leader.submit(parse(line)))

        nodes.cluster.cut = {(1, 3)}
        nodes.nursery.start_soon(ask, "CONFIG SET client-metrics/a metrics=1")
        await nodes.run_until(lambda: len(results) == 1)
        nodes.nursery.start_soon(ask, "QUORUM TRANSFER to=3 timeout=60000")
        core = leader.node.driver.core
        await nodes.run_until(lambda: core.statistics(Instant(trio.current_time())).transfer_to == 3)
        await nodes.run_until(lambda: core.statistics(Instant(trio.current_time())).transfer_to is None)
        assert core.is_leader
        nodes.cluster.cut.clear()
        await nodes.run_until(lambda: len(results) == 2)
        assert isinstance(results[1], Answer), results
        assert results[1].pairs["leader"] == 3
        assert "warning" not in results[1].pairs


async def test_a_transfer_says_so_if_another_node_is_elected(autojump_clock: trio.testing.MockClock) -> None:
    async with running_quorum(1, 2, 3) as nodes:
        leader, results = nodes.servers[1].service, list[Result]()
        await nodes.run_until(lambda: leader.leader_id == 1)

        async def ask(line: str) -> None:
            results.append(await leader.submit(parse(line)))

        nodes.nursery.start_soon(ask, "CONFIG SET client-metrics/a metrics=1")
        await nodes.run_until(lambda: len(results) == 1)
        core = leader.node.driver.core
        await nodes.run_until(
            lambda: all(one.end_offset == core.log_end_offset for one in core.quorum.role.followers.values())
        )
        nodes.kill(3)
        nodes.nursery.start_soon(ask, "QUORUM TRANSFER to=3 timeout=60000")
        await nodes.run_until(lambda: len(results) == 2)
        assert isinstance(results[1], Answer), results
        assert results[1].pairs["leader"] == 2
        assert str(results[1].pairs["warning"]).startswith("node 2 was elected instead of node 3")


async def test_snapshots_are_created_listed_and_verified(client: Client) -> None:
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    taken = await client.text("SNAPSHOT CREATE wait=true")
    assert taken.startswith("OK id=")
    listed = await client.text("SNAPSHOT LIST")
    assert listed.startswith("- snapshot" + taken.removeprefix("OK").removesuffix(" voters=[1]\n"))
    name = taken.split()[1].removeprefix("id=")
    assert await client.text(f"SNAPSHOT VERIFY {name}") == taken.replace(" voters=[1]", "")
    assert (await client.text("SNAPSHOT VERIFY 77")).startswith("ERR BAD_ARGUMENT")
    file = f"__cluster_metadata-0/{name}.checkpoint"
    client.node.files.flip(file, 90)
    assert (await client.text(f"SNAPSHOT VERIFY {name}")).startswith("ERR CORRUPT_SNAPSHOT")


async def test_snapshot_create_without_wait_names_the_snapshot_that_is_written_later(
    client: Client, nursery: trio.Nursery
) -> None:
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    promised = await client.text("SNAPSHOT CREATE")
    assert promised.startswith("OK id=")
    assert promised.endswith(" bytes=null records=null voters=[1]\n")
    assert await client.text("SNAPSHOT CREATE") == promised, "it is about to be written"
    await client.ask("CONFIG SET client-metrics/b metrics=1")
    later = await client.text("SNAPSHOT CREATE")
    assert later != promised, "the first one does not have the last write"
    nursery.start_soon(client.snapshots.run)
    await trio.sleep(2)
    listed = await client.text("SNAPSHOT LIST")
    name = promised.split()[1]
    assert listed.startswith(f"- snapshot {name} ")
    assert f"- snapshot {later.split()[1]} " in listed
    assert listed.count("- snapshot") == 2
    assert (await client.text(f"SNAPSHOT VERIFY {name.removeprefix('id=')}")).startswith("OK")
    await client.ask("CONFIG SET client-metrics/c metrics=1")
    taken = await client.text("SNAPSHOT CREATE wait=true")
    assert await client.text("SNAPSHOT CREATE") == taken, "it exists already"


async def test_snapshots_that_wait_to_be_written_are_limited(client: Client) -> None:
    for number in range(PROMISED_MAX):
        await client.ask(f"CONFIG SET client-metrics/a metrics={number}")
        assert (await client.text("SNAPSHOT CREATE")).startswith("OK")
    await client.ask("CONFIG SET client-metrics/a metrics=x")
    assert (await client.text("SNAPSHOT CREATE")).startswith("ERR OVERLOADED")


async def read_parts(client: Client, name: str) -> bytes:
    """The file of a snapshot, by SNAPSHOT READ."""
    data = b""
    while True:
        reply = await client.ask(f"SNAPSHOT READ {name} from={len(data)}")
        assert isinstance(reply, Answer), reply
        [part] = reply.rows
        assert part.pairs["from"] == len(data)
        data += b64decode(str(part.pairs["data"]))
        if "next" not in reply.pairs:
            assert reply.pairs["bytes"] == len(data)
            return data
        assert reply.pairs["next"] == len(data)


async def test_the_file_of_a_snapshot_is_read_in_parts(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.node.snapshots.PART_SIZE", 96)
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    taken = await client.ask("SNAPSHOT CREATE wait=true")
    assert isinstance(taken, Answer)
    name = str(taken.pairs["id"])
    data = await read_parts(client, name)
    assert len(data) == taken.pairs["bytes"]
    assert data == client.node.files.content(f"__cluster_metadata-0/{name}.checkpoint")
    assert (await client.text(f"SNAPSHOT READ {name} from={len(data)}")).startswith("ERR BAD_ARGUMENT key=from")
    assert (await client.text("SNAPSHOT READ 77")).startswith("ERR BAD_ARGUMENT key=id")
    gone = await client.text("SNAPSHOT READ 00000000000000000077-0000000001")
    assert gone.startswith("ERR SNAPSHOT_NOT_FOUND kafka=98 ")


async def test_reading_a_promised_snapshot_waits_until_it_is_written(client: Client, nursery: trio.Nursery) -> None:
    await client.ask("CONFIG SET client-metrics/a metrics=1")
    promised = await client.ask("SNAPSHOT CREATE")
    assert isinstance(promised, Answer)
    name = promised.pairs["id"]
    assert (await client.text(f"SNAPSHOT READ {name} timeout=100")).startswith("ERR TIMEOUT")
    nursery.start_soon(client.snapshots.run)
    assert (await client.text(f"SNAPSHOT READ {name}")).startswith("- part from=0 data=")


async def test_a_snapshot_at_a_follower_that_is_behind_has_the_last_acknowledged_write(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with running_quorum(1, 2, 3) as nodes:
        cluster, behind = nodes.cluster, nodes.servers[3]
        await nodes.run_until(lambda: behind.service.leader_id == 1)
        results: list[Result] = []

        async def ask(node_id: int, line: str) -> None:
            results.append(await nodes.servers[node_id].service.submit(parse(line)))

        cluster.cut.update({(1, 3), (3, 1)})
        nodes.nursery.start_soon(ask, 1, "CONFIG SET client-metrics/a metrics=1")
        await nodes.run_until(lambda: bool(results))
        [written] = results
        assert isinstance(written, Answer)
        assert behind.service.applied_end_offset <= int(str(written.pairs["offset"]))
        cluster.cut.clear()
        nodes.nursery.start_soon(ask, 3, "SNAPSHOT CREATE timeout=60000")
        await nodes.run_until(lambda: len(results) == 2)
        made = results[1]
        assert isinstance(made, Answer), made
        assert int(str(made.pairs["offset"])) > int(str(written.pairs["offset"]))


@pytest.mark.slow
async def test_a_leader_whose_clock_is_behind_does_not_make_a_snapshot_due_every_second(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The time of a snapshot is that of its last record, by the clock of the node that led."""
    async with running_quorum(1, 2, 3) as nodes:
        leader, follower = nodes.servers[1], nodes.servers[2]
        leader.node.clock_ahead_ms = -7_200_000
        snapshots = follower.service.node.snapshots
        snapshots.settings = SimpleNamespace(snapshot_bytes=1 << 30, snapshot_interval_ms=60_000)
        follower.nursery.start_soon(snapshots.run)
        with capture_logs() as logs:
            for number in range(150):
                leader.node.write(f"CONFIG SET client-metrics/a metrics={number}")
                end = trio.current_time() + 1
                await nodes.run_until(lambda end=end: trio.current_time() >= end)  # type: ignore[misc]
        assert [log["event"] for log in logs].count("snapshot written") == 2


async def test_no_snapshot_before_the_first_commit(alone: Client, nursery: trio.Nursery) -> None:
    nursery.start_soon(alone.snapshots.run)
    assert (await alone.text("SNAPSHOT CREATE")).startswith("ERR NO_LEADER")
    assert (await alone.text("SNAPSHOT CREATE read=local")).startswith("ERR CONFLICT")
    await trio.sleep(2)
    assert await alone.text("SNAPSHOT LIST") == "OK count=0 offset=0\n"


async def test_after_a_read_barrier_all_earlier_commits_are_applied(client: Client, alone: Client) -> None:
    end = await client.ask("CONFIG SET client-metrics/a metrics=1")
    assert isinstance(end, Answer)
    await client.service.read_barrier()
    assert client.service.applied_end_offset > int(str(end.pairs["offset"]))
    with pytest.raises(RefusedError) as refused:
        await alone.service.read_barrier()
    assert refused.value.code == "NO_LEADER"


async def test_the_only_voter_cannot_transfer_the_leadership(client: Client) -> None:
    assert (await client.text("QUORUM TRANSFER")).startswith("ERR CONFLICT")
    assert (await client.text("QUORUM TRANSFER to=9")).startswith("ERR BAD_ARGUMENT key=to")
    assert (await client.text("QUORUM TRANSFER to=1")).startswith("OK leader=1")


async def test_too_many_slow_requests_are_refused(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.node.reads.SLOW_MAX", 0)
    assert (await client.text("HEALTH")).startswith("ERR OVERLOADED")
