"""The types of arguments: how each is written in a line, and what the command holds for it. No type knows a command.

The message of a ValueError that `read` raises is put after the name of the argument, as in "port must be a whole
number, not x".
"""

import json
import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from typing import Protocol, cast

import msgspec

from yakt.ids import Uuid, format_uuid, parse_uuid
from yakt.metadata import acls
from yakt.metadata.answers import Value
from yakt.metadata.entities import CLIENT_KINDS, CLUSTER, Entity, TopicPartition
from yakt.metadata.moments import EPOCH, MILLISECOND, TIME_MS_MAX, Moment, Time
from yakt.metadata.printable import printable
from yakt.metadata.secret_text import start_without_secrets
from yakt.net.address import Address

INT32_MAX = 2**31 - 1
INT64_MAX = 2**63 - 1
REPLICAS_MAX = 2**15 - 1
"""Kafka stores the number of replicas of a partition in 16 bits."""
ENTITY_KINDS = ("topic", "broker", "group", "client-metrics")
"""The kinds of entity that can have configs."""
NAMED_KINDS = frozenset(ENTITY_KINDS) - {"broker"}
"""The kinds whose entities may have any name."""
SHOWN_SIZE_MAX = 64
"""The maximum number of characters of an invalid value that an error message repeats."""

_INTEGER = re.compile(r"-?[0-9]{1,40}")
_NUMBER = re.compile(r"[0-9]{1,19}(\.[0-9]{1,19})?")
_ID = re.compile(r"[0-9]{1,10}")
_TOPIC = re.compile(r"[A-Za-z0-9._-]{1,249}")
_TIME = re.compile(r"([0-9]{4}-[0-9]{2}-[0-9]{2}(?:[T ][0-9:.,]{2,18})?)( ?Z| UTC| ?[-+ ][0-9:]{2,5})?")
"""The + of a time zone arrives as a space if the query of a URL was not percent-encoded."""
TIMES_MS = range(1_500_000_000_000, 4_200_000_000_000)
"""Numbers in this range are read as Unix times in ms (2017 to 2103), because no log has offsets this large."""


def plain_value(value: object) -> Value:
    """Convert a value to its form in a line: a string, or a JSON list or object. Numbers and booleans become
    strings.
    """
    match value:
        case str() | dict() | list():
            return value
        case tuple():
            return list(value)
        case bool():
            return "true" if value else "false"
        case None:
            return ""
        case _:
            return str(value)


def shown(value: Value) -> str:
    """Shorten an invalid value for use in an error message."""
    text = printable(value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":")))
    return start_without_secrets(text, SHOWN_SIZE_MAX) or "empty"


def parse_integer(value: object) -> int | None:
    """Parse a whole number, in a line or an HTTP request. Returns None if the value is not one.

    Only ASCII digits with an optional minus sign are accepted. Surrounding spaces are ignored.
    """
    return int(value) if isinstance(value, str) and _INTEGER.fullmatch(value.strip()) else None


class ArgumentType(Protocol):
    """How one argument is read and written."""

    @property
    def form(self) -> str:
        """A word or two that HELP shows as the placeholder for this argument."""
        ...

    @property
    def choices(self) -> tuple[str, ...]:
        """The possible values, for completion; empty if they cannot be listed."""
        ...

    def read(self, value: Value) -> object:
        """Convert a value from a line to the value of the command's field. Raises ValueError."""
        ...

    def write(self, value: object) -> Value:
        """The reverse of `read`. Anything that `read` cannot return is written so that `read` refuses it."""
        ...


class _WrittenPlainly(msgspec.Struct, frozen=True):
    """A type whose values are written with `plain_value`."""

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return plain_value(value)


class Integer(_WrittenPlainly, frozen=True):
    """A whole number from `low` to `high`, both inclusive."""

    low: int = 0
    high: int = INT64_MAX
    form: str = "number"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> int:
        """See `ArgumentType.read`."""
        number = parse_integer(value)
        if number is None:
            raise ValueError(f"must be a whole number, not {shown(value)}")
        if number < self.low:
            raise ValueError(f"must be at least {self.low}, not {value}")
        if number > self.high:
            raise ValueError(f"must be at most {self.high}, not {value}")
        return number


