"""Kafka's dump and shell tools can read a directory that the Store has written, while the Store has it open."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.kafka.lab.releases import EACH_RELEASE, EACH_RELEASE_NEWEST_IN_CI
from tests.kafka.lab.tools import Tools
from tests.storage.directories import NOW_MS
from yakt.batch import RecordBatch, SnapshotFooter, SnapshotHeader
from yakt.ids import Epoch, NodeId, Offset, Uuid
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits, Store, open_store
from yakt.wire import batch as wire

DIRECTORY_ID = Uuid(bytes(range(1, 17)))


@pytest.fixture(scope="module", params=EACH_RELEASE)
def tools(request: pytest.FixtureRequest, kafka_tools: Callable[[str], Tools]) -> Tools:
    """The tools of one release of Kafka."""
    return kafka_tools(request.param)


@pytest.fixture(scope="module")
def written(kafka_logs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """A store with several segments and snapshots, whose log starts after offset 0."""
    source = kafka_logs / "3.9.1-rich" / fmt.LOG_DIRECTORY
    root = tmp_path_factory.mktemp("written") / "data"
    store = open_store(root, "abc", NodeId(1), lambda: DIRECTORY_ID, limits=LogLimits(segment_bytes=9000))
    store.save_election(Epoch(2), None, None)
    for path in sorted(source.glob("*.log")):
        store.append(wire.split(path.read_bytes()))
    flush = store.begin_flush()
    assert flush is not None
    flush.run()
    store.finish_flush(flush)
    for path in sorted(source.glob("*.checkpoint"))[-2:]:
        snapshot_id = fmt.parse_snapshot_name(path.name)
        assert snapshot_id is not None
        values = [
            value for batch in wire.split(path.read_bytes()) if not batch.control for value in wire.values(batch.body)
        ]
        header, footer = (SnapshotHeader(NOW_MS),), (SnapshotFooter(),)
        writer = store.begin_snapshot(snapshot_id)
        epoch = snapshot_id.epoch
        writer.write(wire.encode(RecordBatch(Offset(0), epoch, 1, *wire.seal_control(header, NOW_MS), header)))
        writer.write(wire.encode(RecordBatch(Offset(1), epoch, len(values), *wire.seal(values, NOW_MS))))
        end = Offset(1 + len(values))
        writer.write(wire.encode(RecordBatch(end, epoch, 1, *wire.seal_control(footer, NOW_MS), footer)))
        writer.finish()
    yield store
    store.close()


def files(store: Store, pattern: str) -> list[Path]:
    """Files in the log directory."""
    root = Path(store._disk.path(fmt.LOG_DIRECTORY))
    return sorted(root.glob(pattern))


def test_dump_log_finds_every_batch_valid(tools: Tools, written: Store) -> None:
    logs, snapshots = files(written, "*.log"), files(written, "*.checkpoint")
    assert len(logs) > 3
    assert len(snapshots) == 2
    out = tools.dump_log(*logs, *snapshots)
    expected = sum(len(wire.split(path.read_bytes())) for path in (*logs, *snapshots))
    assert len(re.findall(r"^baseOffset: .*isvalid: true", out, re.MULTILINE)) == expected
    bases = [int(base) for base in re.findall(r"^baseOffset: (\d+) ", out, re.MULTILINE)]
    last = written.read(Offset(554), Offset(555), 1)[0]
    assert last.base_offset in bases
    assert out.count("compresscodec: none") == expected
    assert out.count("SnapshotHeader") == 2
    assert out.count("SnapshotFooter") == 2


@pytest.mark.parametrize("version", EACH_RELEASE_NEWEST_IN_CI)
@pytest.mark.parametrize("name", [f"{0:020}.log", f"{1:020}-{1:010}.checkpoint"])
def test_dump_log_fails_for_a_broken_record_and_for_a_wrong_checksum(kafka_tools, written, tmp_path, version, name):
    def batch_of(value):
        return wire.encode(RecordBatch(Offset(0), Epoch(1), 1, *wire.seal([value], NOW_MS)))

    def dump(batch):
        (tmp_path / name).write_bytes(batch)
        return kafka_tools(version).dump_log(tmp_path / name)

    _, records, _ = wire.split(files(written, "*.checkpoint")[0].read_bytes())
    record = bytes(next(iter(wire.values(records.body))))
    intact = batch_of(record)
    assert '"name":"metadata.version"' in dump(intact)

    with pytest.raises(AssertionError, match=r"rejects 1 .*Error at 0, skipping"):
        dump(batch_of(record[:-3]))
    with pytest.raises(AssertionError, match=r"rejects 1 .*isvalid: false"):
        dump(intact.replace(b"metadata.version", b"metadata.versioN"))
