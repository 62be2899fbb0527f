"""Makes ACLs readable at a terminal. A node orders them by their random ids, and deletes them by id."""

from collections.abc import Mapping

from yakt.console.pages import ROWS_MAX
from yakt.line.formatting import format_request
from yakt.line.grammar import ParsedLine, parse
from yakt.line.replies import ReplyLine
from yakt.metadata.commands import DeleteAcls
from yakt.metadata.queries import ListAcls
from yakt.metadata.request import Request

SORTED_MAX = 100_000
"""The maximum number of ACLs that are sorted together."""


def acl_order(row: ReplyLine) -> list[str]:
    """The key by which ACLs are sorted."""
    return [str(row.pairs.get(key)) for key in ("resource", "pattern", "principal", "host", "operation", "permission")]


def listing_for(line: str) -> str | None:
    """For a dry run of ACL DELETE, the request that lists the same ACLs. None for any other line."""
    match parse(line.encode(errors="replace")):
        case ParsedLine(request=Request(command=DeleteAcls(filters=[wanted]), options=options)) if options.check:
            return format_request(Request(ListAcls(filter=wanted, limit=ROWS_MAX))).decode()
    return None


def deleted_acl(row: ReplyLine, listed: Mapping[str, ReplyLine]) -> ReplyLine:
    """The ACL that a record of the dry run deletes. If it is not among those listed by id, the row itself."""
    fields = row.pairs.get("fields")
    return listed.get(str(fields.get("id")), row) if isinstance(fields, dict) else row
