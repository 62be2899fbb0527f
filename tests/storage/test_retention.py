"""Snapshots between others are deleted before any log."""

import itertools
from contextlib import suppress

import pytest

from tests.storage.directories import (
    NOW_MS,
    SimulatedDirectory,
    clean_fully,
    data,
    fill,
    leader_change,
    read_all,
    replica,
    snapshot_bytes,
    take_snapshot,
)
from tests.storage.fake_files import PowerCut
from tests.storage.quiet_model import DAY_MS, HOUR_MS, limits_of, run_quietly
from yakt.batch import RecordBatch
from yakt.errors import ReadError
from yakt.storage import format as fmt
from yakt.storage.cleaner import MEASURED_MAX, THINNED_MAX
from yakt.storage.retention import RETAINED_SNAPSHOTS, SPANS_MAX
from yakt.storage.store import LogLimits
from yakt.wire.batch import seal


def started(**limits):
    directory = SimulatedDirectory()
    store = directory.open(limits=LogLimits(segment_bytes=4096, tail_bytes=0, **limits))
    fill(store, [leader_change(0, 1)])
    return directory, store


def add_snapshots(store, count, record_bytes=10, step_ms=0):
    """Snapshots of about 10 kB, each after one record."""
    ids = []
    for number in range(count):
        fill(store, [data(store.end_offset, 1, count=1, size=record_bytes)])
        ids.append(take_snapshot(store, store.end_offset, 1, size=10_000, now_ms=NOW_MS + number * step_ms))
    return ids


@pytest.mark.slow
@pytest.mark.parametrize("partitions", [60_000, 1_000_000])
def test_a_quiet_cluster_keeps_seven_days_by_default(partitions):
    for days, used in list(run_quietly(partitions, 10, limits_of()))[7 * 24 :]:
        assert 7 <= days <= 8
        assert used.snapshots <= RETAINED_SNAPSHOTS


@pytest.mark.slow
def test_raising_only_retention_ms_keeps_more():
    hours = list(run_quietly(60_000, 24, limits_of(retention_ms=20 * DAY_MS)))
    assert min(days for days, _ in hours[20 * 24 :]) >= 20


def test_a_year_takes_about_five_gigabytes():
    assert 4.6e9 < limits_of(retention_ms=365 * DAY_MS).quiet_log_bytes < 5.2e9


def test_a_size_limit_holds_and_never_deletes_most_of_the_history_at_once():
    for days, used in list(run_quietly(5000, 4, limits_of(retention_bytes=20_000_000)))[24:]:
        assert used.log_bytes + used.snapshot_bytes <= 20_000_000
        assert days > 0.6


def test_the_default_stays_within_a_third_of_the_disk():
    directory, store = started(retention_bytes=4096, quiet_log_bytes=1 << 30, free_bytes=lambda: free_bytes())

    def free_bytes():
        return 200_000 - sum(len(directory.content(name)) for name in directory.names())

    add_snapshots(store, 12)
    for _ in range(3):  # The files of the deleted snapshots still take space, which must not cause more deletions.
        store.clean(NOW_MS)
        assert len(store.snapshots) == 6


def test_the_oldest_snapshot_the_newest_two_and_the_whole_log_stay():
    directory, store = started(retention_bytes=39_000)
    ids = add_snapshots(store, 3 + 2 * THINNED_MAX)
    batches = read_all(store)
    clean_fully(store, NOW_MS)
    directory.kill(store)
    store = directory.open()
    assert list(dict(store.snapshots)) == [ids[0], *ids[-2:]]
    assert (read_all(store), store.recovered.notes) == (batches, ())


def test_a_busy_log_keeps_all_its_snapshots():
    _, store = started()
    ids = add_snapshots(store, 20, record_bytes=6000, step_ms=HOUR_MS)
    store.clean(NOW_MS)
    assert list(dict(store.snapshots)) == ids


def test_the_log_between_two_snapshots_is_deleted_when_all_of_it_is_too_old():
    _, store = started(retention_ms=DAY_MS)
    ids = add_snapshots(store, 3, step_ms=HOUR_MS)
    assert store.clean(NOW_MS + DAY_MS + HOUR_MS) is None
    assert store.clean(NOW_MS + DAY_MS + HOUR_MS + 1) == ids[1]


