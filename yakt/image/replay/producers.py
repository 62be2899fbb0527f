"""Replays blocks of producer ids, and producers that are registered by hand."""

from collections.abc import Iterable

from yakt.errors import ReplayError
from yakt.image.state import State
from yakt.metadata import records as r
from yakt.metadata.rows import NextProducerIdRow, ProducerRow
from yakt.metadata.tags import ProducerState


def producer_ids(state: State, record: r.ProducerIdsRecord, offset: int) -> None:
    row = state.next_producer_id.get(0)
    if row is not None and record.next_producer_id <= row.next:
        raise ReplayError(f"the next producer id is {record.next_producer_id}, but {row.next} came before")
    state.next_producer_id.put(0, NextProducerIdRow(record.next_producer_id, offset), offset)


def registrations(state: State, producers: Iterable[ProducerState], offset: int) -> None:
    """Store the newest state of each producer, whatever was known before.

    This is not strict: snapshots made by Kafka lack these rows, so nodes that agree on all of Kafka's records may know
    different producers.
    """
    for producer in producers:
        if not producer.removed:
            row = ProducerRow(producer.id, producer.broker, producer.broker_epoch, offset)
            state.producers.put(producer.id, row, offset)
        elif state.producers.get(producer.id) is not None:
            state.producers.put(producer.id, None, offset)
