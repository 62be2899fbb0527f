"""Parses lines into requests, and results into text and back.

A command's compiled readers (`compiled`) make the request of a line that was split into words and pairs. Most lines can
be split at their spaces. All others, with quotes or characters beyond ASCII, are split by `words`.
"""

import re
from collections.abc import Iterable, MutableSequence, Sequence
from typing import TypeAlias

import msgspec

from yakt.errors import RefusedError
from yakt.line.binding import read_by_declaration
from yakt.line.compiled import UNUSUAL, LineReader, PlainReader, line_reader, plain_reader
from yakt.line.connection_commands import Auth, ConnectionCommand, Hello, Quit, ZooKeeperWord
from yakt.line.declarations import COMMANDS
from yakt.line.registry import CommandSpec
from yakt.line.replies import format_end, format_reply, parse_reply
from yakt.line.secrets import quick_decoy_of, shared_refusal
from yakt.line.typography import with_plain_characters
from yakt.line.words import LINE_SIZE_MAX, TAG, SplitError, SplitLine, decode, split
from yakt.metadata.answers import Result, Value
from yakt.metadata.printable import printable
from yakt.metadata.request import NO_ORIGIN, Origin, Request

ParsedRequest: TypeAlias = Request | ConnectionCommand | RefusedError
WORD_SIZE = 128
"""The maximum memory that a parsed word or list item takes in addition to its text, in bytes."""
REFUSAL_SIZE = 1024
"""The maximum memory that a refusal takes in addition to its text, in bytes."""


class ParsedLine(msgspec.Struct, frozen=True, gc=False):
    """One line: its tag ("" if it has none), and its request, or why that is refused.

    `size` is about how many bytes of memory the request takes.
    """

    tag: str
    request: ParsedRequest
    size: int = 0


def parse(line: bytes, origin: Origin = NO_ORIGIN) -> ParsedLine | None:
    """Parse a line without its LF. Returns None for a blank line or a comment, and never raises.

    `origin` is what the connection knows of the client.
    """
    # Try the fast parsers first. They explain no errors, and leave every line that they cannot read to the slow one.
    if len(line) <= LINE_SIZE_MAX:
        if line.translate(_PLAIN) == line:
            parsed: list[ParsedLine] = []
            _, unread_line = parse_plain((line.decode(),), origin, parsed)
            if unread_line is None:
                return parsed[0]
        elif line.translate(_PLAIN_OR_LIST) == line:
            try:
                return _parse_with_lists(line.decode(), origin)
            except UNUSUAL:
                pass
    return _parse_unusual(line, origin)


def are_plain(lines: bytes) -> bool:
    """Whether all of these lines may be given to `parse_plain`: ASCII without control characters, quotes, brackets."""
    return len(lines) <= LINE_SIZE_MAX and lines.translate(_PLAIN_LINES) == lines


def parse_plain(lines: Iterable[str], origin: Origin, parsed: MutableSequence[ParsedLine]) -> tuple[int, str | None]:
    """Parse plain lines and add them to `parsed`. Returns their size, and the line at which this has stopped, if any.

    The caller must pass that line to `parse`. It is either invalid, or the first of its command since the process
    started, or changes how the lines after it are read.
    """
    size = 0
    for line in lines:
        words = line.split(" ")
        try:
            # The first word starts the name of a command, or else must be a tag.
            form = _plain_forms.get(words[0])
            tag = ""
            if form is None:
                tag = _take_tag(words)
                form = _plain_forms[words[0]]

            # A name of two words, such as CONFIG SET, needs a second lookup. The first item of a form is its reader.
            read = form[words[1]][0] if type(form) is dict else form[0]  # type: ignore[index]
            own_size = len(line) + WORD_SIZE * len(words)
            parsed.append(ParsedLine(tag, read(words, origin), own_size))  # type: ignore[operator]
        except UNUSUAL:
            return size, line
        size += own_size
    return size, None


def parse_forwarded(
    line: bytes, *, client: str, address: str, principal: str = "", login: bytes = b""
) -> Request | RefusedError:
    """Parse a command that another node forwarded for that client. Lines that nodes do not forward are refused.

    A forwarded line may be longer and have more words than a client's line, because the command may have arrived
    over HTTP.
    """
    origin = Origin(client, address, principal=principal, login=login)
    parsed = parse(line, origin)
    request = None if parsed is None else parsed.request
    if isinstance(request, RefusedError) and request.code in ("LINE_TOO_LONG", "BAD_SYNTAX"):
        try:
            found = split(decode(line), items_max=len(line))
            spec, count = find_command(found.words)
            request = read_by_declaration(spec, found.words[count:], found.columns[count:], found.pairs, origin)
        except SplitError as exc:
            return exc.refusal
        except RefusedError as refusal:
            return refusal
    if not isinstance(request, Request | RefusedError):
        return RefusedError("INVALID_REQUEST", f"this cannot be forwarded: {line[:80]!r}", kafka=42)
    return request