def test_a_reader_that_finishes_does_not_take_a_deleted_snapshot_from_a_slower_one():
    _, store = started(retention_bytes=25_000)
    [read] = add_snapshots(store, 1)
    store.read_snapshot(read, 0, 1000)
    store.read_snapshot(read, 0, 1 << 20)
    add_snapshots(store, 4)
    for later_ms in (0, 50, 100):
        clean_fully(store, NOW_MS + later_ms)
    assert read not in dict(store.snapshots)
    assert store.read_snapshot(read, 1000, 1 << 20)

    for later_ms in (150, 200):
        clean_fully(store, NOW_MS + later_ms)
    with pytest.raises(LookupError):
        store.read_snapshot(read, 0, 1000)


def test_a_downloaded_snapshot_stays_although_it_is_between_others():
    _, store = started()
    add_snapshots(store, 2)
    downloaded = replica(1, 50)
    store.write_snapshot_part(downloaded, 0, snapshot_bytes(downloaded, [bytes(10_000)]))
    store.install_snapshot(downloaded)
    add_snapshots(store, 20)
    store.clean(NOW_MS)
    assert len(store.snapshots) == RETAINED_SNAPSHOTS
    assert downloaded in dict(store.snapshots)


def test_damage_that_waits_for_its_repair_costs_neither_log_nor_the_snapshot_that_the_repair_needs():
    directory, store = started(retention_bytes=49_000)
    ids = add_snapshots(store, 12)
    directory.files.flip(fmt.snapshot_name(ids[0]), 5000)
    with pytest.raises(ReadError):
        list(store.snapshot_batches(ids[0]))
    assert store.clean(NOW_MS) is None
    assert list(dict(store.snapshots)) == [*ids[:2], *ids[-2:]]


def test_a_long_span_stays_while_its_end_is_within_the_retention():
    _, store = started(retention_ms=7 * DAY_MS)
    add_snapshots(store, 2, step_ms=40 * DAY_MS)
    assert store.clean(NOW_MS + 47 * DAY_MS) is None


def add_snapshots_at(store, times_ms, record_bytes=100):
    """Tiny snapshots, each after a batch with one of these times. As in a node, a header has the latest time so far."""
    ids = []
    for time_ms, latest_ms in zip(times_ms, itertools.accumulate(times_ms, max), strict=True):
        fill(store, [RecordBatch(store.end_offset, 1, 1, *seal([bytes(record_bytes)], time_ms))])
        ids.append(take_snapshot(store, store.end_offset, 1, now_ms=latest_ms))
    return ids


def hourly(count):
    return [NOW_MS - hours * HOUR_MS for hours in reversed(range(count))]


@pytest.mark.parametrize(("retention_bytes", "kept"), [(1 << 20, 20), (210_000, 18)])
def test_replays_become_slow_only_to_make_room(retention_bytes, kept):
    _, store = started(retention_bytes=retention_bytes)
    add_snapshots(store, 20, record_bytes=1000)
    clean_fully(store, NOW_MS)
    assert (len(store.snapshots), store.start_offset) == (kept, 0)


@pytest.mark.slow
@pytest.mark.parametrize("retention_bytes", [1 << 30, 170_000])
def test_a_long_busy_log_is_thinned_evenly_and_in_pieces(retention_bytes):
    directory, store = started(retention_ms=365 * DAY_MS, retention_bytes=retention_bytes)
    add_snapshots_at(store, hourly(3 * SPANS_MAX))
    operations = []
    directory.files.fail = lambda operation, _name: operations.append(operation)
    for _ in range(50):
        operations.clear()
        store.clean(NOW_MS)
        assert operations.count("read") <= MEASURED_MAX
        assert operations.count("rename") <= THINNED_MAX
    offsets = [snapshot_id.offset for snapshot_id, _ in store.snapshots]
    assert (len(offsets), store.start_offset, store.is_cleaning) == (SPANS_MAX + 1, 0, False)
    assert max(end - start for start, end in itertools.pairwise(offsets)) <= 6


