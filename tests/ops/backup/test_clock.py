"""No restore or recovery can repeat an offset without saying so, whatever the clock of its machine shows."""

import shutil
import time

import attrs
import pytest

from tests.ops.backup.old_log import ME, OLD_VOTERS, old_log, write
from yakt import cli
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.ops.backup.backup_file import read_backup
from yakt.storage.store import open_store

WRITTEN_S = 1_700_000_000
"""The time of the last record of `old_log`."""
WAYS = ["--one-node", "--only-voter", "recover"]


class Machine:
    """Repairs node 1 of three, each time from the same metadata."""

    def __init__(self, directory, monkeypatch, capsys):
        self.monkeypatch, self.capsys = monkeypatch, capsys
        config = attrs.evolve(dev_configs(directory, nodes=3, base_port=0)[0], http=None, kafka=None)
        self.data, self.config, self.source = config.node.data, directory / "node1.toml", directory / "source"
        self.config.write_text(format_config(config))
        store = open_store(self.source, config.cluster.id, ME.id, lambda: ME.directory_id, voters=OLD_VOTERS)
        write(store, old_log())
        store.close()

    def repair(self, way, *more, after_s, status=0):
        """Run the command so many seconds after the metadata was written; what it printed on standard error."""
        shutil.rmtree(self.data, ignore_errors=True)
        words = ["snapshot", "restore", str(self.source), "--config", str(self.config), *way.split()]
        if way == "recover":
            words = ["recover", str(shutil.copytree(self.source, self.data)), "--only-voter", "--yes"]
        self.monkeypatch.setattr(time, "time", lambda: WRITTEN_S + after_s)
        assert cli.main([*words, *more]) == status
        return self.capsys.readouterr().err

    @property
    def end_offset(self):
        return read_backup(self.data).snapshot_id.offset


@pytest.fixture
def machine(tmp_path, monkeypatch, capsys):
    return Machine(tmp_path, monkeypatch, capsys)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("after_s", [-61, -WRITTEN_S], ids=["a minute", "in 1970"])
def test_a_clock_that_is_behind_the_source_is_refused_and_named(machine, way, after_s):
    said = machine.repair(way, after_s=after_s, status=1)
    assert "this machine's clock shows" in said
    assert "metadata that was written at 2023-11-14T22:13:20Z" in said
    assert machine.end_offset == 3 if way == "recover" else not machine.data.exists()


@pytest.mark.parametrize("way", WAYS)
def test_a_count_of_the_repairs_replaces_the_clock(machine, way):
    ends = [3]
    for again in ("0", "1"):
        assert "offsets are used twice" in machine.repair(way, "--again", again, after_s=-WRITTEN_S)
        ends.append(machine.end_offset)
        assert ends[-1] >= ends[-2] + 10**9


@pytest.mark.parametrize("way", WAYS)
def test_the_usual_skew_between_machines_is_accepted_and_repeats_no_offset(machine, way):
    assert "clock" not in machine.repair(way, after_s=-30)
    first = machine.end_offset
    assert "clock" not in machine.repair(way, after_s=-20)
    assert machine.end_offset == first + 10_000_000


@pytest.mark.parametrize("way", ["--one-node", "--only-voter"])
def test_a_small_skew_is_refused_if_the_counters_of_the_source_come_from_a_later_time(machine, way):
    machine.repair("--one-node", after_s=100)
    shutil.rmtree(machine.source)
    machine.data.rename(machine.source)
    assert "Set the clock" in machine.repair(way, after_s=90, status=1)
    machine.repair(way, after_s=110)


@pytest.mark.parametrize("way", WAYS)
def test_again_says_that_later_restores_need_it_too(machine, way):
    assert "needs --again too" in machine.repair(way, "--again", "1", after_s=10)


@pytest.mark.parametrize("way", ["--one-node", "--only-voter"])
def test_a_restore_whose_counters_are_ahead_of_the_clock_says_so_and_its_advice_goes_above_them(machine, way):
    def keep_as(name):
        return shutil.copytree(machine.data, machine.source.with_name(name))

    assert "ahead of the clock" not in machine.repair(way, after_s=100)
    on_the_clock = machine.source = keep_as("on-the-clock")
    kafka = on_the_clock.with_name("after-a-fixed-jump")
    kafka.mkdir()
    shutil.copy(on_the_clock / "meta.properties", kafka)
    assert cli.main(["snapshot", "restore", str(on_the_clock), "--kafka", str(kafka), "--again", "0"]) == 0
    machine.source = kafka
    assert "add --again 1" in machine.repair(way, after_s=300)
    ahead = read_backup(machine.data).snapshot_id
    machine.source = on_the_clock
    machine.repair(way, "--again", "1", after_s=400)
    later = read_backup(machine.data).snapshot_id
    assert later.offset > ahead.offset
    assert later.epoch > ahead.epoch
