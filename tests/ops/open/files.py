"""Opens files as `yakt open` does, and damages them."""

import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import trio

from tests.node.cluster import parse
from yakt.logfiles.state import StateOfFiles, open_state
from yakt.ops.open.node import build_reader

OPEN = (sys.executable, "-m", "yakt", "open")
LOG = "__cluster_metadata-0"
LAST_SEGMENT = f"{LOG}/{505:020}.log"
Ask = Callable[[str], Awaitable[Any]]


@asynccontextmanager
async def reading(path: Path) -> AsyncIterator[Ask]:
    with ExitStack() as closing:
        async with trio.open_nursery() as nursery:
            service = build_reader(open_state(path, closing), nursery)
            yield lambda line: service.submit(parse(line))
            nursery.cancel_scope.cancel()


def opened(path: Path) -> StateOfFiles:
    with ExitStack() as closing:
        return open_state(path, closing)


def flip(path: Path, position: int) -> None:
    data = bytearray(path.read_bytes())
    data[position] ^= 0x55
    path.chmod(0o600)
    path.write_bytes(data)


def remove(rich: Path, pattern: str) -> None:
    for file in rich.glob(pattern):
        file.unlink()


def yakt_open(*words: object, script: str = "") -> "subprocess.CompletedProcess[str]":
    return subprocess.run([*OPEN, *map(str, words)], input=script, capture_output=True, text=True, check=False)
