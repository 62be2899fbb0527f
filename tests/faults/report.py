"""The verdict and the figures of a history, as text. Pure."""

from collections import Counter
from collections.abc import Iterable
from enum import StrEnum

from tests.faults import availability, safety
from tests.faults.avoidable import avoidable_seconds
from tests.faults.history import ACKS_1, LIBRDKAFKA, TOPIC, Event, History
from tests.faults.schedule import BROKERS, GROUPS, OPERATIONS, SITE_FAULTS, site_of


class Verdict(StrEnum):
    PASSED = "PASSED"
    BROKER_BUG = "BROKER BUG"
    """Transactions were harmed, but all of that provably comes from KAFKA-20734."""
    FAILED = "FAILED"


def verdict(history: History) -> Verdict:
    if violations(history):
        return Verdict.FAILED
    return Verdict.BROKER_BUG if safety.harm_of_skipped_markers(history) else Verdict.PASSED


def violations(history: History) -> list[str]:
    return [*safety.violations(history), *availability.violations(history), *history.problems]


def name_of(server: int) -> str:
    return f"{'broker' if server in BROKERS else 'controller'} {server}"


def describe_peers(event: Event) -> str:
    if event.kind in SITE_FAULTS:
        return site_of(event.server)
    groups = (name for name, members in GROUPS.items() if set(members) - {event.server} == set(event.peers))
    return next(groups, ", ".join(map(str, event.peers)))


def describe_event(event: Event) -> str:
    return f"{name_of(event.server)}: {event.kind} {describe_peers(event)}".rstrip()


def format_report(title: str, history: History) -> str:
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
        "healthy brokers demoted while two controllers had faults": availability.demotions_without_quorum(history),
        "records with acks=all": f"{len(answers.writes) - with_acks_1:,}",
        "doubled by librdkafka": len(safety.doubled(history, LIBRDKAFKA)),
        "lost with acks=1": f"{lost} of {with_acks_1:,}",
        "transactions": _tally(answers.transactions.values()),
        "transaction markers that brokers left out (KAFKA-20734)": len(history.skips),
        "metadata changes": len(answers.changes),
        "seconds without writes, summed over the partitions": f"{availability.seconds_without_writes(history):,.0f}",
        "avoidable seconds among those": f"{avoidable_seconds(history):,.0f}",
        "the run took": ", ".join(f"{seconds:.0f} s for {stage}" for stage, seconds in history.durations.items()),
    }
    lines = [f"{verdict(history)}: {title}"]
    lines += [f"  violation: {one}" for one in violations(history)]
    lines += [f"  caused by a skipped marker (KAFKA-20734): {one}" for one in safety.harm_of_skipped_markers(history)]
    lines += [f"  {name}: {value}" for name, value in figures.items()]
    return "\n".join(lines)


def _tally(names: Iterable[str]) -> str:
    counts = Counter(names)
    details = ", ".join(f"{count} {name}" for name, count in sorted(counts.items()))
    return f"{counts.total()} ({details})" if counts else "0"
