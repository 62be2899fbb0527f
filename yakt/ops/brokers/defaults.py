"""The defaults of brokers that decide which records are kept or accepted, in a form that can be compared. Pure.

DescribeConfigs has already applied the stored configs to a broker's file, but has not converted any units.
"""

from collections.abc import Collection, Mapping
from typing import TypeAlias

from yakt.metadata import retention
from yakt.metadata.config_keys import LONG_MAX
from yakt.metadata.retention import CLEANUP_POLICY, Limit

Value: TypeAlias = int | str
TIMESTAMP_TYPE = "log.message.timestamp.type"
TIMESTAMP_BOUNDS = ("log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms")
TIMESTAMP_DIFFERENCE = "log.message.timestamp.difference.max.ms"
"""Before Kafka 4.0, this property stands in for each of the `TIMESTAMP_BOUNDS` that sets no limit."""
_MIN_ISR = Limit("min.insync.replicas", 1)
_LIMITS = (*retention.LIMITS, Limit("message.max.bytes", 1_048_588), _MIN_ISR)
KEYS = (
    *(key for limit in _LIMITS for key in limit.keys),
    *TIMESTAMP_BOUNDS,
    TIMESTAMP_DIFFERENCE,
    TIMESTAMP_TYPE,
    CLEANUP_POLICY,
)
"""The properties that `effective_values` reads."""


def effective_values(properties: Mapping[str, str]) -> dict[str, Value]:
    """The values by which a broker acts. A default that the broker has not reported is missing."""
    values: dict[str, Value | None] = {}
    for limit in _LIMITS:
        if not properties.keys().isdisjoint(limit.keys):
            values[limit.key] = limit.value_in(properties)

    for key in TIMESTAMP_BOUNDS:
        if key in properties:
            deciding_key = TIMESTAMP_DIFFERENCE if properties[key] == str(LONG_MAX) else key
            values[key] = Limit(deciding_key, LONG_MAX).value_in(properties)

    values[TIMESTAMP_TYPE] = properties.get(TIMESTAMP_TYPE)
    if CLEANUP_POLICY in properties:
        values[CLEANUP_POLICY] = ",".join(sorted(retention.parse_policy(properties[CLEANUP_POLICY])))
    return {key: value for key, value in values.items() if value is not None}


def retention_values(values: Mapping[str, Value]) -> retention.Values:
    """A broker's `effective_values` in the form that `retention.losses_of_defaults` judges."""
    return {key: str(values[names[0]]) for key, names in retention.PROPERTIES_OF.items() if names[0] in values}


def safest_value(key: str, values: Collection[Value]) -> Value | None:
    """The one of these values that keeps and accepts all records that the others do, if there is one."""
    if key in (TIMESTAMP_TYPE, _MIN_ISR.key):  # A higher min ISR keeps more records, but accepts fewer.
        return None
    if key == CLEANUP_POLICY:
        mildest = retention.mildest_policy(retention.parse_policy(str(value)) for value in values)
        # Not every release supports an empty policy.
        return ",".join(sorted(mildest)) if mildest else None
    return retention.highest(map(int, values))
