"""What people point `yakt open` and `yakt log` at: copies that lack files, have other names, or are still packed."""

import gzip
import shutil
from pathlib import Path

import pytest

from tests.ops.open.files import LAST_SEGMENT, LOG, flip, opened, reading, remove
from tests.support.written_log import write_log
from yakt import cli
from yakt.logfiles.files import UnreadableError
from yakt.ops.backup.backup_file import read_backup


@pytest.fixture
def rich(kafka_logs: Path, tmp_path: Path) -> Path:
    """Segments at 0, 140, 322 and 505 up to offset 555, and snapshots at 84, 166, 265, 382 and 503."""
    return shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "rich")


@pytest.mark.parametrize(
    ("patterns", "end_offset", "words"),
    [
        (["*505.log"], 505, f"the segment {505:020}.log is missing"),
        (["*.log"], 503, "and 3 more are missing"),
        (["*505.log", "*index"], 505, "555.snapshot shows that it has reached offset 555"),
        (["*.log", "*index", "*.snapshot"], 503, "all .log files are missing"),
        (["*.log", "*index", "*.snapshot", "leader-*"], 503, "all .log files are missing"),
        (["*322.*", "*505.*", "*.snapshot", "*382-*", "*503-*"], 322, "leader-epoch-checkpoint shows"),
    ],
)
def test_missing_segments_do_not_pass_for_the_end_of_the_log(
    rich: Path, patterns: list[str], end_offset: int, words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    for pattern in patterns:
        remove(rich, f"{LOG}/{pattern}")
    state = opened(rich)
    [finding] = state.findings
    assert (state.end_offset, finding.harm) == (end_offset, "incomplete")
    assert words in finding.text
    assert "The state is as of 20" in finding.text
    assert read_backup(rich).notes == (finding.text,), "a restore goes on, and warns"
    assert cli.main(["log", str(rich), "--verify"]) == 5
    assert words in capsys.readouterr().out
    assert cli.main(["log", str(rich)]) == 5
    assert words in capsys.readouterr().err


@pytest.mark.parametrize("name", ["last.log", f"{505:020}.log.bak", f"{505:020} (1).log"])
def test_a_last_segment_under_another_name_is_not_left_out_in_silence(rich: Path, name: str) -> None:
    for pattern in ("*index", "*.snapshot"):
        remove(rich, f"{LOG}/{pattern}")
    shutil.copy(rich / LAST_SEGMENT, rich / LOG / name)
    assert opened(rich).findings == [], "a second copy does no harm"
    (rich / LAST_SEGMENT).rename(rich / f"{LAST_SEGMENT}.deleted")
    [finding] = opened(rich).findings
    assert (finding.harm, f"{name} has more records" in finding.text) == ("incomplete", True)
    assert read_backup(rich).is_part
    (rich / LOG / name).unlink()
    assert opened(rich).findings == [], "Kafka has truncated its log"


def test_a_directory_whose_files_are_all_compressed_does_not_pass_for_a_new_one(rich: Path) -> None:
    for file in list((rich / LOG).iterdir()):
        file.rename(f"{file}.gz").write_bytes(gzip.compress(b""))
    [finding] = opened(rich).findings
    assert (finding.harm, f"{0:020}.log.gz has more records" in finding.text) == ("incomplete", True)


def test_an_emptied_last_segment_is_noticed(rich: Path, tmp_path: Path) -> None:
    (rich / LAST_SEGMENT).write_bytes(b"")
    assert [one.harm for one in opened(rich).findings] == ["incomplete"]
    store = write_log(tmp_path / "node")
    store.note_committed(store.end_offset)
    store.close()
    assert opened(tmp_path / "node").findings == []
    (tmp_path / "node" / LOG / f"{0:020}.log").write_bytes(b"")
    assert "yakt.high-watermark shows" in opened(tmp_path / "node").findings[0].text


def test_damage_that_reaches_past_the_newest_snapshot_is_not_harmless(rich: Path) -> None:
    remove(rich, f"{LOG}/*505.*")
    remove(rich, f"{LOG}/*.snapshot")
    segment = rich / LOG / f"{322:020}.log"
    segment.write_bytes(segment.read_bytes()[:6000] + b"x" * 6000)
    assert [one.harm for one in opened(rich).findings] == ["incomplete"]


async def test_log_shows_the_records_before_the_only_snapshot(rich: Path) -> None:
    for pattern in (f"{0:020}.*", "*084-*", "*166-*", "*265-*", "*382-*"):
        remove(rich, f"{LOG}/{pattern}")
    async with reading(rich) as ask:
        assert (await ask("LOG from=200 limit=1")).rows[0].pairs["offset"] == 200
        assert (await ask("LOG from=0")).hint == "LOG from=140"
        refusal = await ask("TOPIC LIST at=200")
    assert (refusal.code, refusal.hint) == ("OFFSET_COMPACTED", "LOG from=200")
    assert "no longer kept" not in refusal.message


async def test_log_stops_at_a_gap_and_names_the_way_across(rich: Path) -> None:
    flip(rich / LOG / f"{140:020}.log", 30)
    async with reading(rich) as ask:
        page = await ask("LOG from=130")
        assert (page.pairs["count"], page.pairs["next"]) == (10, 140)
        assert (await ask((await ask("LOG from=140")).hint)).rows[0].pairs["offset"] > 140


def test_a_segment_is_read_whatever_its_name_is(rich: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "copies").mkdir()
    first = shutil.copy(rich / LOG / f"{0:020}.log", tmp_path / "copies" / "metadata (1).log")
    assert opened(first).end_offset == opened(first.parent).end_offset == 140
    last = (rich / LAST_SEGMENT).rename(rich / LOG / "last.bin")
    assert (opened(last).end_offset, opened(last).findings) == (555, [])
    assert cli.main(["log", str(last)]) == 0
    assert capsys.readouterr().out.split()[0] == "505"


@pytest.mark.parametrize(
    ("kind", "words"),
    [("zip", "zip archive.*unzip"), ("tar", "tar archive.*tar -xf"), ("gztar", "gzip.*tar -xf"), ("xztar", "unxz")],
)
def test_an_archive_is_named_for_what_it_is(rich: Path, tmp_path: Path, kind: str, words: str) -> None:
    (plain := tmp_path / "plain").mkdir()
    shutil.copy(rich / LAST_SEGMENT, plain)
    with pytest.raises(UnreadableError, match=words):
        opened(Path(shutil.make_archive(str(tmp_path / "packed"), kind, plain)))


def test_a_directory_far_above_the_data_points_to_it(rich: Path, tmp_path: Path) -> None:
    data = shutil.move(rich, tmp_path / "var" / "lib" / "kafka")
    (tmp_path / "a loop").symlink_to(tmp_path / "a loop")
    with pytest.raises(UnreadableError, match=f"such as {data}$"):
        opened(tmp_path)


@pytest.mark.parametrize("release", ["3.9.1", "4.3.1"])
async def test_a_formatted_directory_shows_what_was_written(kafka_logs: Path, release: str) -> None:
    standalone, no_initial = (kafka_logs / "formatted" / f"{release}-{kind}" for kind in ("standalone", "no-initial"))
    async with reading(standalone) as ask:
        quorum = await ask("QUORUM SHOW")
    [voter] = quorum.rows
    assert quorum.pairs["kraft_version"] == 1
    assert voter.pairs["directory"] in (standalone / "meta.properties").read_text()
    assert voter.pairs["address"]
    for path in (standalone, standalone / LOG, standalone / "bootstrap.checkpoint", no_initial):
        state = opened(path)
        assert (state.findings, state.image.skipped, len(state.files.cluster_id)) == ([], 0, 22), path
        assert state.image.features.get("metadata.version") is not None, path


@pytest.mark.parametrize("left", [".lock", "recovery-point-offset-checkpoint"])
def test_another_log_directory_of_a_broker_does_not_pass_for_an_empty_cluster(rich: Path, left: str) -> None:
    shutil.rmtree(rich / LOG)
    (rich / left).touch()
    with pytest.raises(UnreadableError, match=r"no metadata log here.*metadata\.log\.dir"):
        opened(rich)
    (rich / LOG).mkdir()
    with pytest.raises(UnreadableError, match="no metadata log here"):
        opened(rich)


def test_the_cluster_id_is_found_beside_a_link(rich: Path, tmp_path: Path) -> None:
    expected = opened(rich).files.cluster_id
    (rich / LOG).symlink_to((rich / LOG).rename(tmp_path / "other disk"))
    for path in (rich, rich / LOG, rich / LAST_SEGMENT, rich / LOG / f"{503:020}-{2:010}.checkpoint"):
        assert opened(path).files.cluster_id == expected != ""
    assert read_backup(rich).cluster == expected


def test_links_of_other_names_lead_to_the_offset_and_the_cluster_id(
    rich: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    expected, link = opened(rich).files.cluster_id, tmp_path / "latest"
    (rich / LOG).symlink_to((rich / LOG).rename(tmp_path / "other disk"))
    for target, end_offset in ((LOG, 555), (LAST_SEGMENT, 555), (f"{LOG}/{503:020}-{2:010}.checkpoint", 503)):
        link.unlink(missing_ok=True)
        link.symlink_to(Path(rich.name, target))
        state = opened(link)
        assert (state.files.cluster_id, state.end_offset, state.findings) == (expected, end_offset, []), target
    assert read_backup(link).snapshot_id.offset == 503
    monkeypatch.chdir(rich / LOG)
    monkeypatch.setenv("PWD", str(rich / LOG))
    assert opened(Path()).files.cluster_id == expected


def test_a_checksum_file_beside_an_empty_last_segment_is_ignored(rich: Path) -> None:
    (rich / LOG / f"{555:020}.log").touch()
    (rich / LOG / f"{555:020}.log.sha256").write_text("e3b0c442\n")
    assert opened(rich).findings == []
