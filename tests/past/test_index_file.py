"""The index outlives a restart, and its file is never believed without a look at the log and the snapshots."""

import errno
import shutil
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import trio

from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import RefusedError
from yakt.ids import OffsetAndEpoch
from yakt.image.access import UNRESTRICTED
from yakt.image.image import MetadataImage
from yakt.image.old_images import OldImages
from yakt.image.snapshot import SnapshotLoader
from yakt.metadata import records as r
from yakt.metadata.codec import decode_batch, encode
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.queries import Blame
from yakt.metadata.request import Options
from yakt.metadata.tags import OriginTag, with_origin
from yakt.past import history, log_queries, pieces
from yakt.past.history import History
from yakt.past.index import PastIndex
from yakt.past.index_format import BatchMark, Frames, IndexEntry
from yakt.queries.selection import BROKERS, EVERYTHING, digest, keys_of
from yakt.storage import store as storage
from yakt.wire.batch import seal, seal_control
from yakt.wire.snapshot import SnapshotEncoder

ID = b"t" * 16


class Node:
    """A store on real files, and the image of its log."""

    def __init__(self, directory):
        limits = storage.LogLimits(segment_bytes=100_000, retention_ms=1)
        self.store = storage.open_store(directory, "c", 1, lambda: b"d" * 16, voters=[1], limits=limits)
        self.file = directory / "yakt.index"
        if not self.store.end_offset:
            self.store.save_election(1, None, None)
            opening = (LeaderChange(1, (1,), (1,)),)
            self.store.append([RecordBatch(0, 1, 1, *seal_control(opening, 1), opening)])
        self.restart()

    def restart(self):
        present = SimpleNamespace(image=MetadataImage(), end_offset=self.store.end_offset, old_images=OldImages())
        self.present, self.history = present, History(self.store, present)

    def write(self, *batches):
        for records in batches:
            sealed = seal(list(map(encode, records)), 1)
            self.store.append([RecordBatch(self.store.end_offset, 1, len(records), *sealed)])
        self.present.end_offset = self.store.end_offset

    def snapshot(self, *records):
        writer, encoder = self.store.begin_snapshot(OffsetAndEpoch(1, self.store.end_offset)), SnapshotEncoder(1, 1)
        writer.write(encoder.header() + b"".join(encoder.data([encode(one)]) for one in records) + encoder.footer())
        writer.sync()
        writer.finish()

    async def index(self):
        while await self.history.grow_index():
            pass
        await self.history.save_index()

    async def blame(self, subject):
        subject = Entity("client-metrics", subject) if isinstance(subject, str) else subject
        return (await log_queries.answer(self.history, Blame(subject), Options(), UNRESTRICTED)).rows[0].pairs


@pytest.fixture
def nodes(tmp_path):
    opened = [Node(tmp_path / name) for name in "ab"]
    yield opened
    for one in opened:
        one.store.close()


@pytest.fixture
def node(nodes):
    return nodes[0]


def config(name, value="x"):
    return r.ConfigRecord(16, name, "metrics", value)


def partition(number):
    return r.PartitionRecord(number, ID, (1,), (1,), (), (), 1, 0, 0, (b"d" * 16,))


def count_cuts(monkeypatch):
    cut, batches = pieces.cut, []
    monkeypatch.setattr(pieces, "cut", lambda batch, *rest, **more: batches.append(batch) or cut(batch, *rest, **more))
    return batches


async def test_the_first_blame_after_a_restart_uses_the_stored_index(node, monkeypatch):
    node.write([config("m")])
    node.snapshot(config("m"))
    node.write([config("m", "y")], *([config(f"other{number}")] for number in range(2000)))
    await node.index()
    node.restart()
    indexed = count_cuts(monkeypatch)
    assert (await node.blame("m"))["value"] == "y"
    assert len(indexed) <= pieces.PIECE_RECORDS


async def test_blame_skips_most_no_op_records_even_without_an_index(node, monkeypatch):
    idle = [[r.NoOpRecord()]] * 5000
    node.write(*idle, [config("m")], *idle)
    indexed = count_cuts(monkeypatch)
    assert (await node.blame("m"))["offset"] == 5001
    assert len(indexed) < 2500


async def test_the_index_of_another_log_is_not_believed(nodes):
    for one, names in zip(nodes, ("mn", "nm"), strict=True):
        one.write([config(names[0])] * 300, [config(names[1])] * 300)
        await one.index()
    shutil.copy(nodes[0].file, nodes[1].file)
    nodes[1].restart()
    assert [(await nodes[1].blame(name))["offset"] for name in "nm"] == [300, 600]
    await nodes[1].index()
    assert nodes[1].file.read_bytes() != nodes[0].file.read_bytes()


async def test_the_index_of_records_that_the_log_has_lost_is_not_believed(node):
    node.write([config("m")] * 300)
    await node.index()
    node.write([config("n")] * 300)
    await node.index()
    node.store.truncate(301)
    node.restart()
    assert (await node.blame("m"))["offset"] == 300
    node.write([config("m", "y")] * 300)
    assert (await node.blame("m"))["offset"] == 600


