"""What a directory knows of its cluster: the voters, the history, and what is committed; and what it keeps aside."""

from pathlib import Path

import pytest

from tests.storage.directories import CLUSTER, DIRECTORY_ID, NODE, NOW_MS, replica
from tests.storage.fake_files import FakeFiles
from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import ZERO_UUID
from yakt.ops.log.files import find_logs
from yakt.storage import format as fmt
from yakt.storage import truncated
from yakt.storage.store import LogLimits, open_store
from yakt.wire import batch as wire

THREE = {1: "n1.example:7101", 2: "n2.example:7101", 3: "n3.example:7101"}


def start(where, voters=THREE, **limits):
    return open_store(where, CLUSTER, NODE, lambda: DIRECTORY_ID, voters=voters, limits=LogLimits(**limits))


def lead(store, epoch, records=3, size=1, history_id=ZERO_UUID):
    """Append an epoch: its LeaderChange, and a batch for each further record."""
    store.save_election(epoch, NODE, None)
    control = (LeaderChange(NODE, (1, 2, 3), (1, 2), history_id=history_id),)
    store.append([RecordBatch(store.end_offset, epoch, 1, *wire.seal_control(control, NOW_MS), control)])
    for _ in range(records - 1):
        store.append([RecordBatch(store.end_offset, epoch, 1, *wire.seal([b"x" * size], NOW_MS))])
    flush = store.begin_flush()
    flush.run()
    store.finish_flush(flush)


def test_the_specification_quotes_the_files():
    page = (Path(fmt.__file__).parent / "FORMAT.md").read_bytes()
    for write, parse, value in [
        (fmt.format_voters, fmt.parse_voters, {1: "n1.example:7101", 2: "n2.example:7101"}),
        (fmt.format_history, fmt.parse_history, DIRECTORY_ID),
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
    lead(store, 1, history_id=DIRECTORY_ID)
    lead(store, 2)
    store.close()
    (tmp_path / fmt.VOTERS).unlink()
    store = start(tmp_path, {1: THREE[1]})
    assert store.recovered.voters == {1: THREE[1], 2: "", 3: ""}
    assert store.recovered.history_id == DIRECTORY_ID
    store.close()
    assert fmt.parse_history((tmp_path / fmt.HISTORY).read_bytes()) == DIRECTORY_ID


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


@pytest.mark.parametrize(
    "content", [fmt.format_high_watermark(replica(2, 3)), fmt.format_high_watermark(replica(1, 9)), b"0\n1\n00", b""]
)
def test_a_high_watermark_that_does_not_fit_the_log_is_ignored(tmp_path, content):
    store = start(tmp_path)
    lead(store, 1, records=5)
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
    assert find_logs([kept])[0].segments == ((2, kept),)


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
