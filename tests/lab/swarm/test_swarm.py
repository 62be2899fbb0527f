"""`yakt swarm` on three real nodes."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import attrs
import pytest
import trio

from tests.support.cluster import HANGS_S, real_cluster
from yakt import cli
from yakt.client.servers import find_servers
from yakt.client.trio_client import Client, open_client
from yakt.errors import ConfigError
from yakt.lab.dev.cluster import Cluster
from yakt.lab.swarm import control
from yakt.lab.swarm.run import find_free_ids

pytestmark = pytest.mark.processes

YAKT = [sys.executable, "-m", "yakt"]


@attrs.define(eq=False)
class Swarms:
    """Three nodes, and swarms as processes on them."""

    cluster: Cluster
    client: Client

    async def order(self, line: str, name: str = "") -> dict[str, Any]:
        """The answer to `yakt swarm LINE --name NAME`."""
        return await trio.to_thread.run_sync(control.order, name, line)

    @asynccontextmanager
    async def running(self, *words: str) -> AsyncIterator[list[dict[str, Any]]]:
        """A swarm that accepts orders, and its events. At the end it gets Ctrl-C, and must leave in order."""
        process = await trio.lowlevel.open_process(
            [*YAKT, "swarm", *words, "--json"], env=os.environ, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE
        )
        assert process.stdout is not None
        told: list[dict[str, Any]] = []
        begun = trio.Event()

        async def listen() -> None:
            rest = b""
            async for piece in process.stdout:
                *lines, rest = (rest + piece).split(b"\n")
                told.extend(json.loads(line) for line in lines)
                begun.set()
            begun.set()

        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(listen)
                await begun.wait()
                yield told
                process.send_signal(signal.SIGINT)
            assert await process.wait() == 0, told
            assert told[-1]["event"] in ("gone", "kept")
        finally:
            process.kill()
            with trio.CancelScope(shield=True):
                await process.wait()

    async def fenced(self) -> set[object]:
        return {row.pairs["id"] for row in (await self.client.ask("BROKER LIST", fenced=True)).rows}

    async def wait_fenced(self, *ids: int) -> None:
        """Wait until exactly these brokers are fenced."""

        async def look() -> bool:
            return await self.fenced() == set(ids)

        await self._wait(look, "broker")

    async def wait_in_sync(self, *, is_in_sync: bool = True) -> None:
        """Wait until all partitions are in sync, or, with False, until one is not."""

        async def look() -> bool:
            shrunk = (await self.client.ask("PARTITION LIST", under_replicated=True)).rows
            return bool(shrunk) is not is_in_sync

        await self._wait(look, "partition")

    async def _wait(self, look: Callable[[], Awaitable[bool]], kind: str) -> None:
        """Call `look` after each change of this kind, the earlier ones too, until it returns True."""
        async with aclosing(self.client.watch(since=0, kind=kind)) as changes:
            async for _ in changes:
                if await look():
                    return


@pytest.fixture
async def swarms(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Swarms]:
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    with trio.fail_after(240):
        async with real_cluster(tmp_path, 3) as cluster:
            servers = ",".join(str(node.line_address) for node in cluster.nodes.values())
            monkeypatch.setenv("YAKT_SERVER", servers)
            async with open_client(servers, timeout=HANGS_S) as client:
                await client.ask("BROKER LIST")  # waits for a leader
                yield Swarms(cluster, client)


@pytest.mark.slow
async def test_orders_on_a_real_cluster(swarms: Swarms) -> None:
    async with swarms.running("12", "--topics", "3", "--session", "5", "--heartbeat", "0.5"):
        found = await swarms.order("wait")
        assert (found["stage"], found["states"], found["partitions"]) == ("ready", {"running": 12}, 18)
        rows = (await swarms.client.ask("BROKER LIST")).rows
        assert [row.pairs["id"] for row in rows] == list(range(1001, 1013))
        assert {row.pairs["rack"] for row in rows} == {"r1", "r2", "r3"}

        assert await swarms.order("kill 3 1005") == {
            "ok": True, "deed": "kill", "ids": [1003, 1005], "text": "kill: brokers 1003, 1005"
        }  # fmt: skip
        await swarms.wait_fenced(1003, 1005)
        found = await swarms.order("status")
        assert found["states"] == {"down": 2, "running": 10}
        assert [(row["id"], row["state"]) for row in found["unusual"]] == [(1003, "down"), (1005, "down")]
        await swarms.wait_in_sync(is_in_sync=False)
        await swarms.order("start 3 5")
        await swarms.wait_in_sync()

        await swarms.order("lag rack=r2")
        await swarms.wait_in_sync(is_in_sync=False)
        assert await swarms.fenced() == set()
        await swarms.order("start all")
        await swarms.wait_in_sync()
    assert not (await swarms.client.ask("BROKER LIST")).rows
    assert not (await swarms.client.ask("TOPIC LIST")).rows


@pytest.mark.slow
async def test_a_new_leader_fences_no_healthy_broker(swarms: Swarms) -> None:
    async with swarms.running("30", "--topics", "2", "--session", "6", "--heartbeat", "0.5"):
        await swarms.order("wait")
        offset = (await swarms.client.ask("BROKER LIST")).pairs["offset"]
        leader = (await swarms.client.ask("QUORUM SHOW")).pairs["leader"]
        assert isinstance(leader, int)
        await swarms.cluster.kill(leader)
        await swarms.order("kill 7")
        await swarms.wait_fenced(1007)
        changed = (await swarms.client.ask("FETCH", since=offset)).rows
        assert [row.pairs["id"] for row in changed if row.kind == "broker"] == [1007]


@pytest.mark.slow
async def test_a_swarm_does_not_start_if_somebody_else_has_one_of_its_topics(swarms: Swarms) -> None:
    await swarms.client.ask("BROKER REGISTER", 11, host="b", port=9092, session=3_600_000, alive=True)
    await swarms.client.ask("TOPIC CREATE", "orders-2")
    words = [*YAKT, "swarm", "3", "--topics", "2", "--name", "orders"]
    refused = await trio.run_process(words, capture_stdout=True, capture_stderr=True, check=False)
    assert refused.returncode == 1
    assert b"the topic orders-2 exists, and is not on this swarm's brokers; use another --name" in refused.stderr
    assert len((await swarms.client.ask("BROKER LIST")).rows) == 1

    async with swarms.running("3", "--topics", "1", "--name", "orders"):
        await swarms.order("wait", "orders")
    assert [row.pairs["name"] for row in (await swarms.client.ask("TOPIC LIST")).rows] == ["orders-2"]


@pytest.mark.slow
async def test_two_swarms_and_one_that_stays_registered(swarms: Swarms, capsys: pytest.CaptureFixture[str]) -> None:
    async def run(*words: str) -> tuple[int, str]:
        status = await trio.to_thread.run_sync(cli.main, ["swarm", *words])  # as from another terminal
        return status, capsys.readouterr().err

    # Short sessions, because the swarm that takes over has to wait until they time out.
    async with swarms.running("4", "--topics", "1", "--keep", "--session", "2", "--heartbeat", "0.5"):
        await swarms.order("wait")
        async with swarms.running("3", "--name", "blue"):
            blue = await swarms.order("wait", "blue")
            assert (blue["first"], blue["last"]) == (2001, 2003)
            assert len((await swarms.client.ask("BROKER LIST")).rows) == 7
            assert await run("status") == (
                1,
                "yakt: several swarms are running: blue, swarm; choose one: --name blue\n",
            )
            there_is_none = "yakt swarm: there is no broker 9: the ids are 2001 to 2003, the positions 1 to 3\n"
            assert await run("kill", "9", "--name", "blue") == (1, there_is_none)
            again = await trio.run_process(
                [*YAKT, "swarm", "5", "--name", "blue"], capture_stdout=True, capture_stderr=True, check=False
            )
            assert (again.returncode, again.stdout) == (1, b"")
            assert b"a swarm called blue is already running" in again.stderr
        assert len((await swarms.client.ask("BROKER LIST")).rows) == 4
    assert [row.pairs["name"] for row in (await swarms.client.ask("TOPIC LIST")).rows] == ["swarm-1"]
    with pytest.raises(ConfigError, match="broker 1003 is registered and not of a swarm called green"):
        await find_free_ids(find_servers(""), "green", 2, 1003)
    async with swarms.running("4", "--topics", "1"):  # takes over what was kept, and removes it
        found = await swarms.order("wait")
        assert (found["first"], found["states"], found["problem"]) == (1001, {"running": 4}, None)
    assert not (await swarms.client.ask("BROKER LIST")).rows


@pytest.mark.slow
async def test_a_swarm_whose_output_is_closed_leaves_no_brokers_behind(swarms: Swarms) -> None:
    """`yakt swarm 3 | head -1`"""
    process = await trio.lowlevel.open_process(
        [*YAKT, "swarm", "3", "--json"], env=os.environ, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE
    )
    try:
        assert process.stdout is not None
        started = json.loads((await process.stdout.receive_some()).splitlines()[0])
        assert (started["event"], ",".join(started["servers"])) == ("started", os.environ["YAKT_SERVER"])
        assert f"loading the cluster at {started['servers'][0]}" in started["text"]
        await process.stdout.aclose()
        assert await process.wait() == 0
    finally:
        process.kill()
    assert not (await swarms.client.ask("BROKER LIST")).rows


@pytest.mark.parametrize(
    ("words", "status", "beginning"),
    [
        ("status", 1, "yakt: no swarm is running; start one with, for instance: yakt swarm 20 --topics 10"),
        ("kill 3 --name blue", 1, "yakt: no swarm called blue is running; running are: none"),
        ("3", 3, "yakt swarm: no server answers; 127.0.0.1:1: "),
        ("kil 3", 2, "yakt swarm: kil is neither a number of brokers nor an order"),
        ("3 4", 2, "yakt swarm: unexpected 4 after the number of brokers"),
        ("0", 1, "yakt swarm: COUNT 0 is not from 1 to 10000"),
        ("3 --heartbeat 5 --session 6", 1, "yakt swarm: --session must be at least twice --heartbeat"),
        ("3 --name Blue", 1, "yakt swarm: --name Blue: a name has up to 24"),
        ("3 --server x:y", 1, "yakt swarm: --server: "),
    ],
)
def test_errors(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    words: str,
    status: int,
    beginning: str,
) -> None:
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    monkeypatch.setenv("YAKT_SERVER", "127.0.0.1:1")
    monkeypatch.setattr("yakt.lab.swarm.run.REACH_S", 0.2)
    assert cli.main(["swarm", *words.split()]) == status
    reason = capsys.readouterr()
    assert reason.out == ""
    assert reason.err.startswith(beginning)


def test_a_runtime_directory_open_to_others_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    (tmp_path / "yakt").mkdir(mode=0o755)
    with pytest.raises(ConfigError, match="must be a directory that only you can enter"):
        control.running()
