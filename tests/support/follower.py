"""`yakt follow` as a process."""

import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import attrs
import trio

from tests.support.cluster import HANGS_S, ask
from yakt.lab.dev import processes
from yakt.lab.dev.own_command import yakt_command
from yakt.line.replies import ReplyLine
from yakt.net.address import Address

ANY_PORTS = ("--line", "127.0.0.1:0", "--http", "127.0.0.1:0")


@attrs.define(eq=False, kw_only=True)
class Follower(processes.Process):
    """`words` come after `yakt follow`."""

    words: Sequence[str]
    nursery: trio.Nursery
    line_address: Address = attrs.field(init=False)
    http_address: Address = attrs.field(init=False)

    def command(self) -> Sequence[str]:
        return yakt_command("follow", *self.words, *ANY_PORTS)

    def is_serving_line(self, line: str) -> bool:
        if found := re.search(r"serving: line (\S+) http (\S+)", line):
            self.line_address, self.http_address = map(Address.parse, found.groups())
        return found is not None

    async def begin(self) -> None:
        """Start it, and wait until it serves."""
        self.start(self.nursery)
        with trio.fail_after(HANGS_S):
            await self.wait_until("serving", "down")
        assert self.state == "serving", self.log_path.read_text()

    async def read(self, line: str) -> tuple[list[ReplyLine], ReplyLine]:
        """The rows and the last line of a reply, which must be OK."""
        rows, end = await ask(self, f"{line} timeout=60000")
        assert end.kind == "ok", f"{line}: {end}\n{self.log_path.read_text()}"
        return rows, end

    async def topics(self, more: str = "") -> list[object]:
        """The names of the topics."""
        return [row.pairs["name"] for row in (await self.read(f"TOPIC LIST {more}"))[0]]

    async def wait_logged(self, words: str, count: int = 1) -> None:
        """Wait until its log has these words so many times."""
        with trio.fail_after(HANGS_S):
            while self.log_path.read_text().count(words) < count:
                assert self.state != "down", self.log_path.read_text()
                await trio.sleep(0.05)


@asynccontextmanager
async def following(directory: Path, *words: str) -> AsyncIterator[Follower]:
    """A follower that serves, and whose log is in `directory`. At the end that must have no traceback."""
    async with trio.open_nursery() as nursery:
        log_path = directory / "follower.log"
        follower = Follower(id=-1, noun="follower", log_path=log_path, report=print, words=words, nursery=nursery)
        try:
            await follower.begin()
            yield follower
        finally:
            with trio.CancelScope(shield=True):
                await processes.stop([follower], HANGS_S, print)
    assert "Traceback" not in log_path.read_text(), log_path.read_text()


async def refusal(*words: str) -> str:
    """The one line with which a first start ends."""
    defaults = zip(ANY_PORTS[::2], ANY_PORTS[1::2], strict=True)
    ports = [word for flag, address in defaults if flag not in words for word in (flag, address)]
    with trio.fail_after(HANGS_S):
        done = await trio.run_process(yakt_command("follow", *ports, *words), capture_stderr=True, check=False)
    said = done.stderr.decode()
    assert (done.returncode, said.count("\n")) == (1, 1), said
    print(said, end="")
    return said
