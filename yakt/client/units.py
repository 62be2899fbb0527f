"""The names under which programs import `yakt.metadata.units`."""

from yakt.metadata.units import parse_duration_ms, parse_size

__all__ = ["parse_duration_ms", "parse_size"]
