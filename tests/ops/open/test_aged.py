"""The commands that read files, on the directory of a quiet cluster with many NoOps and equal snapshots."""

import shutil
import subprocess
import sys
from argparse import Namespace
from contextlib import ExitStack
from unittest.mock import Mock

import attrs
import pytest
import trio

from tests.logs import capture_logs
from tests.node.cluster import parse
from tests.ops.open.files import LOG, OPEN, flip, reading
from tests.support.aged import write_aged
from tests.support.no_ops import without_runs
from yakt.batch import RecordBatch
from yakt.errors import StorageError
from yakt.lab.dev.configs import dev_configs
from yakt.logfiles.state import open_state
from yakt.logfiles.store import HeldStore
from yakt.metadata.answers import Answer
from yakt.metadata.codec import encode
from yakt.metadata.records import ConfigRecord
from yakt.ops.log import command as log_command
from yakt.ops.log import snapshots
from yakt.ops.log.verify import verify
from yakt.ops.open.node import build_reader
from yakt.past.index import PastIndex
from yakt.storage.store import open_store
from yakt.wire import batch as wire
from yakt.wire.snapshot import SnapshotEncoder

QUESTIONS = (
    "SUMMARY",
    "HISTORY topic/old",
    "HISTORY cluster",
    "BLAME topic/old",
    "TIMELINE",
    "SUMMARY at=1100",
    "TOPIC SHOW old at=1100",
    "DIFF 5 2000",
    "LOG from=1000 limit=300",
)


@pytest.fixture(scope="module")
def config(tmp_path_factory):
    [config] = dev_configs(tmp_path_factory.mktemp("aged"), nodes=1, base_port=20_000)
    config = attrs.evolve(config, log=attrs.evolve(config.log, snapshot_interval_ms=300_000))
    write_aged([config], 0.3, partitions=5)
    return config


@pytest.fixture
def data(config, tmp_path):
    return shutil.copytree(config.node.data, tmp_path / "data")


async def answers(data):
    async with reading(data) as ask:
        return [await ask(line) for line in QUESTIONS]


async def test_runs_change_no_answer(data):
    with without_runs():
        expected = await answers(data)
    assert all(isinstance(answer, Answer) for answer in expected)
    assert await answers(data) == expected


@pytest.mark.parametrize("json", [False, True])
@pytest.mark.parametrize("more", [{}, {"start": 700, "end": 900}, {"start": 700, "end": 700}, {"verify": True}])
def test_runs_change_nothing_that_yakt_log_prints(data, capsys, json, more):
    arguments = Namespace(**{"path": [data], "json": json, "start": None, "end": None, "verify": False, **more})
    with without_runs():
        assert log_command.run(arguments) == 0
    expected = capsys.readouterr()
    assert log_command.run(arguments) == 0
    assert capsys.readouterr() == expected


async def test_no_reader_decodes_the_no_ops_one_by_one(config, data, monkeypatch):
    decoded = Mock(wraps=wire.count_of)
    monkeypatch.setattr(wire, "count_of", decoded)
    open_store(data, config.cluster.id, 1, None, voters=[1]).close()
    list(verify([data]))
    async with reading(data) as ask:
        for line in QUESTIONS[:-1]:
            await ask(line)
    assert 0 < decoded.call_count < 450


@pytest.mark.parametrize("options", ["", "read=local"])
async def test_a_question_waits_for_its_answer_unless_it_has_a_timeout(options, data, monkeypatch, mock_clock):
    async def pause(_work):
        await trio.lowlevel.checkpoint()

    read_runs = HeldStore.read_runs
    monkeypatch.setattr(HeldStore, "read_runs", lambda *given: mock_clock.jump(60) or read_runs(*given))
    monkeypatch.setattr("yakt.budget.wait", pause)
    async with reading(data) as ask:
        assert (await ask("HISTORY topic/old timeout=1000")).code == "TIMEOUT"
        assert (await ask("HISTORY topic/old timeout=5000")).code == "TIMEOUT"
        assert (await ask(f"HISTORY topic/old {options}")).rows[0].pairs["by"] == "day-0"


async def test_a_long_question_shows_progress_and_removes_it_before_the_answer(data, monkeypatch, capsys):
    monkeypatch.setattr("yakt.ops.file_progress.PROGRESS_S", 0)
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    with ExitStack() as closing:
        async with trio.open_nursery() as nursery:
            service = build_reader(open_state(data, closing), nursery, shows_progress=True)
            await service.submit(parse("HISTORY topic/old"))
            await service.submit(parse("EXPLAIN broker/101"))
            nursery.cancel_scope.cancel()
    shown = capsys.readouterr().err
    assert "reading the log: " in shown
    assert shown.endswith("\r\x1b[K")