def format_result(result: Result) -> bytes:
    """A result as the reply to a line. `parse_result` is the reverse."""
    return format_reply(result).encode()


def parse_result(text: bytes) -> Result:
    """The result that a reply stands for. Raises RemoteProtocolError for any other text."""
    return parse_reply(text)


def line_too_long() -> RefusedError:
    """The refusal of a line with more than LINE_SIZE_MAX bytes."""
    return RefusedError(
        "LINE_TOO_LONG",
        f"a line may have at most {LINE_SIZE_MAX} bytes",
        hint="the line was skipped; the next one is read as usual",
    )


# --- lines that can be split at their blanks --------------------------------------------------------------------------

_PLAIN = bytes(ord("x") if byte < 0x20 or byte >= 0x7F or byte in b'"{}[]' else byte for byte in range(256))
"""Translates a line to itself if it is ASCII and has no control character, quote or bracket."""
_PLAIN_LINES = bytes(byte if byte in b"\n" else plain for byte, plain in enumerate(_PLAIN))
_PLAIN_OR_LIST = bytes(byte if byte in b"[]" else plain for byte, plain in enumerate(_PLAIN))

_PlainForm: TypeAlias = tuple[PlainReader, LineReader, int]
"""The functions that read the lines of a command without and with lists, and how many words these start with."""

_plain_forms: dict[str, _PlainForm | dict[str, _PlainForm]] = {}
"""By the words of the command's name, in upper and in lower case. A command is added when its first line is read."""
_CHANGING_INPUT = (Hello, Auth, Quit, ZooKeeperWord)
"""Commands that change how the lines after them are read."""


def _add_plain_form(spec: CommandSpec) -> None:
    """Let the lines of this command be split at spaces, if they all have the same number of words."""
    read = plain_reader(spec)
    if read is None or spec.command in _CHANGING_INPUT:
        return
    form = read, line_reader(spec), len(spec.words) + len(spec.arguments)
    for words in (spec.words, tuple(word.lower() for word in spec.words)):
        if len(words) == 1:
            _plain_forms[words[0]] = form
        else:
            forms = _plain_forms.setdefault(words[0], {})
            assert isinstance(forms, dict)
            forms[words[1]] = form


def _parse_with_lists(line: str, origin: Origin) -> ParsedLine:
    """Parse a line that may have brackets and is plain otherwise. Raises one of `UNUSUAL`."""
    words = line.split(" ")
    tag = "" if words[0] in _plain_forms else _take_tag(words)
    form = _plain_forms[words[0]]
    if isinstance(form, dict):
        form = form[words[1]]
    _, read, count = form
    return ParsedLine(tag, read(words[:count], _read_lists(words, count), origin), _size_of(line))


def _size_of(line: str) -> int:
    """See `ParsedLine.size`. One character beyond ASCII can make each character of a text take four bytes."""
    items = 1 + line.count(" ") + line.count("\t") + line.count(",")
    return len(line) * (1 if line.isascii() and "\\u" not in line else 4) + WORD_SIZE * items


def _refused(tag: str, refusal: RefusedError, size: int) -> ParsedLine:
    """Return a refused line. The refusal's traceback is dropped, because it would keep the line in memory."""
    refusal.__traceback__ = refusal.__context__ = None
    return ParsedLine(tag, refusal, REFUSAL_SIZE + size)


def _take_tag(words: list[str]) -> str:
    """Remove and return the tag. Raises ValueError if there is none."""
    word = words.pop(0)
    if word[:1] != "@" or not TAG.fullmatch(word, 1):
        raise ValueError
    return word[1:]


def _read_lists(words: Sequence[str], count: int) -> list[tuple[str, Value]]:
    """The pairs after `count` words, with those values decoded that are lists. Raises ValueError for other brackets."""
    if any("[" in word or "]" in word or "=" in word for word in words[:count]):
        raise ValueError
    pairs: list[tuple[str, Value]] = []
    for word in words[count:]:
        key, equals, value = word.partition("=")
        if value[:1] == "[":
            pairs.append((key, msgspec.json.decode(value)))
        elif equals and "[" not in word and "]" not in word:
            pairs.append((key, value))
        else:
            raise ValueError
    return pairs


# --- all other lines --------------------------------------------------------------------------------------------------


