"""The programs of docs/python.md run as they stand, and pass mypy --strict."""

import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest
import trio

from yakt.client import open_client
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


@pytest.mark.slow
async def test_a_restarted_program_resumes_its_watch_without_a_gap_or_a_repeat(cluster: Cluster) -> None:
    address = str(cluster.node(1).line_address)
    async with open_client(address) as client:
        await client.ask("BROKER REGISTER", 21, host="localhost", port=9092, session=3_600_000)
        start = (await client.ask("BROKER HEARTBEAT", 21)).value("offset", int)
        await client.ask("TOPIC CREATE", "orders", partitions=2)
        async with aclosing(client.watch(since=start, kind="topic")) as events:
            event = await anext(events)
        assert f"`partitions={event.pairs['partitions']} replication={event.pairs['replication']}`" in PAGE
        shown = (await client.ask("TOPIC LIST", match="orders")).rows[0]
        assert (shown.pairs["partitions"], shown.pairs["replication"]) == (2, 1)

    [step] = re.findall(r"`client.watch\(since=stored \+ (\d+)\)`", PAGE)
    for partition in (0, 1):
        async with open_client(address) as client, aclosing(client.watch(since=event.offset + int(step))) as events:
            event = await anext(events)
        assert (event.kind, event.optional("partition", int)) == ("partition", partition)


@pytest.mark.slow
def test_the_examples_pass_mypy_strict(tmp_path: Path) -> None:
    for number, program in enumerate(blocks("python")):
        (tmp_path / f"example{number}.py").write_text(program, encoding="utf-8")
    checked = subprocess.run(
        [sys.executable, "-m", "mypy", "--strict", *map(str, tmp_path.glob("*.py"))],
        cwd=ROOT, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert checked.stdout.startswith("Success: no issues found in 2 source files"), checked.stdout + checked.stderr
