"""When entries are dropped from the index, its file is written anew, so that it describes only one log."""

import errno
import shutil
from unittest.mock import Mock

import pytest
import trio

from tests.past.test_index_file import config, count_cuts, node, nodes
from yakt.past.index import PastIndex
from yakt.past.index_format import Frames

__all__ = ["node", "nodes"]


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
