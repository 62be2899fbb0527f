"""The history of a healthy cluster, which the tests of the checks then spoil."""

from msgspec.structs import replace

from tests.faults.history import (
    ACKS_1,
    COMMIT,
    JAVA,
    LEDGER,
    LEDGER_PARTITIONS,
    LIBRDKAFKA,
    PARTITIONS,
    TOPIC,
    Answers,
    Event,
    History,
    LedgerEntry,
    Metadata,
    Options,
    PartitionState,
    Write,
)
from tests.faults.schedule import GROUPS, parse_steps, victims

IN_SYNC = PartitionState(0, 11, (11, 12, 13), (11, 12, 13))


def example(steps="", *, outage=(0, 0), dropped=False, seconds=200):
    """`steps` are separated by semicolons. Controller 1 is active, and the outage is that of partition 0."""
    writes = [
        Write(partition, f"{producer}-{second * 1000}", second)
        for second in range(seconds)
        for producer in (JAVA, LIBRDKAFKA, ACKS_1)
        for partition in PARTITIONS
        if partition or producer == ACKS_1 or not outage[0] < second < outage[1]
    ]
    transactions = {"1": "committed", "2": "committed", "3": "aborted", "4": "unknown"}
    ledger = [(partition, number) for number in "12" for partition in LEDGER_PARTITIONS]
    changes = ["create a", "retention 1", "delete a"]
    return History(
        Options("4.4.0", dropped=dropped),
        end=seconds,
        events=events(steps),
        answers=Answers(writes, transactions, changes),
        consumed=set(ledger),
        records={TOPIC: [(one.partition, one.value) for one in writes], LEDGER: ledger},
        metadata=Metadata(
            leaders=[(0, 1)], changes=list(changes), partitions={f"{TOPIC}:{one}": [IN_SYNC] for one in PARTITIONS}
        ),
    )


def events(steps):
    found = []
    for step in parse_steps(steps.replace(";", "\n")) if steps else ():
        peers = [int(step.peer)] if step.peer.isdigit() else GROUPS.get(step.peer, ())
        target = int(step.target)
        for server, lost in victims(step.kind, target, tuple(one for one in peers if one != target)).items():
            found.append(Event(step.kind, server, step.start, step.end, lost))
    return found


def with_skipped_marker(number, next_marker):
    """Partition 0 has this transaction's record at 10 s, no leader from 11 s, and the next record at 20 s."""
    history = example("10 5 kill 11", seconds=2)
    history.metadata.partitions["ledger:0"] = [IN_SYNC, replace(IN_SYNC, since=11, leader=-1)]
    history.skips = [(12, 0)]
    history.ledger_logs = {0: [LedgerEntry(10, number), LedgerEntry(20, "9"), LedgerEntry(21, next_marker)]}
    others = [record for record in history.records[LEDGER] if record != (0, number)]
    history.records[LEDGER] = [*others, (0, number)] if next_marker == COMMIT else others
    history.consumed = set(history.records[LEDGER])
    return history
