"""The names that users see for degraded and demoted brokers."""

from enum import StrEnum, auto

DEMOTED = "yakt.demoted"
"""The config of a broker that stores its demotion. Brokers and Kafka's controllers ignore it."""


class Demotion(StrEnum):
    """The values of the config DEMOTED."""

    MANUAL = "true"
    AUTOMATIC = "auto"
    FORBIDDEN = "false"
    """The broker is not demoted, and must not be demoted automatically."""


class Sign(StrEnum):
    """A sign that a broker sends heartbeats, but does not serve."""

    STALLED = auto()
    UNREACHABLE = auto()
    DROPPED = auto()


def parse_demotion(text: str) -> Demotion | None:
    """A value of DEMOTED, in any case, as Kafka reads booleans; None if it is invalid."""
    return next((one for one in Demotion if one == text.strip().lower()), None)