async def test_the_index_of_another_snapshot_with_the_same_name_is_not_believed(nodes):
    records = [r.TopicRecord("t", ID), partition(0), config("m")]
    for one, order in zip(nodes, (records, records[2:] + records[:2]), strict=True):
        one.write(records)
        one.snapshot(*order)
        one.write([r.PartitionChangeRecord(0, ID, leader=-1)])
        await one.index()
    shutil.copy(nodes[0].file, nodes[1].file)
    nodes[1].restart()
    assert (await nodes[1].blame(TopicPartition("t", 0)))["offset"] == 4


@pytest.mark.slow
async def test_the_file_shrinks_with_the_log(node):
    sizes = []
    for turn in range(8):
        node.write([config(f"m{turn}-{number}") for number in range(1000)])
        node.snapshot(config("m"))
        await node.index()
        node.store.clean(10**6)
        await node.index()
        sizes.append(node.file.stat().st_size)
    assert sizes[-1] < 100 < sizes[0]


def stored(node):
    """The entries in the file, which must have nothing else."""
    frames, data = Frames(lenient=False), node.file.read_bytes()
    entries = list(frames.decode(data))
    assert frames.size == len(data)
    return entries


def log_ranges(node):
    return [(entry.start, entry.end) for entry in stored(node) if entry.snapshot_id is None]


async def test_entries_of_another_log_do_not_stay_in_the_file_to_be_believed_after_the_next_restart(nodes):
    """Only the last entry is compared with the log. It would vouch for the wrong ones, if it were appended to them."""
    other, node = nodes
    other.write([config("other")] * 300)
    await other.index()
    node.write([config("m")] * 300, [config("n")] * 300)
    shutil.copy(other.file, node.file)
    node.restart()
    await node.index()
    assert log_ranges(node) == [(0, 601)]
    node.restart()
    assert (await node.blame("m"))["offset"] == 300


async def test_entries_of_another_snapshot_with_the_same_name_do_not_stay_in_the_file(nodes, monkeypatch):
    other, node = nodes
    for one, name in ((other, "o"), (node, "m")):
        one.write([config("same")] * 300)
        one.snapshot(config(name))
        await one.index()
    right = node.file.read_bytes()
    shutil.copy(other.file, node.file)
    node.restart()
    await node.index()
    assert node.file.read_bytes() == right
    node.restart()
    indexed = count_cuts(monkeypatch)
    await node.index()
    assert indexed == []


async def test_a_torn_end_of_the_file_is_removed_even_if_there_is_nothing_to_add(node):
    node.write([config("m")] * 300)
    await node.index()
    whole = node.file.read_bytes()
    node.file.write_bytes(whole + b"torn")
    node.restart()
    await node.index()
    assert node.file.read_bytes() == whole


async def test_entries_of_a_deleted_snapshot_leave_the_file_although_the_log_is_kept(node, monkeypatch):
    for name in "mn":
        node.write([config(name)] * 300)
        node.snapshot(config(name))
    await node.index()
    _, kept = node.store.snapshots
    assert len({entry.snapshot_id for entry in stored(node)}) == 3
    monkeypatch.setattr(type(node.store), "snapshots", [kept])
    await node.index()
    assert {entry.snapshot_id for entry in stored(node)} == {None, kept[0]}


async def test_entries_of_deleted_segments_leave_the_file_although_no_snapshot_was_deleted(node, monkeypatch):
    monkeypatch.setattr("yakt.past.log_entries.JOINED_BYTES", 0)
    for name in "mn":
        node.write([config(name)] * 300)
        await node.index()
    assert log_ranges(node) == [(0, 301), (301, 601)]
    monkeypatch.setattr(type(node.store), "start_offset", 301)
    await node.index()
    assert log_ranges(node) == [(301, 601)]


async def test_entries_that_were_stored_out_of_order_are_found_after_a_restart(node, monkeypatch):
    node.write([config("m")] * 300, [config("n")] * 300)
    index = PastIndex(node.store, trio.lowlevel.checkpoint, lenient=False)
    await index.load()
    for start, end in ((301, 601), (0, 301)):
        assert [piece async for piece in index.log_pieces(start, end)]
        await index.save()
    assert log_ranges(node) == [(301, 601), (0, 301)]
    node.restart()
    indexed = count_cuts(monkeypatch)
    await node.index()
    assert indexed == []


