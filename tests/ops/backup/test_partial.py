"""A backup of damaged files is made only on request, and never passes for a complete one."""

import json
import shutil
from pathlib import Path

import pytest

from tests.ops.open.files import LOG, flip, opened, reading, remove, yakt_open
from yakt import cli
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.logfiles.state import load_image


@pytest.fixture
def damaged(kafka_logs: Path, tmp_path: Path) -> Path:
    path = shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "damaged")
    remove(path, f"{LOG}/*.checkpoint")
    flip(path / LOG / f"{0:020}.log", 6000)
    return path


async def test_no_client_gets_a_snapshot_of_a_part_without_asking_for_it(damaged: Path) -> None:
    async with reading(damaged) as ask:
        assert (await ask("HEALTH")).pairs["ready"] is False
        refusal = await ask("SNAPSHOT CREATE")
        assert (refusal.code, refusal.retry) == ("CONFLICT", False)
        assert (await ask(refusal.hint)).pairs["offset"] < 140


@pytest.mark.processes
@pytest.mark.slow
def test_a_damaged_log_does_not_become_a_complete_backup(
    damaged: Path, kafka_logs: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    backup, config = tmp_path / "backup", tmp_path / "node.toml"
    refused = yakt_open(damaged, "snapshot", "save", backup)
    assert (refused.returncode, backup.exists()) == (5, False)
    assert "add --partial" in refused.stderr
    saved = yakt_open(damaged, "snapshot", "save", backup, "--partial")
    assert (saved.returncode, "only a part" in saved.stdout) == (0, True)
    assert [one.harm for one in opened(backup).findings] == ["incomplete"], "so a copy of it is a part too"
    assert cli.main(["snapshot", "verify", str(backup)]) == 5
    assert "NOT complete" in capsys.readouterr().out
    assert cli.main(["snapshot", "verify", str(backup), "--json"]) == 5
    assert json.loads(capsys.readouterr().out)["complete"] is False
    config.write_text(format_config(dev_configs(tmp_path, nodes=1, base_port=0)[0]))
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), "--backup-alone"]) == 0
    assert "only part of the metadata" in capsys.readouterr().err
    # The manual advises restoring from an intact log instead.
    whole = topics_of(kafka_logs / "3.9.1-rich")
    assert topics_of(tmp_path / "node1") != whole
    (tmp_path / "node1").rename(tmp_path / "away")
    assert cli.main(["snapshot", "restore", str(kafka_logs / "3.9.1-rich"), "--config", str(config)]) == 0
    assert topics_of(tmp_path / "node1") == whole


def topics_of(path):
    return {row.name: row.partitions for row in load_image(path).topics.rows()}


def test_a_snapshot_of_another_log_is_reported_until_the_files_are_copied_from_one_directory(kafka_logs, tmp_path):
    source = kafka_logs / "3.9.1-rich"
    copy = shutil.copytree(source, tmp_path / "copy")
    remove(copy, f"{LOG}/*.checkpoint")
    shutil.copy(source / LOG / f"{84:020}-{1:010}.checkpoint", copy / LOG / f"{503:020}-{1:010}.checkpoint")
    assert [one.code for one in opened(copy).findings] == ["snapshot_misfits"]
    assert cli.main(["snapshot", "verify", str(copy)]) != 0
    again = shutil.copytree(source, tmp_path / "again")
    assert cli.main(["snapshot", "verify", str(again)]) == 0
    assert opened(again).image.end_offset == 555


@pytest.mark.processes
@pytest.mark.slow
def test_a_directory_that_does_not_exist_does_not_become_a_file(kafka_logs: Path, tmp_path: Path) -> None:
    said = yakt_open(kafka_logs / "3.9.1-rich", "snapshot", "save", f"{tmp_path}/daily/")
    assert (said.returncode, list(tmp_path.iterdir())) == (1, [])
    assert "is not a directory" in said.stderr