def test_only_a_long_start_logs_its_progress(config, data, monkeypatch):
    monkeypatch.setattr("yakt.storage.progress.EVERY_S", 0)
    for first_s, expected in ((3600, []), (0, [100])):
        monkeypatch.setattr("yakt.storage.progress.FIRST_S", first_s)
        with capture_logs() as events:
            open_store(data, config.cluster.id, 1, None, voters=[1]).close()
        assert [event["percent"] for event in events if event["event"] == "starting: checking the log"][-1:] == expected


def test_a_run_that_has_changed_since_it_was_opened_is_not_served(data, monkeypatch):
    monkeypatch.setattr("yakt.logfiles.stretches.Stretch.keep_end", lambda _stretch: None)
    with ExitStack() as closing:
        store = open_state(data, closing).store
        flip(next(data.glob(f"{LOG}/*.log")), 50_000)
        with pytest.raises(StorageError, match="has changed since it was opened"):
            store.read_runs(600, 800, 1)


async def test_the_index_of_an_idle_node_does_not_grow(config, data):
    store = open_store(data, config.cluster.id, 1, None, voters=[1])
    index, restarted = (PastIndex(store, trio.lowlevel.checkpoint, lenient=False) for _ in range(2))
    for end_offset in range(300, store.end_offset, 300):
        await index.grow(end_offset)
        await index.save()
    await restarted.load()
    store.close()
    assert [(entry.start, entry.end) for entry in index._log] == [(0, 2100)]
    assert list(restarted._log) == list(index._log)


def test_verify_loads_equal_snapshots_once_but_finds_the_one_that_differs(data, monkeypatch):
    loaded = Mock(wraps=snapshots.load_snapshot)
    monkeypatch.setattr(snapshots, "load_snapshot", loaded)
    assert [result.kind for result in verify([data])].count("compared") == 3
    assert loaded.call_count == 1

    middle = sorted(data.glob(f"{LOG}/*.checkpoint"))[1]
    values = [value.replace(b"old", b"odd") for value in wire.values(wire.split(middle.read_bytes())[1].body)]
    encoder = SnapshotEncoder(1, 1)
    middle.unlink()
    middle.write_bytes(encoder.header() + encoder.data(values) + encoder.footer())
    [trouble] = [result.text for result in verify([data]) if result.kind == "trouble"]
    assert f"{middle.name} differs" in trouble


def test_verify_compares_an_equal_snapshot_again_if_the_log_has_changed(data):
    segment = next(data.glob(f"{LOG}/*.log"))
    batches = wire.split(segment.read_bytes())
    place = next(number for number, batch in enumerate(batches) if batch.base_offset == 1500)
    batches[place] = RecordBatch(1500, 1, 1, *wire.seal([encode(ConfigRecord(2, "old", "retention.ms", "1"))], 1))
    segment.write_bytes(b"".join(map(wire.encode, batches)))
    kinds = [result.kind for result in verify([data]) if result.kind in ("compared", "trouble")]
    assert kinds == ["compared", "compared", "trouble"]


@pytest.mark.slow
def test_more_snapshots_than_the_soft_limit_of_open_files_can_be_opened(data):
    first = min(data.glob(f"{LOG}/*.checkpoint"))
    for offset in range(100, 200):
        shutil.copy(first, first.with_name(f"{offset:020}-{1:010}.checkpoint"))
    command = ["sh", "-c", 'ulimit -Sn 64 && exec "$@"', "sh", *OPEN, data, "summary"]
    assert subprocess.run(command, capture_output=True, check=False).stdout.startswith(b"OK brokers=3 ")


@pytest.mark.slow
def test_a_generated_log_with_a_change_every_five_seconds_can_be_verified_and_exported(tmp_path):
    [config] = dev_configs(tmp_path, nodes=1, base_port=20_000)
    write_aged([config], 2, partitions=5, change_s=5)
    printed = subprocess.check_output([sys.executable, "-m", "yakt", "log", "--verify", config.node.data], text=True)
    assert printed.count("is equal to the image of the log") == 2
    [segment] = config.node.data.glob(f"{LOG}/*.log")
    changes = segment.read_bytes().count(b"busy")
    assert changes == pytest.approx(2 * 720, abs=25)

    # The manual recommends this command for exporting the changes.
    exported = subprocess.check_output(
        [*OPEN, config.node.data, "history", "cluster", "--json", "--limit", "10000"], text=True
    )
    assert sum('"job"' in line for line in exported.splitlines()) == changes
