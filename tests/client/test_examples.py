"""The programs of docs/python.md run as they stand, and pass mypy --strict."""

import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

import attrs
import pytest
import trio

from tests.client.answering_server import answering
from tests.support.polling import until
from yakt.client import COMMANDS, Client, open_client
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "python.md").read_text(encoding="utf-8")
SERVERS = "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203"
"""The examples name these servers. The test replaces them, because another cluster may run there."""
HANGS_S = 120


def blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Cluster]:
    with trio.fail_after(HANGS_S):
        async with open_cluster(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path, print) as cluster:
            cluster.start(1)
            await cluster.wait_serving()
            yield cluster


@pytest.mark.slow
async def test_the_examples_print_what_the_page_says(cluster: Cluster, tmp_path: Path) -> None:
    address = str(cluster.node(1).line_address)
    for number, program in enumerate(blocks("python")):
        assert program.count(SERVERS) == 1
        (tmp_path / f"example{number}.py").write_text(program.replace(SERVERS, address), encoding="utf-8")
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONUNBUFFERED": "1"}
    shown = await trio.run_process(
        [sys.executable, str(tmp_path / "example0.py")], capture_stdout=True, env=environment
    )
    assert shown.stdout.decode() == blocks("text")[0]

    watching = await trio.lowlevel.open_process(
        [sys.executable, str(tmp_path / "example1.py")], stdout=subprocess.PIPE, env=environment
    )
    try:
        assert watching.stdout is not None
        printed = b""
        async with open_client(address) as client:
            while not printed.endswith(b"\n"):
                printed += await watching.stdout.receive_some()
            await client.ask("TOPIC DELETE", "invoices")
            while printed.count(b"\n") < 2:
                printed += await watching.stdout.receive_some()
        assert printed.decode() == "['invoices']\ninvoices was deleted\n"
    finally:
        watching.kill()
        await watching.wait()


LISTS = {
    "broker": "BROKER LIST", "topic": "TOPIC LIST", "partition": "PARTITION LIST", "producer": "PRODUCER LIST",
    "quota": "QUOTA LIST", "scram": "SCRAM LIST", "acl": "ACL LIST",
}  # fmt: skip
MIRROR = next(program for program in blocks("python") if "mirror.db" in program)
DIES_WITHIN_A_RECORD = MIRROR.replace(
    "apply(event)", "apply(event); event.kind == 'partition' and __import__('os')._exit(9)"
)


@attrs.frozen
class Mirror:
    """The page's mirror, with its file in `directory`."""

    directory: Path
    client: Client
    address: str

    @asynccontextmanager
    async def running(self, program: str = MIRROR) -> AsyncIterator[trio.Process]:
        """The program is killed at the end, so it has no time to store anything."""
        command = [sys.executable, "-c", program.replace(SERVERS, self.address)]
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        process = await trio.lowlevel.open_process(command, cwd=self.directory, env=environment)
        try:
            yield process
        finally:
            process.kill()
            with trio.CancelScope(shield=True):
                await process.wait()

    def stored(self) -> list[str]:
        """The committed entities of the kinds in LISTS, and the configs of topics."""
        with suppress(sqlite3.OperationalError), closing(sqlite3.connect(self.directory / "mirror.db")) as db:
            rows = [(json.loads(key)[0], json.loads(value)) for key, value in db.execute("SELECT * FROM entities")]
            return sorted(
                describe(kind, pairs) for kind, pairs in rows if kind in LISTS or "topic/" in pairs.get("entity", "")
            )
        return []  # The program has not created its tables yet.

    async def await_lists(self) -> None:
        """Wait until the file equals the node's lists."""
        rows = [row for command in LISTS.values() for row in (await self.client.ask(command)).rows]
        for topic in [row for row in rows if row.kind == "topic"]:
            rows += (await self.client.ask("CONFIG GET", f"topic/{topic.pairs['name']}")).rows
        listed = sorted(describe(row.kind, row.pairs) for row in rows)
        await until(self.stored, lambda stored: stored == listed, within_s=HANGS_S / 2)


def describe(kind: str, pairs: dict[str, object]) -> str:
    counts = ("partitions", "replication")
    return f"{kind} {sorted((key, value) for key, value in pairs.items() if key not in counts)}"


