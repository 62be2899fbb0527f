"""Warns before a partition goes to a broker that would keep less of it than one of its present brokers does.

A new preferred leader counts like a new replica: once it leads, its followers delete whatever it has deleted.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from yakt.metadata import retention
from yakt.metadata.printable import printable
from yakt.metadata.retention import CLEANUP_POLICY, TOPIC_POLICY, parse_policy
from yakt.ops.brokers.admin import Admin, Failure, Resource
from yakt.ops.brokers.defaults import Value, effective_values, retention_values
from yakt.ops.brokers.model import some_partitions
from yakt.ops.reassign.model import Entry, PartitionName, Retentions, name_of, new_brokers

WARNINGS_MAX = 10
_BROKER_KEYS = tuple(name for names in retention.PROPERTIES_OF.values() for name in names)
_KEY_OF = {names[0]: key for key, names in retention.PROPERTIES_OF.items()}
"""The key in `retention.KEYS`, by the name under which `effective_values` has its default."""
_TOPIC_KEYS = tuple(key for key in retention.TOPIC_KEYS if key in retention.PROPERTIES_OF)

_Defaults = Mapping[int, Mapping[str, Value]]


class _Shortfall(NamedTuple):
    """A default by which the broker `receiver` keeps less than the broker `holder`."""

    receiver: int
    key: str
    holder: int


async def read_retentions(admin: Admin, brokers: Iterable[int], topics: Iterable[str]) -> Retentions:
    """Ask these live brokers. Raises ContactLost."""
    defaults = {}
    unknown = {}
    for resource, configs in (await admin.describe_configs(map(Resource.broker, brokers), _BROKER_KEYS)).items():
        if isinstance(configs, Failure):
            unknown[int(resource.name)] = str(configs)
        else:
            properties = {key: config.value for key, config in configs.items() if config.value is not None}
            defaults[int(resource.name)] = effective_values(properties)

    own = {}
    distinct = {tuple(map(retention_values(values).get, _TOPIC_KEYS)) for values in defaults.values()}
    if len(distinct) > 1:
        for resource, configs in (await admin.describe_configs(map(Resource.topic, topics), _TOPIC_KEYS)).items():
            if not isinstance(configs, Failure):
                own[resource.name] = {key: config.value for key, config in configs.items() if config.is_own}
    return Retentions(defaults, unknown, own)


def brokers_to_compare(entries: Sequence[Entry]) -> set[int]:
    """The old and new brokers of the entries that give a broker a replica or the preferred leadership."""
    return {broker for entry in entries if _receivers(entry) for broker in (*entry.replicas, *(entry.was or ()))}


def with_absent_receivers(retentions: Retentions, entries: Sequence[Entry]) -> Retentions:
    """Add the receivers that were not asked to the unknown ones. They get their partitions as soon as they return."""
    absent = {broker for entry in entries for broker in _receivers(entry)} - retentions.defaults.keys()
    return retentions._replace(unknown={**dict.fromkeys(absent, "it is down"), **retentions.unknown})


def retention_warnings(entries: Sequence[Entry], retentions: Retentions) -> list[str]:
    """One warning for each broker and default, and one for all brokers whose defaults are unknown."""
    warnings = []
    if unknown := sorted(brokers_to_compare(entries).intersection(retentions.unknown)):
        others = f" and {len(unknown) - 1} more" if len(unknown) > 1 else ""
        reason = retentions.unknown[unknown[0]]
        warnings.append(f"the retention of broker {unknown[0]}{others} is unknown, and was not compared: {reason}")

    defaults = retentions.defaults
    affected: defaultdict[tuple[int, str], dict[PartitionName, int]] = defaultdict(dict)
    for entry, (receiver, key, holder) in _shortfalls(entries, defaults):
        if _applies(key, entry.topic, retentions.topics.get(entry.topic), defaults[receiver]):
            affected[receiver, key].setdefault(name_of(entry), holder)

    for (receiver, key), holders in sorted(affected.items())[:WARNINGS_MAX]:
        holder = next(iter(holders.values()))
        warnings.append(
            f"broker {receiver} would delete records of {some_partitions(list(holders))} that are kept now: its {key} "
            f"is {defaults[receiver][key]}, but broker {holder} has {defaults[holder][key]}; first make the brokers "
            "agree, as `yakt check --bootstrap-server` advises"
        )
    if len(affected) > WARNINGS_MAX:
        warnings.append(f"further brokers or defaults would delete records too: {len(affected) - WARNINGS_MAX} more")
    return list(map(printable, warnings))


def _receivers(entry: Entry) -> set[int]:
    receivers = set(new_brokers(entry))
    if entry.was and entry.replicas[0] != entry.was[0]:
        receivers.add(entry.replicas[0])
    return receivers


def _shortfalls(entries: Sequence[Entry], defaults: _Defaults) -> Iterator[tuple[Entry, _Shortfall]]:
    @cache
    def between(receiver: int, holder: int) -> list[_Shortfall]:
        keys = _keys_that_keep_less(defaults.get(receiver, {}), defaults.get(holder, {}))
        return [_Shortfall(receiver, key, holder) for key in keys]

    for entry in entries:
        for receiver in _receivers(entry):
            for holder in entry.was or ():
                for shortfall in between(receiver, holder):
                    yield entry, shortfall


def _keys_that_keep_less(new: Mapping[str, Value], old: Mapping[str, Value]) -> Iterator[str]:
    """Brokers whose defaults are unknown have a warning of their own."""
    for loss in retention.losses_of_defaults(retention_values(old), retention_values(new)):
        if loss.is_certain:
            yield retention.PROPERTIES_OF[loss.key][0]


def _applies(name: str, topic: str, own: Mapping[str, str | None] | None, defaults: Mapping[str, Value]) -> bool:
    """Whether one of a broker's `defaults` decides for this topic. If the topic's configs are unknown, it may."""
    key = _KEY_OF[name]
    if key not in _TOPIC_KEYS:
        return topic == "__consumer_offsets"
    if own is None:
        return True
    if key in own:
        return False
    policy = own.get(TOPIC_POLICY, defaults.get(CLEANUP_POLICY))
    return key == TOPIC_POLICY or policy is None or retention.RULES[key].policy in parse_policy(str(policy))
