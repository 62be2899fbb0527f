"""Recovery after a crash: what was not completely written is removed, and any other damage is refused."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.storage.directories import (
    CLUSTER,
    DIRECTORY_ID,
    NODE,
    SEGMENT_0,
    DirectoryUnderTest,
    RealDirectory,
    SimulatedDirectory,
    data,
    epoch_of,
    fill,
    flush,
    leader_change,
    read_all,
    replica,
    snapshot_bytes,
    take_snapshot,
)
from yakt.batch import RecordBatch
from yakt.errors import StorageError
from yakt.ids import Epoch, NodeId, Offset
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits, open_store
from yakt.wire import batch as wire

FLUSHED = epoch_of(0, 1, 3)
"""Offsets 0 to 6. The recovery point says that they are durable."""
AFTER = [data(7, 1), data(9, 1)]
"""Written later, so that the recovery point does not cover them."""


def raw(batches: list[RecordBatch]) -> bytes:
    """The bytes of these batches."""
    return b"".join(map(wire.encode, batches))


@pytest.fixture
def directory() -> SimulatedDirectory:
    """The directory of a node that has flushed FLUSHED, has written AFTER, and was killed."""
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, FLUSHED)
    store.save_recovery_point()
    store.append(AFTER)
    directory.kill(store)
    return directory


def spoil(directory: DirectoryUnderTest, change: Callable[[bytes], bytes], name: str = SEGMENT_0) -> bytes:
    """Change a file. Returns its new contents."""
    changed = change(directory.content(name))
    directory.put(name, changed)
    return changed


def flip(at: int) -> Callable[[bytes], bytes]:
    """Flip the lowest bit of a byte. A negative index counts from the end."""

    def change(content: bytes) -> bytes:
        changed = bytearray(content)
        changed[at] ^= 1
        return bytes(changed)

    return change


@pytest.mark.parametrize("cut", range(1, AFTER[-1].size))
def test_an_incomplete_last_batch_is_removed(directory: SimulatedDirectory, cut: int) -> None:
    whole = directory.content(SEGMENT_0)
    spoil(directory, lambda content: content[:-cut])
    store = directory.open()
    assert read_all(store) == [*FLUSHED, AFTER[0]]
    (note,) = store.recovered.notes
    position = len(whole) - AFTER[-1].size
    assert f"{SEGMENT_0}: byte {position}, offset 9: " in note
    assert f"removed the last {AFTER[-1].size - cut} bytes" in note
    assert directory.content(SEGMENT_0) == raw([*FLUSHED, AFTER[0]])
    fill(store, [data(9, 1, count=5)])
    store.close()
    assert directory.open().recovered.notes == ()


@pytest.mark.parametrize("zeros", [1, 11, 12, 60, 61, 62, 5000])
def test_zeros_at_the_end_are_removed(directory: SimulatedDirectory, zeros: int) -> None:
    spoil(directory, lambda content: content + bytes(zeros))
    store = directory.open()
    assert read_all(store) == [*FLUSHED, *AFTER]
    assert len(store.recovered.notes) == 1


def test_a_last_batch_that_ends_in_zeros_is_removed(directory: SimulatedDirectory) -> None:
    for kept in range(1, AFTER[-1].size - 1):
        whole = raw([*FLUSHED, *AFTER])
        directory.put(SEGMENT_0, whole[: len(whole) - AFTER[-1].size + kept].ljust(len(whole), b"\0"))
        store = directory.open()
        assert read_all(store)[-1] in AFTER  # The batch may end in zeros anyway.
        directory.kill(store)
        spoil(directory, lambda content: content[: len(raw(FLUSHED))])
        directory.put(fmt.RECOVERY_POINT, fmt.format_recovery_point(fmt.RecoveryPoint(0, Offset(7))) + b" " * 512)


def test_a_damaged_last_batch_after_the_recovery_point_is_removed(directory: SimulatedDirectory) -> None:
    spoil(directory, flip(-1))
    store = directory.open()
    assert read_all(store) == [*FLUSHED, AFTER[0]]
    assert "CRC" in store.recovered.notes[0]


def test_a_torn_end_is_kept_aside(directory: SimulatedDirectory) -> None:
    spoiled = spoil(directory, flip(-1))
    name = fmt.truncated_name(1, Offset(9))
    assert f"a copy is in /disk/{name}" in directory.open().recovered.notes[0]
    assert directory.content(name) == spoiled[-AFTER[-1].size :]


def killed_after_a_commit(batches: list[RecordBatch], limits: LogLimits | None = None) -> SimulatedDirectory:
    """The batches after FLUSHED are committed, and the node was killed before its recovery point said so."""
    directory = SimulatedDirectory()
    store = directory.open(limits=limits)
    fill(store, FLUSHED)
    store.save_recovery_point()
    fill(store, batches)
    store.note_committed(store.end_offset)
    directory.kill(store)
    return directory


@pytest.mark.parametrize("last", [data(7, 1), leader_change(7, 2)])
@pytest.mark.parametrize(
    "change",
    [
        flip(-1),
        flip(len(raw(FLUSHED)) + 9),
        lambda content: content[:-1],
        lambda content: raw(FLUSHED),
        lambda content: raw(FLUSHED).ljust(len(content), b"\0"),
    ],
    ids=["record", "length", "short", "missing", "zeros"],
)
def test_an_acknowledged_write_is_not_removed_as_a_torn_end(last, change) -> None:
    directory = killed_after_a_commit([last])
    spoil(directory, change)
    before = {name: directory.content(name) for name in directory.names()}
    with pytest.raises(StorageError, match=rf"was committed up to offset {last.end_offset} \(/disk/yakt.high-waterm"):
        directory.open()
    assert {name: directory.content(name) for name in directory.names()} == before


def test_a_lost_last_segment_with_acknowledged_writes_is_refused() -> None:
    directory = killed_after_a_commit([data(7, 1)], LogLimits(segment_bytes=len(raw(FLUSHED))))
    directory.remove(fmt.segment_name(Offset(7)))
    directory.remove(fmt.RECOVERY_POINT)
    with pytest.raises(StorageError, match="the log ends at offset 7, but it was committed up to offset 9"):
        directory.open()


def test_a_torn_end_after_what_is_committed_is_still_removed() -> None:
    directory = killed_after_a_commit([data(7, 1)])
    spoil(directory, lambda content: content + raw([data(9, 1)])[:-1])
    assert directory.open().recovered.committed_offset == 9


@pytest.mark.slow
@pytest.mark.parametrize("bit", range(0, FLUSHED[-1].size * 8, 3))
def test_a_flipped_bit_before_the_recovery_point_is_refused(directory: SimulatedDirectory, bit: int) -> None:
    content = raw(FLUSHED)
    changed = bytearray(content)
    start = len(content) - FLUSHED[-1].size
    changed[start + bit // 8] ^= 1 << bit % 8
    directory.put(SEGMENT_0, bytes(changed))  # This batch is the last one.
    with pytest.raises(StorageError, match=rf"{SEGMENT_0}: byte {start}, offset 5: .*\. Nothing was changed"):
        directory.open()
    assert directory.content(SEGMENT_0) == bytes(changed)


@pytest.mark.slow
@pytest.mark.parametrize("bit", range(0, (AFTER[0].size) * 8, 3))
def test_a_flipped_bit_before_valid_data_is_refused(directory: SimulatedDirectory, bit: int) -> None:
    start = len(raw(FLUSHED))
    changed = bytearray(directory.content(SEGMENT_0))
    changed[start + bit // 8] ^= 1 << bit % 8
    directory.put(SEGMENT_0, bytes(changed))
    with pytest.raises(StorageError, match=rf"{SEGMENT_0}: byte {start}, offset 7: "):
        directory.open()
    assert directory.content(SEGMENT_0) == bytes(changed)


@pytest.mark.slow
def test_every_flipped_bit_of_the_log_is_noticed() -> None:
    batches = [*epoch_of(0, 1, 2), *epoch_of(5, 2, 1), *epoch_of(8, 4, 1)]
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, batches)
    store.close()
    content = directory.content(SEGMENT_0)
    for bit in range(len(content) * 8):
        changed = bytearray(content)
        changed[bit // 8] ^= 1 << bit % 8
        directory.put(SEGMENT_0, bytes(changed))
        with pytest.raises(StorageError, match="Nothing was changed"):
            directory.open()
        assert directory.content(SEGMENT_0) == bytes(changed)


def test_a_refusal_says_which_command_helps(directory: SimulatedDirectory) -> None:
    directory.remove(fmt.QUORUM_STATE)
    with pytest.raises(StorageError) as refused:
        open_store(directory.files, CLUSTER, NODE, lambda: DIRECTORY_ID, voters=(NODE, NodeId(NODE + 1)))
    assert f"yakt quorum replace id={NODE}" in str(refused.value)
    assert "yakt recover" in str(refused.value)
    assert "yakt snapshot restore" in str(refused.value)
    with pytest.raises(StorageError) as refused:
        open_store(directory.files, CLUSTER, NODE, lambda: DIRECTORY_ID, voters=(NODE,))
    assert "yakt quorum" not in str(refused.value)
    assert "yakt snapshot restore MOVED" in str(refused.value)


def test_a_log_that_ends_before_the_recovery_point_is_refused(directory: SimulatedDirectory) -> None:
    for content in (b"", raw(FLUSHED[:-1]), raw(FLUSHED)[:-1]):
        directory.put(SEGMENT_0, content)
        with pytest.raises(StorageError, match="durable up to"):
            directory.open()
    directory.remove(SEGMENT_0)
    with pytest.raises(StorageError, match="the log ends at offset 0, but it was durable up to offset 7"):
        directory.open()


def test_a_missing_segment_is_refused() -> None:
    directory = SimulatedDirectory()
    store = directory.open(limits=LogLimits(segment_bytes=1000))
    fill(store, epoch_of(0, 1, 40))
    store.close()
    logs = [name for name in directory.names() if name.endswith(".log")]
    assert len(logs) > 3
    removed = directory.content(logs[1])
    directory.remove(logs[1])
    with pytest.raises(StorageError, match=f"{logs[2]}: the segment before ends at offset .*, but this one starts at"):
        directory.open()
    directory.put(logs[1], removed[:-1])
    with pytest.raises(StorageError, match=f"{logs[1]}: byte .* another segment follows"):
        directory.open()
    directory.put(logs[1], removed)
    directory.remove(logs[0])
    with pytest.raises(StorageError, match="there is no valid snapshot of the records before"):
        directory.open()


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [
        (data(8, 1), "the base offset is 8, not 7"),
        (data(6, 1), "the base offset is 6, not 7"),
        (data(7, 0), "leader epoch 0 follows 1"),
        (data(7, 2), "leader epoch 2 does not start with a LeaderChange record"),
        (leader_change(7, 9), "the leader epoch is 9, but the epoch in quorum-state is 2"),
        (leader_change(7, 2), "there is no later epoch; but .*: byte 556: epoch 2 starts at offset 7"),
    ],
)
def test_what_the_crc_does_not_cover_is_checked(wrong: RecordBatch, reason: str) -> None:
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, FLUSHED)
    store.save_election(Epoch(2), None, None)
    store.close()
    directory.put(SEGMENT_0, raw([*FLUSHED, wrong]))
    directory.put(fmt.RECOVERY_POINT, fmt.format_recovery_point(fmt.RecoveryPoint(2, Offset(8))) + b" " * 512)
    with pytest.raises(StorageError, match=reason):
        directory.open()


def test_the_epoch_checkpoint_must_agree(directory: SimulatedDirectory) -> None:
    cases = {
        b"0\n1\n1 1\n": "the log starts at offset 1, and there is no valid snapshot",
        b"0\n2\n1 0\n2 7\n": "epoch 2 starts at offset 7",
        b"0\n2\n1 0\n2 5\n": "epoch 2 starts at offset 5",
        b"0\n2\n1 0\n2 12\n": "epoch 2 starts at offset 12",
        b"0\n3\n1 0\n2 11\n3 11\n": "epoch 2 starts at offset 11",
        b"0\n0\n": "there is no later epoch",
    }
    for content, reason in cases.items():
        directory.put(fmt.EPOCH_CHECKPOINT, content)
        with pytest.raises(StorageError, match=reason):
            directory.open()


def test_the_epoch_checkpoint_may_be_ahead_by_the_epoch_whose_first_batch_was_lost(
    directory: SimulatedDirectory,
) -> None:
    directory.put(fmt.EPOCH_CHECKPOINT, b"0\n2\n1 0\n2 11\n")
    store = directory.open()
    assert store.recovered.epochs == (replica(1, 0),)
    assert "epoch 2 has no records" in store.recovered.notes[0]
    assert directory.content(fmt.EPOCH_CHECKPOINT) == b"0\n1\n1 0\n"


@pytest.mark.parametrize("content", [None, b"", b"0\n1\n", b"\xff"])
def test_a_missing_or_unreadable_epoch_checkpoint_is_replaced(
    directory: SimulatedDirectory, content: bytes | None
) -> None:
    if content is None:
        directory.remove(fmt.EPOCH_CHECKPOINT)
    else:
        directory.put(fmt.EPOCH_CHECKPOINT, content)
    assert directory.open().recovered.epochs == (replica(1, 0),)
    assert directory.content(fmt.EPOCH_CHECKPOINT) == b"0\n1\n1 0\n"


def test_an_unreadable_recovery_point_is_refused(directory: SimulatedDirectory) -> None:
    directory.put(fmt.RECOVERY_POINT, b"x" * 1024)
    with pytest.raises(StorageError, match=r"yakt\.recovery-point: both slots are corrupt"):
        directory.open()


def test_a_snapshot_after_the_end_of_the_log_replaces_the_log(directory: SimulatedDirectory) -> None:
    """As after a power failure between the rename of a downloaded snapshot and the restart of the log."""
    store = directory.open()
    store.save_election(Epoch(2), None, None)
    directory.kill(store)
    directory.put(fmt.snapshot_name(replica(2, 50)), snapshot_bytes(replica(2, 50)))
    store = directory.open()
    assert (store.recovered.start_offset, store.recovered.end_offset, store.recovered.epochs) == (50, 50, ())
    assert "the log ended at offset 11, before the newest snapshot" in store.recovered.notes[0]
    directory.kill(store)
    assert directory.open().recovered.notes == ()


def test_a_snapshot_of_a_higher_epoch_replaces_a_longer_log(directory: SimulatedDirectory) -> None:
    store = directory.open()
    store.save_election(Epoch(2), None, None)
    directory.kill(store)
    directory.put(fmt.snapshot_name(replica(2, 5)), snapshot_bytes(replica(2, 5)))
    assert directory.open().recovered.end_offset == 5


@pytest.mark.parametrize("change", [lambda content: content[:-1], flip(-1), flip(90), lambda content: b""])
def test_a_damaged_snapshot_is_renamed_if_the_log_has_its_records(
    directory: SimulatedDirectory, change: Callable[[bytes], bytes]
) -> None:
    store = directory.open()
    take_snapshot(store, 3, 1)
    take_snapshot(store, 7, 1)
    directory.kill(store)
    name = fmt.snapshot_name(replica(1, 7))
    spoil(directory, change, name)
    store = directory.open()
    assert [snapshot_id for snapshot_id, _ in store.recovered.snapshots] == [replica(1, 3)]
    assert f"{name}: byte " in store.recovered.notes[0]
    assert "renamed it to" in store.recovered.notes[1]
    assert f"{name}.damaged" in directory.names()


def test_a_damaged_snapshot_that_the_log_needs_is_refused(directory: SimulatedDirectory) -> None:
    store = directory.open(limits=LogLimits(retention_bytes=1))
    take_snapshot(store, 3, 1)
    take_snapshot(store, 7, 1)
    store.clean(0)
    store.close()
    name = fmt.snapshot_name(replica(1, 7))
    spoil(directory, flip(-1), name)
    with pytest.raises(StorageError, match="there is no valid snapshot of the records before"):
        directory.open()
    assert name in directory.names()


def test_temporary_files_and_indexes_are_removed(directory: SimulatedDirectory) -> None:
    log = fmt.LOG_DIRECTORY
    leftovers = [
        f"{log}/00000000000000000003-0000000001-77.checkpoint.part",
        f"{log}/00000000000000000003-0000000001.checkpoint.deleted",
        f"{log}/quorum-state.tmp",
        f"{log}/00000000000000000000.index",
        f"{log}/00000000000000000000.timeindex",
        ".kafka_cleanshutdown",
        "meta.properties.tmp",
    ]
    for name in leftovers:
        directory.put(name, b"x")
    store = directory.open()
    assert not set(leftovers) & set(directory.names())
    assert "removed 2 indexes" in store.recovered.notes[0]


def test_what_a_killed_process_has_written_is_synced_at_the_next_start(directory: SimulatedDirectory) -> None:
    """The batches AFTER were never synced before. The next start takes them for durable, so it must sync them."""
    store = directory.open()
    assert store.recovered.end_offset == 11
    directory.files.crash(lambda n: 0)
    assert read_all(directory.open()) == [*FLUSHED, *AFTER]


def test_a_record_value_that_contains_a_batch_is_not_taken_for_a_later_batch() -> None:
    """A record contains the bytes of an older batch of this log, and was not completely written."""
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, FLUSHED)
    store.save_recovery_point()
    crc, body = wire.seal([wire.encode(FLUSHED[1]), b"more"], 0)
    store.append([RecordBatch(Offset(7), Epoch(1), 2, crc, body)])
    directory.kill(store)
    spoil(directory, lambda content: content[:-2])
    assert read_all(directory.open()) == FLUSHED


def test_a_damaged_log_in_the_file_system_is_refused(tmp_path: Path) -> None:
    directory = RealDirectory(tmp_path)
    store = directory.open()
    store.save_election(Epoch(1), NODE, None)
    store.append(FLUSHED)
    flush(store)
    store.close()
    spoil(directory, flip(-1))
    with pytest.raises(StorageError, match=f"{directory.root}/{SEGMENT_0}: byte .*the log was durable up to offset 7"):
        directory.open()


def test_the_advice_for_a_damaged_first_node_allows_for_voters_added_later(directory: SimulatedDirectory) -> None:
    directory.remove(fmt.QUORUM_STATE)
    with pytest.raises(StorageError, match=r"If this is still the only voter.* --one-node\. If others were added"):
        open_store(directory.files, CLUSTER, NODE, lambda: DIRECTORY_ID, voters=(NODE,))


@pytest.mark.parametrize("snapshot_end", [5, 7])
def test_a_checkpoint_without_epochs_is_valid_only_if_a_snapshot_covers_the_log(snapshot_end: int) -> None:
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, FLUSHED)
    take_snapshot(store, snapshot_end, 1)
    store.close()
    directory.put(fmt.EPOCH_CHECKPOINT, fmt.format_epoch_checkpoint([]))

    if snapshot_end == FLUSHED[-1].end_offset:
        assert read_all(directory.open()) == FLUSHED
        assert fmt.parse_epoch_checkpoint(directory.content(fmt.EPOCH_CHECKPOINT)) == (replica(1, 0),)
    else:
        with pytest.raises(StorageError, match="there is no later epoch"):
            directory.open()
