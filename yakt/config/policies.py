"""Reads and writes the `configs` of a topic policy, and checks that a policy makes sense."""

import math
from collections.abc import Mapping

from yakt.config.toml_lines import TomlPath
from yakt.metadata.config_keys import TOPIC_KEYS
from yakt.metadata.errors import nearest
from yakt.metadata.policies import ConfigRule, Meaning, TopicPolicy, is_numeric, meaning_of
from yakt.metadata.units import parse_duration_ms, parse_size


class RulesError(ValueError):
    """What is wrong with a table of rules, by the place in that table."""

    def __init__(self, faults: Mapping[TomlPath, str]) -> None:
        super().__init__("; ".join(faults.values()))
        self.faults = faults


def parse_rules(table: object) -> tuple[ConfigRule, ...]:
    """The rules in a policy's `configs`, sorted by key. Raises ValueError."""
    if not isinstance(table, dict):
        raise ValueError('a table is needed, such as { "retention.ms" = { max = "30d" } }')
    rules = []
    faults: dict[TomlPath, str] = {}
    for key, given in sorted(table.items()):
        try:
            rules.append(_parse_rule(key, given))
        except ValueError as exc:
            faults[(key,)] = str(exc)
    if faults:
        raise RulesError(faults)
    return tuple(rules)


def _parse_rule(key: str, given: object) -> ConfigRule:
    _check_key(key)
    if isinstance(given, list) and given:
        return ConfigRule(key, allowed=tuple(sorted({_parse_value(key, one) for one in given})))
    if not is_numeric(key):
        raise ValueError(f'{key} needs an array of the allowed values, such as ["{TOPIC_KEYS[key].default}"]')
    if not isinstance(given, dict) or not given:
        raise ValueError(f"{key} needs {{ min = …, max = … }}, or an array of the allowed values")
    if unknown := given.keys() - {"min", "max"}:
        raise ValueError(f'unknown key "{min(unknown)[:80]}", expected min or max')
    least = _parse_value(key, given["min"]) if "min" in given else -math.inf
    most = _parse_value(key, given["max"]) if "max" in given else math.inf
    assert not isinstance(least, str)
    assert not isinstance(most, str)
    if least > most:
        advice = ", because -1 means unlimited: remove min" if least == math.inf else ": correct one of them"
        raise ValueError(f"min = {given['min']} is more than max = {given['max']}{advice}")
    return ConfigRule(key, least, most)


def _check_key(key: str) -> None:
    if key.endswith("replication.throttled.replicas"):
        raise ValueError("a policy cannot restrict throttles, which reassignments need: remove this key")
    if key in TOPIC_KEYS:
        return
    if longer := [name for name in TOPIC_KEYS if name.startswith(f"{key}.")]:
        raise ValueError(f'topics have no config "{key}": write a name with dots in quotes, as "{longer[-1]}"')
    advice = next((f'did you mean "{near}"?' for near in nearest(key, TOPIC_KEYS)), "remove it")
    raise ValueError(f'topics have no config "{key[:80]}": {advice}')


def _parse_value(key: str, given: object) -> Meaning:
    """A bound or an allowed value, which must be one that the config can have."""
    text = str(given).lower() if isinstance(given, bool) else str(given).strip()
    if text[-1:].isalpha() and key.endswith((".ms", ".bytes")):
        text = str(parse_duration_ms(text) if key.endswith(".ms") else parse_size(text))
    wrong = TOPIC_KEYS[key].check(text)
    value = meaning_of(key, text)
    if wrong is not None or value is None:
        raise ValueError(f'{key} cannot be "{text[:80]}": {wrong}')
    return value


def check_policy(policy: TopicPolicy) -> None:
    """Raise ValueError for a policy that could never refuse anything."""
    if not set(policy.topics) - set(policy.excepted):
        raise ValueError('this policy applies to no topic: list a pattern in topics, such as "*", and not in except')
    if policy == TopicPolicy(topics=policy.topics, excepted=policy.excepted, message=policy.message):
        raise ValueError(
            "this policy has no rule, and cannot relax another one: add protected = true, allow_creation = false, "
            "min_replication, max_partitions or configs"
        )


def as_table(policy: TopicPolicy) -> dict[str, object]:
    """The TOML table that is read as this policy."""
    table = {name: getattr(policy, name) for name in policy.__struct_fields__ if getattr(policy, name) is not None}
    table["except"] = table.pop("excepted")
    table["configs"] = {rule.key: _rule_as_value(rule) for rule in policy.configs}
    return table


def _rule_as_value(rule: ConfigRule) -> object:
    def text(value: Meaning) -> str:
        return "-1" if value == math.inf else str(value)

    if rule.allowed:
        return tuple(map(text, rule.allowed))
    bounds = {"min": text(rule.least)} if rule.least > -math.inf else {}
    return bounds if bounds and rule.most == math.inf else {**bounds, "max": text(rule.most)}
