"""Converts values as people type them into those of the protocol: units, relative times and plain lists. Pure.

Only values that a node or a broker could not use as they are get converted, so no valid line changes its meaning.
"""

import re
from collections.abc import Iterator, Sequence

from yakt.line.arguments import BrokerIds, Choice, OffsetOrTime, ReplicaAssignment
from yakt.line.common_options import option_of
from yakt.line.registry import Argument, CommandSpec, Option
from yakt.line.words import KEYED
from yakt.metadata.broker_configs import find_key
from yakt.metadata.broker_keys import STATIC_KEYS
from yakt.metadata.moments import EPOCH, MILLISECOND
from yakt.metadata.units import parse_duration_ms, parse_size

_WITH_UNIT = re.compile(r"-?[0-9][0-9.,]* ?[A-Za-z]")
_IDS = r"[0-9]{1,10}(?:, ?[0-9]{1,10})*"


def convert_values(spec: CommandSpec, items: Sequence[str], now_ms: int) -> Iterator[str]:
    """Convert the arguments and `key=value` options after a command's name. Raises ValueError."""
    arguments = iter(spec.arguments)
    for item in items:
        keyed = KEYED.match(item)
        prefix = keyed[0] if keyed else ""
        declared = option_of(spec, keyed[1]) if keyed else next(arguments, None)
        value = item.removeprefix(prefix)
        if len(value) > 1 and value[0] == value[-1] == '"':
            value = value[1:-1]
        try:
            converted = _convert(declared, value, now_ms) if declared else _convert_config(spec, prefix[:-1], value)
        except ValueError as exc:
            raise ValueError(f"{keyed[1] if keyed else spec.name.lower()}: {exc}") from None
        yield item if converted is None else f"{prefix}{converted}"


def is_duration(declared: Argument | Option) -> bool:
    """Whether the value is a number of milliseconds."""
    return any(field.endswith("_ms") for field in declared.fields)


def _convert(declared: Argument | Option, value: str, now_ms: int) -> str | int | None:
    """Return the value for the protocol, or None if it stays as it is."""
    match declared.type:
        case OffsetOrTime() if value == "now" or _WITH_UNIT.match(value):
            return _absolute_time(value, now_ms)
        case Choice(choices=choices) if value not in choices and value.upper() in choices:
            return value.upper()
        case _ if isinstance(declared, Option) and declared.key.endswith("_byte_rate") and _WITH_UNIT.match(value):
            return parse_size(value.removesuffix("/s"))
        case BrokerIds() if re.fullmatch(_IDS, value):
            return _list_of(value.split(","))
        case ReplicaAssignment() if re.fullmatch(_IDS, value.replace(":", ",")):
            if "," in value and ":" not in value:
                raise ValueError(
                    f"{value} is ambiguous: write {value.replace(',', ':')} for one partition on these brokers, "
                    f"or [[{value.replace(',', '],[')}]] for one partition on each"
                )
            return f"[{','.join(_list_of(replicas.split(':')) for replicas in value.split(','))}]"
    return parse_duration_ms(value, m_is_minutes=True) if is_duration(declared) and _WITH_UNIT.match(value) else None


def _list_of(ids: Sequence[str]) -> str:
    return f"[{','.join(str(int(one)) for one in ids)}]"


def _absolute_time(value: str, now_ms: int) -> str:
    """Write `-2h` or `now` as a date and time. A number of milliseconds could be taken for an offset."""
    ago_ms = 0 if value == "now" else parse_duration_ms(value.removeprefix("-"), m_is_minutes=True)
    if ago_ms and not value.startswith("-"):
        raise ValueError(f"a time before now has a minus sign: write -{value}")
    if ago_ms > now_ms:
        raise ValueError(f"{value} is before 1970")
    return (EPOCH + (now_ms - ago_ms) * MILLISECOND).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _convert_config(spec: CommandSpec, key: str, value: str) -> int | None:
    """Convert the value of one of Kafka's own configs. A plug-in may have its own notation for units."""
    if spec.free is None or not _WITH_UNIT.match(value):
        return None
    if key not in spec.free.known and key not in STATIC_KEYS and find_key(key)[0] is None:
        return None
    if key.endswith(".ms"):
        return parse_duration_ms(value)
    return parse_size(value) if key.endswith(".bytes") else None
