"""The round trips between voters, as they are written on the command line."""

import argparse
import re

import attrs

_RULE = re.compile(r"(?:(\d+)(?:-(\d+))?=)?(\d{1,5}(?:\.\d+)?)")


@attrs.frozen
class Topology:
    text: str
    rules: tuple[tuple[frozenset[int], float], ...]
    """A rule applies to each link whose ends include all its voters. The last one that applies counts."""

    def round_trip_ms(self, voter: int, other: int) -> float:
        return next(round_trip_ms for ends, round_trip_ms in reversed(self.rules) if ends <= {voter, other})

    def named_voters(self) -> set[int]:
        return {voter for ends, _ in self.rules for voter in ends}

    def longest_ms(self) -> float:
        return max(round_trip_ms for _, round_trip_ms in self.rules)

    def farthest(self, voters: list[int]) -> int:
        """The voter with the largest sum of round trips, and among equals the first."""
        return max(
            voters, key=lambda voter: sum(self.round_trip_ms(voter, other) for other in voters if other != voter)
        )

    def __str__(self) -> str:
        return f"{self.text} ms"


def parse_topology(text: str) -> Topology:
    """Raises ArgumentTypeError."""
    rules = []
    for part in text.split(","):
        match = _RULE.fullmatch(part.strip())
        if not match:
            raise argparse.ArgumentTypeError(f"{part!r} is no round trip; write milliseconds, as in 80 or 80,2-3=2")
        ends = [int(end) for end in match.group(1, 2) if end]
        if len(set(ends)) < len(ends):
            raise argparse.ArgumentTypeError(f"{part!r} joins a voter to itself; name two different voters")
        is_first = not rules
        if is_first == bool(ends):
            raise argparse.ArgumentTypeError(
                f"{text!r} must have one round trip for all links, and then the exceptions, as in 80,2-3=2"
            )
        rules.append((frozenset(ends), float(match[3])))
    return Topology(text, tuple(rules))
