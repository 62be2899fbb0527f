"""Answers to commands and queries, which every adapter turns into the form of its protocol."""

from collections.abc import Mapping, Sequence
from typing import TypeAlias

import msgspec

from yakt.errors import RefusedError

Value: TypeAlias = "str | int | float | bool | Sequence[Value] | Mapping[str, Value] | None"
Pairs: TypeAlias = dict[str, Value]
"""Keys and values of one line of an answer, in the order in which they are shown."""


class Row(msgspec.Struct, frozen=True, gc=False):
    """One data line, `- kind key=value …`. A row of kind "text" is a line for people, which is `pairs["text"]`."""

    kind: str
    pairs: Pairs


class Answer(msgspec.Struct, gc=False):
    """A successful result: the rows, and the pairs of the `OK` line that follows them.

    `items` are the results of the commands in a Batch, in their order.
    """

    pairs: Pairs
    rows: Sequence[Row] = ()
    items: "Sequence[Result]" = ()


Result: TypeAlias = Answer | RefusedError


def with_origin(event: Pairs, origin: Pairs) -> Pairs:
    """The pairs of an event, followed by those that say who caused it. An ACL has a `principal` of its own, so its
    author is `by_principal`."""
    return event | {f"by_{key}" if key in event else key: value for key, value in origin.items()}
