"""`yakt snapshot restore`: the directories that it makes, and those that it refuses."""

import functools
import random
from collections.abc import Callable
from pathlib import Path

import attrs
import pytest

from tests.controller.cluster import Cluster as ControllerCluster
from tests.controller.kafka_commands import A, register
from tests.ops.backup.snapshots import NAME, SNAPSHOT_ID, small_image, snapshot_bytes
from tests.storage.fake_files import FakeFiles, PowerCut
from yakt import cli
from yakt.errors import StorageError
from yakt.ids import NodeId, Uuid
from yakt.image.from_log import load_image
from yakt.image.image import MetadataImage
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata.tags import BackupTag
from yakt.ops.backup.download import mark
from yakt.ops.backup.one_node import one_node_state
from yakt.ops.backup.restore import write_directory
from yakt.ops.backup.restored_state import RestoredState
from yakt.storage import format as fmt
from yakt.storage.store import Store, open_store
from yakt.wire import batch as wire

VOTERS = (NodeId(1), NodeId(2), NodeId(3))
CHOICES = ("--one-node", "--backup-alone")
NOW_S = 1_800_000_000
EPOCH = NOW_S - 1_672_531_200
"""The seconds since 2023."""
START = EPOCH * 1_000_000


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.time", lambda: NOW_S)


def state_of(image: MetadataImage) -> RestoredState:
    return one_node_state(image, SNAPSHOT_ID, VOTERS, bytes(6), NOW_S * 1000)


def random_uuid() -> Uuid:
    return Uuid(bytes(range(1, 17)))


def check(store: Store) -> None:
    """The store has the restored metadata, and nothing else."""
    recovered = store.recovered
    assert (recovered.start_offset, recovered.end_offset, recovered.control) == (START, START, ())
    assert recovered.voted is None
    [(snapshot_id, _)] = recovered.snapshots
    assert snapshot_id == (EPOCH, START)
    assert recovered.epoch >= snapshot_id.epoch
    image = load_image(snapshot_id, store.snapshot_batches(snapshot_id))
    expected = small_image()
    assert recovered.lineage_id[:10] == state_of(expected).lineage_id[:10], "the rest is random"
    assert image.hash == expected.hash
    assert set(image.requests.all_keys()) == set(expected.requests.all_keys())
    assert (image.kraft_version, image.voters) == (0, None)


@pytest.fixture
def config(tmp_path: Path) -> Path:
    """The configuration of node 2 of three."""
    node = attrs.evolve(dev_configs(tmp_path, nodes=3, base_port=0)[1], http=None, kafka=None)
    path = tmp_path / "node2.toml"
    path.write_text(format_config(node))
    return path


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    path = tmp_path / f"{NAME}.checkpoint"
    path.write_bytes(snapshot_bytes(small_image()))
    return path


def test_into_an_empty_directory(config: Path, backup: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (config.parent / "node2").mkdir()
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 0
    said = capsys.readouterr().out
    assert "2 brokers, 1 topics, 3 partitions" in said
    assert f"New records start at offset {START}." in said
    assert "Restore no other node. Start node 1 and node 3 with nothing in the data directory" in said
    store = open_store(config.parent / "node2", "eWFrdC1kZW1vLWNsdXN0ZQ", NodeId(2), random_uuid, voters=VOTERS)
    check(store)
    store.close()
    assert cli.main(["log", str(config.parent / "node2"), "--verify"]) == 0


def test_differences_between_backup_and_configuration_are_told(
    config: Path, backup: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    first, *others = wire.split(backup.read_bytes())
    marked = mark(first, BackupTag(SNAPSHOT_ID.offset, "demo", (1, 2, 4)))
    backup.chmod(0o600)
    backup.write_bytes(marked + b"".join(map(wire.encode, others)))
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 0
    said = capsys.readouterr().out
    assert "(When the backup was created, they were 1, 2, 4.)" in said
    assert "brokers of demo will not connect to it" in said


def test_any_other_directory_is_refused(config: Path, backup: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (config.parent / "node2").mkdir()
    (config.parent / "node2" / "notes.txt").touch()
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 1
    assert "node2 is not empty: it has notes.txt. Nothing was changed." in capsys.readouterr().err
    assert [path.name for path in (config.parent / "node2").iterdir()] == ["notes.txt"]


def test_a_damaged_backup_makes_no_directory(config: Path, backup: Path) -> None:
    backup.write_bytes(backup.read_bytes()[:-20])
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 1
    assert not (config.parent / "node2").exists()


def test_after_an_error_the_directory_is_empty_again(
    config: Path, backup: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def fail(*_: object) -> None:
        raise StorageError("the disk is full")

    with monkeypatch.context() as patched:
        patched.setattr("yakt.ops.backup.restore._write_snapshot", fail)
        assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 1
    assert capsys.readouterr().err.endswith("yakt: the disk is full\n")
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 0


def test_it_warns_of_what_kafkas_brokers_can_lose_before_it_writes(
    config: Path, backup: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def fail(*_: object) -> None:
        raise StorageError("the disk is full")

    cluster = ControllerCluster()
    register(cluster, 11, (A,))
    backup.write_bytes(snapshot_bytes(cluster.image))
    monkeypatch.setattr("yakt.ops.backup.restore.write_directory", fail)
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), *CHOICES]) == 1
    said = capsys.readouterr().err
    assert said.startswith("warning: Kafka's brokers can lose acknowledged records")
    assert "--newer PATH prevents this" in said
    assert "restart each broker that was started since the backup" in said


def test_brokers_that_only_a_command_has_registered_need_no_warning(
    config: Path, backup: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = ControllerCluster()
    cluster.broker(11)
    first, *others = wire.split(snapshot_bytes(cluster.image))
    marked = mark(first, BackupTag(SNAPSHOT_ID.offset, cluster.settings.cluster_id))
    backup.write_bytes(marked + b"".join(map(wire.encode, others)))
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), "--one-node"]) == 0
    assert capsys.readouterr().err == ""


def survivors(seed: int) -> list[Callable[[int], int]]:
    """How much of what was not synced survives a power failure: nothing, all, or a part."""
    return [lambda n: 0, lambda n: n, functools.partial(random.Random(seed).randint, 0)]


def test_a_power_failure_leaves_all_or_nothing() -> None:
    """A node does not start with a part of the restored files, as it would take itself for a new one."""
    image = small_image()
    state = state_of(image)
    counting = FakeFiles()
    write_directory(counting, image, state, "demo", NodeId(1), VOTERS)
    outcomes = set()
    for cut_after in range(counting.operations + 1):
        for choose in survivors(cut_after):
            files = FakeFiles()
            files.cut_after = cut_after
            try:
                write_directory(files, image, state, "demo", NodeId(1), VOTERS)
                is_done = True
            except PowerCut:
                is_done = False
            files.crash(choose)
            was_begun = fmt.QUORUM_STATE in files.names()
            if was_begun and fmt.META_PROPERTIES not in files.names():
                assert not is_done
                with pytest.raises(StorageError, match="the file is missing, but there is a log"):
                    open_store(files, "demo", NodeId(1), random_uuid, voters=VOTERS)
                outcomes.add("refused")
                continue
            store = open_store(files, "demo", NodeId(1), random_uuid, voters=VOTERS)
            if is_done or was_begun:
                check(store)
                outcomes.add("restored")
            else:
                assert store.recovered.epoch == 0
                outcomes.add("nothing")
            store.close()
    assert outcomes == {"refused", "restored", "nothing"}
