"""What a directory knows of its cluster: the voters, the history, and what is committed; and what it keeps aside."""

import contextlib
import itertools
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.storage.directories import (
    CLUSTER,
    DIRECTORY_ID,
    NODE,
    NOW_MS,
    data,
    flush,
    read_all,
    replica,
    snapshot_bytes,
    take_snapshot,
)
from tests.storage.fake_files import FakeFiles, PowerCut
from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import ZERO_UUID, ReplicaKey
from yakt.logfiles.held_files import hold_logs
from yakt.storage import format as fmt
from yakt.storage import truncated
from yakt.storage.store import LogLimits, open_store
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder

THREE = {1: "n1.example:7101", 2: "n2.example:7101", 3: "n3.example:7101"}


def start(where, voters=THREE, **limits):
    return open_store(where, CLUSTER, NODE, lambda: DIRECTORY_ID, voters=voters, limits=LogLimits(**limits))


def lead(store, epoch, records=3, size=1, lineage_id=ZERO_UUID, mark=0):
    """Append an epoch: its LeaderChange, and a batch for each further record."""
    store.save_election(epoch, NODE, None)
    control = (LeaderChange(NODE, (1, 2, 3), (1, 2), lineage_id=lineage_id, mark=mark),)
    store.append([RecordBatch(store.end_offset, epoch, 1, *wire.seal_control(control, NOW_MS), control)])
    for _ in range(records - 1):
        store.append([RecordBatch(store.end_offset, epoch, 1, *wire.seal([b"x" * size], NOW_MS))])
    flush(store)


def test_the_specification_quotes_the_files():
    page = (Path(fmt.__file__).parent / "FORMAT.md").read_bytes()
    for write, parse, value in [
        (fmt.format_voters, fmt.parse_voters, {1: "n1.example:7101", 2: "n2.example:7101"}),
        (fmt.format_lineage, fmt.parse_lineage, DIRECTORY_ID),
        (fmt.format_high_watermark, fmt.parse_high_watermark, replica(5, 1234)),
    ]:
        assert b"```\n" + write(value) + b"```" in page
        assert parse(write(value)) == value


def test_an_edited_configuration_only_changes_addresses(tmp_path):
    store = start(tmp_path)
    lead(store, 1)
    store.close()
    store = start(tmp_path, {1: "moved.example:7101", 4: "n4.example:7101"})
    assert store.recovered.voters == {**THREE, 1: "moved.example:7101"}
    store.save_election(2, None, None)
    store.close()
    assert fmt.parse_quorum_state((tmp_path / fmt.QUORUM_STATE).read_bytes()).voters == (1, 2, 3)


def test_the_voters_can_be_corrected_until_the_first_election(tmp_path):
    start(tmp_path, {1: "", 22: "typo.example:7101"}).close()
    store = start(tmp_path)
    assert store.recovered.voters == THREE
    store.save_election(1, None, None)
    store.close()
    store = start(tmp_path, {1: THREE[1]})
    assert store.recovered.voters == THREE
    store.close()


def test_a_directory_of_an_earlier_release_learns_voters_and_history_from_its_log(tmp_path):
    store = start(tmp_path)
    lead(store, 1, lineage_id=DIRECTORY_ID)
    lead(store, 2)
    store.close()
    (tmp_path / fmt.VOTERS).unlink()
    store = start(tmp_path, {1: THREE[1]})
    assert store.recovered.voters == {1: THREE[1], 2: "", 3: ""}
    assert store.recovered.lineage_id == DIRECTORY_ID
    store.close()
    assert fmt.parse_lineage((tmp_path / fmt.LINEAGE).read_bytes()) == DIRECTORY_ID


def test_a_node_remembers_that_it_has_given_way(tmp_path):
    store = start(tmp_path)
    assert store.recovered.given_way_by is None
    store.save_given_way(DIRECTORY_ID)
    store.close()
    store = start(tmp_path)
    assert (store.recovered.given_way_by, store.recovered.notes) == (DIRECTORY_ID, ())
    store.save_given_way(None)
    store.close()
    store = start(tmp_path)
    assert store.recovered.given_way_by is None
    store.close()


