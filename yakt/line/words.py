"""Splits a line into words and `key=value` pairs, without knowing what any of them mean."""

import codecs
import json
import re
from typing import NoReturn

import msgspec

from yakt.errors import RefusedError
from yakt.metadata.answers import Value

LINE_SIZE_MAX = 64 * 1024
"""Bytes of a request line without its LF."""
REPLY_LINE_SIZE_MAX = 1024 * 1024
ITEMS_MAX = 4096
"""Words and pairs of a request line."""
JSON_DEPTH_MAX = 32
INTEGER_DIGITS_MAX = 19
REPLY_DIGITS_MAX = 40
"""Digits of an integer in a reply. Clients accept more than servers do: an unsigned number of 64 bits has 20."""

TAG = re.compile(r"[A-Za-z0-9_-]{1,32}")
KEY = re.compile(r"[A-Za-z][A-Za-z0-9._-]*")
KEYED = re.compile(r"([A-Za-z][A-Za-z0-9._-]*)=")
# The control characters from 80 to 9f are excluded too, as terminals obey them.
BARE = re.compile(r'[^\x00-\x20"{}\[\]\x7f-\x9f]+')
_BLANKS = re.compile(r"[ \t]*")
_IPV6_IN_BRACKETS = re.compile(r"\[[0-9A-Fa-f]*:[0-9A-Fa-f:.]*\](?=[ \t]|$)")
_BRACKETS = re.compile(r'"(?:[^"\\]|\\.)*"?|[\[\]{}]')


class SplitLine(msgspec.Struct, gc=False):
    """The parts of a line. `columns` says in which column each of `words` starts, counted in characters from 1.

    A bare word or a JSON string is a str, a JSON array or object a list or dict. The value of `key=` alone is "".
    """

    tag: str
    words: list[Value]
    columns: list[int]
    pairs: dict[str, Value]


def syntax_error(column: int, message: str, hint: str | None = None) -> RefusedError:
    """The refusal of a line that cannot be split. `column` counts characters from 1."""
    return RefusedError("BAD_SYNTAX", message, hint=hint, details={"col": column})


class SplitError(Exception):
    """A line cannot be split. `refusal` is the reply, with `tag` if the line had one."""

    def __init__(self, tag: str, refusal: RefusedError) -> None:
        super().__init__(str(refusal))
        self.tag = tag
        self.refusal = refusal


def decode(line: bytes) -> str:
    """The text of a line in UTF-8, without its CR and without a byte order mark. Raises RefusedError (BAD_SYNTAX)."""
    line = line.removesuffix(b"\r").removeprefix(codecs.BOM_UTF8)
    try:
        return line.decode("utf-8")
    except UnicodeDecodeError as exc:
        if line.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            raise syntax_error(1, "this text is in UTF-16", hint="save it as UTF-8") from None
        good = line[: exc.start].decode("utf-8")
        message = f"byte {line[exc.start]:#04x} is not UTF-8"
        raise syntax_error(len(good) + 1, message, hint="save or send the text as UTF-8") from None


def split(text: str, items_max: int = ITEMS_MAX) -> SplitLine:
    """Split a line, in linear time. Raises SplitError, whose refusal is a BAD_SYNTAX with `col=`."""
    tag = ""
    position = _end_of_blanks(text, 0)
    if text.startswith("@", position):
        found = TAG.match(text, position + 1)
        end = found.end() if found else position + 1
        if found is None or (end < len(text) and text[end] not in " \t"):
            message = "a tag is 1 to 32 letters, digits, _ or -"
            raise SplitError("", syntax_error(end + 1, message))
        tag = found.group()
        position = _end_of_blanks(text, end)
    try:
        return _split_items(text, position, tag, items_max)
    except RefusedError as exc:
        raise SplitError(tag, exc) from None


def _split_items(text: str, position: int, tag: str, items_max: int) -> SplitLine:
    found = SplitLine(tag, [], [], {})
    end = len(text)
    while position < end:
        if len(found.words) + len(found.pairs) == items_max:
            raise syntax_error(position + 1, f"a line may have at most {items_max} words")
        start = position
        keyed = KEYED.match(text, position)
        if keyed:
            position = keyed.end()
        value: Value = ""
        if position < end and text[position] not in " \t":
            value, position = _value(text, position)
        if keyed is None:
            found.words.append(value)
            found.columns.append(start + 1)
        else:
            key = keyed.group(1)
            if key in found.pairs:
                raise syntax_error(start + 1, f"{key[:64]} is given twice")
            found.pairs[key] = value
        if position < end and text[position] not in " \t":
            raise _stray(text, position)
        position = _end_of_blanks(text, position)
    return found


def _end_of_blanks(text: str, position: int) -> int:
    found = _BLANKS.match(text, position)
    assert found is not None  # the pattern also matches the empty string
    return found.end()


