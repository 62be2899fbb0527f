"""Requests made from the declarations of commands, routes and Kafka's messages, with values up to their limits.

Most values name something that `SETUP` has made, so that requests get past the first check.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Any
from urllib.parse import quote, urlencode

from yakt.http.rest.routes import RouteSpec
from yakt.http.rest.schemas import BODIES
from yakt.ids import ZERO_UUID, format_uuid
from yakt.line import arguments as a
from yakt.line.common_options import keys_of, option_of
from yakt.line.registry import CommandSpec
from yakt.metadata import acls
from yakt.metadata.answers import Value
from yakt.wire import schema

BROKERS = (11, 12, 13)
SETUP = (
    *(f"BROKER REGISTER {one} host=h port=1 session=3600000 alive=true" for one in BROKERS),
    "TOPIC CREATE t partitions=3 replication=2",
    "SCRAM SET t password=t",
    "ACL ADD topic/t principal=User:t operation=READ",
    "QUOTA SET user=t producer_byte_rate=1",
)
WORDS = (
    "t", "u", "User:t", "*", "11", "1", "0", "-1", "true", "compact", "10.0.0.1", "retention.ms", "min.insync.replicas",
    "metadata.version", "user", "producer_byte_rate",
)  # fmt: skip
ODD = (
    "",
    "a=b",
    "a b",
    '"',
    "\\",
    "[",
    "[z-a]",
    "@t",
    "#",
    "\n",
    "\0",
    "\x85",
    "é",
    "²",
    "\U0001f600",
    "::1",
    "%",
    ".",
)
ODD_NUMBERS = ("nan", "inf", "1e400", "-0", "9" * 19, "9" * 5000, "٣")


class Extremes:
    """All values come from one seed. `known` are the numbers and uuids that the cluster has given out."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.known_numbers: list[int] = []
        self.known_uuids: list[bytes] = []

    def one_of(self, *values: Any) -> Any:
        return self.random.choice(values)

    def rarely(self) -> bool:
        return self.random.random() < 0.15

    def number(self, low: int, high: int) -> int:
        if self.rarely():
            return int(self.one_of(low, high, high - 1, min(high, 2**31), min(high, 2**15)))
        return min(max(int(self.one_of(-1, 0, 0, 1, 1, 2, 3, *BROKERS, *BROKERS, *self.known_numbers)), low), high)

    def text(self, size: int = 32_767) -> str:
        if not self.rarely():
            return str(self.one_of("t", "t", self.one_of(*WORDS), self.one_of(*WORDS)))
        odd: str = self.one_of(*ODD, *ODD_NUMBERS)
        long = "a=" + odd * ((size - 2) // max(1, len(json.dumps(odd, ensure_ascii=False).encode()) - 2))
        return str(self.one_of(odd, odd, long, "a" * size)).encode()[:size].decode(errors="ignore")

    def uuid(self) -> bytes:
        return bytes(self.one_of(ZERO_UUID, b"\xff" * 16, self.random.randbytes(16), *self.known_uuids * 2))

    def brokers(self, most: int = 5000) -> list[int]:
        if self.rarely():
            return list(self.one_of([], [11, 11], [2**31 - 1], range(most), [11] * most))
        return self.random.sample(BROKERS, self.random.randint(1, 3))

    def named(self, *kinds: str) -> str:
        return f"{self.one_of(*kinds)}{self.text()}"

    def partition(self) -> str:
        return f"{self.text()}:{self.number(0, a.INT32_MAX)}"

    def value(self, kind: Any) -> Value:
        """A value for an argument of a line. A new type of argument needs its case here."""
        makers: Mapping[type, Callable[[], Any]] = {
            a.Integer: lambda: str(self.number(kind.low, kind.high)),
            a.OffsetOrTime: lambda: self.one_of(str(self.number(0, a.INT64_MAX)), "1970-01-01", "9999-12-31T23:59Z"),
            a.Number: lambda: self.one_of("0", "1", "1.5", "9" * 19, "0." + "0" * 18 + "1", str(2**63)),
            a.Boolean: lambda: self.one_of(*kind.choices),
            a.Choice: lambda: self.one_of(*kind.choices),
            a.Choices: lambda: ",".join(self.random.sample(kind.choices, self.one_of(1, 2, len(kind.choices)))),
            a.Text: lambda: self.text(min(kind.high, 40_000)),
            a.Host: lambda: self.text(1024),
            a.AclHost: lambda: self.text(1024),
            a.AddressText: lambda: f"{self.one_of('127.0.0.1', '', '[')}:{self.one_of(1, 0, 65536)}",
            a.UuidText: lambda: format_uuid(self.uuid()),
            a.EntityName: lambda: self.one_of("topic/t", "broker/", "broker/11", self.named(*kind.choices)),
            a.HistorySubject: lambda: self.one_of("broker/11", self.named(*kind.choices), self.partition()),
            a.ExplainSubject: lambda: self.one_of("write", f"broker/{self.number(0, a.INT32_MAX)}", self.partition()),
            a.AclResource: lambda: self.named(*(f"{word}/" for word in acls.RESOURCE_TYPES)),
            a.PartitionName: self.partition,
            a.BrokerIds: self.brokers,
            a.Names: lambda: ",".join(self.random.sample(kind.known, self.one_of(1, len(kind.known)))),
            a.TopicNames: lambda: [self.text() for _ in range(self.one_of(0, 1, 2, 30))],
            a.ReplicaAssignment: lambda: [self.brokers(9) for _ in range(self.one_of(0, 1, 1, 2, 2, 300))],
        }
        return makers[type(kind)]()  # type: ignore[no-any-return]

    def pairs(self, spec: CommandSpec, keys: Sequence[str]) -> dict[str, Value]:
        """Values for some of these keys of a command, for those that it requires, and for its free ones."""
        pairs: dict[str, Value] = {}
        for key in keys:
            option = option_of(spec, key)
            assert option is not None
            if option.required or self.random.random() < (0.4 if spec.option(key) else 0.08):
                pairs[key] = self.value(option.type)
        free = spec.free
        if free is not None and (free.required or self.rarely()):
            for _ in range(self.one_of(1, 1, 2)):
                key = self.one_of(*sorted(free.known), f"{free.prefix}a.b", free.prefix + "k" * 33_000)
                pairs[key] = self.value(free.type)
        return pairs

    def line(self, spec: CommandSpec) -> tuple[list[Value], dict[str, Value]]:
        """The words and pairs of a line of this command."""
        words = [
            self.value(argument.type)
            for argument in spec.arguments
            for _ in range(self.random.randint(argument.required, 3 if argument.repeated else 1))
        ]
        return words, self.pairs(spec, keys_of(spec))

    def json_value(self, described: Mapping[str, Any]) -> Any:
        """A value for a field of an HTTP body, by its JSON Schema; sometimes one of another type."""
        if self.random.random() < 0.03:
            return self.one_of(None, True, 1.5, 1e300, -1, 2**64, [], [[]], ["t"], {}, "\ud800", self.text())
        if "anyOf" in described:
            return self.json_value(self.one_of(*described["anyOf"]))
        if "enum" in described:
            return self.one_of(*described["enum"])
        if described["type"] == "array":
            return self.brokers(self.one_of(20_000, 200_000))
        if described["type"] in ("integer", "number"):
            return self.number(described.get("minimum", -(2**63)), described.get("maximum", 2**63 - 1))
        return self.text(self.one_of(described.get("maxLength", 32_767), 500_000))

    def route(self, route: RouteSpec, spec: CommandSpec) -> tuple[str, dict[str, Value], Any]:
        """The path, the query and the body of an HTTP request."""
        parts = {"name": self.text(300), **{key: self.number(-1, 2**63) for key in ("id", "partition", "broker")}}
        path = route.path.format(**{key: quote(str(part), safe="") for key, part in parts.items()})
        query = self.pairs(spec, [option.key for option in route.line_options]) if route.line_options else {}
        query |= {key: self.text(300) for key in route.query if self.random.random() < 0.4}
        if route.record is None:
            return path, query, None
        fields, required = BODIES[route.record]
        chosen = [name for name in fields if name in required or self.random.random() < 0.4]
        return path, query, {name: self.json_value(fields[name]) for name in chosen}

    def message(self, kind: Any, version: int, depth: int = 0) -> Any:
        """A value for a type of Kafka's protocol."""
        if (isinstance(kind, schema.Nullable) or getattr(kind, "nullable", False)) and self.random.random() < 0.3:
            return None
        match kind:
            case schema.Struct():
                fields = [field for field in kind.fields if field.is_in(version)]
                return kind.cls(**{field.name: self.message(field.type, version, depth) for field in fields})
            case schema.Nullable(of=of):
                return self.message(of, version, depth)
            case schema.Array(of=of):
                count = self.one_of(0, 3, 3, 30 if not depth else 3) if self.rarely() else self.one_of(1, 1, 2)
                return tuple(self.message(of, version, depth + 1) for _ in range(count))
            case schema.String():
                return self.text()
            case schema.Bytes():
                return self.random.randbytes(self.one_of(0, 1, 32, 32, 64, 40_000))
            case schema.Fixed(code="16s"):
                return self.uuid()
            case schema.Fixed(code="?"):
                return self.rarely()
            case schema.Fixed(code="d"):
                return self.one_of(0.0, 1.0, 1.0, -1.0, 1.5, 1e308, float("inf"), float("nan"))
            case schema.Fixed(code=code, size=size):
                low = 0 if code.isupper() else -(2 ** (8 * size - 1))
                return (
                    self.one_of(1, 2, 3, 4)
                    if size == 1 and not self.rarely()
                    else self.number(low, low + 256**size - 1)
                )
        raise AssertionError(kind)


def format_line(spec: CommandSpec, words: Sequence[Value], pairs: Mapping[str, Value]) -> bytes:
    """The shortest line with every value in quotes, and its LF."""
    items = [*map(_json, words), *(f"{key}={_json(value)}" for key, value in pairs.items())]
    return " ".join([spec.name, *items]).encode() + b"\n"


def format_target(path: str, query: Mapping[str, Value]) -> str:
    """The target of an HTTP request, which has less room than a line."""
    return f"{path}?{urlencode({key[:100]: str(value)[:300] for key, value in query.items()})}"


def _json(value: Value) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
