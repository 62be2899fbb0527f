"""Which losses of records are probably not intended. Pure.

An edit that shortens a retention must still run unattended. So only these count as slips:

- a retention that falls below one hour or 1 MiB, which is what a wrong unit does;
- milliseconds below one day that are no whole hours, but would be whole days as seconds;
- a loss that has no new line, because the old one has vanished or is misspelt;
- a cleanup policy that removes more.
"""

from collections.abc import Mapping

from yakt.metadata import retention
from yakt.metadata.errors import nearest
from yakt.metadata.retention import KEY_OF, RULES, TOPIC_POLICY, Loss
from yakt.ops.apply.checks.broker_values import deciding_property

_HOUR_MS = 3_600_000
_DAY_MS = 24 * _HOUR_MS
_LEAST_PLAUSIBLE = {
    "retention.ms": _HOUR_MS,
    "retention.bytes": 1 << 20,
    "delete.retention.ms": _HOUR_MS,
    "offsets.retention.minutes": 60,
}
_SLIP_FACTOR = 10
"""A retention that is already that low may fall by less than this. A wrong unit is a factor of 24 or more."""


def why_slip(loss: Loss, former: Mapping[str, str], wanted: Mapping[str, str]) -> str | None:
    """The reason and the remedy; None if the loss looks intended."""
    old_name = deciding_property(loss.key, former)
    new_name = deciding_property(loss.key, wanted)

    # Whoever replaces hours by milliseconds has written a new line, and has therefore chosen the new value.
    has_new_line = new_name is not None and wanted[new_name] != former.get(new_name)
    if old_name is not None and old_name not in wanted and not has_new_line:
        misspelt = nearest(old_name, sorted(wanted.keys() - former.keys() - KEY_OF.keys()))
        if misspelt:
            return f"The file has {misspelt[0]}, which Kafka ignores, instead of {old_name}: correct that name"
        return f"The line with {old_name} has vanished, or Kafka would no longer read it: put that line back"

    if loss.key == TOPIC_POLICY:
        return "Set cleanup.policy on the topics that need it instead" if loss.is_certain else None
    if _is_implausible(loss.key, former, wanted):
        return f"That is so little that the unit may be wrong: correct {new_name}"
    if loss.is_certain and new_name is not None and (meant_ms := _meant_as_seconds(new_name, wanted[new_name])):
        meant = retention.describe_limit(loss.key, meant_ms)
        return f"The unit is milliseconds, and not seconds: for {meant}, write {new_name}={meant_ms}"
    return None


def _meant_as_seconds(name: str, text: str) -> int | None:
    """The milliseconds that were probably meant, if this value is round only as seconds."""
    number = retention.parse_limit(text)
    if not name.endswith(".ms") or number is None or not _HOUR_MS < number < _DAY_MS:
        return None
    meant_ms = number * 1000
    return meant_ms if meant_ms % _DAY_MS == 0 and number % _HOUR_MS != 0 else None


def _is_implausible(key: str, former: Mapping[str, str], wanted: Mapping[str, str]) -> bool:
    least = _LEAST_PLAUSIBLE.get(key, 0)
    old = RULES[key].default.value_in(former)
    new = RULES[key].default.value_in(wanted)
    if new is None or not 0 <= new < least:
        return False
    is_small_step = old is not None and new < old < least and old < _SLIP_FACTOR * new
    return not is_small_step
