"""Checks the results of a soak test. Each function returns a list of errors."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from statistics import median

import attrs

from tests.kafka.lab.load import ProducerResults
from tests.kafka.lab.log_messages import LOADING_FAULT

SHOWN = 5
GROWTH_KIB = 4096
KIB_PER_RECORD = 2
"""Memory may grow by GROWTH_KIB from the second quarter of a run to the last, and by KIB_PER_RECORD for each record
written in between. Nodes remember the latest changes and deletions for watches and requests, in tables of limited
size which a run is too short to fill."""
SAMPLES_MIN = 40
NODE_ERRORS = ("Traceback", "[error")
BROKER_ERRORS = (LOADING_FAULT, "Encountered fatal fault", "Exiting Kafka", "IllegalStateException")
"""Text that must not be in any log."""

Read = Sequence[tuple[int, int, str]]
"""The partition, offset and value of each record."""


@attrs.frozen
class Sample:
    """The memory of a process at one time. `incarnation` counts its starts; `log_end` is the end of the metadata
    log."""

    seconds: float
    process: str
    incarnation: int
    rss_kib: int
    log_end: int


@attrs.frozen
class Delivery:
    """A record that was delivered to a member of a group."""

    member: str
    partition: int
    offset: int
    value: str
    at_ms: int


@attrs.frozen
class Commit:
    """A member of a group has committed this offset."""

    member: str
    partition: int
    offset: int
    at_ms: int


def check_results(results: ProducerResults, read: Read) -> list[str]:
    """Every acknowledged record is at its partition and offset, and no record is there twice."""
    errors = list(results.fatal)
    there = {(partition, offset): value for partition, offset, value in read}
    anywhere = {(partition, value) for partition, _, value in read}
    misplaced = [
        value
        for value, (partition, offset) in results.acknowledged.items()
        if ((partition, value) not in anywhere if offset is None else there.get((partition, offset)) != value)
    ]
    errors += _describe("acknowledged records are not at their offset", misplaced)
    errors += _describe("records were written twice", _twice(read))
    known = results.acknowledged.keys() | results.refused.keys()
    errors += _describe("records were sent by no producer", [value for *_, value in read if value not in known])
    return errors


def check_copy(source: Read, copied: Read) -> list[str]:
    """Every record was copied exactly once."""
    wanted, got = {value for *_, value in source}, {value for *_, value in copied}
    return [
        *_describe("records were not copied", sorted(wanted - got)),
        *_describe("copies have no original", sorted(got - wanted)),
        *_describe("records were copied twice", _twice(copied)),
    ]


def check_group(deliveries: Iterable[Delivery], commits: Iterable[Commit]) -> list[str]:
    """No record is delivered to the group again after its offset was committed. All times are of one clock."""
    by_time = sorted(commits, key=lambda one: one.at_ms)
    committed: dict[int, int] = {}
    again = []
    heard = 0
    for one in sorted(deliveries, key=lambda one: one.at_ms):
        while heard < len(by_time) and by_time[heard].at_ms < one.at_ms:
            commit = by_time[heard]
            committed[commit.partition] = max(committed.get(commit.partition, 0), commit.offset)
            heard += 1
        if one.offset < committed.get(one.partition, 0):
            again.append(f"{one.value} to {one.member}")
    return _describe("records were delivered again after their offset was committed", again)


def check_memory(samples: Iterable[Sample], process: str) -> list[str]:
    """The memory of a process that ran all the time does not grow."""
    of_it = [sample for sample in samples if sample.process == process]
    if len({sample.incarnation for sample in of_it}) > 1:
        return [f"{process} was restarted, so its memory cannot be compared"]
    if len(of_it) < SAMPLES_MIN:
        return []  # the run was too short
    quarter = len(of_it) // 4
    early, late = of_it[quarter : 2 * quarter], of_it[-quarter:]
    before, after = (median(sample.rss_kib for sample in some) for some in (early, late))
    records = median(sample.log_end for sample in late) - median(sample.log_end for sample in early)
    if after - before > GROWTH_KIB + KIB_PER_RECORD * records:
        return [f"{process} grew from {before:.0f} to {after:.0f} KiB with {records:.0f} records"]
    return []


def check_images(hashes: Mapping[int, str]) -> list[str]:
    """The logs of all nodes produce the same image."""
    if len(set(hashes.values())) != 1:
        return [f"the images of the nodes differ: {dict(hashes)}"]
    return []


def check_topics(alive: Iterable[str], doubtful: Iterable[str], listed: Mapping[str, Iterable[str]]) -> list[str]:
    """Every process lists exactly the topics that exist. Those with an unknown result may be listed."""
    must, may = set(alive), set(doubtful)
    errors = []
    for who, names in listed.items():
        found = set(names)
        errors += _describe(f"topics are missing at {who}", sorted(must - found))
        errors += _describe(f"deleted topics are listed by {who}", sorted(found - must - may))
    return errors


def check_words(name: str, text: str, bad: Iterable[str]) -> list[str]:
    """No line of a log contains any of these texts."""
    return _describe(f"errors in the log of {name}", [line for line in text.splitlines() if any(map(line.count, bad))])


def _twice(read: Read) -> list[str]:
    return [value for value, count in Counter(value for *_, value in read).items() if count > 1]


def _describe(what: str, found: Sequence[str]) -> list[str]:
    return [f"{len(found)} {what}: {', '.join(found[:SHOWN])}"] if found else []
