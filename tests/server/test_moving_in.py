"""A node does not start on a directory of Kafka's whose cluster it would damage, and changes nothing there."""

from pathlib import Path

import pytest
import trio

from yakt import cli
from yakt.batch import LeaderChange, RecordBatch
from yakt.config.settings import Config
from yakt.errors import StorageError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, Uuid
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata import records as r
from yakt.metadata.codec import encode_version
from yakt.metadata.tags import OriginTag, with_origin
from yakt.server import node
from yakt.server.moving_in import check_movable
from yakt.storage import format as fmt
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder

BROKER = r.RegisterBrokerRecord(11, Uuid(bytes(16)), 1, (), (), None)


def level(number: int) -> r.FeatureLevelRecord:
    return r.FeatureLevelRecord("metadata.version", number)


def kafka_directory(parent: Path, records: list[r.Record], *, is_in_snapshot: bool = False) -> Config:
    """The configuration of a node whose directory a controller of Kafka's has left with these records."""
    [config] = dev_configs(parent, nodes=1, base_port=0)
    data, me, values = config.node.data, NodeId(1), [encode_version(record, 0) for record in records]
    (data / fmt.LOG_DIRECTORY).mkdir(parents=True)
    properties = fmt.MetaProperties(config.cluster.id, me, Uuid(b"d" * 16))
    (data / fmt.META_PROPERTIES).write_bytes(fmt.format_meta_properties(properties))
    election = fmt.QuorumState(Epoch(1), me, None, None, data_version=0, voters=(me,))
    (data / fmt.QUORUM_STATE).write_bytes(fmt.format_quorum_state(election))
    if is_in_snapshot:
        encoder = SnapshotEncoder(Epoch(1), 1)
        path = data / fmt.snapshot_name(OffsetAndEpoch(Epoch(1), Offset(100)))
        path.write_bytes(encoder.header() + encoder.data(values) + encoder.footer())
        (data / fmt.segment_name(Offset(100))).touch()
    else:
        change = (LeaderChange(me, (me,), (me,)),)
        opening = RecordBatch(Offset(0), Epoch(1), 1, *wire.seal_control(change, 1), change)
        batch = RecordBatch(Offset(1), Epoch(1), len(values), *wire.seal(values, 1))
        (data / fmt.segment_name(Offset(0))).write_bytes(wire.encode(opening) + wire.encode(batch))
    return config


def files_of(directory: Path) -> dict[Path, tuple[int, int]]:
    return {path: (path.stat().st_mode, path.stat().st_mtime_ns) for path in (directory, *directory.rglob("*"))}


@pytest.mark.parametrize("is_in_snapshot", [False, True], ids=["log", "snapshot"])
@pytest.mark.parametrize(
    ("records", "why"),
    [
        ([level(18)], "metadata.version is at level 18, but YAKt needs 19 or higher"),
        ([BROKER], "metadata.version is at level 1, but"),
        ([level(21), r.ZkMigrationStateRecord(2)], "migration from ZooKeeper"),
        ([level(21), r.ZkMigrationStateRecord(2), r.ZkMigrationStateRecord(1)], "migration from ZooKeeper"),
    ],
    ids=["old", "ancient", "before migration", "migration"],
)
async def test_a_cluster_that_cannot_move_is_refused_by_every_command(
    records: list[r.Record], why: str, is_in_snapshot: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config = kafka_directory(tmp_path, records, is_in_snapshot=is_in_snapshot)
    data, own, other = str(config.node.data), tmp_path / "own.toml", tmp_path / "other.toml"
    own.write_text(format_config(config))
    other.write_text(format_config(dev_configs(tmp_path / "other", nodes=1, base_port=0)[0]))
    before = files_of(config.node.data)
    stop = trio.Event()
    stop.set()
    with pytest.raises(StorageError, match=why):
        await node.run(config, stop=stop)
    commands = [["check-config", str(own)], ["recover", data, "--only-voter", "--yes"]]
    for words in commands + [["snapshot", "restore", data, "--config", str(other)]] * (records != [BROKER]):
        assert cli.main(words) != 0
        assert why in "".join(capsys.readouterr()), words
    assert cli.main(["log", data, "--verify"]) == 0, "the log is healthy, so that is only a remark"
    assert why in capsys.readouterr().out
    assert files_of(config.node.data) == before


@pytest.mark.parametrize(
    "records",
    [
        [level(14), BROKER, level(19)],
        [level(21), r.ZkMigrationStateRecord(0)],
        [level(21), r.ZkMigrationStateRecord(1), r.ZkMigrationStateRecord(3)],
    ],
    ids=["upgraded", "never had ZooKeeper", "migrated"],
)
def test_only_the_end_of_the_log_counts(records: list[r.Record], tmp_path: Path) -> None:
    data = kafka_directory(tmp_path, records).node.data
    check_movable(data)
    assert cli.main(["log", str(data), "--verify"]) == 0


def test_a_cluster_that_an_earlier_release_has_taken_over_still_starts(tmp_path: Path) -> None:
    check_movable(kafka_directory(tmp_path, [level(18), with_origin(BROKER, OriginTag(1))]).node.data)