@pytest.mark.parametrize("limit", [{"retention_ms": 2 * HOUR_MS}, {"retention_bytes": 11_000}])
def test_a_lowered_retention_deletes_in_pieces(limit, monkeypatch):
    monkeypatch.setattr("yakt.storage.cleaner.DELETED_BYTES", 6000)
    directory, store = started(**limit)
    ids = add_snapshots_at(store, hourly(60), record_bytes=3000)
    for now_ms in (NOW_MS, NOW_MS + 60_000):
        for _ in range(60):
            names = set(directory.names())
            store.clean(now_ms)
            suffixes = [name.rpartition(".")[2] for name in names - set(directory.names())]
            assert suffixes.count("log") <= 2
            assert max(suffixes.count("checkpoint"), suffixes.count("deleted")) <= THINNED_MAX
            if not store.is_cleaning:
                break
        if now_ms == NOW_MS:
            assert (list(dict(store.snapshots)), store.statistics().segments) == (ids[-4:], 3)
    assert sum(name.endswith(fmt.DELETED) for name in directory.names()) <= 1


@pytest.mark.parametrize("is_repair", [False, True])
@pytest.mark.parametrize("surviving", [lambda _count: 0, lambda count: count], ids=["power failure", "kill"])
def test_the_log_starts_at_a_snapshot_after_a_crash_at_any_point_of_a_trim(surviving, is_repair):
    for operations in itertools.count():
        directory, store = started(retention_ms=1)
        ids = add_snapshots_at(store, hourly(5), record_bytes=3000)
        store.files.trim(ids[0], NOW_MS)
        directory.files.cut_after = directory.files.operations + operations
        with suppress(PowerCut):
            if is_repair:
                store.files.trim(ids[3], NOW_MS)
            clean_fully(store, NOW_MS)
            break
        directory.files.crash(surviving)

        store = directory.open(limits=LogLimits(retention_ms=1))
        assert replica(1, store.start_offset) in dict(store.snapshots)
        clean_fully(store, NOW_MS)
        assert list(dict(store.snapshots)) == ids[3:]
        assert (store.start_offset, store.statistics().segments) == (ids[3].offset, 1)
    assert operations > 8


@pytest.mark.parametrize(
    ("wrong", "days"),
    [(range(1), 365), (range(1, 2), 365), (range(2, 25), 365), (range(39, 40), 365), (range(30, 40), -365)],
)
def test_batches_from_a_wrong_clock_do_not_change_what_expires(wrong, days):
    _, store = started(retention_ms=10 * HOUR_MS)
    times_ms = hourly(40)
    for place in wrong:
        times_ms[place] += days * DAY_MS
    ids = add_snapshots_at(store, times_ms)
    clean_fully(store, NOW_MS)
    assert list(dict(store.snapshots)) == ids[28:]


def test_no_history_expires_when_a_clock_that_was_behind_is_corrected():
    _, store = started()
    add_snapshots_at(store, [NOW_MS - HOUR_MS, *(time_ms - 365 * DAY_MS for time_ms in hourly(5))])
    clean_fully(store, NOW_MS - 365 * DAY_MS)
    clean_fully(store, NOW_MS + 6 * HOUR_MS)
    assert store.start_offset == 0


def test_no_history_expires_while_the_leader_and_this_node_have_different_wrong_clocks():
    _, store = started()
    add_snapshots_at(store, hourly(20) + [NOW_MS - 365 * DAY_MS] * 2)
    clean_fully(store, NOW_MS - 30 * DAY_MS)
    assert store.start_offset == 0


def test_a_quiet_log_is_thinned_after_a_batch_from_the_future():
    _, store = started()
    add_snapshots_at(store, [NOW_MS + 365 * DAY_MS, *hourly(30)], record_bytes=4)
    clean_fully(store, NOW_MS)
    assert (len(store.snapshots), store.start_offset) == (RETAINED_SNAPSHOTS, 0)


def test_the_snapshots_are_not_sorted_again_for_each_reader():
    _, store = started()
    add_snapshots(store, 2)
    listed = store.snapshots
    assert store.snapshots is listed