async def test_a_file_that_could_not_be_extended_is_removed(node, monkeypatch):
    node.write([config("m")] * 300)
    await node.index()
    node.write([config("n")] * 300)
    monkeypatch.setattr(type(node.store.index_file), "write", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    with pytest.raises(OSError, match="I/O error"):
        await node.index()
    assert not node.file.exists()


async def test_a_file_from_which_nothing_was_dropped_is_only_appended_to(node, monkeypatch):
    node.write([config("m")] * 300)
    await node.index()
    node.restart()
    monkeypatch.setattr(type(node.store.index_file), "remove", None)
    for name in "no":
        node.write([config(name)] * 300)
        await node.index()
    assert log_ranges(node) == [(0, 301), (301, 601), (601, 901)]


async def test_a_file_that_cannot_be_written_does_not_end_the_node(node):
    node.file.mkdir()
    node.write([config("m")] * 300)
    with pytest.raises(IsADirectoryError):
        await node.index()
    node.write([config("m", "y")])
    assert (await node.blame("m"))["value"] == "y"


async def test_a_file_that_was_deleted_under_a_running_node_is_written_again(node):
    node.write([config("m")] * 300)
    await node.index()
    node.file.unlink()
    node.write([config("n")] * 300)
    await node.index()
    assert log_ranges(node) == [(0, 601)]


async def test_entries_that_were_too_many_to_wait_reach_the_file(node, monkeypatch):
    monkeypatch.setattr("yakt.past.index.UNSAVED_MAX", 0)
    for name in "mn":
        node.write([config(name)] * 300)
        await node.index()
    assert log_ranges(node) == [(0, 601)]


async def test_blame_finds_the_sender_in_every_piece_of_a_batch(node):
    first = [with_origin(r.TopicRecord("t", ID), OriginTag(601, by="ann")), *map(partition, range(600))]
    node.write([config("m"), *first, *map(partition, range(600, 900))])
    for _ in range(2):
        senders = [(await node.blame(TopicPartition("t", number))).get("by") for number in (0, 300, 599, 600, 899)]
        assert senders == ["ann", "ann", "ann", None, None]
        await node.index()
        node.restart()


@pytest.mark.parametrize("fault", [KeyError, IndexError])
async def test_a_fault_in_loading_a_snapshot_is_not_reported_as_offset_compacted(node, monkeypatch, fault):
    def fail(*_arguments, **_options):
        raise fault("a fault")

    node.write([config("m")])
    node.snapshot(config("m"))
    node.write([config("m", "y")])
    for owner, name in ((SnapshotLoader, "add"), (pieces, "keys_in"), (storage.Store, "read_snapshot")):
        node.restart()
        with monkeypatch.context() as patch, pytest.raises(fault):  # noqa: PT012
            patch.setattr(owner, name, fail)
            await node.blame("m")


async def test_a_fault_in_indexing_is_logged(node, monkeypatch, nursery, autojump_clock):
    warned = []
    monkeypatch.setattr(history, "logger", SimpleNamespace(warning=lambda _, reason: warned.append(reason)))
    monkeypatch.setattr(pieces, "keys_in", lambda _: {}["key"])
    node.write([config("m")] * 300)
    nursery.start_soon(node.history.run)
    await trio.sleep(3 * history.QUIET_S)
    assert warned == ["KeyError('key')"]


async def test_a_snapshot_that_is_deleted_while_it_is_read_is_compacted(node, monkeypatch):
    node.write([config("m")])
    node.snapshot(config("m"), config("m"))
    node.write([config("m", "y")])
    add = SnapshotLoader.add

    def delete_meanwhile(loader, records):
        node.snapshot(config("m", "y"))
        for now_ms in (10**6, 10**7, 10**8):
            node.store.clean(now_ms)
        add(loader, records)

    monkeypatch.setattr(SnapshotLoader, "add", delete_meanwhile)
    with pytest.raises(RefusedError) as refused:
        await node.blame("m")
    assert refused.value.code == "OFFSET_COMPACTED"


def test_the_keys_of_partitions_are_found_without_decoding():
    records = [partition(7), r.PartitionChangeRecord(1, b"u" * 16, leader=2), partition(8), config("m")]
    batch = RecordBatch(0, 1, 4, *seal(list(map(encode, records)), 1))
    [piece] = pieces.cut(batch, 0, lenient=False)
    expected = sorted({digest(key) for record in decode_batch(batch.body) for key in keys_of(record)})
    assert piece.digests == b"".join(one.to_bytes(4) for one in expected)


def test_the_bytes_are_those_of_the_specification():
    """If this fails because keys have changed, raise `index_format.VERSION`."""
    batch = RecordBatch(5, 1, 1, *seal([encode(r.TopicRecord("t", ID))], 1))
    entry = IndexEntry(None, 5, 6, [BatchMark(5, 1, batch.crc)], list(pieces.cut(batch, 5, lenient=False)))
    data = Frames(lenient=False).encode(entry)
    assert data.hex(" ") in " ".join((Path(storage.__file__).parent / "FORMAT.md").read_text().split()), data.hex(" ")
    assert list(Frames(lenient=False).decode(data)) == [entry]
    assert list(Frames(lenient=True).decode(data)) == []
    assert not any(list(Frames(lenient=False).decode(data[:size])) for size in range(len(data)))
    assert (digest(BROKERS), digest(EVERYTHING), digest(("user", "ä"))) == (74793602, 4277770672, 3677727751)