def test_what_is_committed_is_known_after_a_crash_of_the_process(tmp_path):
    store = start(tmp_path)
    lead(store, 1, records=5)
    store.note_committed(4)
    store.close(clean=False)
    store = start(tmp_path)
    assert store.recovered.committed_offset == 4
    store.close()


def test_a_probe_makes_it_survive_a_power_failure():
    files = FakeFiles()
    store = start(files)
    lead(store, 1, records=5)
    store.note_committed(4)
    probe = store.begin_probe()
    probe.run()
    assert store.finish_flush(probe) == 5
    files.crash(lambda _count: 0)
    assert start(files).recovered.committed_offset == 4


@pytest.mark.parametrize("flush_ends", [False, True])
def test_the_stored_high_watermark_covers_only_what_is_durable(flush_ends):
    """A leader's followers can commit records before its own disk has them."""
    files = FakeFiles()
    store = start(files)
    lead(store, 1, records=3)
    store.append([data(3, 1)])
    pending = store.begin_flush()
    store.append([data(5, 1)])
    store.note_committed(7)
    assert stored_high_watermark(files) == 3
    if flush_ends:
        pending.run()
        store.finish_flush(pending)
        assert stored_high_watermark(files) == 5
    written = files.content(fmt.HIGH_WATERMARK)
    files.crash(lambda _count: 0)
    files.put(fmt.HIGH_WATERMARK, written)  # The disk may write that file before the log.
    recovered = start(files).recovered
    assert recovered.committed_offset == (5 if flush_ends else 3)


def test_the_stored_high_watermark_follows_the_flush_and_never_falls():
    files = FakeFiles()
    store = start(files)
    lead(store, 1, records=3)
    store.append([data(3, 1), data(5, 1)])
    store.note_committed(5)
    flush(store)
    assert stored_high_watermark(files) == 5
    store.note_committed(2)
    assert stored_high_watermark(files) == 5


def test_the_recovery_point_covers_only_what_is_durable():
    files = FakeFiles()
    store = start(files)
    lead(store, 1, records=3)
    store.append([data(3, 1)])
    store.begin_flush()
    store.save_recovery_point()
    assert fmt.parse_recovery_point(files.content(fmt.RECOVERY_POINT)).flushed == 3


def stored_high_watermark(files):
    return fmt.parse_high_watermark(files.content(fmt.HIGH_WATERMARK)).offset


@pytest.mark.parametrize(
    "content", [fmt.format_high_watermark(replica(2, 3)), fmt.format_high_watermark(replica(1, 9)), b"0\n1\n00", b""]
)
def test_a_high_watermark_that_does_not_fit_the_log_is_ignored(tmp_path, content):
    store = start(tmp_path)
    lead(store, 1, records=5)
    lead(store, 2, records=1)
    store.close()
    (tmp_path / fmt.HIGH_WATERMARK).write_bytes(content)
    store = start(tmp_path)
    assert store.recovered.committed_offset == 0
    store.close()


def test_a_truncation_is_logged_and_its_records_can_be_read(tmp_path, capsys):
    store = start(tmp_path)
    lead(store, 1, records=5)
    removed = store.read(2, 5, 1 << 20)
    store.truncate(2)
    store.close()
    kept = tmp_path / "yakt.truncated-1-00000000000000000002.log"
    assert f"from_offset=2 end_offset=5 kept_in='{kept}'" in capsys.readouterr().err
    assert wire.split(kept.read_bytes()) == removed
    with ExitStack() as closing:
        assert [(base, file.path) for base, file in hold_logs([kept], closing)[0].segments] == [(2, str(kept))]


@pytest.mark.parametrize("own_snapshot", [0, 2])
def test_records_that_a_downloaded_snapshot_replaces_are_kept_aside(own_snapshot):
    files = FakeFiles()
    store = start(files)
    lead(store, 1, records=5)
    if own_snapshot:
        take_snapshot(store, own_snapshot, 1)
    replaced = store.read(own_snapshot, 5, 1 << 20)
    store.save_election(2, None, None)
    store.write_snapshot_part(replica(2, 50), 0, snapshot_bytes(replica(2, 50)))
    store.install_snapshot(replica(2, 50))
    files.crash(lambda _count: 0)
    assert wire.split(files.content(fmt.truncated_name(1, own_snapshot))) == replaced