class OffsetOrTime(_WrittenPlainly, frozen=True):
    """An offset, or a time in the form of ISO 8601, of Kafka's logs, or in ms. A time without a zone is in UTC."""

    form: str = "offset|time"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> Moment:
        """See `ArgumentType.read`."""
        if (number := parse_integer(value)) is not None:
            return Time(number) if number in TIMES_MS else Integer().read(value)
        parts = _TIME.fullmatch(value.upper().strip("[] ")) if isinstance(value, str) else None
        if parts is None or (parts[2] and len(parts[1]) == len("2026-03-01")):
            raise ValueError(f"must be an offset, or a time such as 2026-03-01T14:05:00Z, not {shown(value)}")
        try:
            zone = (parts[2] or "").strip().replace("UTC", "Z")
            time = datetime.fromisoformat(parts[1] + (f"+{zone}" if zone[:1].isdigit() else zone))
        except ValueError:
            raise ValueError(
                f"must be a valid date and time, such as 2026-03-01T14:05:00Z, not {shown(value)}"
            ) from None
        time_ms = (time.replace(tzinfo=time.tzinfo or UTC) - EPOCH) // MILLISECOND
        if not 0 <= time_ms <= TIME_MS_MAX:
            raise ValueError(f"must be a time between 1970 and 9999, not {shown(value)}")
        return Time(time_ms)


