"""Each rule of a repair on its own. In a whole repair, a second rule often hides that the first is broken."""

import pytest
from msgspec.structs import replace

from tests.repair.disks import Node, epoch_batches
from tests.storage.directories import data, leader_change, replica
from yakt.batch import KRaftVersion, RecordBatch, Voter, Voters
from yakt.repair import own_outline
from yakt.repair.outline import Offer, Outline, Span
from yakt.repair.plan import best_plan, leader_outline, supplies_for
from yakt.repair.remains import Remains
from yakt.repair.survey import survey
from yakt.storage.format import snapshot_name
from yakt.wire.batch import seal_control
from yakt.wire.snapshot import SnapshotEncoder

LOG = [*epoch_batches(0, 1, [2, 2]), *epoch_batches(5, 3, [2, 2])]
SPANS = (Span(0, 5, 1), Span(5, 10, 3))
OUTLINE = Outline(spans=SPANS, end=10, marks={3: 7}, certain_epochs=frozenset({1, 3}), committed_offset=0)


def remains_with(*, tail_bytes=0, segment=None, point=None, **changes):
    """An intact log that ends at offset 10, and is known to be durable and committed up to 8. Then the changes."""
    remains = survey(Node(1, LOG).write(known=5).disk, 3)
    [only] = remains.segments
    remains.segments = [replace(only, **{"size": only.size + tail_bytes, **(segment or {})})]
    remains.recovery_point = replace(remains.recovery_point, **(point or {}))
    return replace(remains, **changes)


COVERED_TAIL = {"tail_bytes": 9, "snapshots": {replica(3, 12): 1}}


@pytest.mark.parametrize(
    ("changes", "with_peers", "alone"),
    [
        ({}, 10, 10),
        ({"tail_bytes": 9}, 10, 10),
        ({"tail_bytes": 9, "segment": {"has_batch_in_tail": True}}, None, None),
        ({"tail_bytes": 9, "segment": {"has_read_error": True}}, None, None),
        ({"tail_bytes": 9, "recovery_point": None}, None, None),
        ({"segment": {"size": None}}, None, None),
        ({"segments": []}, None, None),
        ({"recovery_point": None}, None, 10),
        ({"recovery_point": None, "high_watermark": None}, None, None),
        ({"point": {"flushed": 11}}, None, None),
        ({"point": {"truncate": 8}}, None, None),
        ({"point": {"restart": replica(3, 20)}}, None, None),
        ({"highest_offset": 11}, None, None),
        ({"high_watermark": replica(3, 11)}, None, None),
        ({"damaged_snapshots": [replica(3, 11)]}, None, None),
        (COVERED_TAIL, None, 12),
        (COVERED_TAIL | {"segment": {"end_by_header": 12}}, 12, 12),
        (COVERED_TAIL | {"high_watermark": None}, None, None),
        (COVERED_TAIL | {"recovery_point": None}, None, None),
        (COVERED_TAIL | {"point": {"flushed": 13}}, None, None),
        (COVERED_TAIL | {"segment": {"base": 13, "extents": [], "has_read_error": True}}, None, None),
    ],
)
def test_the_end_is_certain_only_if_nothing_suggests_a_longer_log(changes, with_peers, alone):
    remains = remains_with(**changes)
    assert [own_outline.certain_end(remains, is_alone=is_alone) for is_alone in (False, True)] == [with_peers, alone]


@pytest.mark.parametrize(
    ("more_bytes", "changes", "end"),
    [
        (0, {}, 14),
        (1, {}, None),
        (-1, {}, None),
        (0, {"point": {"flushed": 15}}, None),
        (0, {"recovery_point": None}, None),
        (0, {"checkpoint": (replica(3, 5), replica(4, 14))}, None),
    ],
)
def test_fetched_batches_give_the_end_only_if_they_fill_the_damaged_tail_exactly(more_bytes, changes, end):
    batches = [data(10, 3), data(12, 3)]
    remains = remains_with(tail_bytes=sum(batch.size for batch in batches) + more_bytes, **changes)
    assert own_outline.refilled_end(remains, batches) == end


