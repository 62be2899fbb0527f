"""A watch of a program on real nodes: through elections and restarts, between releases, and without a quorum."""

import random
import shutil
import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager, suppress
from pathlib import Path

import pytest
import trio

from tests.kafka.harness import running_quorum
from tests.line.service import serving
from tests.node.cluster import parse
from tests.ops.backup.commands import start
from tests.support.cluster import HANGS_S, leader_of, real_cluster, steady
from tests.support.releases import SOURCES, check_out, cluster_of_releases, run_release
from yakt.client import Client, Event, open_client
from yakt.errors import NotReachedError, RefusedError
from yakt.lab.dev.cluster import Cluster
from yakt.lab.dev.configs import dev_configs
from yakt.net.address import Address

pytestmark = [pytest.mark.processes, pytest.mark.slow]

WITHOUT_MORE = "282c3a05"
"""The last release whose nodes report a topic's deletion as one event."""
SEEDS = range(4)


def addresses(cluster: Cluster) -> list[Address]:
    return [node.line_address for node in cluster.nodes.values()]


async def mark(client: Client, name: str) -> int:
    """Make one change, whose event has this `user`. Returns its offset."""
    return (await client.ask("QUOTA SET", user=name, producer_byte_rate=1)).value("offset", int)


async def test_a_watch_outlasts_an_election_and_a_rolling_restart(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 3) as cluster, open_client(addresses(cluster), timeout=HANGS_S) as writer:
        since = await mark(writer, "first")
        async with (
            open_client(addresses(cluster)) as client,
            aclosing(client.watch(since=since, kind="quota")) as events,
        ):
            assert (await anext(events)).pairs["user"] == "first"
            leader = await leader_of(cluster, cluster.node(1))
            for step, node_id in enumerate([leader.id, *cluster.nodes]):
                await cluster.kill(node_id)
                await mark(writer, f"step{step}")
                assert (await anext(events)).pairs["user"] == f"step{step}"
                await start(cluster, node_id)


async def test_an_offset_is_not_continued_in_a_new_cluster_with_the_same_id_and_a_longer_log(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 1) as cluster, open_client(addresses(cluster), timeout=HANGS_S) as client:
        since = await mark(client, "old")
        async with aclosing(client.watch(since=since)) as events:
            await anext(events)
            await cluster.kill(1)
            shutil.rmtree(cluster.node(1).config.node.data)
            await start(cluster, 1)
            while await mark(client, f"new{trio.current_time()}") < since + 3:
                pass
            with pytest.raises(RefusedError, match="created anew") as refused:
                await anext(events)
    assert refused.value.code == "OFFSET_COMPACTED"


@pytest.mark.before_release
async def test_an_idle_watch_fails_when_its_cluster_has_lost_the_quorum(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 3) as cluster, open_client(addresses(cluster)) as client:
        since = await mark(client, "first")
        survivor = cluster.node(1).line_address
        command = run_release(SOURCES, "watch", "--server", str(survivor))
        watching = await trio.lowlevel.open_process(command, stdout=subprocess.PIPE)
        try:
            with trio.fail_after(HANGS_S):
                assert (await watching.stdout.receive_some()).startswith(b"OK")
                async with open_client([survivor]) as alone, aclosing(alone.watch(since=since)) as events:
                    await anext(events)
                    await cluster.kill(2)
                    await cluster.kill(3)
                    with pytest.raises(NotReachedError, match="leader"):
                        await anext(events)
                assert await watching.wait() == 1
        finally:
            watching.kill()
            await watching.stdout.aclose()


async def test_an_idle_watch_moves_on_from_a_node_that_is_cut_off(autojump_clock) -> None:
    """The clock and the links between these nodes are simulated, but their line ports are real."""

    async def listen(servers: str) -> None:
        async with open_client(servers) as client, aclosing(client.watch(since=0, kind="quota")) as events:
            async for event in events:
                users.append(event.pairs["user"])

    async def run_for(seconds: float, until: Callable[[], bool] = lambda: False) -> None:
        end = trio.current_time() + seconds
        while not until() and trio.current_time() < end:
            with trio.move_on_after(0.1):
                await quorum.run_until(until)

    users: list[object] = []
    async with (
        running_quorum(1, 2, 3) as quorum,
        serving(quorum.servers[3].service) as first,
        serving(quorum.servers[2].service) as second,
        trio.open_nursery() as nursery,
    ):
        nursery.start_soon(listen, ",".join(f"127.0.0.1:{port.address[1]}" for port in (first, second)))
        nursery.start_soon(quorum.servers[1].service.submit, parse("QUOTA SET user=before producer_byte_rate=1"))
        await run_for(20, until=lambda: bool(users))
        await run_for(1)  # The read that follows WATCH is answered.
        quorum.cluster.cut |= {(3, 1), (1, 3), (3, 2), (2, 3)}
        nursery.start_soon(quorum.servers[1].service.submit, parse("QUOTA SET user=after producer_byte_rate=1"))
        await run_for(30, until=lambda: len(users) > 1)
        nursery.cancel_scope.cancel()
    assert users == ["before", "after"]


