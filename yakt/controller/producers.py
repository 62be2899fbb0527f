"""Decides about blocks of producer ids (KIP-730), and about producers that are registered by hand."""

from yakt.controller.decision import Decision, DecisionContext
from yakt.image.lookups import find_broker
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.commands import AllocateProducerIds, DeleteProducer, RegisterProducer
from yakt.metadata.records import ProducerIdsRecord, Record
from yakt.metadata.tags import ProducerState, StateTag, state_record

BLOCK_SIZE = 1000
PRODUCER_ID_MAX = 2**53 - 1
"""The largest id that a client may choose: JSON readers lose precision above it."""
BLOCK_START_MAX = 2**63 - 1 - BLOCK_SIZE


def _next_block(state: State) -> int:
    """The first id of the next block. Raises RefusedError if there is none."""
    row = state.next_producer_id.get(0)
    start = 0 if row is None else row.next
    if start > BLOCK_START_MAX:
        raise errors.policy_violation("there are no producer ids left")
    return start


def allocate(state: State, command: AllocateProducerIds, context: DecisionContext) -> Decision:
    """PID ALLOC, AllocateProducerIds: give the next thousand ids to a broker."""
    find_broker(state, command.broker, command.epoch)
    first = _next_block(state)
    record = ProducerIdsRecord(command.broker, command.epoch, first + BLOCK_SIZE)
    return Decision([record], {"first": first, "count": BLOCK_SIZE})


def register(state: State, command: RegisterProducer, context: DecisionContext) -> Decision:
    """PRODUCER REGISTER: with the given id, which no later block will contain, or with the first id of a new block."""
    find_broker(state, command.broker, command.epoch)
    records: list[Record] = []
    start = _next_block(state)
    if command.producer is None:
        producer_id = start
        while state.producers.get(producer_id) is not None:  # a client chose this id before
            producer_id += 1
        records.append(ProducerIdsRecord(command.broker, command.epoch, max(start + BLOCK_SIZE, producer_id + 1)))
    else:
        producer_id = command.producer
        if not 0 <= producer_id <= PRODUCER_ID_MAX:
            raise errors.invalid_request(
                f"producer id {producer_id} is out of range: 0 to {PRODUCER_ID_MAX} are allowed", key="producer"
            )
        if state.producers.get(producer_id) is not None:
            raise errors.conflict(
                f"producer {producer_id} is already registered",
                hint=f"PRODUCER SHOW {producer_id}",
                producer=producer_id,
            )
        if producer_id >= start:
            records.append(ProducerIdsRecord(command.broker, command.epoch, producer_id + 1))
    records.append(state_record(StateTag(producers=(ProducerState(producer_id, command.broker, command.epoch),))))
    return Decision(records, {"producer": producer_id})


def delete(state: State, command: DeleteProducer, context: DecisionContext) -> Decision:
    """PRODUCER DELETE: remove the registration. Its id is not given to anyone else."""
    if state.producers.get(command.id) is None:
        raise errors.unknown_producer(command.id, state.end_offset)
    return Decision([state_record(StateTag(producers=(ProducerState(command.id, removed=True),)))], {})
