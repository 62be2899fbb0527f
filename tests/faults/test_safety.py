"""Each way to spoil a history is found, and what Kafka's protocol allows is only counted."""

import pytest
from msgspec.structs import replace

from tests.faults.example import IN_SYNC, events, example
from tests.faults.history import LEDGER, TOPIC, Metadata
from tests.faults.report import format_report, violations
from tests.faults.safety import survives_loss


def move_to_end(items, item):
    items.remove(item)
    items.append(item)


def show(history, *records):
    history.records[LEDGER] += records
    history.consumed.update(records)


SPOILED = [
    ("1 records of java with acks=all are lost", lambda it: it.records[TOPIC].remove((7, "java-9000"))),
    ("1 records of librdkafka with acks=all are lost", lambda it: it.records[TOPIC].remove((0, "librdkafka-0"))),
    ("1 records of java are doubled", lambda it: it.records[TOPIC].append((3, "java-5000"))),
    ("1 records of java are out of order", lambda it: move_to_end(it.records[TOPIC], (3, "java-5000"))),
    ("1 records of librdkafka are out of order", lambda it: move_to_end(it.records[TOPIC], (7, "librdkafka-0"))),
    ("orders could not be read back", lambda it: it.records.pop(TOPIC)),
    ("ledger could not be read back", lambda it: it.records.pop(LEDGER)),
    ("1 aborted transactions were read", lambda it: it.consumed.add((0, "3"))),
    ("1 aborted transactions were read", lambda it: show(it, (1, "3"))),
    ("1 records of committed transactions are lost", lambda it: it.records[LEDGER].remove((1, "2"))),
    ("2 records of committed transactions are lost", lambda it: it.answers.transactions.update({"5": "committed"})),
    ("1 records of committed transactions are lost", lambda it: show(it, (0, "4"))),
    ("2 records of committed transactions are lost", lambda it: it.consumed.add((0, "4"))),
    ("1 records of transactions are doubled", lambda it: show(it, (0, "1"))),
    ("1 transactions are out of order", lambda it: move_to_end(it.records[LEDGER], (1, "1"))),
    ("1 committed records never reached the group", lambda it: it.consumed.remove((0, "1"))),
    ("1 acknowledged metadata changes are lost", lambda it: it.metadata.changes.remove("retention 1")),
    ("1 metadata changes are out of order", lambda it: move_to_end(it.metadata.changes, "create a")),
    ("a traceback", lambda it: it.problems.append("a traceback")),
]


@pytest.mark.parametrize(("words", "spoil"), SPOILED)
def test_a_spoiled_history_fails_for_that_reason_alone(words, spoil):
    history = example(seconds=10)
    spoil(history)
    [violation] = violations(history)
    assert violation.startswith(words)
    assert format_report("seed 1", history).startswith(f"FAILED: seed 1\n  violation: {words}")


def test_what_the_protocol_allows_passes_and_is_counted():
    history = example()
    history.records[TOPIC].remove((0, "acks1-1000"))
    history.records[TOPIC] += [(0, "librdkafka-1000"), (0, "librdkafka-2000"), (0, "java-1500")]
    history.metadata.changes += ["retention 1", "create unacknowledged"]
    show(history, (0, "4"), (1, "4"), (0, "5"))
    report = format_report("seed 1", history)
    assert report.startswith("PASSED")
    assert "doubled by librdkafka: 2\n  lost with acks=1: 1 of 1,600\n" in report


@pytest.mark.parametrize(
    ("isr", "elr", "level", "ongoing", "survives"),
    [
        ((11, 12), (), 0, "0 9 demote 12", True),
        ((11,), (), 1, "", False),
        ((11, 12), (), 1, "0 9 kill 12", False),
        ((11, 12), (), 0, "0 9 pause 12", False),
        ((), (11, 12), 1, "0 9 pause 12", True),
    ],
)
def test_a_broker_loses_records_only_if_another_replica_is_sure_to_have_them(isr, elr, level, ongoing, survives):
    partitions = {"a:0": [IN_SYNC], "a:1": [IN_SYNC, replace(IN_SYNC, isr=isr, elr=elr)]}
    metadata = Metadata(partitions=partitions, features={"eligible.leader.replicas.version": level})
    assert survives_loss(11, metadata, events(ongoing)) is survives
