"""No restore or recovery changes a directory whose lock Kafka holds."""

import shutil
from pathlib import Path

import pytest

from tests.ops.backup.snapshots import NAME, small_image, snapshot_bytes
from tests.support.kafka_lock import REFUSAL, kafka_started, keeps_kafka_out, state_of
from yakt import cli
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.ops.backup import for_kafka, restore, restore_command
from yakt.storage.format import LOG_DIRECTORY

RESTORE = f"snapshot restore {NAME}.checkpoint --config node.toml --one-node --backup-alone"
FOR_KAFKA = f"snapshot restore {NAME}.checkpoint --kafka node1 --static-quorum --unchecked --again 0 --backup-alone"
DATA = Path("node1")


@pytest.fixture
def refuses(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("node.toml").write_text(format_config(dev_configs(tmp_path, nodes=3, base_port=0)[0]))
    Path(f"{NAME}.checkpoint").write_bytes(snapshot_bytes(small_image()))
    assert cli.main(RESTORE.split()) == 0

    def check(command):
        with kafka_started(DATA):
            before = state_of(DATA)
            assert cli.main(command.split()) == 1
            assert REFUSAL in capsys.readouterr().err
            assert state_of(DATA) == before

    return check


@pytest.mark.parametrize("command", [RESTORE, "recover node1 --only-voter --yes --unchecked"])
def test_a_command_for_nodes_refuses(refuses, command):
    refuses(command)


def test_a_restore_cleans_nothing_up_if_kafka_has_started_since_its_check(refuses, monkeypatch):
    for module in (restore, restore_command):
        monkeypatch.setattr(module, "check_empty", lambda _directory: None)
    refuses(RESTORE)


def test_a_directory_with_only_a_leftover_lock_file_is_empty(refuses):
    shutil.rmtree(DATA)
    DATA.mkdir()
    refuses(RESTORE)
    assert cli.main(RESTORE.split()) == 0


def test_a_restore_for_kafka_refuses_and_keeps_kafka_out_while_it_writes(refuses, monkeypatch):
    shutil.rmtree(DATA / LOG_DIRECTORY)
    refuses(FOR_KAFKA)
    (DATA / ".lock").unlink()
    seen = set()
    monkeypatch.setattr(for_kafka, "sync_path", lambda _path: seen.add(keeps_kafka_out(DATA)))
    assert cli.main(FOR_KAFKA.split()) == 0
    assert seen == {True}
    assert not (DATA / ".lock").exists()
