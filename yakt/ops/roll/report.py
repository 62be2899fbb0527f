"""The output of a roll: lines of the line protocol, JSON, or sentences and a progress bar at a terminal.

If the output is closed or its disk is full, the roll continues.
"""

import shutil
import time
from collections.abc import Sequence

import trio

from yakt.client.output import Output, Progress
from yakt.line.replies import ReplyFormat, format_end, format_row
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.printable import printable
from yakt.ops.roll.rounds import Server
from yakt.queries.in_words import numbers

BAR_WIDTH = 20


class Report:
    """Standard output of one run."""

    def __init__(self, *, as_json: bool, is_for_person: bool) -> None:
        self.output = Output()
        self.done = self.rounds = 0
        self.total: int | None = None
        self.shows_bar = True
        """False while restart commands run, whose output would be mixed with the bar."""
        self._form: ReplyFormat = "json" if as_json else "kv"
        self._bar = Progress() if is_for_person else None
        self._reason: str | None = None
        self._since = time.monotonic()

    def resumed(self, done: Sequence[int]) -> None:
        self._print("resumed", {"done": done}, f"Resuming. Already done: {numbers(done)}")

    def round(self, servers: Sequence[Server]) -> None:
        self.rounds += 1
        rack = f" (rack {servers[0].rack})" if servers[0].rack else ""
        pairs: Pairs = {"number": self.rounds, "ids": [server.id for server in servers]}
        self._print("round", pairs, f"Round {self.rounds}: {', '.join(map(str, servers))}{rack}")

    def waiting(self, reason: str) -> None:
        """Print what the roll waits for, if that has changed."""
        if reason != self._reason:
            self._print("waiting", {"reason": reason}, f"  waiting: {reason}")
            self._reason = reason

    def restarted(self, server: Server, elected: int, unelected: int) -> None:
        text = f"  {server} is back"
        if elected or unelected:
            text += f"; preferred leader elections: {elected}" + (f", and {unelected} failed" if unelected else "")
        pairs: Pairs = {"id": server.id, "elected": elected, "unelected": unelected}
        self._print("restarted", pairs, f"{text} ({self.done} of {self.total} done)")

    def stopped(self, reason: str) -> None:
        self._print("stopped", {"reason": reason}, f"Stopped: {reason}")

    def end(self) -> None:
        """Print the OK line. `remaining` is null if the cluster never told which servers it has."""
        self.clear()
        remaining = None if self.total is None else self.total - self.done
        pairs: Pairs = {"done": self.done, "remaining": remaining, "rounds": self.rounds}
        self.output.write(format_end(Answer(pairs), form=self._form))

    async def keep_bar(self) -> None:
        """Redraw the progress bar until cancelled."""
        while self._bar is not None:
            if self.shows_bar and self.total:
                bar = ("#" * (BAR_WIDTH * self.done // self.total)).ljust(BAR_WIDTH, "-")
                minutes, seconds = divmod(int(time.monotonic() - self._since), 60)
                doing = printable(self._reason or "checking the cluster")
                text = f"[{bar}] {self.done} of {self.total} done; {minutes}:{seconds:02} {doing}"
                self._bar.show(text[: shutil.get_terminal_size().columns - 1])
            await trio.sleep(0.5)

    def clear(self) -> None:
        """Remove the progress bar."""
        if self._bar is not None:
            self._bar.clear()

    def _print(self, kind: str, pairs: Pairs, sentence: str) -> None:
        self.clear()
        self._reason, self._since = None, time.monotonic()
        if self._bar is None:
            self.output.write(format_row(Row(kind, pairs), form=self._form))
        else:
            self.output.write(f"{time.strftime('%H:%M:%S')}  {printable(sentence)}\n")
