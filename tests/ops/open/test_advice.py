"""Each warning of `yakt open` about files ends, or is answered, by what docs/troubleshooting.md advises."""

import shutil

import pytest

from tests.ops.open.files import LAST_SEGMENT, LOG, flip, opened
from yakt import cli

NEWEST_SNAPSHOT = f"{LOG}/{503:020}-{2:010}.checkpoint"
FIRST_SEGMENT = f"{LOG}/{0:020}.log"


@pytest.fixture
def rich(kafka_logs, tmp_path):
    """Segments at 0, 140, 322 and 505 up to offset 555, and snapshots at 84, 166, 265, 382 and 503."""
    return shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "rich")


def codes(path):
    return [finding.code for finding in opened(path).findings]


def test_verify_says_where_the_log_is_damaged(rich, capsys):
    flip(rich / LAST_SEGMENT, 30)
    assert codes(rich) == ["log_damaged"]
    assert cli.main(["log", str(rich), "--verify"]) == 5
    assert f"{505:020}.log" in capsys.readouterr().out


def test_a_segment_before_the_damage_shows_the_past(rich):
    flip(rich / LOG / f"{140:020}.log", 30)
    assert codes(rich) == ["past_damaged"]
    assert opened(rich / FIRST_SEGMENT).end_offset == 140


def test_the_directory_has_the_state_that_an_earlier_segment_lacks(rich):
    assert codes(rich / FIRST_SEGMENT) == ["earlier_segment"]
    assert (codes(rich), opened(rich).end_offset) == ([], 555)


def test_verify_passes_once_missing_segments_are_copied_again(rich, kafka_logs):
    (rich / LAST_SEGMENT).unlink()
    assert (codes(rich), cli.main(["snapshot", "verify", str(rich)])) == (["segments_missing"], 5)
    shutil.copy(kafka_logs / "3.9.1-rich" / LAST_SEGMENT, rich / LAST_SEGMENT)
    assert (codes(rich), cli.main(["snapshot", "verify", str(rich)])) == ([], 0)


def test_verify_says_whether_the_log_makes_up_for_a_damaged_snapshot(rich):
    flip(rich / NEWEST_SNAPSHOT, 200)
    assert (codes(rich), cli.main(["snapshot", "verify", str(rich)])) == (["snapshot_damaged"], 0)
    for base_offset in (322, 505):
        (rich / LOG / f"{base_offset:020}.log").unlink()
    assert cli.main(["snapshot", "verify", str(rich)]) != 0


def test_a_snapshot_gets_its_name_back(rich, tmp_path):
    renamed = shutil.copy(rich / NEWEST_SNAPSHOT, tmp_path / f"{7:020}-{1:010}.checkpoint")
    assert codes(renamed) == ["snapshot_misnamed"]
    named = renamed.rename(tmp_path / (rich / NEWEST_SNAPSHOT).name)
    assert (codes(named), opened(named).end_offset) == ([], 503)
