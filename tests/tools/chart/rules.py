"""Makes `tools/chart/settings.json`, by which helm checks `settings`, from what a node declares."""

import json
import types
from typing import Annotated, Any, Union, get_args, get_origin

import attrs

from yakt.config.file import _TABLES
from yakt.config.settings import Between, FilePath, Form, TlsUse
from yakt.config.values import _PolicyTable, _Rules
from yakt.metadata.policies import TopicPolicy
from yakt.net.address import Address

_PART = r"(\\.|[^\\/])*"
_PRINCIPAL = {
    "type": "rules",
    "pattern": rf"^(subject|cn|((DEFAULT|RULE:{_PART}/{_PART}/[LU]?) *(, *|$))+)$",
    "words": "subject, cn, or rules such as RULE:CN=(.*),OU=ops/$1/L,DEFAULT",
}


def _rule(kind: Any) -> dict[str, str]:
    """Numbers are given as text, because helm would read them as floats."""
    if kind == TlsUse | None:
        return {"type": "switch", "also": "optional", "words": "true, false or optional"}
    if get_origin(kind) in (Union, types.UnionType):
        [kind] = set(get_args(kind)) - {type(None)}
    if kind == tuple[TopicPolicy, ...]:
        keys = {one.name.removesuffix("_"): _rule(one.type) for one in attrs.fields(_PolicyTable)}
        return {"type": "policies", "keys": keys, "words": "a list of policies"}
    if kind is _Rules:
        return {"type": "map", "words": "a map from configs to their bounds or allowed values"}
    if get_origin(kind) is tuple:
        item = _rule(get_args(kind)[0])
        return {**item, "type": "texts", "words": f"a list in [ ] of {item['words']}"}
    if kind is bool:
        return {"type": "switch", "words": "true or false"}
    if kind is Address:
        words = "HOST:PORT, with no variable but ${POD_INDEX} and ${HOSTNAME}, and no wildcard if it is advertised"
        return {"type": "address", "words": words}
    if kind == FilePath:
        return {"type": "text", "pattern": r"^[^~$\xa0\x{202f}][^\xa0\x{202f}]*$", "words": "the full path of a file"}
    match get_args(kind)[1] if get_origin(kind) is Annotated else kind:
        case Between(least, most, unit):
            limits = f"of at least {least}" if most == 2**63 - 1 else f"from {least} to {most}"
            words = f"a whole number {limits}" + (f" ({unit}), without a unit" if unit else "")
            return {"type": "number", "least": str(least), "most": str(most), "words": words}
        case Form(pattern, words):
            return {"type": "text", "pattern": f"^({pattern})$", "words": words.removeprefix("choose ")}
    raise AssertionError(f"the chart cannot check a setting of the type {kind}")


def rules() -> dict[str, dict[str, dict[str, str]]]:
    """By table and key."""
    return {
        name: {
            one.name: _PRINCIPAL if (name, one.name) == ("tls", "principal") else _rule(one.type)
            for one in attrs.fields(table)
        }
        for name, table in _TABLES.items()
        if name not in ("cluster", "node")
    }


def format_rules() -> str:
    """The file, with a line for each key."""
    tables = (
        f'  "{name}": {{\n' + ",\n".join(f'    "{key}": {json.dumps(rule)}' for key, rule in keys.items()) + "\n  }"
        for name, keys in rules().items()
    )
    return "{\n" + ",\n".join(tables) + "\n}\n"
