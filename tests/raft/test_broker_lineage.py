"""Which ends of a broker's log prove that it is of another lineage."""

from types import SimpleNamespace

import pytest

from yakt.ids import FOUNDED, ZERO_UUID, OffsetAndEpoch
from yakt.raft.broker_lineage import Verdict, judge
from yakt.raft.log import LogState, RaftLog
from yakt.raft.trust.rules import RESTORED, RESTORED_ALONE

FITS, FOREIGN, UNKNOWN = Verdict


def verdict(epoch, offset, *, lineage=FOUNDED, marked=(3, 5), snapshot=(3, 100), confirmed=False, registered=False):
    """The log has epoch 3 from offset 100, and epoch 5 from 200 to 300. Its high watermark is 250."""
    epochs = (OffsetAndEpoch(3, 100), OffsetAndEpoch(5, 200))
    log = RaftLog(LogState(100, 300, epochs, ((OffsetAndEpoch(*snapshot), 1),), marks=dict.fromkeys(marked, 7)))
    quorum = SimpleNamespace(log=log, high_watermark=250, trust=SimpleNamespace(lineage_id=lineage.ljust(16, b"x")))
    return judge(quorum, OffsetAndEpoch(epoch, offset), is_confirmed=confirmed, is_registered=registered)


@pytest.mark.parametrize("lineage", [FOUNDED, ZERO_UUID], ids=["named", "zero"])
@pytest.mark.parametrize(
    ("ends", "before", "once_confirmed"),
    [
        ([(0, 0), (2, 99), (3, 99), (3, 100), (3, 200), (5, 201), (5, 250)], FITS, FITS),
        ([(4, 99), (2, 100), (2, 150), (3, 201), (4, 200), (5, 200), (6, 250), (4, 900)], FOREIGN, FOREIGN),
        ([(5, 251), (5, 300)], FITS, FOREIGN),
        ([(5, 301), (6, 251), (6, 900)], UNKNOWN, FOREIGN),
    ],
)
def test_only_the_committed_log_is_evidence(lineage, ends, before, once_confirmed):
    for end in ends:
        assert verdict(*end, lineage=lineage) is before, end
        assert verdict(*end, lineage=lineage, confirmed=True) is once_confirmed, end


@pytest.mark.parametrize("lineage", [RESTORED, RESTORED_ALONE, b"earlier release"])
def test_a_restored_or_recovered_cluster_takes_every_broker(lineage):
    assert verdict(3, 201, lineage=lineage) is verdict(6, 900, lineage=lineage) is FITS


def test_a_broker_may_have_uncommitted_records_from_a_leader_of_kafka():
    assert verdict(3, 201, marked=[5]) is verdict(4, 201, marked=[5]) is FITS
    assert verdict(2, 101, registered=True) is FITS
    assert verdict(3, 201, registered=True) is FOREIGN


def test_the_epoch_before_the_log_is_unknown_if_no_snapshot_ends_there():
    assert verdict(3, 100, snapshot=(5, 220)) is FITS


@pytest.mark.parametrize("unmarked", [None, 1, 2, 3, 4])
@pytest.mark.parametrize("no_mark", ["missing", 0])
def test_one_epoch_of_kafkas_is_enough_in_any_snapshot_and_anywhere_in_the_log(unmarked, no_mark):
    marks = {epoch: 7 if epoch != unmarked else no_mark for epoch in (1, 2, 3, 4)}
    marks = {epoch: mark for epoch, mark in marks.items() if mark != "missing"}
    snapshots = ((OffsetAndEpoch(1, 100), 1), (OffsetAndEpoch(3, 250), 1))
    epochs = (OffsetAndEpoch(2, 100), OffsetAndEpoch(3, 200), OffsetAndEpoch(4, 280))
    log = RaftLog(LogState(100, 300, epochs, snapshots, marks=marks))
    quorum = SimpleNamespace(log=log, high_watermark=300, trust=SimpleNamespace(lineage_id=ZERO_UUID))
    found = judge(quorum, OffsetAndEpoch(1, 150), is_confirmed=True, is_registered=False)
    assert found is (FOREIGN if unmarked is None else FITS)
