"""Converts the values of a configuration file strictly. By default, cattrs would convert "1", 1.9 and true to 1."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Annotated, Any, NewType, TypeAlias, cast, get_args, get_origin

import attrs
import cattrs
from cattrs.gen import make_dict_structure_fn, override

from yakt.config.cluster_id import LITERAL
from yakt.config.policies import check_policy, parse_rules
from yakt.config.settings import (
    Between,
    ClusterId,
    FilePath,
    Form,
    TlsUse,
    VoterAddress,
)
from yakt.ids import CLUSTER_ID_PATTERN, CLUSTER_ID_WORDS
from yakt.metadata.policies import ConfigRule, TopicPolicy
from yakt.metadata.secret_text import REDACTED, without_secrets
from yakt.net.address import Address
from yakt.net.certificates import PrincipalRule
from yakt.net.principal_rules import check_rules

INVISIBLE = re.compile(r"[\x00-\x1f\x7f-\xa0\xad\u200b-\u200f\u2028-\u202f\u2060-\u206f\ufeff]")
_Pattern: TypeAlias = Annotated[
    str,
    Form(
        r"([A-Za-z0-9._*?-]|\[!?[A-Za-z0-9._-]+\]){1,249}",
        'one name of a topic, in which *, ? and [a-z] match as in a shell, such as "payments.*"',
    ),
]
_Rules = NewType("_Rules", tuple[ConfigRule, ...])
_NO_RULES = _Rules(())


@attrs.frozen
class _PolicyTable:
    """A TopicPolicy in the file. The underscore at the end of a name is not part of its key."""

    topics: tuple[_Pattern, ...]
    except_: tuple[_Pattern, ...] = ()
    protected: bool = False
    allow_creation: bool = True
    min_replication: Annotated[int, Between(1, 2**15 - 1)] | None = None
    max_partitions: Annotated[int, Between(1, 2**31 - 1)] | None = None
    configs: _Rules = _NO_RULES
    message: Annotated[str, Form(r"[^\x00-\x1f]{0,500}", "one line of at most 500 characters")] = ""


def _is_a(value: object) -> str:
    """Describe a value for an error message."""
    match value:
        case bool():
            return "true" if value else "false"
        case str():
            text = without_secrets(value)
            return f'the text "{text if len(text) <= 40 else text[:37] + "..."}"'
        case int() | float():
            return str(value)
        case list():
            return "an array"
        case dict():
            return "a table"
        case _:
            return f"the time {value}"


def _to_int(value: object, _: object = None) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        advice = ": remove the quotes" if isinstance(value, str) and value.isdecimal() else ""
        raise ValueError(f"a whole number is needed, found {_is_a(value)}{advice}")
    return value


def _to_bool(value: object, _: object = None) -> bool:
    if not isinstance(value, bool):
        raise ValueError(f"true or false is needed, found {_is_a(value)}")
    return value


def _to_text(value: object, _: object = None) -> str:
    if not isinstance(value, str):
        raise ValueError(f"text in quotes is needed, found {_is_a(value)}")
    return value.strip()


def _to_cluster_id(value: object, _: object) -> str:
    if isinstance(value, dict) and value.keys() == {LITERAL} and isinstance(value[LITERAL], str):
        text: str = value[LITERAL]
    else:
        text = _to_text(value)
        if REDACTED in text:
            raise ValueError(f'{_is_a(text)} looks like a secret: if it is the id, write {{ {LITERAL} = "ID" }}')
    if not re.fullmatch(CLUSTER_ID_PATTERN, text):
        raise ValueError(f"{_is_a(text)} is not allowed: {CLUSTER_ID_WORDS}")
    return text


def _to_address(value: object, _: object) -> Address:
    return Address.parse(_to_text(value))


def _to_path(value: object, kind: object) -> Path:
    text, what = _to_text(value), "file" if kind == FilePath else "directory"
    if not text or INVISIBLE.search(text):
        raise ValueError(f"a {what} is needed, found {_is_a(value)}")
    if text.startswith(("~", "$")):
        raise ValueError(f"{_is_a(text)} is not a full path: write it out, or ./{text} for a {what} of that name")
    return Path(text)


def _to_tls_use(value: object, _: object) -> TlsUse:
    if value == "optional":
        return "optional"
    if not isinstance(value, bool):
        raise ValueError(f'true or "optional" is needed, found {_is_a(value)}')
    return value


def _to_principal_rule(value: object, _: object) -> PrincipalRule:
    if isinstance(value, str) and value.lstrip().startswith(("RULE:", "DEFAULT")):
        check_rules(value)
        return "subject" if value.strip() == "DEFAULT" else value.strip()
    if value != "subject" and value != "cn":
        raise ValueError(f'"subject" or "cn" is needed, or rules such as "RULE:…,DEFAULT", found {_is_a(value)}')
    return str(value)


def _to_number_between(kind: Any) -> Callable[[object, Any], int]:
    bounds = cast(Between, get_args(kind)[1])
    unit = f" {bounds.unit}" if bounds.unit else ""

    def to_number(value: object, _: Any) -> int:
        number = _to_int(value)
        if number < bounds.least:
            raise ValueError(f"{number} is too small, at least {bounds.least}{unit}")
        if number > bounds.most:
            raise ValueError(f"{number} is too large, at most {bounds.most}{unit}")
        return number

    return to_number


def _to_text_of_form(kind: Any) -> Callable[[object, Any], str]:
    form = cast(Form, get_args(kind)[1])

    def to_text(value: object, _: Any) -> str:
        text = _to_text(value)
        if not re.fullmatch(form.pattern, text):
            raise ValueError(f"{_is_a(text)} is not allowed: {form.words}")
        return text

    return to_text


def _to_table(kind: type[attrs.AttrsInstance]) -> Callable[[object, Any], Any]:
    keywords = [field.name for field in attrs.fields(kind) if field.name.endswith("_")]
    renamed: dict[str, Any] = {name: override(rename=name.removesuffix("_")) for name in keywords}
    from_dict = make_dict_structure_fn(kind, CONVERTER, _cattrs_forbid_extra_keys=True, **renamed)

    def to_table(value: object, _: Any) -> Any:
        if not isinstance(value, dict):
            raise ValueError(f"a table is needed, found {_is_a(value)}")
        return from_dict(value, kind)

    return to_table


def _to_policy(value: object, _: object) -> TopicPolicy:
    fields = attrs.asdict(CONVERTER.structure(value, _PolicyTable), recurse=False)
    topics = tuple(sorted(fields.pop("topics")))
    excepted = tuple(sorted(fields.pop("except_")))
    policy = TopicPolicy(topics=topics, excepted=excepted, **fields)
    check_policy(policy)
    return policy


def _is_tuple(kind: Any) -> bool:
    origin: object = get_origin(kind)
    return origin is tuple


_EXAMPLES: Mapping[object, str] = {
    VoterAddress: "{ id = …, address = … }",
    TopicPolicy: "tables, each under [[controller.topic_policies]],",
}


def _to_tuple(kind: Any) -> Callable[[object, Any], tuple[Any, ...]]:
    item = get_args(kind)[0]
    example = _EXAMPLES.get(item, 'texts, ["…"],')

    def to_tuple(value: object, _: Any) -> tuple[Any, ...]:
        if not isinstance(value, list):
            raise ValueError(f"an array of {example} is needed, found {_is_a(value)}")
        if not value and item is VoterAddress:
            raise ValueError("at least one voter is needed")
        return tuple(CONVERTER.structure(value, list[item]))  # type: ignore[valid-type]

    return to_tuple


def _is_annotated_with(mark: type) -> Callable[[Any], bool]:
    return lambda kind: get_origin(kind) is Annotated and isinstance(get_args(kind)[1], mark)


CONVERTER = cattrs.Converter(detailed_validation=True)
CONVERTER.register_structure_hook(str, _to_text)
CONVERTER.register_structure_hook(bool, _to_bool)
CONVERTER.register_structure_hook(Address, _to_address)
CONVERTER.register_structure_hook(Path, _to_path)
CONVERTER.register_structure_hook_func(lambda kind: kind == FilePath, _to_path)
CONVERTER.register_structure_hook_func(lambda kind: kind == TlsUse | None, _to_tls_use)
CONVERTER.register_structure_hook_func(lambda kind: kind == PrincipalRule, _to_principal_rule)
CONVERTER.register_structure_hook_func(lambda kind: kind == bool | None, _to_bool)
CONVERTER.register_structure_hook_factory(_is_tuple, _to_tuple)
CONVERTER.register_structure_hook_factory(_is_annotated_with(Between), _to_number_between)
CONVERTER.register_structure_hook_factory(_is_annotated_with(Form), _to_text_of_form)
CONVERTER.register_structure_hook_func(lambda kind: kind == ClusterId, _to_cluster_id)
CONVERTER.register_structure_hook_factory(attrs.has, _to_table)
CONVERTER.register_structure_hook(TopicPolicy, _to_policy)
CONVERTER.register_structure_hook_func(lambda kind: kind is _Rules, lambda value, _: parse_rules(value))
