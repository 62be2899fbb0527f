"""Single requests of transactions get the same answers from simulated brokers as from real ones."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.lab.broker.parties import Member, Producer, patiently, wait_known
from tests.lab.broker.records import decoded, encoded
from tests.lab.broker.stage import Stage
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker import apis
from yakt.lab.broker.messages import logs, offsets
from yakt.lab.broker.messages import transactions as messages

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture
def producer(stage: Stage, leader: Wire, topic: str) -> Iterator[Producer]:
    with stage.wire(leader.coordinator(topic, key_type=1)) as wire:
        eventually(lambda: wire.metadata(topic).topics[0].partitions)
        made = Producer(wire, leader, topic)
        assert patiently(made.init) == 0
        yield made


def test_consumers_see_only_what_is_committed(stage: Stage, producer: Producer, leader: Wire, topic: str) -> None:
    producer.write(b"aborted", commits=False)
    assert (patiently(producer.add), producer.send(b"open"), leader.produce(topic, encoded(b"plain"))) == (0, 0, (0, 3))
    held = leader.fetch(topic, isolation=1)
    assert (held.high_watermark, held.last_stable_offset, leader.stable_values(topic)) == (4, 2, [])
    assert [(one.producer_id, one.first_offset) for one in held.aborted_transactions] == [(producer.id, 0)]
    assert leader.fetch(topic).aborted_transactions is None
    assert [leader.list_offset(topic, isolation=level).offset for level in (0, 1)] == [4, 2]
    with stage.wire(11) as waiting:
        waiting.send_fetch(topic, 2, wait_ms=100_000, isolation=1)
        assert producer.end(commits=True) == 0
        woken = waiting.receive().responses[0].partitions[0]
    assert (decoded(woken.records)[0], woken.last_stable_offset) == ((2, b"open"), 5)
    assert leader.stable_values(topic) == [b"open", b"plain"]
    assert (patiently(lambda: producer.end(commits=True)), producer.end(commits=False)) == (0, E.INVALID_TXN_STATE)


def test_an_aborted_transaction_is_named_while_a_record_of_it_is_left(
    producer: Producer, leader: Wire, topic: str
) -> None:
    assert (producer.add(), producer.send(b"a"), producer.send(b"b"), producer.end(commits=False)) == (0, 0, 0, 0)
    producer.write(b"c", commits=True)
    producer.wait("CompleteCommit")
    cut = logs.DeleteRecordsRequest((logs.DeleteRecordsTopic(topic, (logs.DeleteRecordsPartition(0, 1),)),), 100_000)
    assert leader.ask(apis.DELETE_RECORDS, cut).topics[0].partitions[0].low_watermark == 1
    assert leader.stable_values(topic, 1) == [b"c"]


def test_a_write_outside_the_transaction_is_refused(producer: Producer, topic: str) -> None:
    assert [producer.send(b"a", version) for version in (7, 11)] == [E.INVALID_TXN_STATE, E.TRANSACTION_ABORTABLE]
    assert producer.end(commits=True) == producer.end(commits=False) == E.INVALID_TXN_STATE
    assert producer.add(topic, "missing") == {topic: E.OPERATION_NOT_ATTEMPTED, "missing": E.UNKNOWN_TOPIC_OR_PARTITION}
    assert (producer.add(), producer.send(b"a"), producer.send(b"b", attributes=0)) == (0, 0, E.INVALID_TXN_STATE)
    assert producer.end(commits=True) == 0
    producer.wait("CompleteCommit")
    assert producer.send(b"late") == E.TRANSACTION_ABORTABLE
    producer.id += 10**6
    assert producer.add() == producer.end(commits=True) == producer.send(b"a") == E.INVALID_PRODUCER_ID_MAPPING


def test_a_new_producer_fences_the_old_one(producer: Producer, leader: Wire, topic: str) -> None:
    assert (producer.epoch, producer.add(), producer.send(b"zombie")) == (0, 0, 0)
    new = producer.successor()
    assert (new.init(), patiently(new.init), new.id, new.epoch) == (E.CONCURRENT_TRANSACTIONS, 0, producer.id, 2)
    assert producer.send(b"again") == E.INVALID_PRODUCER_EPOCH
    old = [producer.add(version=1), producer.end(commits=True, version=1), producer.init(version=3)]
    recent = [producer.add(version=2), producer.end(commits=True, version=2), producer.init(version=4)]
    assert (old, recent) == ([E.INVALID_PRODUCER_EPOCH] * 3, [E.PRODUCER_FENCED] * 3)
    new.write(b"new", commits=True)
    eventually(lambda: leader.stable_values(topic) == [b"new"])


def test_a_producer_may_ask_for_its_next_epoch_twice(producer: Producer) -> None:
    assert (producer.init(), producer.epoch) == (0, 1)
    producer.epoch = 0
    assert (producer.init(), producer.epoch) == (0, 1)
    assert producer.init(0) == producer.init(900_001) == E.INVALID_TRANSACTION_TIMEOUT
    producer.epoch = -1
    assert producer.init() == E.INVALID_REQUEST


def test_a_timeout_aborts_and_fences(producer: Producer, leader: Wire, topic: str) -> None:
    # A real coordinator also has only this long to replicate the transaction's state.
    assert (producer.init(1000), producer.add()) == (0, 0)
    producer.wait("CompleteAbort")
    assert (producer.described().producer_epoch, leader.list_offset(topic, isolation=1).offset) == (2, 1)
    assert (producer.send(b"late"), producer.end(commits=True)) == (E.INVALID_PRODUCER_EPOCH, E.PRODUCER_FENCED)
    assert producer.init() == E.PRODUCER_FENCED


def test_offsets_are_pending_until_the_commit(stage: Stage, producer: Producer, topic: str) -> None:
    def stable() -> tuple[int, int]:
        topics = (offsets.OffsetFetchRequestTopic(topic, partition_indexes=(0,)),)
        [found] = (
            group.ask(apis.OFFSET_FETCH, offsets.OffsetFetchRequest(topic, topics, (), True), 7).topics[0].partitions
        )
        return found.error_code, found.committed_offset

    with stage.coordinator(topic) as group:
        eventually(lambda: group.metadata(topic).topics[0].partitions)
        assert [producer.commit(group, 1, version=one) for one in (3, 4)] == [48, E.TRANSACTION_ABORTABLE]
        assert (producer.add_offsets(), producer.commit(group, 1, "nobody", 1)) == (0, E.ILLEGAL_GENERATION)
        for offset, commits in ((5, True), (9, False)):
            assert (patiently(producer.add_offsets), producer.commit(group, offset)) == (0, 0)
            assert (stable(), group.committed(topic, topic)) == (
                (E.UNSTABLE_OFFSET_COMMIT, -1),
                (0, -1 if commits else 5),
            )
            assert producer.end(commits=commits) == 0
            eventually(stable, (0, 5).__eq__)
        assert (patiently(producer.add_offsets), producer.commit(group, 6), group.commit(topic, topic, 7)) == (0, 0, 0)
        assert producer.end(commits=True) == 0
        eventually(stable, (0, 7).__eq__)  # the later write counts
        member = Member(group, topic, "m")
        wait_known(group, topic, 1)
        assert (member.join(topic), patiently(producer.add_offsets)) == (0, 0)
        senders = (("m", member.epoch), ("", -1), ("m", member.epoch + 1), ("x", member.epoch))
        assert [producer.commit(group, 8, *who) for who in senders] == [0, 0, E.ILLEGAL_GENERATION, E.UNKNOWN_MEMBER_ID]
        assert patiently(producer.successor().init) == 0
        assert (producer.commit(group, 9), stable()) == (E.INVALID_PRODUCER_EPOCH, (0, 7))


def test_what_administrators_see_and_abort(stage: Stage, producer: Producer, leader: Wire, topic: str) -> None:
    def listed(*filters: Any) -> list[str]:
        found = producer.wire.ask(apis.LIST_TRANSACTIONS, messages.ListTransactionsRequest(*filters)).transaction_states
        return [one.transaction_state for one in found if one.transactional_id == topic]

    assert (producer.described().transaction_start_time_ms, listed()) == (-1, ["Empty"])
    assert (producer.add(), producer.send(b"a"), producer.send(b"b")) == (0, 0, 0)
    found, partitions = producer.described(), (messages.NamedPartitions(topic, (0,)),)
    assert (found.transaction_state, found.transaction_timeout_ms, found.topics) == ("Ongoing", 600_000, partitions)
    assert listed(("Ongoing",), (producer.id,)) == listed((), (), -1, "t-.*") == ["Ongoing"]
    assert listed(("Empty",)) == listed((), (-5,)) == listed((), (), 10**6) == listed((), (), -1, "t-") == []
    request = messages.DescribeProducersRequest(partitions)
    [state] = leader.ask(apis.DESCRIBE_PRODUCERS, request).topics[0].partitions[0].active_producers
    assert (state.producer_id, state.last_sequence, state.coordinator_epoch) == (producer.id, 1, -1)
    assert state.current_txn_start_offset == 0
    abort = messages.WriteTxnMarkersRequest((messages.WritableTxnMarker(producer.id, 0, False, partitions, 0),))
    assert leader.ask(apis.WRITE_TXN_MARKERS, abort).markers[0].topics[0].partitions[0].error_code == 0
    assert (leader.list_offset(topic, isolation=1).offset, leader.stable_values(topic)) == (3, [])
    [internal] = leader.metadata("__transaction_state").topics
    assert (internal.is_internal, len(internal.partitions)) == (True, 4)
    with stage.wire(next(one for one in (11, 12) if one != leader.coordinator(topic, key_type=1))) as other:
        assert Producer(other, leader, topic).described().error_code == E.NOT_COORDINATOR


def test_a_marker_waits_for_replicas_and_the_next_transaction_for_the_marker(
    stage: Stage, producer: Producer, leader: Wire, topic: str
) -> None:
    lonely, other = f"{topic}-lonely", next(one for one in (12, 13) if one != leader.coordinator(topic, key_type=1))
    stage.create_topics([lonely], [11, other], "config.min.insync.replicas=2")
    eventually(lambda: producer.add(topic, lonely) == {topic: 0, lonely: 0})
    assert producer.send(b"a") == 0
    try:
        stage.stop(other)
        stage.wait([lonely], lambda partition: partition.isr_nodes == (11,))
        assert producer.end(commits=True) == 0
        eventually(lambda: leader.stable_values(topic) == [b"a"])
        assert producer.described().transaction_state == "PrepareCommit"
        assert producer.add() == producer.end(commits=True) == producer.init() == E.CONCURRENT_TRANSACTIONS
        assert producer.send(b"b") == E.NOT_ENOUGH_REPLICAS
    finally:
        stage.heal()
    assert patiently(producer.add) == 0
