"""Lines drawn from the declarations: what hypothesis tries of each command, a new one too."""

import json
from collections.abc import Callable, Mapping

from hypothesis import strategies as st

from yakt.ids import format_uuid
from yakt.line import arguments as a
from yakt.line.common_options import keys_of, option_of
from yakt.line.registry import CommandSpec
from yakt.metadata import acls
from yakt.metadata.answers import Value
from yakt.metadata.moments import TIME_MS_MAX, Time

TEXTS = st.text(st.characters(codec="utf-8"), min_size=1, max_size=12) | st.sampled_from(
    ["a=b", "@t", "#x", '"', "[1]", "{}", "a,b", "null", "007", "\x7f", "\n* event", "é", "true", "x y"]
)
_BROKERS = st.lists(st.integers(0, 2**31 - 1), max_size=4)
_NAMED = st.sampled_from(("topic", "group", "client-metrics")).flatmap(lambda kind: TEXTS.map(lambda n: f"{kind}/{n}"))
_PARTITIONS = st.tuples(TEXTS, st.integers(0, 2**31 - 1)).map(lambda pair: f"{pair[0]}:{pair[1]}")
_BROKER_ENTITIES = st.integers(0, 2**31 - 1).map("broker/{}".format)

VALUES: Mapping[type, Callable[..., st.SearchStrategy[Value]]] = {
    a.Integer: lambda kind: st.integers(kind.low, kind.high).map(str),
    a.OffsetOrTime: lambda _: (st.integers(0, a.INT64_MAX) | st.integers(0, TIME_MS_MAX).map(Time)).map(str),
    a.Number: lambda _: st.floats(0, 1e18).map(lambda number: f"{number:.9f}"),
    a.Boolean: lambda _: st.sampled_from(("true", "false")),
    a.Text: lambda kind: (TEXTS if kind.low else TEXTS | st.just("")).filter(lambda t: len(t.encode()) <= kind.high),
    a.AddressText: lambda _: st.integers(1, 65535).map(lambda port: f"10.0.0.4:{port}"),
    a.AclHost: lambda _: TEXTS.filter(lambda host: host.count(":") < 2),
    a.Host: lambda _: TEXTS.filter(lambda host: not host.startswith("[")),
    a.Choice: lambda kind: st.sampled_from(kind.choices),
    a.Choices: lambda kind: st.lists(st.sampled_from(kind.choices), min_size=1).map(",".join),
    a.UuidText: lambda _: st.binary(min_size=16, max_size=16).map(format_uuid),
    a.EntityName: lambda _: _NAMED | _BROKER_ENTITIES | st.just("broker/"),
    a.ExplainSubject: lambda _: _PARTITIONS | _BROKER_ENTITIES | st.just("write"),
    a.AclResource: lambda kind: st.sampled_from(tuple(acls.RESOURCE_TYPES)).flatmap(
        lambda word: (
            st.just("cluster/")
            if word == "cluster"
            else (TEXTS | st.just("") if kind.is_open else TEXTS).map(lambda name: f"{word}/{name}")
        )
    ),
    a.HistorySubject: lambda _: _NAMED | _PARTITIONS.filter(lambda name: "/" not in name) | TEXTS.map("user/{}".format),
    a.ReplicaAssignment: lambda _: st.lists(_BROKERS, max_size=3),
    a.BrokerIds: lambda _: _BROKERS,
    a.Names: lambda kind: st.lists(st.sampled_from(kind.known), min_size=1, max_size=3),
    a.TopicNames: lambda _: st.lists(st.sampled_from(("a", "b.c", "1")), min_size=1, max_size=3),
    a.PartitionName: lambda _: _PARTITIONS,
}
"""What each type of argument reads. A new type needs its line here."""


def values_of(kind: a.ArgumentType) -> st.SearchStrategy[Value]:
    return VALUES[type(kind)](kind)


@st.composite
def arguments_of(draw: st.DrawFn, spec: CommandSpec) -> tuple[list[Value], dict[str, Value]]:
    """Words and pairs that a line of this command may hold; `refuse` of its declaration may still refuse them."""
    words: list[Value] = []
    for argument in spec.arguments:
        if not argument.required and not draw(st.booleans()):
            break
        count = draw(st.integers(1, 3)) if argument.repeated else 1
        words += [draw(values_of(argument.type)) for _ in range(count)]
    needed = [option.key for option in spec.options if option.required]
    others = draw(st.lists(st.sampled_from(sorted(keys_of(spec))), unique=True, max_size=5)) if keys_of(spec) else []
    pairs: dict[str, Value] = {}
    for key in draw(st.permutations(list(dict.fromkeys((*needed, *others))))):
        option = option_of(spec, key)
        assert option is not None
        pairs[key] = draw(values_of(option.type))
    if spec.free is not None:
        keys = st.from_regex(r"[a-z][a-zA-Z0-9._-]{0,9}", fullmatch=True).map(spec.free.prefix.__add__)
        free = draw(
            st.lists(keys.filter(lambda key: option_of(spec, key) is None), unique=True, min_size=1, max_size=3)
        )
        pairs.update({key: draw(values_of(spec.free.type)) for key in free})
    return words, pairs


def line_of(spec: CommandSpec, words: list[Value], pairs: dict[str, Value]) -> bytes:
    """The line that says this, with every value in quotes."""
    items = [json.dumps(word) for word in words] + [f"{key}={json.dumps(value)}" for key, value in pairs.items()]
    return " ".join([spec.name, *items]).encode()