async def create_all_kinds(client: Client, name: str) -> None:
    broker = await client.ask("BROKER REGISTER", len(name), host=name, port=9092, session=3_600_000, alive=True)
    await client.ask("TOPIC CREATE", name, partitions=3, config={"segment.jitter.ms": 5, "flush.ms": 6})
    await client.ask("PRODUCER REGISTER", broker=len(name), epoch=broker.value("epoch", int))
    await client.ask("QUOTA SET", user=name, producer_byte_rate=1, consumer_byte_rate=2)
    await client.ask("SCRAM SET", name, password="secret")
    await client.ask("ACL ADD", f"topic/{name}", principal=f"User:{name}", operation=["READ", "WRITE"])


@pytest.fixture
async def mirror(cluster: Cluster, tmp_path: Path) -> AsyncIterator[Mirror]:
    address = str(cluster.node(1).line_address)
    async with open_client(address, timeout=HANGS_S) as client:
        await create_all_kinds(client, "orders")
        yield Mirror(tmp_path, client, address)


def test_the_mirror_has_a_key_for_each_kind_of_event() -> None:
    assert set(re.findall(r'^    "(\w+)": \[', MIRROR, re.MULTILINE)) == set(
        COMMANDS.get("WATCH").option("kind").type.choices
    )


@pytest.mark.slow
async def test_the_mirror_equals_the_lists_after_deletions_and_its_own_restarts(mirror: Mirror) -> None:
    client = mirror.client
    async with mirror.running():
        await mirror.await_lists()
        await create_all_kinds(client, "payments")
        await client.ask("TOPIC DELETE", "orders")
        await client.ask("ACL DELETE", "topic/orders", principal="User:orders")
        await mirror.await_lists()

    await client.ask("TOPIC DELETE", "payments")
    await client.ask("TOPIC CREATE", "payments", partitions=1)
    before = mirror.stored()
    async with mirror.running(DIES_WITHIN_A_RECORD) as process:
        assert await process.wait() == 9
    assert mirror.stored() == before, "a deletion is stored in full, or not at all"

    # Without `load`, the program can only get there by resuming its watch.
    async with mirror.running(MIRROR.replace(" or load(client)", "")):
        await mirror.await_lists()


@pytest.mark.slow
async def test_the_mirror_loads_the_state_again_in_a_new_cluster_with_a_longer_log(
    cluster: Cluster, mirror: Mirror
) -> None:
    async with mirror.running():
        await mirror.await_lists()
    await cluster.kill(1)
    shutil.rmtree(cluster.node(1).config.node.data)
    cluster.start(1)
    await cluster.wait_serving()
    for name in ("new", "newer"):
        await create_all_kinds(mirror.client, name)

    async with mirror.running():
        await mirror.await_lists()


@pytest.mark.slow
async def test_the_mirror_loads_the_state_again_if_the_log_no_longer_reaches_back(mirror: Mirror) -> None:
    def compacted(line: str) -> str:
        if line == "WATCH since=7":
            return "OK watching=true since=7\n* topic offset=7 name=later\n"
        if line.startswith("WATCH"):
            return "ERR OFFSET_COMPACTED oldest=7 msg=gone retry=false applied=no\n"
        return "- topic name=present\nOK snapshot=true next=7 high_watermark=7\n" if line == "FETCH" else "OK\n"

    async with mirror.running():
        await mirror.await_lists()
    with answering(compacted, hello="OK") as server:
        async with attrs.evolve(mirror, address=server.address).running():
            expected = [describe("topic", {"name": name}) for name in ("later", "present")]
            await until(mirror.stored, lambda stored: stored == expected, within_s=HANGS_S / 2)


@pytest.mark.slow
async def test_the_mirror_loads_the_state_again_if_its_offset_is_past_the_end(mirror: Mirror) -> None:
    async with mirror.running():
        await mirror.await_lists()
    with closing(sqlite3.connect(mirror.directory / "mirror.db")) as db, db:
        db.execute("UPDATE position SET since = 1000000")
    await mirror.client.ask("TOPIC DELETE", "orders")

    async with mirror.running():
        await mirror.await_lists()


@pytest.mark.slow
def test_the_examples_pass_mypy_strict(tmp_path: Path) -> None:
    for number, program in enumerate(blocks("python")):
        (tmp_path / f"example{number}.py").write_text(program, encoding="utf-8")
    checked = subprocess.run(
        [sys.executable, "-m", "mypy", "--strict", *map(str, tmp_path.glob("*.py"))],
        cwd=ROOT, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert checked.stdout.startswith("Success: no issues found in 3 source files"), checked.stdout + checked.stderr
