"""Compares the runs on YAKt with those of the same schedules on Kafka's controllers. Pure."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from tests.faults.availability import seconds_without_writes
from tests.faults.avoidable import avoidable_seconds
from tests.faults.history import ACKS_1, TOPIC, History
from tests.faults.report import verdict
from tests.faults.safety import lost

_MEASURES = {
    "all seconds without writes": seconds_without_writes,
    "avoidable seconds": avoidable_seconds,
    "lost with `acks=1`": lambda history: len(lost(history, ACKS_1)),
}


class Pair(NamedTuple):
    yakt: History
    kafka: History


def find_pairs(histories: Iterable[History]) -> tuple[list[Pair], list[str]]:
    """The pairs among the runs with --compare, and the reason for each run or pair that is left out.

    A schedule that was played several times has several pairs, so that no result replaces another.
    """
    waiting: list[History] = []
    pairs: list[Pair] = []
    left_out = []
    for history in sorted((one for one in histories if one.options.compare), key=lambda one: one.start):
        partner = next((earlier for earlier in reversed(waiting) if _belong_together(earlier, history)), None)
        if partner is None:
            waiting.append(history)
            continue

        waiting.remove(partner)
        pair = Pair(partner, history)
        if obstacle := _obstacle(pair, pairs):
            left_out.append(f"{history.name}: {obstacle}")
        else:
            pairs.append(pair)

    left_out += [f"{one.name}: the run on {'YAKt' if one.options.kafka else 'Kafka'} is missing" for one in waiting]
    return pairs, left_out


def _belong_together(yakt: History, kafka: History) -> bool:
    has_same_steps = (yakt.name, yakt.steps) == (kafka.name, kafka.steps)
    return has_same_steps and not yakt.options.kafka and kafka.options == replace(yakt.options, kafka=True)


def _obstacle(pair: Pair, earlier: Sequence[Pair]) -> str | None:
    if pair.yakt.metadata.features != pair.kafka.metadata.features:
        return f"the features differ: {pair.yakt.metadata.features}, {pair.kafka.metadata.features}"
    if any(TOPIC not in history.records for history in pair):
        return f"{TOPIC} could not be read back, so the losses cannot be compared"
    if earlier and pair.yakt.options != earlier[0].yakt.options:
        return f"its flags differ from those of {earlier[0].yakt.name}, so report it separately"
    return None


def format_comparison(pairs: Sequence[Pair]) -> str:
    """A table with a row for each pair. The last row has the sums, their ratio, and the range of the rows' ratios."""
    columns = [["", *(pair.yakt.name for pair in pairs), "sum"]]
    for title, measure in _MEASURES.items():
        ours = [measure(pair.yakt) for pair in pairs]
        theirs = [measure(pair.kafka) for pair in pairs]
        columns.append([f"{title}: YAKt", *_with_sum(ours)])
        columns.append(["Kafka", *_with_sum(theirs)])
        columns.append(["ratio", *_ratios(ours, theirs)])

    columns.append(["verdict: YAKt", *(verdict(pair.yakt) for pair in pairs), ""])
    columns.append(["Kafka", *(verdict(pair.kafka) for pair in pairs), ""])

    header, *rows = (f"| {' | '.join(cells)} |" for cells in zip(*columns, strict=True))
    return "\n".join([header, "|---" * len(columns) + "|", *rows])


def _with_sum(figures: Sequence[float]) -> list[str]:
    return [f"{figure:,.0f}" for figure in (*figures, sum(figures))]


def _ratios(ours: Sequence[float], theirs: Sequence[float]) -> list[str]:
    cells = list(map(_ratio, ours, theirs))
    total = _ratio(sum(ours), sum(theirs))
    if defined := sorted(filter(None, cells), key=float):
        total += f" ({defined[0]} to {defined[-1]})"
    return [*cells, total]


def _ratio(ours: float, theirs: float) -> str:
    if theirs:
        return f"{ours / theirs:.2f}"
    return "inf" if ours else ""
