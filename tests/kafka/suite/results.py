"""Stores every attempt at a test, so that a run can be resumed, and a second attempt does not erase the first."""

import re
from collections import defaultdict
from typing import Literal

import msgspec

from yakt.errors import ConfigError


class Result(msgspec.Struct, frozen=True):
    """One test on one kind of controller."""

    id: str
    """JUnit's id of the test."""
    outcome: Literal["passed", "failed", "skipped"]
    failures: tuple[str, ...] = ()
    """The failed assertions and exceptions, or why the test was skipped."""
    seconds: float = 0
    nodes: int = 0
    """How many nodes of YAKt were started."""
    brokers: int = 0
    """How many brokers registered in the metadata log."""
    kafka_led: bool = False
    """Whether one of the JVM's controllers became the active controller."""
    inspected: tuple[str, ...] = ()
    """The parts of the JVM's controller that the test has read."""


class Attempt(msgspec.Struct, frozen=True):
    """One run of a method, which is a test for each set of its parameters."""

    method: str
    on_yakt: list[Result]
    on_kafka: dict[str, Result] = {}
    """The repetitions of the failed tests, by id."""
    load: float = 0
    """The machine's load average at the end."""

    def name_of(self, result):
        """CLASS#METHOD, followed by the number of the parameter set if there is one."""
        return self.method + "".join(f"[{number}]" for number in re.findall(r":#(\d+)\]", result.id))


class Results:
    """A directory with a line for each attempt in attempts.jsonl, and with the logs of those that failed."""

    def __init__(self, directory):
        self.directory = directory
        self.attempts = defaultdict(list)
        """By method, the oldest first."""
        self._file = directory / "attempts.jsonl"
        (directory / "logs").mkdir(parents=True, exist_ok=True)
        self._file.touch()
        self._load()

    def add(self, attempt, logs):
        """`logs` has the output by the kind of controller."""
        self.attempts[attempt.method].append(attempt)
        number = len(self.attempts[attempt.method])
        for controller, text in logs.items():
            (self.directory / "logs" / f"{attempt.method}.{number}.{controller}.log").write_text(text)
        with self._file.open("ab") as file:
            file.write(msgspec.json.encode(attempt) + b"\n")

    def _load(self):
        for number, line in enumerate(self._file.read_bytes().splitlines(), 1):
            try:
                attempt = msgspec.json.decode(line, type=Attempt)
            except msgspec.DecodeError as exc:
                raise ConfigError([f"{self._file}: line {number} is damaged ({exc}): delete that line"]) from None
            self.attempts[attempt.method].append(attempt)
