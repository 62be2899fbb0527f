"""The packed entries of the index."""

from random import Random

from yakt.past.index_format import BatchMark, IndexEntry
from yakt.past.log_entries import LogEntries
from yakt.past.pieces import Piece


def entry(start):
    piece = Piece(start, start + 250, Random(start).randbytes(28), 7, 40, None)
    return IndexEntry(None, start, start + 250, [BatchMark(start + 249, 1, start)], [piece])


def test_small_entries_are_joined_and_a_reader_gets_no_piece_twice():
    entries, added = LogEntries(), [entry(start) for start in range(0, 50_000, 250)]
    for small in added:
        entries.add(small)
    assert 5 < len(entries) < 15
    assert entries.last().marks == added[-1].marks
    for small in added:
        assert entries.entry_from(small.start).pieces[:1] == small.pieces


def test_entries_are_not_joined_across_a_gap():
    entries = LogEntries()
    for start in (0, 500):
        entries.add(entry(start))
    assert (entries.next_gap(0), entries.entry_from(250), entries.end_of_gap(250, 900)) == (250, None, 500)
    entries.add(entry(250))
    assert entries.next_gap(0) == 750
