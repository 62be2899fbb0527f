"""Joins the pages of a list into one reply, for `yakt` and the shell. Pure, and imports little.

Rows never pass through this module, so a list of any length is streamed. Only the line that ends a page is read.
"""

import json
import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from yakt.line.replies import ReplyLine
    from yakt.metadata.answers import Result

ROWS_MAX = 10_000
"""The largest `limit=`. A test compares it with the declaration, which is slow to import."""
_ONE_PAGE = r"(@\S+\s+)?(diff|whatif|history\s+cluster/?)(\s|$)"
"""These commands are not continued. Each page of DIFF and WHATIF repeats the whole computation, the verdict of WHATIF
may change between pages, and the history of the cluster is the whole log."""
_QUOTED = r'"(?:[^"\\]|\\.)*"?'


def has_option(line: str, *keys: str) -> bool:
    """Whether a request line has an option with one of these keys."""
    return any(word.startswith(f"{key}=") for word in re.sub(_QUOTED, "", line).split() for key in keys)


class Pages:
    """The pages of the reply to one line. `line` is the request for the page that is due.

    After the last page, `note` tells the user about missing rows, or is empty.
    """

    def __init__(self, line: str) -> None:
        self.line = self._first_line = line
        self.note = ""
        self._count = 0
        self._first_offset: object = None

    @property
    def is_continued(self) -> bool:
        """Whether a page has already been shown."""
        return self.line != self._first_line

    def take_end(self, end: bytes) -> bytes | None:
        """Take the `OK` or `ERR` line of a page. Returns the line that ends the whole reply, or None if `line` must be
        sent for another page.
        """
        if not self.is_continued and b" next=" not in end and b'"next":' not in end:
            return end  # the common case, which avoids the time to import the parser
        if has_option(self._first_line, "limit", "after"):
            return end
        from yakt.client.replies import parse_line
        from yakt.metadata.answers import Answer

        parsed, self.note = parse_line(end), ""
        if parsed.kind == "ok" and "high_watermark" in parsed.pairs:
            return self._take_end_of_changes(end, parsed)
        count, following = parsed.pairs.get("count"), parsed.pairs.get("next")
        if parsed.kind != "ok" or not isinstance(count, int):  # SNAPSHOT READ has no count
            if self.is_continued:
                self.note = "the list is incomplete" + (f": it stops after {self._count:,} rows" if self._count else "")
            return end
        if isinstance(following, int):  # LOG; the key of a list is always a string
            self.note = f"the log has more records: repeat the command with from={following}"
            return end
        if following is not None and re.match(_ONE_PAGE, self.line.strip(), re.IGNORECASE):
            from yakt.metadata.printable import as_word

            self.note = (
                f"rows are missing after the first {count:,}: add limit={ROWS_MAX}, "
                f"or after={as_word(str(following))} for the next page"
            )
            return end
        if not self.is_continued:
            self._first_offset = parsed.pairs.get("offset")
        self._count += count
        if following is not None:
            self.line = f"{self._first_line} after={json.dumps(following)}{self._options_of_later_pages()}"
            return None
        pairs = {**parsed.pairs, "count": self._count}
        if isinstance(self._first_offset, int):
            pairs["offset"] = self._first_offset
        return _format_like(end, parsed.tag, Answer(pairs))

    def _take_end_of_changes(self, end: bytes, parsed: "ReplyLine") -> bytes | None:
        """As `take_end`, for FETCH and VIEW. The last page's `OK` says where the next command continues."""
        from yakt.errors import RefusedError

        if self.is_continued and parsed.pairs.get("snapshot"):
            message = (
                "the node no longer has the rest of the changes, and has sent its whole state after the first ones"
            )
            refusal = RefusedError("OFFSET_COMPACTED", f"{message}: discard these rows, and repeat the command")
            return _format_like(end, parsed.tag, refusal)
        if parsed.pairs.get("next") == parsed.pairs["high_watermark"]:
            return end
        from yakt.client.pages import next_page_line  # slow to import

        line = next_page_line(self._first_line, parsed.pairs)
        assert line is not None
        self.line = f"@{parsed.tag} {line}" if parsed.tag else line
        return None

    def _options_of_later_pages(self) -> str:
        # A node may replay the log for each page of a past state, so those pages are as large as possible.
        if has_option(self._first_line, "at"):
            return f" limit={ROWS_MAX}"

        # The first page has all that was acknowledged before the command. Any node that has reached the same offset
        # can send the other pages without asking the leader again.
        was_confirmed = not has_option(self._first_line, "read", "min")
        if was_confirmed and isinstance(self._first_offset, int) and self._first_offset > 0:
            return f" min={self._first_offset - 1}"
        return ""


def _format_like(end: bytes, tag: str, result: "Result") -> bytes:
    """The last line of a reply, in the format of the line `end`."""
    from yakt.line.replies import format_end

    return format_end(result, tag, "json" if end.startswith(b"{") else "kv").rstrip("\n").encode()