@pytest.mark.parametrize("by_snapshot", [False, True])
def test_no_power_failure_leaves_removed_records_without_a_copy(by_snapshot):
    for operations in itertools.count():
        files = FakeFiles()
        store = start(files)
        lead(store, 1, records=5)
        records = store.read(0, 5, 1 << 20)
        store.save_election(2, None, None)
        store.write_snapshot_part(replica(2, 50), 0, snapshot_bytes(replica(2, 50)))
        files.cut_after = files.operations + operations
        with contextlib.suppress(PowerCut):
            store.install_snapshot(replica(2, 50)) if by_snapshot else store.truncate(2)
            return
        files.crash(lambda _count: 0)
        found = read_all(start(files))
        found += [batch for name in files.names() if "truncated" in name for batch in wire.split(files.content(name))]
        assert all(batch in found for batch in records), operations


@pytest.mark.parametrize(("size", "retention_bytes"), [(1, 1 << 30), (1000, 40_000)])
def test_what_is_kept_aside_is_bounded(tmp_path, size, retention_bytes):
    store = start(tmp_path, retention_bytes=retention_bytes)
    for epoch in range(1, 21):
        lead(store, epoch, records=10, size=size)
        store.truncate(store.end_offset - 9)
    store.close()
    kept = list(tmp_path.glob("yakt.truncated-*"))
    assert tmp_path / fmt.truncated_name(20, 20) in kept
    assert len(kept) <= truncated.FILES_MAX
    assert sum(path.stat().st_size for path in kept) <= retention_bytes // 4


def test_the_marks_of_epochs_are_found_in_the_log_and_in_snapshots(tmp_path):
    store = start(tmp_path)
    store.save_election(4, None, None)
    encoder = SnapshotEncoder(4, NOW_MS)
    store.write_snapshot_part(replica(4, 50), 0, encoder.header(mark=44) + encoder.footer())
    store.install_snapshot(replica(4, 50))
    lead(store, 5, mark=55)
    store.close()
    store = start(tmp_path)
    assert store.recovered.marks == {4: 44, 5: 55}
    store.close()


@pytest.mark.parametrize(("lineage", "has_indexes"), [(ZERO_UUID, True), (DIRECTORY_ID, True), (DIRECTORY_ID, False)])
def test_disks_that_were_replaced_under_kafka_do_not_keep_a_leader_from_being_elected(tmp_path, lineage, has_indexes):
    store = start(tmp_path)
    store.save_lineage_id(lineage)
    store.remember_voter(ReplicaKey(2, b"the first disk 2"))
    lead(store, 1, lineage_id=lineage, mark=11)
    store.close()
    ours = {path: path.read_bytes() for path in tmp_path.glob("yakt.*")}
    store = start(tmp_path)
    lead(store, 2)
    store.close()
    for path, before in ours.items():  # Kafka does not touch them.
        path.write_bytes(before)
    if has_indexes:
        lineage = ZERO_UUID
        (tmp_path / fmt.LOG_DIRECTORY / "00000000000000000000.index").touch()

    store = start(tmp_path)
    assert (store.recovered.directories, store.recovered.lineage_id) == ({}, lineage)
    store.remember_voter(ReplicaKey(2, b"the later disk 2"))
    store.close()
    store = start(tmp_path)
    assert (store.recovered.directories, store.recovered.lineage_id) == ({2: b"the later disk 2"}, lineage)
    store.close()


def test_a_start_of_kafka_that_led_nothing_makes_a_node_forget_nothing(tmp_path):
    store = start(tmp_path)
    store.remember_voter(ReplicaKey(2, b"the first disk 2"))
    lead(store, 1, mark=11)
    store.close()
    (tmp_path / fmt.LOG_DIRECTORY / "00000000000000000000.index").touch()
    store = start(tmp_path)
    assert store.recovered.directories == {2: b"the first disk 2"}
    store.close()
