"""The regular expressions of clients, in the syntax of RE2, which Kafka uses for them. Pure.

Python's `re` can take exponential time, and would stop all brokers meanwhile. So a pattern becomes an automaton, all of
whose paths are followed at once (Thompson's construction). `re` only tests single characters and anchors.
"""

import re
import warnings
from collections.abc import Callable
from typing import TypeAlias

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.errors import RequestError

STEPS_MAX = 6000
SIZE_MAX = 10_000
REPEATS_MAX = 1000

_TOKEN = re.compile(
    r"(?P<open>\((?:\?P?<\w+>|\?(?P<flags>[imsU]*(?:-[imsU]+)?)(?P<scope>[:)]))?)"
    r"|(?P<repeat>[*+?]|\{(?P<least>\d{1,9})(?P<comma>,(?P<most>\d{1,9})?)?\})\??"
    r"|\[\^?\]?(?:\[:\w+:\]|\\.|[^\]\\])*+\]?|\\x[0-9a-fA-F]{2}|\\[pP](?:\{\w+\}|\w)|\\.|.",
    re.DOTALL,
)
_CLASSES = {
    "[:alnum:]": "a-zA-Z0-9", "[:alpha:]": "a-zA-Z", "[:digit:]": "0-9", "[:lower:]": "a-z", "[:upper:]": "A-Z",
    "[:word:]": r"\w", "[:xdigit:]": "0-9a-fA-F", "[:punct:]": "!-/:-@[-`{-~", "[:space:]": r"\s",
    r"\pL": "a-zA-Z", r"\p{L}": "a-zA-Z", r"\p{Ll}": "a-z", r"\p{Lu}": "A-Z",
    r"\pN": "0-9", r"\p{N}": "0-9", r"\p{Nd}": "0-9",
}  # fmt: skip
"""As far as the names of topics go, which are ASCII."""
_MATCH = 0

_Build: TypeAlias = Callable[[int], int]
"""Adds the states of a part of the pattern, which lead to the given state. Returns the first of them."""


class Pattern:
    """Raises RequestError (INVALID_REGULAR_EXPRESSION)."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.steps = 0
        """How many lead from one state to another. Its memory, and the work for each character, grow with them."""
        self._states: list[tuple[re.Pattern[str] | None, list[int]]] = [(None, [])]
        """For each: what must come next in the name, if anything, and the states that follow."""
        try:
            if len(text) > SIZE_MAX:
                raise ValueError("it is too long")
            unquoted = re.sub(
                r"\\Q(.*?)(?:\\E|$)|\\.", lambda one: one[0] if one[1] is None else re.escape(one[1]), text
            )
            self._tokens = list(_TOKEN.finditer(unquoted))[::-1]
            self._start = self._alternatives(ignores_case=False)(_MATCH)
            if self._tokens:
                raise ValueError("unexpected )")
        except (ValueError, re.error, RecursionError) as exc:
            why = f"`{text[:200]}` is not a valid regular expression: {exc}."
            raise RequestError(ErrorCode.INVALID_REGULAR_EXPRESSION, why) from None

    def matches(self, name: str) -> bool:
        """Whether the whole name matches."""
        waiting, seen = [self._start], set[int]()
        for position in range(len(name) + 1):
            later: list[int] = []
            seen = set()
            while waiting:
                if (state := waiting.pop()) not in seen:
                    seen.add(state)
                    test, following = self._states[state]
                    if test is None:
                        waiting += following
                    elif found := test.match(name, position):
                        (later if found[0] else waiting).extend(following)
            if not (waiting := later) and position < len(name):
                return False
        return _MATCH in seen

    def _state(self, test: re.Pattern[str] | None, following: list[int]) -> int:
        self.steps += len(following)
        if self.steps > STEPS_MAX:
            raise ValueError("it is too large")
        self._states.append((test, following))
        return len(self._states) - 1

    def _alternatives(self, *, ignores_case: bool) -> _Build:
        """Read up to the end, or up to the parenthesis that closes this group."""
        branches: list[list[_Build]] = [[]]
        can_repeat = False
        while self._tokens and self._tokens[-1][0] != ")":
            token, parts = self._tokens.pop(), branches[-1]
            on, _, off = (token["flags"] or "").partition("-")
            if token["repeat"]:
                if not can_repeat:
                    raise ValueError(f"nothing to repeat before {token[0]}")
                parts[-1] = self._repeated(parts[-1], token)
            elif token[0] == "|":
                branches.append([])
            elif token["scope"] == ")":
                ignores_case = (ignores_case or "i" in on) and "i" not in off
            elif token["open"]:
                parts.append(self._alternatives(ignores_case=(ignores_case or "i" in on) and "i" not in off))
                if not self._tokens:
                    raise ValueError("missing closing )")
                self._tokens.pop()
            else:
                parts.append(self._atom(token[0], ignores_case=ignores_case))
            can_repeat = not (token["repeat"] or token[0] == "|" or token["scope"] == ")")

        def chain(parts: list[_Build], state: int) -> int:
            for build in reversed(parts):
                state = build(state)
            return state

        return lambda after: self._state(None, [chain(parts, after) for parts in branches])

    def _atom(self, text: str, *, ignores_case: bool) -> _Build:
        for name, members in _CLASSES.items():
            text = f"[{members}]" if text == name and name[0] == "\\" else text[0] + text[1:].replace(name, members)
        with warnings.catch_warnings(action="ignore", category=FutureWarning):
            test = re.compile(r"\Z" if text == r"\z" else text, re.ASCII | (re.IGNORECASE if ignores_case else 0))
        return lambda after: self._state(test, [after])

    def _repeated(self, build: _Build, token: re.Match[str]) -> _Build:
        least = int(token["least"] or token["repeat"] == "+")
        most = 1 if token["repeat"] == "?" else None
        if token["least"] and (token["most"] or not token["comma"]):
            most = int(token["most"] or least)
        if not least <= (least if most is None else most) <= REPEATS_MAX:
            raise ValueError(f"invalid repeat count {token[0]}")

        def repeat(after: int) -> int:
            following = [after]
            state = self._state(None, following)
            if most is None:
                following.append(build(state))
            for _ in range((most or least) - least):
                state = self._state(None, [build(state), after])
            for _ in range(least):
                state = build(state)
            return state

        return repeat
