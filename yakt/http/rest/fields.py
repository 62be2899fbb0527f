"""The JSON fields of a body. Clients may put them into an envelope, and write numbers as text and "" for no value."""

import json
import re
from collections.abc import Collection, Sequence

import msgspec

from yakt.errors import RefusedError
from yakt.http.problems import bad_field, bad_value, unknown_name
from yakt.line.arguments import parse_integer
from yakt.line.mistaken_options import find_meant_option

ENVELOPE_NAMES: dict[str | None, tuple[str, ...]] = {
    "RegisterBrokerRecord": ("RegisterBrokerRecord",),
    "TopicRecord": ("TopicRecord",),
    "PartitionRecord": ("PartitionRecord",),
    "ProducerIdsRecord": ("ProducerIdsRecord",),
    "RegistrationChangeBrokerRecord": ("RegistrationChangeBrokerRecord", "BrokerRegistrationChangeBrokerRecord"),
}
"""The names that an envelope may give to each record."""

_JSON_ADVICE = {
    **dict.fromkeys("“”„‟«»‘’‚", 'this is a typographic quotation mark; replace it by "'),
    "`": "remove the code fence around the JSON",
    "'": 'strings need double quotes, "like this"',
    **dict.fromkeys("\u00a0\u2007\u202f", "this is a no-break space; replace it by a normal one"),
    **dict.fromkeys("\u200b\u2060\ufeff", "this is an invisible character; remove it"),
    **dict.fromkeys("/#", "JSON has no comments"),
}
"""Advice for characters that often appear by mistake in JSON."""
_ENVELOPE_FIELDS = (
    "type", "name", "fields", "timestamp", "offset", "internalUUID", "brokerId", "topicUUID", "partitions"
)  # fmt: skip
"""The fields of an envelope in the answers of this API, which clients may send back."""


class Fields:
    """The fields of one request. One that holds an empty text counts as left out."""

    def __init__(self, values: dict[str, object]) -> None:
        self._names = tuple(values)
        self._values = {key: value for key, value in values.items() if value != ""}

    def __contains__(self, key: str) -> bool:
        return key in self._values

    def get(self, *keys: str) -> object:
        """The value of the first of these fields that has one, or None."""
        for key in keys:
            if self._values.get(key) is not None:
                return self._values[key]
        return None

    def is_null(self, key: str) -> bool:
        """Whether the field is there and null."""
        return key in self._values and self._values[key] is None

    def text(self, *keys: str) -> str | None:
        """A text; other values are not converted. Raises RefusedError (BAD_ARGUMENT)."""
        value = self.get(*keys)
        if value is None or isinstance(value, str):
            return value
        raise bad_value(keys[0], "must be a string", value)

    def required_text(self, *keys: str) -> str:
        """A required text. Raises RefusedError (BAD_ARGUMENT)."""
        value = self.text(*keys)
        if value is None:
            raise bad_field(keys[0], "is required")
        return value

    def number(self, *keys: str) -> int | None:
        """A whole number, or a text with one. Raises RefusedError (BAD_ARGUMENT)."""
        return None if (value := self.get(*keys)) is None else read_number(value, keys[0])

    def required_number(self, *keys: str) -> int:
        """A required number. Raises RefusedError (BAD_ARGUMENT)."""
        value = self.number(*keys)
        if value is None:
            raise bad_field(keys[0], "is required")
        return value

    def check_names(self, known: Collection[str]) -> None:
        """Raises RefusedError (BAD_ARGUMENT) for a field that is none of `known`."""
        for name in self._names:
            if name not in known:
                raise unknown_name(name, known)

    def items(self, key: str) -> Sequence[object] | None:
        """A list; an empty one counts as left out. Raises RefusedError (BAD_ARGUMENT)."""
        value = self.get(key)
        if value is None:
            return None
        if not isinstance(value, list):
            raise bad_value(key, "must be a list", value)
        return value or None


def read_number(value: object, key: str) -> int:
    """A whole number, also as 3.0, or a text with one. Raises RefusedError (BAD_ARGUMENT)."""
    number = value if isinstance(value, int) and not isinstance(value, bool) else parse_integer(value)
    if isinstance(value, float) and value.is_integer() and abs(value) < 2**53:  # many languages write 3 as 3.0
        number = int(value)
    if number is not None and -(2**63) <= number < 2**63:
        return number
    raise bad_value(key, "must be a whole number", value)


def decode_json(body: bytes) -> object:
    """The JSON value of a body. Raises RefusedError (BAD_SYNTAX), with the place and the cause if it is known."""
    try:
        text = body.decode()
    except UnicodeDecodeError as exc:
        line, column = _place_of(body[: exc.start].decode())
        why = f"the byte 0x{body[exc.start]:02x} in line {line}, column {column} is not UTF-8: send the body as UTF-8"
        raise RefusedError("BAD_SYNTAX", why) from None
    try:
        return msgspec.json.decode(text)
    except RecursionError:
        why = "it is nested too deeply"
    except msgspec.DecodeError as exc:
        why = _explain(text) or str(exc)
    raise RefusedError("BAD_SYNTAX", f"the body is not JSON: {why}")


def _explain(text: str) -> str:
    """What is wrong and where, if the standard parser finds it: it reports line and column."""

    def refuse_constant(name: str) -> None:
        raise ValueError(f"JSON has no {name}; use null")

    try:
        json.loads(text, parse_constant=refuse_constant)
    except json.JSONDecodeError as exc:
        advice = _JSON_ADVICE.get(text[exc.pos : exc.pos + 1], "")
        if text[: exc.pos].rstrip().endswith(",") and text[exc.pos : exc.pos + 1] in ("}", "]"):
            advice = "remove the comma before it"
        elif exc.msg.startswith("Illegal trailing comma"):  # From Python 3.13 on, the position is that of the comma.
            advice = "remove the comma"
        return f"{exc.msg} in line {exc.lineno}, column {exc.colno}{advice and f': {advice}'}"
    except RecursionError:
        return ""
    except ValueError as exc:
        return str(exc)
    return ""


def _place_of(before: str) -> tuple[int, int]:
    return before.count("\n") + 1, len(before) - before.rfind("\n")


def refuse_dry_run_in_body(body: bytes) -> None:
    """Raise RefusedError (BAD_ARGUMENT) if a body that the route ignores asks for a dry run, as JSON or as a form.

    Otherwise `curl -X DELETE -d check=true` would really delete. Such a body is short, so only its start is searched.
    """
    for name in re.findall(r'(?:^|[&{,])\s*"?([\w-]+)"?\s*[=:](?!\s*false)', body[:4096].decode(errors="replace")):
        if find_meant_option(name) == "check":
            raise bad_field(name[:64], "has no effect in the body: for a dry run, add ?check=true to the URL")


def parse_body(body: bytes, record: str | None = None) -> Fields:
    """The fields of a JSON body, or those in its envelope. Raises RefusedError if the envelope is of another record."""
    found = decode_json(body) if body.strip() else {}
    if not isinstance(found, dict):
        raise RefusedError("BAD_SYNTAX", "the body must be a JSON object: the fields, or an envelope around them")
    inner = found.get("fields")
    if not isinstance(inner, dict):
        return Fields(found)
    Fields(found).check_names(_ENVELOPE_FIELDS)
    name = found.get("name")
    if record in ENVELOPE_NAMES and name not in (None, "", *ENVELOPE_NAMES[record]):
        raise bad_field("name", f"must be {record} here")
    return Fields(inner)