@pytest.mark.parametrize(
    ("changes", "count"),
    [
        ({}, 2),
        ({"checkpoint": (replica(2, 0), replica(3, 5))}, 1),
        ({"checkpoint": (replica(1, 0), replica(3, 5), replica(4, 10))}, 2),
        ({"checkpoint": (replica(1, 0), replica(3, 5), replica(4, 11))}, 0),
        ({"epoch": 2}, 0),
        ({"snapshots": {replica(2, 8): 1}}, 0),
    ],
)
def test_an_outline_that_another_file_contradicts_is_not_used(changes, count):
    outlines = own_outline.own_outlines(remains_with(**changes), 10, is_alone=False)
    assert [outline.spans for outline in outlines] == [SPANS] * count


def test_a_later_epoch_in_the_log_or_in_a_snapshot_proves_that_the_vote_is_lost():
    cases = ({}, {"epoch": 2, "high_watermark": None}, {"damaged_snapshots": [replica(4, 20)]})
    assert [own_outline.is_vote_lost(remains_with(**changes)) for changes in cases] == [False, True, True]


def test_a_batch_must_have_the_place_the_epoch_and_the_kind_that_the_outline_gives_it():
    assert all(OUTLINE.accepts(batch, batch.base_offset) for batch in LOG)
    for batch in (data(0, 1), data(1, 3), data(4, 1), data(5, 3), leader_change(6, 3), data(10, 3)):
        assert not OUTLINE.accepts(batch, batch.base_offset), batch
    assert not OUTLINE.accepts(LOG[1], 3)
    assert not replace(OUTLINE, required_crcs={1: LOG[1].crc ^ 1}).accepts(LOG[1], 1)


@pytest.mark.parametrize(
    ("epoch", "offset", "mark", "is_used"),
    [(3, 8, 7, True), (3, 8, 9, False), (2, 8, 7, False), (2, 12, 7, False), (4, 10, 7, True), (1, 5, 7, False)],
)
def test_a_peers_snapshot_is_used_only_if_the_log_is_known_to_continue_it(epoch, offset, mark, is_used):
    offers = {1: Offer(spans=SPANS[1:]), 2: Offer(snapshots={replica(epoch, offset): 1}, marks={3: mark})}
    assert (best_plan(1, Remains(epoch=3), [replace(OUTLINE, spans=SPANS[1:])], offers) is not None) == is_used


def test_history_counts_before_the_nodes_own_log_and_that_before_less_copying():
    remains, snapshots = Remains(epoch=3), {replica(3, 8): 1}
    leader = Offer(spans=SPANS, snapshots=snapshots, leader_epoch=3)
    offers = {2: leader, 1: Offer(snapshots=snapshots), 3: Offer(spans=SPANS)}
    leaders = leader_outline(remains, leader)
    assert best_plan(1, remains, [leaders, OUTLINE], offers).outline == OUTLINE
    diverged = replace(OUTLINE, spans=(Span(0, 5, 2), SPANS[1]))
    assert best_plan(1, remains, [diverged, leaders], offers).outline == leaders
    assert best_plan(1, remains, [diverged], offers).download is None
    assert [list(supplies_for(1, outline, offers)) for outline in (OUTLINE, leaders)] == [[1, 3, 2], [3, 2]]


def test_the_voters_of_the_log_replace_the_older_ones_of_a_snapshot():
    old, new = (Voters(tuple(Voter(one, bytes([one]) * 16, ()) for one in ids)) for ids in ((1, 2), (1, 2, 4)))
    disk = Node(1, [*LOG, RecordBatch(10, 3, 1, *seal_control((new,), 0), (new,))]).write().disk
    encoder = SnapshotEncoder(3, 0)
    disk.put(snapshot_name(replica(3, 8)), encoder.header(KRaftVersion(1), old) + encoder.footer())
    remains = survey(disk, 3)
    assert (len(remains.snapshots), remains.voters, remains.voters_offset) == (1, new, 10)
