"""The output of `apply` and `cancel`: lines of the line protocol, JSON, or tables and a progress bar at a terminal."""

import math
from collections import Counter
from collections.abc import Iterable

from yakt.metadata.answers import Pairs, Row
from yakt.ops.brokers.terminal import Terminal
from yakt.ops.reassign.space import format_size

PROGRESS_S, QUIET_PROGRESS_S = 1.0, 10.0
"""The minimum time between two progress rows, if the counts have changed and if they have not."""
SAME_REASON_MAX = 100
"""The maximum number of entries that are listed as waiting for the same reason. One dead broker may block thousands."""


class Report(Terminal):
    """Standard output of one run."""

    def __init__(self, *, as_json: bool = False, is_raw: bool = False) -> None:
        super().__init__(as_json=as_json, is_raw=is_raw)
        self._reasons: Counter[str] = Counter()
        self._last_counts: tuple[object, ...] = ()
        self._last_time = -math.inf
        self._most_bytes = 0

    def rows(self, rows: Iterable[Row]) -> None:
        """Print rows."""
        for row in rows:
            if not self._is_repetition(row):
                self.print_row(row, _for_person(row))

    def warnings(self, texts: Iterable[str]) -> None:
        """Print a `warning` row for each text."""
        self.rows(Row("warning", {"msg": text}) for text in texts)

    def progress(self, pairs: Pairs, now: float) -> None:
        """Show `done`, `moving`, `waiting`, the `bytes` that are still to be copied, and `left_s`."""
        if self.is_for_person:
            self._show_bar(pairs)
            return
        counts = pairs["done"], pairs["moving"], pairs["waiting"]
        if now - self._last_time >= (QUIET_PROGRESS_S if counts == self._last_counts else PROGRESS_S):
            self._last_counts, self._last_time = counts, now
            self.print_row(Row("progress", pairs))

    def _is_repetition(self, row: Row) -> bool:
        if row.kind != "waiting":
            return False
        reason = str(row.pairs["reason"])
        self._reasons[reason] += 1
        return self._reasons[reason] > SAME_REASON_MAX

    def _show_bar(self, pairs: Pairs) -> None:
        done, moving, waiting, size = (int(str(pairs[key])) for key in ("done", "moving", "waiting", "bytes"))
        self._most_bytes = max(self._most_bytes, size)
        part = 1 - size / self._most_bytes if size else done / max(done + moving + waiting, 1)
        left = f"{_duration(seconds)} left" if isinstance(seconds := pairs["left_s"], int) else "time left unknown"
        self.show_status(f"{left}, {format_size(size)} to copy; {done} done, {moving} moving, {waiting} waiting", part)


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
    return f"{row.kind:9}  {subject!s:24}  {pairs.get('reason') or pairs['msg']}{needs}"


def _duration(seconds: int) -> str:
    return f"{seconds // 3600}:{seconds // 60 % 60:02}:{seconds % 60:02}"
