"""A wrong transaction is put down to KAFKA-20734 only if every part of the proof is there."""

from datetime import datetime

import pytest
from msgspec.structs import replace

from tests.faults.example import with_skipped_marker
from tests.faults.history import ABORT, COMMIT, LEDGER, TOPIC, LedgerEntry
from tests.faults.markers import parse_ledger, parse_skips
from tests.faults.report import Verdict, format_report, verdict
from yakt.lab.broker.batches import Marker, marker_batch

HARMS = {
    ("2", ABORT): "1 records of committed transactions are lost",
    ("3", COMMIT): "1 aborted transactions were read",
    ("4", COMMIT): "1 records of committed transactions are lost",  # Only half of an unknown outcome is read.
}


@pytest.mark.parametrize("case", HARMS)
def test_the_proven_harm_of_a_skipped_marker_has_its_own_verdict(case):
    report = format_report("seed 1", with_skipped_marker(*case))
    assert report.startswith(f"BROKER BUG: seed 1\n  caused by a skipped marker (KAFKA-20734): {HARMS[case]}")


def reverse_marker(history):
    marker = history.ledger_logs[0].pop()
    history.ledger_logs[0].append(replace(marker, value=ABORT if marker.value == COMMIT else COMMIT))


def move_outage_back(history):
    led, offline = history.metadata.partitions["ledger:0"]
    states = {-100: led, -90: offline, -80: led}
    history.metadata.partitions["ledger:0"] = [replace(state, since=at) for at, state in states.items()]
    history.events = [replace(event, start=-91, end=-80) for event in history.events]


DOUBTS = {
    "the brokers lack the bug": lambda it: setattr(it, "options", replace(it.options, brokers="4.1.1")),
    "no broker logged a skip": lambda it: it.skips.clear(),
    "another partition": lambda it: setattr(it, "skips", [(12, 1)]),
    "a later transaction": lambda it: setattr(it, "skips", [(20.5, 0)]),
    "an earlier transaction": lambda it: it.ledger_logs[0].insert(0, replace(it.ledger_logs[0].pop(0), at=13)),
    "there always was a leader": lambda it: it.metadata.partitions["ledger:0"].pop(),
    "the controller removed a healthy leader": lambda it: it.events.clear(),
    "the partition was offline only long before": move_outage_back,
    "the record is not in the log": lambda it: it.ledger_logs[0].pop(0),
    "no marker follows": lambda it: it.ledger_logs[0].pop(),
    "the next marker says otherwise": reverse_marker,
    "another transaction is lost too": lambda it: it.records[LEDGER].remove((0, "1")),
    "the other partition lost a record": lambda it: it.records[LEDGER].remove((1, "2")),
    "the other partition shows an aborted record": lambda it: it.consumed.add((1, "3")),
    "a plain record is lost too": lambda it: it.records[TOPIC].remove((0, "java-0")),
}


@pytest.mark.parametrize("doubt", DOUBTS)
def test_whatever_is_not_proven_fails(doubt):
    for case in HARMS:
        history = with_skipped_marker(*case)
        DOUBTS[doubt](history)
        assert verdict(history) is Verdict.FAILED, case


def test_a_record_that_the_group_read_before_it_vanished_is_not_explained():
    history = with_skipped_marker("2", ABORT)
    history.consumed.add((0, "2"))
    assert verdict(history) is Verdict.FAILED


def test_a_skipped_marker_is_harmless_if_the_next_one_is_the_same():
    assert verdict(with_skipped_marker("2", COMMIT)) is Verdict.PASSED


def test_the_log_of_a_broker_tells_when_and_where_it_skipped_markers():
    log = (
        "[2026-01-02 03:04:05,000] INFO Created log for partition ledger-0\n"
        "[2026-01-02 03:04:05,250] INFO [Transaction Marker Channel Manager 14]: Couldn't find leader endpoint for "
        "partitions Set(ledger-1, ledger-0) while trying to send transaction markers for ledger, these partitions are "
        "likely deleted already and hence can be skipped\n"
    )
    at = datetime.fromisoformat("2026-01-02T03:04:05.250").timestamp()
    assert list(parse_skips(log)) == [(at, 1), (at, 0)]


def test_a_replica_is_read_up_to_its_last_complete_batch():
    commit, abort = (marker_batch(7, 0, Marker(is_commit, 0), 1500).data for is_commit in (True, False))
    for size in range(len(commit)):
        assert list(parse_ledger(commit + abort + commit[:size])) == [LedgerEntry(1.5, COMMIT), LedgerEntry(1.5, ABORT)]