# --- a quorum of two releases -----------------------------------------------------------------------------------------


@asynccontextmanager
async def cutting_proxy(node: Address, is_last: Callable[[bytes], bool]) -> AsyncIterator[Address]:
    """Forwards connections to a node, and closes each after the event for whose line `is_last` is true."""

    async def forward(client: trio.SocketStream) -> None:
        async def forward_requests() -> None:
            with suppress(trio.BrokenResourceError):
                async for data in client:
                    await server.send_all(data)
            nursery.cancel_scope.cancel()

        async def forward_replies() -> None:
            rest = b""
            async for data in server:
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    await client.send_all(line + b"\n")
                    if b'"event":true' in line and is_last(line):
                        await client.send_eof()
                        return

        async with await trio.open_tcp_stream(node.host, node.port) as server, trio.open_nursery() as nursery:
            nursery.start_soon(forward_requests)
            with suppress(trio.BrokenResourceError):
                await forward_replies()

    async with trio.open_nursery() as serving:
        [listener] = await trio.open_tcp_listeners(0, host="127.0.0.1")
        await serving.start(trio.serve_listeners, forward, [listener])
        yield Address("127.0.0.1", listener.socket.getsockname()[1])
        serving.cancel_scope.cancel()


async def changes_up_to(end: int, servers: list[Address]) -> list[tuple[object, ...]]:
    """What identifies each change that a watch of the whole log gives, up to the offset `end`."""

    def identity(event: Event) -> tuple[object, ...]:
        keys = ("name", "topic", "partition", "entity", "key", "user", "deleted")
        return event.offset, event.kind, *map(event.pairs.get, keys)

    changes = []
    async with open_client(servers, timeout=HANGS_S) as client, aclosing(client.watch(since=0)) as events:
        while not changes or changes[-1][0] < end:
            changes.append(identity(await anext(events)))
    return changes


@pytest.mark.external
async def test_a_watch_that_moves_between_two_releases_misses_no_change_that_both_report(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    sources = {1: check_out(WITHOUT_MORE, tmp_path / "old"), 2: SOURCES}
    configs = [steady(config) for config in dev_configs(tmp_path, nodes=2, base_port=0)]
    async with cluster_of_releases(configs, tmp_path, sources) as cluster:
        await start(cluster, 1, 2)
        old, new = addresses(cluster)
        async with open_client([old, new], timeout=HANGS_S) as client:
            await client.ask("BROKER REGISTER", 11, host="b", port=9092, session=3_600_000, alive=True)
            for number in range(12):
                name = f"t{number % 3}"
                await client.ask("TOPIC CREATE", name, partitions=2, replication=1, config={"segment.jitter.ms": 5})
                await client.ask("TOPIC DELETE", name)
                await mark(client, f"u{number}")
            end = await mark(client, "last")

        with trio.fail_after(HANGS_S):
            of_old = await changes_up_to(end, [old])
            of_new = await changes_up_to(end, [new])
        assert [change for change in of_new if change in of_old] == of_old
        assert len(of_new) == len(of_old) + 12 * 3, "each deletion implies two partitions and a config"

        cuts: set[tuple[str, str]] = set()
        for seed in SEEDS:
            chance = random.Random(seed)

            def cut_at(release: str, chance: random.Random = chance) -> Callable[[bytes], bool]:
                def is_last(line: bytes) -> bool:
                    if chance.random() > 0.2:
                        return False
                    place = (
                        "within" if b'"more":true' in line else "after" if b'"deleted":true' in line else "elsewhere"
                    )
                    cuts.add((release, place))
                    return True

                return is_last

            async with cutting_proxy(old, cut_at("old")) as to_old, cutting_proxy(new, cut_at("new")) as to_new:
                with trio.fail_after(HANGS_S):
                    moving = await changes_up_to(end, [to_old, to_new])
            assert [change for change in moving if change in of_old] == of_old, f"seed {seed}"
            assert [change for change in of_new if change in moving] == moving, f"seed {seed}: repeated or reordered"

        # For the new node, the old one's only event of a deletion is in the middle of the record.
        assert {("new", "within"), ("old", "after")} <= cuts
