"""PROTOCOL.md, played: each of its exchanges, in their order, at one real node."""

import re
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import attrs
import pytest
import trio

from tests.line.service import PATIENCE_S, Typist
from yakt.lab.dev.configs import dev_configs
from yakt.line.replies import parse_reply_line
from yakt.server import node

PROTOCOL = Path(__file__).parent.parent.parent / "yakt" / "line" / "PROTOCOL.md"


def exchanges() -> list[list[str]]:
    """The fenced blocks of the page: their lines."""
    return [block.splitlines() for block in re.findall(r"^```\n(.*?)^```$", PROTOCOL.read_text(), re.M | re.S)]


@pytest.fixture
async def port(tmp_path: Path) -> AsyncIterator[int]:
    """The line port of a node that is a cluster alone."""
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    cluster = attrs.evolve(config.cluster, id="protocol")
    config = attrs.evolve(config, cluster=cluster, http=None, kafka=None)
    stop = trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(partial(node.run, config, stop=stop))
        yield config.line.listen.port
        stop.set()


async def connect(port: int) -> Typist:
    with trio.fail_after(PATIENCE_S):
        while True:
            try:
                return Typist(await trio.open_tcp_stream("127.0.0.1", port))
            except OSError:
                await trio.sleep(0.01)  # the node is not there yet, and nothing tells when it is


def pattern(line: str) -> str:
    """A golden line as a regular expression: `key=…` is any one value, ` … ` any pairs at all."""
    parts = re.split(r"( … | …$|=…|:…)", line)
    shapes = {
        " … ": r" (?:.* )?",
        " …": r".*",
        "=…": r'=(?:"(?:[^"\\]|\\.)*"|\S+)',
        ":…": r':(?:"(?:[^"\\]|\\.)*"|[^",]+)',
    }
    return "".join(shapes.get(part, re.escape(part)) for part in parts)


async def wait_quiet(port: int) -> None:
    """Wait until no record is under way. The last one is the hash that a leader adds within a second of a write."""
    typist = await connect(port)
    async with typist.stream:
        with trio.fail_after(60):
            while True:
                status = parse_reply_line((await typist.ask("STATUS"))[-1].encode()).pairs
                end = int(str(status["log_end"]))
                if status["applied"] == end and "NoOp" in (await typist.ask(f"LOG from={end - 1} limit=1"))[0]:
                    return
                await trio.sleep(0.05)


async def test_every_exchange(port: int) -> None:
    first = await connect(port)
    async with first.stream:
        assert (await first.ask("TOPIC LIST timeout=60000"))[-1].startswith("OK "), "the node has elected itself"
    played = 0
    for exchange in exchanges():
        typist = await connect(port)
        async with typist.stream:
            for line in exchange:
                if line.startswith("S: "):
                    said = await typist.line()
                    assert re.fullmatch(pattern(line[3:]), said), f"\nexpected {line[3:]}\nsaid     {said}"
                    played += 1
                else:
                    if line.startswith("C: EXPLAIN write"):
                        await wait_quiet(port)
                    await typist.type(line.removeprefix("C: ") + "\n")
    assert played >= 53


def test_patterns_match_what_they_should() -> None:
    assert re.fullmatch(pattern("OK offset=… a=1"), 'OK offset="x y" a=1')
    assert not re.fullmatch(pattern("OK offset=… a=1"), "OK offset=1 b=2 a=1")
    assert re.fullmatch(pattern("OK a=1 … z=2"), "OK a=1 b=2 c=3 z=2")
    assert re.fullmatch(pattern("OK a=1 … z=2"), "OK a=1 z=2")
    assert re.fullmatch(pattern("OK a=1 …"), "OK a=1 b=2")
