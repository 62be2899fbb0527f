"""Finds the records whose transaction marker a broker has provably skipped (KAFKA-20734). Pure.

Such a record shares the outcome of the next marker in its partition. A marker that a wrong election has truncated would
look the same to consumers, so the proof needs the coordinator's own word that it skipped this very marker.

The coordinator names the partition but not the transaction. The time identifies it: there is one transactional
producer, a leader appends its next record only after the previous transaction is complete, and the topic has
LogAppendTime.
"""

import itertools
import math
import re
import struct
from collections.abc import Iterator
from datetime import datetime

from tests.faults.availability import RECOVERY_S, Span, faults_of
from tests.faults.history import ABORT, COMMIT, LEDGER, History, LedgerEntry
from tests.faults.schedule import BROKERS, CONTROLLERS
from yakt.lab.broker.records import read_records

AFFECTED = ("4.3.1", "4.4.0")
"""The releases that tests/kafka/real/test_skipped_markers.py shows to have the bug. All others are judged strictly."""
_NO_LEADER = -1
_SKIP = re.compile(r"(?m)^\[(.{23})\] .*leader endpoint for partitions (.*) while .* hence can be skipped")
_BATCH_HEADER = struct.Struct(">8x i 9x h 12x q 14x i")
"""The length, the attributes, the largest timestamp, and the number of records."""
_LENGTH_END = 12
_CONTROL = 0x20
_MARKER_KEYS = {b"\0\0\0\0": ABORT, b"\0\0\0\1": COMMIT}
_VALUE = slice(3, -1)
"""In the tail of a short record without a key, the offset delta, both lengths and the header count take a byte each."""


def parse_skips(log: str) -> Iterator[tuple[float, int]]:
    """The time and the partition of each marker that a broker's log reports as skipped."""
    for local_time, partitions in _SKIP.findall(log):
        for partition in re.findall(rf"\b{LEDGER}-(\d+)", partitions):
            yield datetime.fromisoformat(local_time).timestamp(), int(partition)


def parse_ledger(segments: bytes) -> Iterator[LedgerEntry]:
    """The records and markers in the files of one replica, whose last batch may be incomplete."""
    start = 0
    while start + _BATCH_HEADER.size <= len(segments):
        length, attributes, appended_ms, count = _BATCH_HEADER.unpack_from(segments, start)
        end = start + _LENGTH_END + length
        if not start < end <= len(segments):
            return
        for record in read_records(segments[start + _BATCH_HEADER.size : end], count):
            value = _MARKER_KEYS[record.key] if attributes & _CONTROL else record.tail[_VALUE].decode()
            yield LedgerEntry(appended_ms / 1000, value)
        start = end


def unmarked_records(history: History) -> set[tuple[int, str]]:
    """The partition and value of each record that consumers read, or did not read, because its marker was skipped."""
    if history.options.brokers not in AFFECTED:
        return set()

    found = set()
    for partition, log in history.ledger_logs.items():
        for position, (entry, following) in enumerate(itertools.pairwise(log)):
            if entry.is_marker or not _was_skipped(history, partition, entry.at, following.at):
                continue
            record = (partition, entry.value)
            next_marker = next((later.value for later in log[position:] if later.is_marker), None)
            if _consumers_followed(history, record, next_marker):
                found.add(record)
    return found


def _was_skipped(history: History, partition: int, start: float, end: float) -> bool:
    """Whether a coordinator skipped a marker in this time, and for the known reason."""
    skips = [at for at, skipped in history.skips if skipped == partition and start <= at <= end]
    for at, (since, until) in itertools.product(skips, _offline_spans(history, partition)):
        # The partition may have a leader again, but a fault can have kept that from the coordinator.
        faults = faults_of(history, (*CONTROLLERS, *BROKERS), (until, until + RECOVERY_S))
        known_at = max([until, *(fault.end for fault in faults)]) + RECOVERY_S
        if since <= at <= known_at:
            return True
    return False


def _offline_spans(history: History, partition: int) -> Iterator[Span]:
    """The times without a leader that follow a step at the last leader. The controller has to answer for any other."""
    states = history.metadata.partitions[f"{LEDGER}:{partition}"]
    changes = [next(alike) for _, alike in itertools.groupby(states, key=lambda state: state.leader)]
    for before, state in itertools.pairwise(changes):
        recent = [event for event in history.events if event.overlaps(state.since - RECOVERY_S, state.since)]
        if state.leader == _NO_LEADER and any(before.leader in (event.server, *event.peers) for event in recent):
            yield state.since, next((later.since for later in changes if later.since > state.since), math.inf)


def _consumers_followed(history: History, record: tuple[int, str], marker: str | None) -> bool:
    was_read_back = record in history.records.get(LEDGER, ())
    if marker == COMMIT:
        return was_read_back
    return marker == ABORT and not was_read_back and record not in history.consumed
