"""`yakt snapshot restore --kafka`; tests/kafka/real/test_follow.py starts Kafka on what it writes."""

import tempfile
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import attrs
import pytest
import trio

from tests.ops.backup.snapshots import NAME, SNAPSHOT_ID, small_image, snapshot_bytes
from tests.ops.follow.scripted_controller import ScriptedController
from tests.ops.open.files import yakt_open
from tests.support.loopback import refusing_address
from yakt import cli
from yakt.batch import Endpoint, KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.errors import RefusedError
from yakt.ids import format_uuid
from yakt.image import snapshot
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata import records as r
from yakt.metadata.codec import decode_versioned, encode
from yakt.metadata.directories import MIGRATING
from yakt.metadata.rows import BROKER_CONFIG
from yakt.net.address import Address
from yakt.ops.backup import for_kafka
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.restored_state import OFFSET_JUMP
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder

DISK = bytes(range(16))
CHOICES = ("--again", "0", "--backup-alone")


def prepare(tmp_path: Path, node_id: int) -> tuple[Path, Path]:
    backup, directory = tmp_path / f"{NAME}.checkpoint", tmp_path / "kafka"
    backup.write_bytes(snapshot_bytes(small_image(), KRaftVersion(1), Voters((Voter(7, DISK, ()),))))
    directory.mkdir()
    properties = f"version=1\ncluster.id=c\nnode.id={node_id}\ndirectory.id={format_uuid(DISK)}\n"
    (directory / "meta.properties").write_text(properties)
    return backup, directory


def test_only_the_log_is_written_with_the_voters_and_never_over_another(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    backup, directory = prepare(tmp_path, 7)
    words = ["snapshot", "restore", str(backup), "--kafka", str(directory), *CHOICES]
    assert cli.main(words) == 0
    assert "Leaders and ISRs are those of the backup" in capsys.readouterr().out
    assert {path.name for path in directory.iterdir()} == {"meta.properties", "__cluster_metadata-0"}
    restored = read_backup(directory)
    assert (restored.voters, restored.snapshot_id.offset) == ((7,), SNAPSHOT_ID.offset + OFFSET_JUMP)
    assert cli.main(words) == 1
    assert "__cluster_metadata-0 exists" in capsys.readouterr().err


def test_a_directory_of_another_cluster_or_of_no_voter_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    backup, directory = prepare(tmp_path, 8)
    assert cli.main(["snapshot", "restore", str(backup), "--kafka", str(directory), *CHOICES]) == 1
    assert f"node.id=7 directory.id={format_uuid(DISK)}" in capsys.readouterr().err
    assert [path.name for path in directory.iterdir()] == ["meta.properties"]
    foreign = attrs.evolve(read_backup(backup), cluster="other")
    with pytest.raises(RefusedError, match="belongs to cluster other"):
        for_kafka.check_backup(foreign, directory, for_kafka.check_directory(directory))


@pytest.mark.parametrize(("level", "versions"), [(6, (0, 0)), (7, (1, 0)), (14, (2, 0)), (16, (2, 0)), (17, (3, 1))])
def test_records_have_the_versions_that_the_controllers_of_their_level_know(
    tmp_path: Path, level: int, versions: tuple[int, int]
) -> None:
    backup, directory = prepare(tmp_path, 7)
    records = [
        r.FeatureLevelRecord("metadata.version", level),
        r.RegisterBrokerRecord(1, DISK, 1, (), (), None),
        r.TopicRecord("a", DISK),
        r.PartitionRecord(0, DISK, (1,), (1,), (), (), 1, 0, 0, (MIGRATING,)),
    ]
    encoder = SnapshotEncoder(SNAPSHOT_ID.epoch, 1)
    backup.write_bytes(encoder.header() + encoder.data([encode(one) for one in records]) + encoder.footer())
    assert cli.main(["snapshot", "restore", str(backup), "--kafka", str(directory), *CHOICES]) == 0
    [written] = directory.glob("*/*.checkpoint")
    values = [
        value for batch in wire.split(written.read_bytes()) if not batch.control for value in wire.values(batch.body)
    ]
    found = {type(record): version for record, version in map(decode_versioned, values)}
    assert (found[r.RegisterBrokerRecord], found[r.PartitionRecord]) == versions


def log_of_level(directory: Path, level: int, *later: bytes) -> Path:
    """The directory of a controller whose log has a level, then these records, and then a topic."""
    values = [encode(r.FeatureLevelRecord("metadata.version", level)), *later, encode(r.TopicRecord("a", DISK))]
    sealed = [wire.seal_control((LeaderChange(7, (7,), (7,)),), 1), *(wire.seal([value], 1) for value in values)]
    (directory / "__cluster_metadata-0").mkdir(parents=True)
    batches = (RecordBatch(offset, 1, 1, crc, body) for offset, (crc, body) in enumerate(sealed))
    (directory / "__cluster_metadata-0" / f"{0:020}.log").write_bytes(b"".join(map(wire.encode, batches)))
    return directory


def test_the_log_of_a_newer_kafka_is_not_restored_up_to_its_first_unknown_record(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    _, directory = prepare(tmp_path, 7)
    source = log_of_level(tmp_path / "unknown", 40, bytes([1, 99, 0, 0]))
    assert cli.main(["snapshot", "restore", str(source), "--kafka", str(directory), *CHOICES]) == 1
    assert "from offset 2 on" in capsys.readouterr().err
    assert [path.name for path in directory.iterdir()] == ["meta.properties"]
    assert cli.main(["snapshot", "verify", str(source)]) == 5
    assert "NOT complete" in capsys.readouterr().out
    assert (
        cli.main(
            ["snapshot", "restore", str(log_of_level(tmp_path / "known", 40)), "--kafka", str(directory), *CHOICES]
        )
        == 0
    )
    assert "warning: metadata.version is at level 40" in capsys.readouterr().err


def test_the_next_steps_say_what_the_controllers_need_to_start(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    _, directory = prepare(tmp_path, 7)
    assert (
        cli.main(["snapshot", "restore", str(log_of_level(tmp_path / "log", 30)), "--kafka", str(directory), *CHOICES])
        == 0
    )
    said = capsys.readouterr().out
    assert "need Kafka 4.3 or later" in said
    assert "controller.quorum.voters" in said


@pytest.mark.slow
def test_a_healthy_log_of_an_old_kafka_is_no_fault_but_a_node_is_warned_of_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    source, backup, config = log_of_level(tmp_path / "log", 14), tmp_path / "backup", tmp_path / "node.toml"
    assert yakt_open(source, "snapshot", "save", backup).returncode == 0
    for path in (source, backup):
        assert cli.main(["snapshot", "verify", str(path)]) == 0
        assert "but YAKt needs 19" in capsys.readouterr().err
    config.write_text(format_config(dev_configs(tmp_path / "node", nodes=1, base_port=0)[0]))
    assert cli.main(["snapshot", "restore", str(source), "--config", str(config)]) == 1
    capsys.readouterr()
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config)]) == 0
    assert "but YAKt needs 19" in capsys.readouterr().err