def _stray(text: str, position: int) -> RefusedError:
    character = text[position]
    if character in '"{}[]':
        return syntax_error(
            position + 1, f"{character} is only allowed in quotes", hint="put the whole value in quotes"
        )
    if character.isprintable():
        hint = r"put the whole value in quotes, and write \" for a quote within it"
        return syntax_error(position + 1, "text follows a closing quote or bracket", hint=hint)
    return syntax_error(
        position + 1,
        f"control character {ord(character):#04x}",
        hint=r"put the value in quotes, and write \n, \t or \u0000 for such a character",
    )


def _value(text: str, position: int) -> tuple[Value, int]:
    """The value that starts here, and where it ends."""
    if text[position] in '"[{':
        address = _IPV6_IN_BRACKETS.match(text, position)
        return json_value(text, position) if address is None else (address.group(), address.end())
    bare = BARE.match(text, position)
    if bare is None:
        raise _stray(text, position)
    return bare.group(), bare.end()


def json_value(text: str, position: int, *, lenient: bool = False) -> tuple[Value, int]:
    """The JSON value that starts here, and where it ends. Raises RefusedError BAD_SYNTAX.

    `lenient`: integers may be longer than in a request, as clients accept them in replies.
    """
    _check_depth(text, position)
    try:
        value, end = (_LENIENT_JSON if lenient else _JSON).raw_decode(text, position)
    except json.JSONDecodeError as exc:
        raise _json_error(exc, position) from None
    except _JsonLimitError as exc:
        raise syntax_error(position + 1, str(exc)) from None
    return value, end


def _json_error(exc: json.JSONDecodeError, position: int) -> RefusedError:
    if exc.msg.startswith("Unterminated string"):
        return syntax_error(exc.pos + 1, "unterminated string")
    if exc.pos >= len(exc.doc):
        return syntax_error(position + 1, "this JSON value is not closed")
    if exc.msg.startswith("Invalid control character"):
        return syntax_error(exc.pos + 1, "control character in a string", hint=r"write \n, \t or \u0000 for it")
    return syntax_error(exc.pos + 1, f"bad JSON: {exc.msg[0].lower()}{exc.msg[1:]}")


def _check_depth(text: str, position: int) -> None:
    """Refuse JSON that is nested deeper than the limit, before a recursive parser reads it."""
    if text[position] == '"':
        return
    depth = 0
    for found in _BRACKETS.finditer(text, position):
        token = found.group()
        if token in "[{":
            depth += 1
            if depth > JSON_DEPTH_MAX:
                raise syntax_error(found.start() + 1, f"JSON may be nested at most {JSON_DEPTH_MAX} deep")
        elif token in "]}":
            depth -= 1
            if depth <= 0:
                return


class _JsonLimitError(ValueError):
    """The JSON is valid, but exceeds a limit of the protocol."""


def _integer(digits: str, digits_max: int) -> int:
    if len(digits.lstrip("-")) > digits_max:
        raise _JsonLimitError(f"an integer has at most {digits_max} digits")
    return int(digits)


def _number(text: str) -> float:
    number = float(text)
    if number in (float("inf"), float("-inf")):
        raise _JsonLimitError(f"{text[:32]} is out of range")
    return number


def _constant(name: str) -> NoReturn:
    raise _JsonLimitError(f"{name} is not JSON")


def _object(pairs: list[tuple[str, Value]]) -> dict[str, Value]:
    value = dict(pairs)
    if len(value) != len(pairs):
        raise _JsonLimitError("a key is given twice in a JSON object")
    return value


class _Decoder(json.JSONDecoder):
    """Decodes JSON within the limits of the protocol. NaN, a repeated key and half a surrogate pair are refused."""

    def __init__(self, digits_max: int) -> None:
        super().__init__(
            parse_int=lambda digits: _integer(digits, digits_max),
            parse_float=_number,
            parse_constant=_constant,
            object_pairs_hook=_object,
            strict=True,
        )

    def raw_decode(self, s: str, idx: int = 0) -> tuple[Value, int]:
        value, end = super().raw_decode(s, idx)
        # UTF-8 has no surrogates, so only an escape can make one.
        if "\\u" in s[idx:end] and not _is_text(value):
            raise _JsonLimitError("a string contains an unpaired UTF-16 surrogate")
        return value, end


def _is_text(value: Value) -> bool:
    match value:
        case str():
            return not any("\ud800" <= character <= "\udfff" for character in value)
        case dict():
            return all(_is_text(key) and _is_text(item) for key, item in value.items())
        case list():
            return all(_is_text(item) for item in value)
        case _:
            return True


_JSON = _Decoder(INTEGER_DIGITS_MAX)
_LENIENT_JSON = _Decoder(REPLY_DIGITS_MAX)
