"""Checks that the cluster has kept what it acknowledged. Pure."""

import itertools
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from tests.faults.history import (
    JAVA,
    LEDGER,
    LEDGER_PARTITIONS,
    LIBRDKAFKA,
    PARTITIONS,
    TOPIC,
    Event,
    History,
    Metadata,
    Write,
)
from tests.faults.markers import unmarked_records
from tests.faults.schedule import OPERATIONS, Kind

SHOWN = 3


def violations(history: History) -> Iterator[str]:
    for topic, check in {TOPIC: _of_records, LEDGER: _of_transactions}.items():
        if topic in history.records:
            yield from check(history)
        else:
            yield f"{topic} could not be read back, so nobody knows whether records are lost"
    acknowledged = history.answers.changes
    yield from _found("acknowledged metadata changes are lost", set(acknowledged) - set(history.metadata.changes))
    yield from _found("metadata changes are out of order", _reordered(acknowledged, history.metadata.changes))


def harm_of_skipped_markers(history: History) -> list[str]:
    """The wrong outcomes of transactions that are no violations only because they provably come from KAFKA-20734."""
    if LEDGER not in history.records:
        return []
    unexplained = _wrong_outcomes(history, unmarked_records(history))
    wrong = _wrong_outcomes(history, set())
    return [line for what, items in wrong.items() for line in _found(what, items - unexplained[what])]


def lost(history: History, producer: str) -> list[Write]:
    stored = set(history.records.get(TOPIC, ()))
    writes = history.answers.writes
    return [one for one in writes if one.producer == producer and (one.partition, one.value) not in stored]


def doubled(history: History, producer: str) -> list[tuple[int, str]]:
    return _repeated(record for record in history.records.get(TOPIC, ()) if record[1].startswith(f"{producer}-"))


def survives_loss(victim: int, metadata: Metadata, ongoing: Sequence[Event]) -> bool:
    """Whether the protocol promises to keep all records with acks=all if this stopped broker loses its own.

    Every partition needs another replica that has them all, and that will be elected in preference to the victim. With
    eligible leader replicas, a paused broker will do. Without them, it could leave the ISR before the victim does.
    """
    has_elr = bool(metadata.features.get("eligible.leader.replicas.version"))
    harmless = (*OPERATIONS, Kind.PAUSE) if has_elr else OPERATIONS
    doubtful = {victim, *(event.server for event in ongoing if event.kind not in harmless)}
    states = (states[-1] for states in metadata.partitions.values())
    return all({*state.isr, *state.elr} - doubtful for state in states if victim in state.replicas)


def _of_records(history: History) -> Iterator[str]:
    for producer in (JAVA, LIBRDKAFKA):
        missing = [f"{TOPIC}:{one.partition} at {one.at - history.start:.1f} s" for one in lost(history, producer)]
        yield from _found(f"records of {producer} with acks=all are lost", missing)
        writes = sorted(
            (one for one in history.answers.writes if one.producer == producer), key=lambda one: one.sent_at
        )
        for partition in PARTITIONS:
            sent = [(partition, one.value) for one in writes if one.partition == partition]
            yield from _found(f"records of {producer} are out of order", _reordered(sent, history.records[TOPIC]))
    yield from _found(f"records of {JAVA} are doubled", doubled(history, JAVA))


def _of_transactions(history: History) -> Iterator[str]:
    for what, items in _wrong_outcomes(history, unmarked_records(history)).items():
        yield from _found(what, items)

    outcomes = history.answers.transactions
    # The producer went on after the answers were collected, so later transactions cannot be judged.
    stored = [record for record in history.records[LEDGER] if record[1] in outcomes]
    yield from _found("records of transactions are doubled", _repeated(stored))
    yield from _found("committed records never reached the group", set(stored) - history.consumed)
    for partition in LEDGER_PARTITIONS:
        sent = [(partition, number) for number, outcome in outcomes.items() if outcome != "aborted"]
        yield from _found("transactions are out of order", _reordered(sent, stored))


def _wrong_outcomes(history: History, ignored: set[tuple[int, str]]) -> dict[str, set]:
    """The ignored records are not judged, and do not tell how their transaction has ended."""
    outcomes = history.answers.transactions
    stored = set(history.records[LEDGER])
    visible = {number for _, number in (stored | history.consumed) - ignored if number in outcomes}
    aborted = {number for number in visible if outcomes[number] == "aborted"}

    # A transaction with an unknown outcome must be complete if any of its records was read.
    committed = {number for number in outcomes if outcomes[number] == "committed"} | (visible - aborted)
    expected = set(itertools.product(LEDGER_PARTITIONS, committed)) - ignored
    return {"aborted transactions were read": aborted, "records of committed transactions are lost": expected - stored}


def _reordered(sent: Sequence, stored: Sequence) -> list:
    """What is stored before something that was sent earlier. Only first copies count, because a retry may come late."""
    positions = {item: position for position, item in enumerate(dict.fromkeys(stored))}
    present = [item for item in sent if item in positions]
    return [later for earlier, later in itertools.pairwise(present) if positions[later] < positions[earlier]]


def _repeated(items: Iterable) -> list:
    return [item for item, count in Counter(items).items() if count > 1]


def _found(what: str, items: Iterable) -> Iterator[str]:
    if examples := sorted(items):
        yield f"{len(examples)} {what}, such as {', '.join(map(str, examples[:SHOWN]))}"
