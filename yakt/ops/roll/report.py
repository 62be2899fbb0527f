"""The output of a roll: lines of the line protocol, JSON, or sentences and a progress bar at a terminal."""

import time
from collections.abc import Sequence

import trio

from yakt.console.output import complain
from yakt.metadata.answers import Pairs, Row
from yakt.metadata.printable import printable
from yakt.ops.brokers.terminal import Terminal
from yakt.ops.roll.rounds import Server
from yakt.queries.in_words import brokers, numbers

DETAILS_S = 10.0


class Report(Terminal):
    """Standard output of one run."""

    def __init__(self, *, as_json: bool = False, is_raw: bool = False) -> None:
        super().__init__(as_json=as_json, is_raw=is_raw)
        self.done = self.rounds = 0
        self.total: int | None = None
        self.shows_bar = True
        """False while restart commands run, whose output would be mixed with the bar."""
        self._warnings: set[str] = set()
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
        """Print what the roll waits for, if that has changed.

        The details after a colon, such as a count, can change at every check. They are printed every `DETAILS_S`.
        """
        is_same_wait = reason.partition(": ")[0] == (self._reason or "").partition(": ")[0]
        if reason != self._reason and not (is_same_wait and time.monotonic() - self._since < DETAILS_S):
            self._print("waiting", {"reason": reason}, f"  waiting: {reason}")
            self._reason = reason

    def watching(
        self, leaders: Sequence[int], voters: Sequence[int], seconds: float, tiered: Sequence[int] = ()
    ) -> None:
        questions = [f"followers can fetch from {brokers(leaders)}"] if leaders else []
        questions += [f"controller {one} keeps running" for one in voters]
        questions += [f"broker {one} keeps running with tiered storage" for one in tiered]
        doing = f"watching for {seconds:g} s whether {' and '.join(questions)}"
        ids = sorted({*leaders, *voters, *tiered})
        self._print("canary", {"ids": ids, "ms": round(seconds * 1000)}, f"  canary: {doing}")
        self._reason = doing

    def restarted(self, server: Server, elected: int, unelected: int) -> None:
        text = f"  {server} is back"
        if elected or unelected:
            text += f"; preferred leader elections: {elected}" + (f", and {unelected} failed" if unelected else "")
        pairs: Pairs = {"id": server.id, "elected": elected, "unelected": unelected}
        self._print("restarted", pairs, f"{text} ({self.done} of {self.total} done)")

    def warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self.clear()
            complain(f"yakt: warning: {printable(text)}")

    def stopped(self, reason: str) -> None:
        self._print("stopped", {"reason": reason}, f"Stopped: {reason}")

    def totals(self) -> None:
        """Print the OK line. `remaining` is null if the cluster never told which servers it has."""
        remaining = None if self.total is None else self.total - self.done
        self.end({"done": self.done, "remaining": remaining, "rounds": self.rounds})

    async def keep_bar(self) -> None:
        """Redraw the progress bar until cancelled."""
        while self.is_for_person:
            if self.shows_bar and self.total:
                minutes, seconds = divmod(int(time.monotonic() - self._since), 60)
                doing = f"{minutes}:{seconds:02} {self._reason or 'checking the cluster'}"
                self.show_status(f"{self.done} of {self.total} done; {doing}", self.done / self.total)
            await trio.sleep(0.5)

    def _print(self, kind: str, pairs: Pairs, sentence: str) -> None:
        self._reason, self._since = None, time.monotonic()
        self.print_row(Row(kind, pairs), f"{time.strftime('%H:%M:%S')}  {sentence}")
