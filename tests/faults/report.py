"""The verdict and the figures of a history, as text. Pure."""

from collections import Counter
from collections.abc import Iterable, Mapping

from tests.faults import availability, safety
from tests.faults.history import ACKS_1, LIBRDKAFKA, TOPIC, Event, History
from tests.faults.schedule import BROKERS, GROUPS, OPERATIONS


def violations(history: History) -> list[str]:
    return [*safety.violations(history), *availability.violations(history), *history.problems]


def name_of(server: int) -> str:
    return f"{'broker' if server in BROKERS else 'controller'} {server}"


def describe_peers(event: Event) -> str:
    groups = (name for name, members in GROUPS.items() if set(members) - {event.server} == set(event.peers))
    return next(groups, ", ".join(map(str, event.peers)))


def describe_event(event: Event) -> str:
    return f"{name_of(event.server)}: {event.kind} {describe_peers(event)}".rstrip()


def format_report(title: str, history: History) -> str:
    found = violations(history)
    answers = history.answers
    metadata = history.metadata
    operations = [one for one in history.events if one.kind in OPERATIONS]
    with_acks_1 = sum(one.producer == ACKS_1 for one in answers.writes)
    lost = f"{len(safety.lost(history, ACKS_1)):,}" if TOPIC in history.records else "an unknown number"
    figures = {
        "faults": _tally(one.kind for one in history.events if one.kind not in OPERATIONS),
        "operations": _tally(f"{one.kind} failed" if one.refusal else one.kind for one in operations),
        "failovers": sum(at > history.start for at, _ in metadata.leaders),
        "automatic demotions": len(metadata.demotions),
        "healthy brokers fenced while two controllers had faults": availability.fencings_without_quorum(history),
        "records with acks=all": f"{len(answers.writes) - with_acks_1:,}",
        "doubled by librdkafka": len(safety.doubled(history, LIBRDKAFKA)),
        "lost with acks=1": f"{lost} of {with_acks_1:,}",
        "transactions": _tally(answers.transactions.values()),
        "transaction markers that brokers left out (KAFKA-20734)": history.skipped_markers,
        "metadata changes": len(answers.changes),
        "seconds without writes, summed over the partitions": f"{availability.seconds_without_writes(history):,.0f}",
    }
    lines = [f"{'FAILED' if found else 'PASSED'}: {title}"]
    lines += [f"  violation: {one}" for one in found]
    lines += [f"  {name}: {value}" for name, value in figures.items()]
    return "\n".join(lines)


def format_comparison(pairs: Mapping[str, tuple[History, History]]) -> str:
    """A table of runs on YAKt and on Kafka's controllers, by the name of their schedule."""
    rows = {
        name: [*map(availability.seconds_without_writes, pair), *(len(safety.lost(one, ACKS_1)) for one in pair)]
        for name, pair in pairs.items()
    }
    rows["sum"] = list(map(sum, zip(*rows.values(), strict=True)))
    lines = ["| | seconds without writes: YAKt | Kafka | ratio | lost with `acks=1`: YAKt | Kafka |", "|---" * 6 + "|"]
    for name, (ours, theirs, our_loss, their_loss) in rows.items():
        ratio = f"{ours / theirs:.2f}" if theirs else ""
        lines.append(f"| {name} | {ours:,.0f} | {theirs:,.0f} | {ratio} | {our_loss:,} | {their_loss:,} |")
    return "\n".join(lines)


def _tally(names: Iterable[str]) -> str:
    counts = Counter(names)
    details = ", ".join(f"{count} {name}" for name, count in sorted(counts.items()))
    return f"{counts.total()} ({details})" if counts else "0"