def _parse_unusual(line: bytes, origin: Origin) -> ParsedLine | None:
    """Parse a line that has quotes, is not ASCII or is wrong, and the first line of each command.

    A line that would be refused is read once more with plain quotes and spaces in place of typographic ones. Lines that
    are right as they stand keep these characters, as they may belong to a value.
    """
    try:
        if len(line) > LINE_SIZE_MAX + line.endswith(b"\r"):
            raise line_too_long()
        text = decode(line)
    except RefusedError as exc:
        return _refused("", exc, len(line))
    parsed = _parse_text(text, origin)
    if parsed is None or not isinstance(parsed.request, RefusedError):
        return parsed
    plain = with_plain_characters(text)
    if plain != text:
        again = _parse_text(plain, origin)
        if again is None or not isinstance(again.request, RefusedError):
            return again
    refusal = _without_secrets(parsed.request, text)
    return _refused(parsed.tag, _with_cause(refusal, plain), len(line))


def _without_secrets(refusal: RefusedError, text: str) -> RefusedError:
    decoy = quick_decoy_of(text)
    if decoy == text:
        return refusal
    parsed = _parse_text(decoy, NO_ORIGIN)
    return shared_refusal(refusal, None if parsed is None else parsed.request)


def _parse_text(text: str, origin: Origin) -> ParsedLine | None:
    stripped = text.lstrip(" \t")
    if not stripped or stripped[0] == "#":
        return None
    try:
        found = split(text)
    except SplitError as exc:
        return _refused(exc.tag, exc.refusal, len(text))
    try:
        return ParsedLine(found.tag, _read(found, origin), _size_of(text))
    except RefusedError as exc:
        return _refused(found.tag, exc, len(text))


def _read(line: SplitLine, origin: Origin) -> Request | ConnectionCommand:
    """The request of a line. Raises RefusedError."""
    spec, count = find_command(line.words)
    _add_plain_form(spec)
    arguments = line.words[count:]
    try:
        if not spec.takes(len(arguments)):
            raise ValueError
        return line_reader(spec)([*spec.words, *arguments], line.pairs.items(), origin)
    except UNUSUAL:
        return read_by_declaration(spec, arguments, line.columns[count:], line.pairs, origin)


_QUOTES = re.compile("[“”„«»]")


def _with_cause(refusal: RefusedError, text: str) -> RefusedError:
    """The refusal, with a hint if the line has a typographic quote, which is probably the cause."""
    found = _QUOTES.search(text)
    if found is not None:
        refusal.hint = f'column {found.start() + 1} has a typographic quote: write a straight one, "'
    return refusal


def find_command(words: Sequence[Value]) -> tuple[CommandSpec, int]:
    """The command that these words start with, and how many of them are its name. Raises RefusedError."""
    upper = tuple(word.upper() if isinstance(word, str) else "" for word in words[:2])
    if upper and upper[0] == "?":
        return COMMANDS.get("HELP"), 1
    spec = COMMANDS.find(upper) if upper else None
    if spec is None:
        raise unknown_command(upper)
    return spec, len(spec.words)


def unknown_command(words: tuple[str, ...]) -> RefusedError:
    """Build the error for an unknown command, with a suggestion of what was probably meant.

    `words` are the first two of the line, in upper case.
    """
    if not words or not words[0]:
        return RefusedError("UNKNOWN_COMMAND", "a line must start with a command", hint="HELP", details={"command": ""})
    name = COMMANDS.asked_name(words)
    details: dict[str, object] = {"command": name}
    meant = COMMANDS.find_meant(words)
    if meant is not None and meant != name:
        details["did-you-mean"] = meant
    known = [spec.name for spec in COMMANDS.starting_with(words[:1])]
    if len(words) < 2 and known:
        message = f"{name} needs a second word: {', '.join(known)}"
    else:
        message = f"there is no command {printable(name)}"
    return RefusedError(
        "UNKNOWN_COMMAND", message, hint="HELP" if meant or not known else f"HELP {words[0]}", details=details
    )


# --- what clients ask about a line ------------------------------------------------------------------------------------


def usage_fault(line: str) -> str | None:
    """The `ERR` line with which every server of this release would refuse the line; None if it is a command."""
    parsed = parse(line.encode())
    if parsed is None:
        return format_end(unknown_command(())).rstrip("\n")
    return format_end(parsed.request).rstrip("\n") if isinstance(parsed.request, RefusedError) else None


def is_safe_to_repeat(line: str) -> bool:
    """Whether the line may be sent again if its outcome is unknown: it changes nothing, or has a `request=`."""
    parsed = parse(line.encode())
    return parsed is None or not isinstance(parsed.request, Request) or parsed.request.is_safe_to_repeat
