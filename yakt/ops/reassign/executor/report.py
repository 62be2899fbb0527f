"""The output of `apply` and `cancel`: lines of the line protocol, JSON, or tables and a progress bar at a terminal.

If the output is closed or its disk is full, the moves continue.
"""

import math
import os
import sys
from collections import Counter
from collections.abc import Iterable

from yakt.client.output import Output, Progress
from yakt.client.printing import wants_raw_lines
from yakt.line.replies import ReplyFormat, format_end, format_row
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.printable import printable
from yakt.ops.reassign.space import format_size

PROGRESS_S, QUIET_PROGRESS_S = 1.0, 10.0
"""The minimum time between two progress rows, if the counts have changed and if they have not."""
SAME_REASON_MAX = 100
"""The maximum number of entries that are listed as waiting for the same reason. One dead broker may block thousands."""
BAR_WIDTH = 20


class Report:
    """Standard output of one run."""

    def __init__(self, *, as_json: bool) -> None:
        self.output = Output()
        self._form: ReplyFormat = "json" if as_json else "kv"
        is_terminal = sys.stdout is not None and sys.stdout.isatty() and sys.stderr.isatty()
        self._is_for_person = is_terminal and not as_json and not wants_raw_lines()
        self._bar = Progress()
        self._reasons: Counter[str] = Counter()
        self._last_counts: tuple[object, ...] = ()
        self._last_time = -math.inf
        self._most_bytes = 0

    def rows(self, rows: Iterable[Row]) -> None:
        """Print rows."""
        shown = [row for row in rows if not self._is_repetition(row)]
        if shown:
            self.clear()
            texts = (_for_person(row) if self._is_for_person else format_row(row, form=self._form) for row in shown)
            self.output.write("".join(texts))

    def warnings(self, texts: Iterable[str]) -> None:
        """Print a `warning` row for each text."""
        self.rows(Row("warning", {"msg": text}) for text in texts)

    def progress(self, pairs: Pairs, now: float) -> None:
        """Show `done`, `moving`, `waiting`, the `bytes` that are still to be copied, and `left_s`."""
        if self._is_for_person:
            self._bar.show(self._bar_text(pairs)[: _terminal_width() - 1])
            return
        counts = pairs["done"], pairs["moving"], pairs["waiting"]
        if now - self._last_time >= (QUIET_PROGRESS_S if counts == self._last_counts else PROGRESS_S):
            self._last_counts, self._last_time = counts, now
            self.rows([Row("progress", pairs)])

    def end(self, pairs: Pairs) -> None:
        """Print the OK line."""
        self.clear()
        self.output.write(format_end(Answer(pairs=pairs), form=self._form))

    def clear(self) -> None:
        """Remove the progress bar."""
        if self._is_for_person:
            self._bar.clear()

    def _is_repetition(self, row: Row) -> bool:
        if row.kind != "waiting":
            return False
        reason = str(row.pairs["reason"])
        self._reasons[reason] += 1
        return self._reasons[reason] > SAME_REASON_MAX

    def _bar_text(self, pairs: Pairs) -> str:
        done, moving, waiting, size = (int(str(pairs[key])) for key in ("done", "moving", "waiting", "bytes"))
        self._most_bytes = max(self._most_bytes, size)
        part = 1 - size / self._most_bytes if size else done / max(done + moving + waiting, 1)
        bar = ("#" * int(part * BAR_WIDTH)).ljust(BAR_WIDTH, "-")
        left = f"{_duration(seconds)} left" if isinstance(seconds := pairs["left_s"], int) else "time left unknown"
        return f"[{bar}] {left}, {format_size(size)} to copy; {done} done, {moving} moving, {waiting} waiting"


def _for_person(row: Row) -> str:
    """A line of a table whose columns are the kind, the subject and the explanation."""
    pairs = row.pairs
    subject = f"{pairs['topic']}:{pairs['partition']}" if "partition" in pairs else pairs.get("topic", "")
    if "broker" in pairs:
        subject = f"broker {pairs['broker']}"
    elif "replicas" in pairs:
        subject = f"{pairs['replicas']} replicas left"
    elif "leads" in pairs:
        subject = f"{pairs['leads']} leaders left"
    needs = f" (needs more than {format_size(rate)}/s)" if isinstance(rate := pairs.get("needs"), int) else ""
    return printable(f"{row.kind:9}  {subject!s:24}  {pairs.get('reason') or pairs['msg']}{needs}") + "\n"


def _terminal_width() -> int:
    try:
        return os.get_terminal_size(sys.stderr.fileno()).columns or 100
    except OSError:
        return 100


def _duration(seconds: int) -> str:
    return f"{seconds // 3600}:{seconds // 60 % 60:02}:{seconds % 60:02}"
