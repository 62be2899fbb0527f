"""Joins the pages of a list, or of FETCH and VIEW, into one reply. Pure.

Each page shows the state at its own offset. So a joined list has every entity that existed all the time, exactly once,
and a watch from the joined reply's `offset` reports whatever has changed meanwhile.
"""

from yakt.client.replies import Reply
from yakt.client.requests import spec_of_words
from yakt.line.registry import CommandSpec
from yakt.line.requests import Argument, format_line
from yakt.line.words import split
from yakt.metadata.answers import Pairs
from yakt.metadata.properties import ROWS_MAX
from yakt.metadata.queries import Compare, FetchChanges

_FIRST_FETCH_ONLY = frozenset({"wait", "broker", "epoch"})
"""Later pages do not wait. Nor are they heartbeats, which would claim that the broker has applied the earlier pages."""


class WholeReply:
    """Collects the pages of the reply to one request line. A line with `limit=` or `after=` asks for only one page."""

    def __init__(self, line: str) -> None:
        self._line = line
        self._pages: list[Reply] = []

    def take(self, page: Reply) -> str | None:
        """Add a page, and return the line that asks for the next one, or None if the reply is whole."""
        if page.pairs.get("snapshot"):  # The whole state replaces the changes that came before it.
            self._pages.clear()
        self._pages.append(page)
        return next_page_line(self._line, page.pairs)

    def joined(self) -> Reply:
        """Return one reply with the rows of all pages."""
        if len(self._pages) == 1:
            return self._pages[0]
        rows = [row for page in self._pages for row in page.rows]
        last = self._pages[-1]
        is_fetch = "high_watermark" in last.pairs
        if is_fetch:
            return Reply(last.pairs, rows)

        pairs = {key: value for key, value in self._pages[0].pairs.items() if key != "next"}
        pairs["count"] = len(rows)
        pairs["offset"] = min(page.value("offset", int) for page in self._pages)
        if "safe" in pairs:  # The verdict of WHATIF can change between its pages.
            pairs["safe"] = all(page.value("safe", bool) for page in self._pages)
        return Reply(pairs, rows)


def next_page_line(first_line: str, end: Pairs) -> str | None:
    """The request that continues `first_line` after the page whose `OK` has the pairs `end`; None if none is needed."""
    following = end.get("next")
    if following is None or following == end.get("high_watermark"):
        return None
    request = split(first_line.removesuffix("\r"))
    spec = spec_of_words(request.words)
    asks_for_one_page = "limit" in request.pairs or "after" in request.pairs
    if spec is None or asks_for_one_page:
        return None

    words: list[Argument] = list(request.words[len(spec.words) :])
    options: dict[str, Argument] = dict(request.pairs)
    if spec.command is FetchChanges:
        options = {key: value for key, value in options.items() if key not in _FIRST_FETCH_ONLY}
        options["since"] = following
    elif spec.paged:
        options["after"] = following
    else:
        return None  # LOG, whose required `from=` asks for a page

    if spec.command is Compare:  # A time that has not come yet would stand for a later offset on each page.
        words[-1] = end["offset"]
    if _repeats_work(spec) or "at" in options:
        options["limit"] = ROWS_MAX
    return format_line(spec.name, words, options.items())


def _repeats_work(spec: CommandSpec) -> bool:
    """Whether a node may compute the whole answer again for each page, so that pages should be as large as possible."""
    return spec.command in (FetchChanges, Compare) or spec.works_ms > 0