class Number(msgspec.Struct, frozen=True):
    """A number without a sign, which may have a fraction."""

    form: str = "number"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> float:
        """See `ArgumentType.read`."""
        if not isinstance(value, str) or not _NUMBER.fullmatch(value):
            raise ValueError(f"must be a number such as 1048576 or 12.5, not {shown(value)}")
        number = float(value)
        exact = Decimal(value)
        nearest = Decimal(repr(number))
        if nearest != exact and exact == exact.to_integral_value():  # whole numbers from 2^53 on
            raise ValueError(
                f"cannot be {shown(value)} exactly: the nearest number that can be stored is {nearest:.0f}"
            )
        return number

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`. The number has no exponent."""
        return f"{Decimal(repr(value)):f}".removesuffix(".0") if isinstance(value, float) else plain_value(value)


class Boolean(_WrittenPlainly, frozen=True):
    """`true` or `false`."""

    form: str = "true|false"
    choices: tuple[str, ...] = ("true", "false")

    def read(self, value: Value) -> bool:
        """See `ArgumentType.read`."""
        if value == "true":
            return True
        if value == "false":
            return False
        raise ValueError(f"must be true or false, not {shown(value)}")


class Text(_WrittenPlainly, frozen=True):
    """A string of `low` to `high` bytes of UTF-8. The command decides which strings are valid."""

    high: int = 32767
    low: int = 0
    form: str = "text"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> str:
        """See `ArgumentType.read`. The message does not repeat the value, which may be a password."""
        if not isinstance(value, str):
            raise ValueError("must be a string: put it in quotes")
        try:
            size = len(value.encode())
        except UnicodeEncodeError:
            raise ValueError("must be a valid string, but contains an unpaired UTF-16 surrogate") from None
        if size > self.high:
            raise ValueError(f"must be at most {self.high} bytes long, but has {size}")
        if size < self.low:
            raise ValueError("must not be empty")
        return value


class Host(_WrittenPlainly, frozen=True):
    """A host name or an IP address. The controller decides which are valid."""

    form: str = "host"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> str:
        """See `ArgumentType.read`. An IPv6 address may have brackets, as it has before a port."""
        text = Text(1024, low=1).read(value)
        return text[1:-1] if text.startswith("[") and text.endswith("]") and ":" in text else text


class AddressText(_WrittenPlainly, frozen=True):
    """The address of a listener, `host:port`."""

    form: str = "host:port"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> str:
        """See `ArgumentType.read`."""
        address = Address.parse(Text(300, low=1).read(value))
        if address.is_wildcard or not address.port:
            raise ValueError(f"must be an address that others can connect to, not {shown(value)}")
        return str(address)


class Choice(msgspec.Struct, frozen=True):
    """One of a fixed set of words. If the command's field is a number, `numbers` gives the number for each word."""

    choices: tuple[str, ...]
    numbers: Mapping[str, int] | None = None

    @classmethod
    def of_numbers(cls, numbers: Mapping[str, int]) -> "Choice":
        """One of the words that stand for these numbers."""
        return cls(tuple(numbers), numbers)

    @property
    def form(self) -> str:
        """The choices themselves."""
        return "|".join(self.choices)

    def read(self, value: Value) -> str | int:
        """See `ArgumentType.read`."""
        if not isinstance(value, str) or value not in self.choices:
            raise ValueError(f"must be one of {', '.join(self.choices)}, not {shown(value)}")
        return value if self.numbers is None else self.numbers[value]

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return next((word for word, number in (self.numbers or {}).items() if number == value), plain_value(value))


class Choices(msgspec.Struct, frozen=True):
    """One or more of a fixed set of words, in any case, comma-separated or as a list. The command holds their
    numbers.
    """

    numbers: Mapping[str, int]

    @property
    def choices(self) -> tuple[str, ...]:
        """The words."""
        return tuple(self.numbers)

    @property
    def form(self) -> str:
        """Show one of the choices, and indicate that several can be given."""
        return "WORD,…"

    def read(self, value: Value) -> tuple[int, ...]:
        """See `ArgumentType.read`. Each number is there once, in the order of the words."""
        given = value.split(",") if isinstance(value, str) else value
        if not isinstance(given, list) or not given or not all(isinstance(word, str) for word in given):
            raise ValueError(f"must be a comma-separated list of {', '.join(self.choices)}")
        words = [str(word).upper() for word in given]
        for word in words:
            if word not in self.numbers:
                raise ValueError(f"must be one or more of {', '.join(self.choices)}, not {shown(word)}")
        return tuple(self.numbers[word] for word in dict.fromkeys(words))

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        words = {number: word for word, number in self.numbers.items()}
        if isinstance(value, tuple) and all(number in words for number in value):
            return ",".join(words[number] for number in value)
        return plain_value(value)


class UuidText(msgspec.Struct, frozen=True):
    """A uuid in Kafka's form."""

    form: str = "uuid"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> Uuid:
        """See `ArgumentType.read`."""
        try:
            return parse_uuid(value if isinstance(value, str) else "")
        except ValueError:
            raise ValueError(f"must be a uuid, 22 characters of base64url, not {shown(value)}") from None

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return format_uuid(Uuid(value)) if isinstance(value, bytes) else plain_value(value)


class EntityName(msgspec.Struct, frozen=True):
    """An entity that can have configs, written `kind/name`. `broker/` is the default for all brokers."""

    form: str = "kind/name"
    choices: tuple[str, ...] = tuple(f"{kind}/" for kind in ENTITY_KINDS)

    def read(self, value: Value) -> Entity:
        """See `ArgumentType.read`."""
        kind, slash, name = value.partition("/") if isinstance(value, str) else ("", "", "")
        if not slash or kind not in ENTITY_KINDS:
            raise ValueError(
                "must be topic/NAME, broker/ID, broker/ (the default of all brokers), group/NAME or "
                f"client-metrics/NAME, not {shown(value)}"
            )
        if kind == "broker":
            if name and (not _ID.fullmatch(name) or int(name) > INT32_MAX):
                raise ValueError(f"must be broker/ and an id, or broker/ alone for all brokers, not {shown(value)}")
            return Entity(kind, str(int(name)) if name else "")
        if not name:
            raise ValueError(f"must have a name after {kind}/")
        return Entity(kind, name)

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return f"{value.kind}/{value.name}" if isinstance(value, Entity) else plain_value(value)


class ExplainSubject(msgspec.Struct, frozen=True):
    """What EXPLAIN explains: a partition, a broker, or writes."""

    form: str = "topic:partition|broker/id|write"
    choices: tuple[str, ...] = ("write", "broker/")

    def read(self, value: Value) -> Entity | TopicPartition | None:
        """See `ArgumentType.read`. None stands for writes."""
        if isinstance(value, str):
            if value.lower() == "write":
                return None
            if value.startswith("broker/") and _ID.fullmatch(value[7:]) and int(value[7:]) <= INT32_MAX:
                return Entity("broker", str(int(value[7:])))
            if ":" in value:
                return TopicPartition(*PartitionName().read(value))
            if (partition := _named_by_kafka(value)) is not None:
                return partition
        raise ValueError(f"must be a partition (orders:0), a broker (broker/1) or the word write, not {shown(value)}")

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return "write" if value is None else EntityName().write(value)


class AclResource(msgspec.Struct, frozen=True):
    """The resource of an ACL, `kind/name`. With `is_open`, as in a filter, the name may be left out."""

    is_open: bool = False
    form: str = "kind/name"
    choices: tuple[str, ...] = tuple(f"{kind}/" for kind in acls.RESOURCE_TYPES)

    def read(self, value: Value) -> tuple[int, str | None]:
        """See `ArgumentType.read`. Two fields: Kafka's number of the type, and the name."""
        kind, slash, name = value.partition("/") if isinstance(value, str) else ("", "", "")
        number = acls.RESOURCE_TYPES.get(kind)
        if not slash or number is None:
            known = ", ".join(f"{known}/NAME" for known in acls.RESOURCE_TYPES)
            raise ValueError(f"must be one of {known}, not {shown(value)}")
        if number == acls.CLUSTER_TYPE:
            if name not in ("", acls.CLUSTER_NAME):
                raise ValueError(f"must be cluster/ alone, as there is only one, not {shown(value)}")
            return number, acls.CLUSTER_NAME
        if not name and not self.is_open:
            raise ValueError(f"must have a name after {kind}/")
        return number, name or None

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        kind, name = cast(tuple[int, str | None], value)
        return f"{acls.RESOURCE_TYPE_NAMES.get(kind, kind)}/{name or ''}"


class AclHost(_WrittenPlainly, frozen=True):
    """The host of an ACL. An IPv6 address is written as brokers compare it: they would ignore an ACL of `::1`.

    With `is_filter`, a port or a zone stays, so that the filter does not select the ACLs of the whole address.
    """

    is_filter: bool = False
    form: str = "host"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> str:
        """See `ArgumentType.read`."""
        text = Text(1024, low=1).read(value)
        is_ipv6 = text.count(":") > 1 and "/" not in text
        if not is_ipv6:
            return text
        return acls.comparable_host(text) if self.is_filter else acls.host_of(text)


class HistorySubject(msgspec.Struct, frozen=True):
    """The subject of HISTORY: a partition, an entity with configs, a client, or the cluster."""

    form: str = "kind/name|topic:partition"
    choices: tuple[str, ...] = tuple(f"{kind}/" for kind in (*ENTITY_KINDS, *CLIENT_KINDS))

    def read(self, value: Value) -> Entity | TopicPartition:
        """See `ArgumentType.read`."""
        if value in ("cluster", "cluster/"):
            return CLUSTER
        if isinstance(value, str) and value.startswith(tuple(f"{kind}/" for kind in CLIENT_KINDS)):
            kind, _, name = value.partition("/")
            return Entity(kind, name)
        if isinstance(value, str) and "/" in value:
            return EntityName().read(value)
        if isinstance(value, str) and ":" in value:
            return TopicPartition(*PartitionName().read(value))
        if (partition := _named_by_kafka(value)) is not None:
            return partition
        if isinstance(value, str) and _TOPIC.fullmatch(value) and value not in (*ENTITY_KINDS, *CLIENT_KINDS):
            kind = "broker" if _ID.fullmatch(value) else "topic"
            raise ValueError(f"must say what {shown(value)} is, as in {kind}/{shown(value)}")
        raise ValueError(
            "must be topic/NAME, broker/ID, a partition (orders:0), broker/ (the default of all brokers), group/NAME, "
            f"client-metrics/NAME, user/NAME, client-id/NAME, ip/ADDRESS or cluster, not {shown(value)}"
        )

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return EntityName().write(value)


class BrokerIds(_WrittenPlainly, frozen=True):
    """A list of broker ids, `[1,2,3]`."""

    form: str = "[broker,…]"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> tuple[int, ...]:
        """See `ArgumentType.read`."""
        if not _are_ids(value):
            raise ValueError(f"must be a list of broker ids such as [1,2,3], not {shown(value)}")
        ids = tuple(cast(list[int], value))
        if len(ids) > REPLICAS_MAX:
            raise ValueError(f"must have at most {REPLICAS_MAX} brokers, but has {len(ids)}")
        return ids


class TopicNames(_WrittenPlainly, frozen=True):
    """Names of topics, with commas between them or as a list."""

    form: str = "topic,…"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> tuple[str, ...]:
        """See `ArgumentType.read`."""
        names = value.strip("[]").split(",") if isinstance(value, str) else value
        if not isinstance(names, list) or not all(isinstance(name, str) and name.strip() for name in names):
            raise ValueError(f"must be a comma-separated list of topic names, such as a,b, not {shown(value)}")
        return tuple(str(name).strip() for name in names)


class Names(_WrittenPlainly, frozen=True):
    """Some of the `known` names, with commas between them or as a list. They are too many to show in a usage."""

    known: tuple[str, ...]
    form: str = "name,…"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> tuple[str, ...]:
        """See `ArgumentType.read`."""
        items = value if isinstance(value, list) else str(value).strip("[]").split(",")
        names = tuple(filter(None, (str(item).strip() for item in items)))
        for name in names:
            if name not in self.known:
                raise ValueError(f"has the unknown name {shown(name)}; choose from {', '.join(self.known)}")
        return names


class ReplicaAssignment(msgspec.Struct, frozen=True):
    """The replicas of each partition, `[[1,2],[2,1]]`."""

    form: str = "[[broker,…],…]"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> tuple[tuple[int, ...], ...]:
        """See `ArgumentType.read`."""
        if not isinstance(value, list) or not all(map(_are_ids, value)):
            raise ValueError(
                f"must be a list of broker ids for each partition, such as [[1,2],[2,1]], not {shown(value)}"
            )
        return tuple(map(tuple, value))

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        return [plain_value(replicas) for replicas in value] if isinstance(value, Sequence) else plain_value(value)


def _are_ids(value: Value) -> bool:
    # Compared by type, as a bool is an int too.
    return isinstance(value, list) and all(type(item) is int and 0 <= item <= INT32_MAX for item in value)


def _named_by_kafka(value: Value) -> TopicPartition | None:
    """The partition that Kafka's logs and directories call `orders-0`."""
    topic, _, number = value.rpartition("-") if isinstance(value, str) else ("", "", "")
    is_such = _TOPIC.fullmatch(topic) and _ID.fullmatch(number) and int(number) <= INT32_MAX
    return TopicPartition(topic, int(number)) if is_such else None


class PartitionName(msgspec.Struct, frozen=True):
    """One partition, `topic:number`."""

    form: str = "topic:partition"
    choices: tuple[str, ...] = ()

    def read(self, value: Value) -> tuple[str, int]:
        """See `ArgumentType.read`. Two fields: the name of the topic, and the number."""
        topic, colon, number = value.rpartition(":") if isinstance(value, str) else ("", "", "")
        # The value could be a topic name, so it is only suggested, not corrected.
        if (meant := _named_by_kafka(value)) is not None:
            raise ValueError(f"must have a colon before the number, as in {shown(str(meant))}, not {shown(value)}")
        if not colon or not topic or not _ID.fullmatch(number) or int(number) > INT32_MAX:
            raise ValueError(f"must be a topic and the number of a partition, such as orders:0, not {shown(value)}")
        return topic, int(number)

    def write(self, value: object) -> Value:
        """See `ArgumentType.write`."""
        topic, number = cast(tuple[str, int], value)
        return f"{topic}:{number}"


class KeysError(ValueError):
    """The options of a line are invalid in combination. The message starts with `key=`, followed by `rest`."""

    def __init__(self, key: str, rest: str) -> None:
        super().__init__(f"{key}={rest}")
        self.key = key
