"""The findings and suggestions of EXPLAIN as values, and their formatting as lines."""

from collections.abc import Iterable
from typing import TypeAlias

import msgspec

from yakt.metadata.rows import PartitionRow
from yakt.quoting import shell_word


class Finding(msgspec.Struct, frozen=True):
    """A sentence or two about the state. A step that is not a command, such as starting a broker, is a finding too."""

    text: str


class Lookup(msgspec.Struct, frozen=True):
    """A command that only reads, and shows more. `has_past` says whether the command takes `at=`."""

    command: str
    has_past: bool = True


class Suggestion(msgspec.Struct, frozen=True, kw_only=True):
    """A command that changes something. It can be typed as it is, and the cluster accepts it in the present state.

    `purpose` says what the command achieves, and leads up to it. `risk` says what it can cost, and is empty only if it
    costs nothing. `tool` does exactly the same with Kafka's own tools, if one can.
    """

    command: str
    purpose: str
    risk: str = ""
    tool: str | None = None


Advice: TypeAlias = Finding | Lookup | Suggestion


def format_advice(advice: Iterable[Advice], *, at: int | None, takes_writes: bool) -> list[str]:
    """The lines of an answer. Each is a sentence or two, or `Type: ` followed by a command.

    `at` is the end offset of a past state, which cannot be repaired, so that only reads of it are offered. Without
    `takes_writes`, as at `yakt open`, Kafka's tools are offered instead of YAKt's commands.
    """
    lines = [] if at is None else [f"This is how it was below offset {at}."]
    for one in advice:
        if isinstance(one, Finding):
            lines.append(one.text)
        elif isinstance(one, Lookup):
            if at is None or one.has_past:
                lines.append(type_(one.command if at is None else f"{one.command} at={at}"))
        elif at is None and (takes_writes or one.tool is not None):
            lines.append(f"{one.risk} {one.purpose}".lstrip())
            lines.append(type_(one.command) if takes_writes else f"With Kafka's tools: {one.tool}")
    return lines


def type_(command: str) -> str:
    """The line that offers a command."""
    return f"Type: {command}"


def election_tool(row: PartitionRow, kind: str) -> str:
    """The command line of Kafka's tool for a preferred or an unclean election."""
    return (
        f"kafka-leader-election.sh --bootstrap-server BROKER --election-type {kind} --topic {row.topic} "
        f"--partition {row.partition}"
    )


def cancellation_tool(row: PartitionRow) -> str:
    """The command line with which Kafka's tool cancels the reassignment of this partition, and changes nothing else.

    The operator's own file may list partitions whose reassignment must continue. And by default, the tool removes the
    throttles of all brokers, which the other reassignments still need.
    """
    entry = {"topic": row.topic, "partition": row.partition, "replicas": row.replicas}
    plan = msgspec.json.encode({"version": 1, "partitions": [entry]}).decode()
    return (
        f"echo {shell_word(plan)} > yakt-cancel.json && kafka-reassign-partitions.sh --bootstrap-server BROKER "
        "--cancel --preserve-throttles --reassignment-json-file yakt-cancel.json"
    )


def id_list(ids: Iterable[int]) -> str:
    """Broker ids as a command takes them: `[1,2]`."""
    return f"[{','.join(map(str, ids))}]"


def duration(seconds: float) -> str:
    """A time for people, rounded down to one unit: `0.4 s`, `12 s`, `3 min`, `5 h`, `4 days`."""
    seconds = max(0.0, seconds)
    if seconds < 10:
        return f"{seconds:.1f} s"
    for size, unit, until in ((1, "s", 120), (60, "min", 7200), (3600, "h", 172_800)):
        if seconds < until:
            return f"{int(seconds // size)} {unit}"
    return f"{int(seconds // 86_400)} days"
