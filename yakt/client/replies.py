"""What a node sends, from lines to replies and events with typed access to their values. Pure."""

from collections.abc import Iterable, Sequence
from typing import TypeAlias, TypeVar

import msgspec

from yakt.errors import RefusedError
from yakt.line.replies import ReplyLine, error_of, parse_json_line, parse_reply_line
from yakt.metadata.answers import Answer, Pairs, Row

T = TypeVar("T", str, int, float, bool)


class Values:
    """Typed access to `pairs`: the keys and values of one line. `pairs` itself has them as they came."""

    __slots__ = ()
    pairs: Pairs

    def value(self, key: str, kind: type[T]) -> T:
        """The value of a key that is there: `row.value("partition", int)`.

        Raises KeyError if it is missing, and TypeError if it is null or of another type than `kind`.
        """
        try:
            found = self.pairs[key]
        except KeyError:
            raise KeyError(f"no {key}= here; there are {', '.join(self.pairs) or 'no values'}") from None
        return _checked(key, found, kind)

    def optional(self, key: str, kind: type[T]) -> T | None:
        """As `value`, but None if the key is missing or its value null: `row.optional("rack", str)`."""
        found = self.pairs.get(key)
        return None if found is None else _checked(key, found, kind)

    def values(self, key: str, kind: type[T]) -> list[T]:
        """The items of a list: `row.values("isr", int)`. Raises as `value` does."""
        found = self.pairs.get(key)
        if not isinstance(found, list | tuple):
            raise TypeError(f"{key}= is {found!r}, not a list")
        return [_checked(key, item, kind) for item in found]


def _checked(key: str, found: object, kind: type[T]) -> T:
    if type(found) is kind:
        return found
    if kind is float and type(found) is int:
        return kind(found)
    raise TypeError(f"{key}= is {found!r}, not {kind.__name__}")


class ReplyRow(Row, Values, frozen=True):
    """One data line of a reply. `kind` says what it describes; lines for people are of kind "text"."""


class Reply(Answer, Values):
    """The reply to a command that was carried out: `rows` are its data lines, `pairs` the values after its `OK`."""

    rows: Sequence[ReplyRow] = ()

    @property
    def warning(self) -> str | None:
        """The warning, if the command can lose records or break clients in a way that its name does not suggest."""
        return self.optional("warning", str)


class Event(msgspec.Struct, Values, frozen=True):
    """One change: what kind of entity changed, the offset of the record, and the entity after the change.

    Of a deleted entity, `pairs` hold the key and `deleted`, which is true.
    """

    kind: str
    offset: int
    pairs: Pairs

    @property
    def since(self) -> int:
        """Where a new watch must start to get all later events. If the record has more events, all of them come."""
        return self.offset if self.pairs.get("more") else self.offset + 1


Result: TypeAlias = Reply | RefusedError


def parse_line(line: bytes) -> ReplyLine:
    """Read one line of a reply in either form. Raises RemoteProtocolError."""
    return parse_json_line(line) if line.startswith(b"{") else parse_reply_line(line)


class ReplyReader:
    """Assembles the lines of one connection into replies, which come in the order of their requests."""

    def __init__(self) -> None:
        self._rows: list[ReplyRow] = []
        """The rows of the reply that is still incomplete."""

    def read(self, lines: Iterable[bytes]) -> list[Result | Event]:
        """The replies, refusals and events that are complete with these lines. Raises RemoteProtocolError."""
        received: list[Result | Event] = []
        for text in lines:
            line = parse_line(text)
            match line.kind:
                case "ok":
                    received.append(Reply(line.pairs, self._rows))
                    self._rows = []
                case "err":
                    received.append(error_of(line.name, line.pairs))
                    self._rows = []
                case "event":
                    offset = line.pairs.get("offset", line.pairs.get("since"))
                    received.append(Event(line.name, offset if isinstance(offset, int) else -1, line.pairs))
                case "data" | "text":
                    self._rows.append(ReplyRow(line.name or "text", line.pairs))
        return received