async def restoring(tmp_path: Path, address: str, *more: str) -> tuple[int, bool]:
    """The status of a restore whose backup names a voter at this address, and whether it has written a log."""
    backup, directory = prepare(Path(tempfile.mkdtemp(dir=tmp_path)), 7)
    place = Address.parse(address)
    voters = Voters((Voter(7, DISK, ()), Voter(8, DISK[::-1], (Endpoint("CONTROLLER", place.host, place.port),))))
    backup.write_bytes(snapshot_bytes(small_image(), KRaftVersion(1), voters))
    words = ["snapshot", "restore", str(backup), "--kafka", str(directory), *CHOICES, *more]
    return await trio.to_thread.run_sync(cli.main, words), (directory / "__cluster_metadata-0").exists()


async def listening(nursery: trio.Nursery, serve: Callable[[trio.SocketStream], Awaitable[None]]) -> str:
    [listener] = await nursery.start(partial(trio.serve_tcp, serve, 0, host="127.0.0.1"))
    return f"127.0.0.1:{listener.socket.getsockname()[1]}"


async def test_a_controller_is_not_restored_beside_a_quorum_that_works(
    tmp_path: Path, nursery: trio.Nursery, capsys: pytest.CaptureFixture[str]
) -> None:
    leader = await listening(nursery, ScriptedController([(1, ""), (1, "a")], 2).serve)
    assert await restoring(tmp_path, leader, "--unchecked") == (1, False)
    assert "the quorum works" in capsys.readouterr().err
    with refusing_address() as stopped:
        nobody = str(stopped)
        assert await restoring(tmp_path, nobody, "--controllers", f"7@{nobody},8@{leader}") == (1, False)
        capsys.readouterr()
        assert await restoring(tmp_path, nobody) == (0, True)
        assert "could not check whether the voters 7 still run" in capsys.readouterr().err
        assert await restoring(tmp_path, leader, "--controllers", nobody) == (0, True)
        assert "could not check" not in capsys.readouterr().err


@pytest.mark.slow
async def test_a_controller_that_cannot_be_asked_is_not_taken_for_stopped(
    tmp_path: Path, nursery: trio.Nursery, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    proxy = await listening(nursery, lambda stream: stream.aclose())
    assert await restoring(tmp_path, proxy) == (0, True)
    assert f"could not check whether a controller still runs at {proxy}" in capsys.readouterr().err
    monkeypatch.setattr("yakt.ops.backup.running_controllers.ANSWER_S", 0.2)
    paused = await listening(nursery, lambda stream: trio.Event().wait())
    assert await restoring(tmp_path, paused) == (1, False)
    assert "add --unchecked" in capsys.readouterr().err
    assert await restoring(tmp_path, paused, "--unchecked") == (0, True)


@pytest.mark.parametrize(
    ("supported", "stored", "is_warned"),
    [
        (20, [("", "min.insync.replicas")], True),
        (20, [("1", "log.retention.bytes"), ("2", "log.retention.ms")], True),
        (21, [("", "min.insync.replicas")], False),
        (20, [("", "min.insync.replicas"), ("1", "log.retention.ms")], False),
        (20, [("", "num.io.threads")], False),
    ],
)
@pytest.mark.slow
def test_a_restore_warns_of_defaults_that_reset_an_old_brokers_retention(
    tmp_path, capsys, supported, stored, is_warned
):
    backup, directory = prepare(tmp_path, 7)
    records = [
        r.FeatureLevelRecord("metadata.version", 19),
        r.RegisterBrokerRecord(1, DISK, 1, (), (r.BrokerFeature("metadata.version", 1, supported),), None),
        *(r.ConfigRecord(BROKER_CONFIG, name, key, "2") for name, key in stored),
    ]
    backup.write_bytes(snapshot_bytes(snapshot.load([records], 10, 1)))
    assert cli.main(["snapshot", "restore", str(backup), "--kafka", str(directory), *CHOICES]) == 0
    assert ("for broker 1, but no log.retention.ms" in capsys.readouterr().err) == is_warned
