"""Batches, and the log of one replica."""

import attrs
import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from tests.lab.broker.records import NOW_MS, batch, decoded, encoded
from yakt.lab.broker.batches import SEQUENCES, read_batch
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.log import BATCH_OVERHEAD, Log, RecordMemory


def new_log(memory: int = 2**20) -> Log:
    log = Log(RecordMemory(memory))
    log.begin_epoch(0)
    return log


def test_every_cut_and_every_changed_byte_of_a_batch_is_refused() -> None:
    data = encoded(b"one", b"two", producer=(7, 0, 0))
    set_by_leader = {*range(12, 16)}
    damaged = [data[:at] + bytes([data[at] ^ 0x41]) + data[at + 1 :] for at in set(range(len(data))) - set_by_leader]
    for one in [*damaged, *(data[:end] for end in range(len(data)))]:
        with pytest.raises(RequestError):
            read_batch(one, 2**20)


@pytest.mark.parametrize("attributes", [5, 0x10, 0x20])
def test_unknown_compressions_transactions_without_a_producer_and_control_records_are_refused(attributes: int) -> None:
    with pytest.raises(RequestError, match="INVALID_RECORD"):
        batch(b"a", attributes=attributes)


@seed(1)
@given(st.binary(max_size=40), st.integers(1, 2**31 - 1))
def test_malformed_records_do_not_break_a_search_by_time(records: bytes, count: int) -> None:
    good = batch(b"a")
    log = new_log()
    log.append(attrs.evolve(good, data=good.data[:61] + records, count=count))
    log.high_watermark = log.end_offset
    found = log.find_time(NOW_MS)
    assert found is None or 0 <= found[0] < count


def test_a_search_by_time_finds_the_start_of_a_batch_packed_with_zstd() -> None:
    log = new_log()
    log.append(batch(b"a"))
    log.append(batch(b"b", b"c", times=(10, 20), attributes=4))
    assert log.find_time(NOW_MS + 15) is None  # nothing is committed yet
    log.high_watermark = 3
    assert log.find_time(NOW_MS + 15) == (1, NOW_MS + 20)


def test_sequence_numbers_wrap_around() -> None:
    log = new_log()
    log.append(batch(b"a", b"b", producer=(7, 0, SEQUENCES - 1)))
    assert log.append(batch(b"c", producer=(7, 0, 1))).base_offset == 2


def test_the_ends_of_epochs() -> None:
    log = new_log()
    for epoch, count in ((2, 2), (3, 0), (5, 1), (6, 0)):
        log.begin_epoch(epoch)
        for _ in range(count):
            log.append(batch(b"a"))
    assert [log.end_of_epoch(epoch) for epoch in (-1, 1, 2, 3, 4, 5, 6, 7)] == [
        (-1, -1), (1, 0), (2, 2), (2, 2), (2, 2), (5, 3), (6, 3), (-1, -1),
    ]  # fmt: skip


@pytest.mark.slow
@seed(1)
@settings(max_examples=200)
@given(
    st.lists(st.tuples(st.sampled_from(("append", "append", "copy", "trim")), st.integers(0, 2), st.integers(0, 99)))
)
def test_logs_are_lists_of_records_within_their_memory(steps: list[tuple[str, int, int]]) -> None:
    memory = RecordMemory(4000)
    logs = [Log(memory) for _ in range(3)]
    models: list[list[bytes]] = [[], [], []]
    for number, (action, which, some) in enumerate(steps):
        log = logs[which]
        if action == "append":
            values = [b"%d-%d" % (number, index) for index in range(1 + some % 3)]
            log.begin_epoch(number)
            assert log.append(batch(*values)).base_offset == len(models[which])
            models[which] = models[which] + values
        elif action == "copy":
            log.copy(logs[some % 3])
            models[which] = models[some % 3]
        else:
            log.trim(some % (log.end_offset + 1))
        memory.make_room()
        for log, model in zip(logs, models, strict=True):
            records = decoded(b"".join(one.data for one in log.batches))
            assert [one for one in records if one[0] >= log.start_offset] == list(enumerate(model))[log.start_offset :]
            assert (log.end_offset, log.size) == (len(model), sum(len(one.data) for one in log.batches))
        distinct = {one for log in logs for one in log.batches}
        assert memory.used == sum(len(one.data) + BATCH_OVERHEAD for one in distinct) <= memory.limit
