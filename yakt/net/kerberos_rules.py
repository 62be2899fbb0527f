"""Kafka's `sasl.kerberos.principal.to.local.rules`, which derive a user name from a Kerberos principal. Pure.

Commas separate the rules, and the first rule that applies wins. `DEFAULT` gives the first component of a principal in
the default realm. `RULE:[n:format](condition)s/old/new/g/L` applies to principals with n components:

- In the format, `$0` is the realm, and `$1` and `$2` are the components.
- The condition must match the whole formatted text.
- `s/old/new/` replaces the first match, and with `g` all matches.
- `L` and `U` change the result to lower or upper case.

Everything after the bracket is optional. Kafka notices a `$` that refers to nothing only during a login, whereas such
a rule is refused here. Unlike in Kafka, an empty result and a principal with an escaped character name no user.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from yakt.net.java_regex.pattern import JavaPattern, UncertainError, compile_java
from yakt.net.principal_rules import in_case

_RULE = re.compile(
    r"""RULE:\[ (?P<count>[0-9]{1,9}) : (?P<format>[^\]]*) \]
    (?: \( (?P<condition>[^)]*) \) )?
    (?: s/ (?P<old>[^/]*) / (?P<new>[^/]*) / (?P<everywhere>g)? )?
    /? (?P<case>[LU]?)""",
    re.VERBOSE,
)
_PARAMETER = re.compile(r"\$([0-9]*)")
_PRINCIPAL = re.compile(r"(?P<name>[^/@\\]*(?:/[^/@\\]*)?)@(?P<realm>[^/@\\]+)")


class _Rule(NamedTuple):
    component_count: int
    format: str
    condition: JavaPattern | None
    old: JavaPattern | None
    new: str
    replaces_all: bool
    case: str

    def apply(self, realm: str, components: list[str]) -> str | None:
        """The result of this rule; None if the rule does not apply. Raises UncertainError."""
        if len(components) != self.component_count:
            return None
        parameters = [realm, *components]
        text = _PARAMETER.sub(lambda found: parameters[int(found[1])], self.format)
        if self.condition is not None and not self.condition.matches(text):
            return None
        if self.old is not None:
            replace = self.old.replace_all if self.replaces_all else self.old.replace_first
            text = replace(self.new, text)
        return in_case(text, self.case)

    def doubts(self) -> Iterator[str]:
        if self.condition is not None:
            yield from self.condition.doubts()
        if self.old is not None:
            yield from self.old.doubts(self.new)


def check_kerberos_rules(rules: str) -> None:
    """Raise ValueError, whose message says which rule is wrong, unless all are valid."""
    _parse(rules)


def doubtful_kerberos_rules(rules: str) -> Iterator[tuple[int, str]]:
    """The number of each rule that could give another user than in Kafka, from 1, with the reason."""
    for number, rule in enumerate(_parse(rules), 1):
        if rule is not None:
            for doubt in rule.doubts():
                yield number, doubt


def user_of(rules: str, principal: str, default_realm: str) -> str:
    """The user name for a principal such as `kafka/k1.example@EXAMPLE.COM`; "" if the principal may not log in."""
    parts = _PRINCIPAL.fullmatch(principal)
    if parts is None:
        return ""
    components = parts["name"].split("/")
    by_default = components[0] if parts["realm"] == default_realm else None
    for rule in _parse(rules):
        try:
            user = by_default if rule is None else rule.apply(parts["realm"], components)
        except UncertainError:
            return ""  # A later rule could name another user than Kafka does.
        if user is not None:
            return "" if "/" in user or "@" in user else user
    return ""


@lru_cache(8)
def _parse(rules: str) -> tuple[_Rule | None, ...]:
    """None stands for DEFAULT."""
    return tuple(None if text == "DEFAULT" else _parse_rule(text) for text in map(str.strip, rules.split(",")))


def _parse_rule(text: str) -> _Rule:
    found = _RULE.fullmatch(text)
    if found is None:
        raise ValueError(f'"{text[:80]}" is not a rule: write DEFAULT or RULE:[N:FORMAT](CONDITION)s/OLD/NEW/')
    count = int(found["count"])
    for number in _PARAMETER.findall(found["format"]):
        if not number or int(number) > count:
            raise ValueError(f"${number} in {text[:80]} is no part of a principal: use $0 to ${count}")

    condition = None if found["condition"] is None else compile_java(found["condition"])
    old = None if found["old"] is None else compile_java(found["old"])
    new = "" if old is None else _replacement(found["new"], old)
    return _Rule(count, found["format"], condition, old, new, bool(found["everywhere"]), found["case"])


def _replacement(text: str, pattern: JavaPattern) -> str:
    """Java refuses a group that the pattern lacks, and a final backslash. The rules for certificates do not."""
    without_escapes = re.sub(r"\\.", " ", text)
    if pattern.count_missing_groups(text) or "\\" in without_escapes:
        raise ValueError(f"the replacement {text[:80]} has a $ or \\ that refers to nothing: write \\$ or \\\\")
    return pattern.template(text)
