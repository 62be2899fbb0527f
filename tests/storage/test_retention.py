"""Snapshots between others are deleted before any log."""

import pytest

from tests.storage.directories import (
    NOW_MS,
    SimulatedDirectory,
    data,
    fill,
    leader_change,
    read_all,
    replica,
    snapshot_bytes,
    take_snapshot,
)
from tests.storage.quiet_model import DAY_MS, HOUR_MS, limits_of, run_quietly
from yakt.errors import ReadError
from yakt.storage import format as fmt
from yakt.storage.cleaner import THINNED_MAX
from yakt.storage.retention import RETAINED_SNAPSHOTS
from yakt.storage.store import LogLimits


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
    assert store.clean(NOW_MS) is None
    assert len(store.snapshots) == 3 + THINNED_MAX
    assert store.clean(NOW_MS) is None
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
