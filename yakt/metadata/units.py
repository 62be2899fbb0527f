"""Durations and sizes as people write them: `7d`, `10GiB`. Pure."""

import re
from collections.abc import Mapping
from fractions import Fraction

_QUANTITY = re.compile(r"([0-9]{1,19}(?:\.[0-9]{1,9})?) ?([A-Za-z]+)")
_MILLISECONDS: Mapping[str, int] = {"ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
_BYTES: Mapping[str, int] = {
    "b": 1,
    **{f"{prefix}b": 1000**power for power, prefix in enumerate("kmgt", 1)},
    **{f"{prefix}ib": 1024**power for power, prefix in enumerate("kmgt", 1)},
}
_TIME_UNITS = "one of the units ms, s, min, h and d, such as 7d"
_SIZE_UNITS = "one of the units B, KiB, MiB, GiB, TiB, KB, MB, GB and TB, such as 50MiB"


def parse_duration_ms(text: str, *, m_is_minutes: bool = False) -> int:
    """Parse a number with a unit of time. Raises ValueError, whose message names the choices.

    `m_is_minutes` accepts `5m`, but not `5M`. It is for values where somebody who means months loses no data.
    """
    found = _QUANTITY.fullmatch(text)
    if found is None:
        raise ValueError(f"{text[:64]!r} is not a duration: write one number with {_TIME_UNITS}")
    number, unit = found[1], "min" if m_is_minutes and found[2] == "m" else found[2].lower()
    if unit == "m":
        raise ValueError(
            f"{text!r} is ambiguous: write {number}min for minutes, {number}ms for milliseconds, "
            f"or {float(number) * 30:.15g}d for months of 30 days"
        )
    if unit not in _MILLISECONDS:
        raise ValueError(f"{text[:64]!r} has an unknown unit: use {_TIME_UNITS}")
    duration_ms = Fraction(number) * _MILLISECONDS[unit]
    if duration_ms.denominator != 1:
        raise ValueError(f"{text!r} is not a whole number of milliseconds")
    return int(duration_ms)


def parse_size(text: str) -> int:
    """Parse a number with a unit into bytes, rounding down. Raises ValueError, whose message names the choices."""
    found = _QUANTITY.fullmatch(text)
    if found is None:
        raise ValueError(f"{text[:64]!r} is not a size: write one number with {_SIZE_UNITS}")
    number, unit = found.groups()
    if unit.lower() not in _BYTES or (unit[0].isupper() and unit.endswith("b")):  # Mb usually means megabits.
        raise ValueError(f"{text[:64]!r} has an unknown or ambiguous unit: use {_SIZE_UNITS}")
    size = Fraction(number) * _BYTES[unit.lower()]
    if 0 < size < 1:
        raise ValueError(f"{text!r} is less than one byte")
    return int(size)
