"""`yakt snapshot verify` with several paths names the most recent, but never guesses."""

import json
import shutil
from pathlib import Path

import pytest

from tests.ops.backup.commands import recover, stop_all, yakt
from tests.ops.backup.snapshots import small_image
from tests.ops.open.files import LOG, flip, remove
from tests.support.bad_days import start_nodes, three_nodes, write
from yakt import cli
from yakt.ids import ZERO_UUID, OffsetAndEpoch
from yakt.image import snapshot
from yakt.metadata.tags import BackupTag
from yakt.ops.backup.download import mark
from yakt.ops.backup.most_recent import Candidate, Choice, choose
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder


@pytest.fixture
def save(tmp_path, monkeypatch):
    """A function that writes a backup into the working directory, and returns its name."""
    monkeypatch.chdir(tmp_path)
    image = small_image()

    def write_backup(name, epoch, offset, cluster="demo", **tag):
        encoder = SnapshotEncoder(epoch, image.timestamp_ms)
        data = b"".join((encoder.header(), *map(encoder.data, snapshot.values_of(image)), encoder.footer()))
        first, *others = wire.split(data)
        Path(name).write_bytes(
            mark(first, BackupTag(offset, cluster, (1,), **tag)) + b"".join(map(wire.encode, others))
        )
        return name

    return write_backup


@pytest.fixture
def verify(capsys):
    def run(*words, status=0):
        assert cli.main(["snapshot", "verify", *map(str, words)]) == status
        return capsys.readouterr()

    return run


def test_the_epoch_counts_before_the_offset(save, verify):
    paths = [save("long", 3, 900), save("short", 4, 100), save("best", 4, 200), save("twin", 4, 200)]
    each = "".join(verify(path).out for path in paths)
    assert "recent" not in each
    assert verify(*paths).out == f"{each}most recent: best\nequally recent: twin\n"

    result = json.loads(verify(*paths, "--json").out)
    assert result.pop("sources") == [json.loads(verify(path, "--json").out) for path in paths]
    assert result == {"most_recent": "best", "equally_recent": ["twin"], "left_out": []}


def test_damaged_and_partial_sources_are_left_out_and_named(save, verify):
    paths = [save("damaged", 9, 900), save("partial", 9, 900, missing="a segment is missing"), save("old", 1, 100)]
    flip(Path("damaged"), 200)
    printed = verify(*paths, status=5)
    assert printed.out.endswith("possibly more recent: damaged, partial\nmost recent: old\n")
    assert "damaged: byte " in printed.err

    result = json.loads(verify(*paths, "--json", status=5).out)
    assert [source["complete"] for source in result["sources"]] == [False, False, True]
    assert (result["most_recent"], result["left_out"]) == ("old", ["damaged", "partial"])
    assert "no source is complete" in verify("damaged", "partial", status=5).err


def test_a_path_that_cannot_be_opened_leaves_the_question_open(save, verify):
    printed = verify(save("old", 1, 100), "mistyped", status=1)
    assert "most recent" not in printed.out
    assert "mistyped" in printed.err


def test_sources_of_different_clusters_are_not_compared(save, verify):
    paths = [save("a", 1, 100), save("b", 2, 200, "test"), save("c", 1, 150)]
    printed = verify(*paths, status=5)
    assert "most recent" not in printed.out
    assert "cluster demo has a, c; cluster test has b" in printed.err
    assert json.loads(verify(*paths, "--json", status=5).out)["most_recent"] is None


def test_a_damaged_log_of_kafka_loses_against_its_intact_copy(kafka_logs, tmp_path, verify):
    intact = kafka_logs / "3.9.1-rich"
    damaged = shutil.copytree(intact, tmp_path / "damaged")
    remove(damaged, f"{LOG}/*.checkpoint")
    flip(damaged / LOG / f"{0:020}.log", 6000)
    assert verify(damaged, intact, status=5).out.endswith(f"most recent: {intact}\n")


def test_a_log_comes_before_an_equally_recent_snapshot_that_shows_no_cluster_or_lineage():
    end = OffsetAndEpoch(4, 200)
    sources = [Candidate("snapshot", end, False, None, None), Candidate("log", end, True, "demo", ZERO_UUID)]
    assert choose(sources) == Choice("log", ["snapshot"])


@pytest.mark.processes
@pytest.mark.slow
async def test_logs_are_compared_only_within_their_lineage(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        first, second, third = (str(node.config.node.data) for node in cluster.nodes.values())
        await write(cluster.node(1), "everywhere")
        await cluster.kill(1)
        await write(cluster.node(2), "later")
        await stop_all(cluster)
        assert f"\nmost recent: {second}\n" in await yakt("snapshot", "verify", first, second)

        # The recovered node has the highest epoch, but lacks the last write.
        await recover(cluster.node(1))
        await start_nodes(cluster, 1)
        await write(cluster.node(1), "recovered")
        printed = await yakt("snapshot", "verify", first, second, third, status=5)
        assert "most recent:" not in printed
        assert f"has {first}; lineage " in printed
        assert f"has {second}, {third}. Repeat" in printed
