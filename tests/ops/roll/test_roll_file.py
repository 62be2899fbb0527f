"""The file of a roll: its format, its lock, and files that are something else."""

import errno
import os

import pytest

from tests.ops.syncs import link_elsewhere, record_syncs
from yakt.ops.roll.log_ends import Position
from yakt.ops.roll.roll_file import Before, Entry, RollFileError, open_roll_file

STORED = (
    b'{"yakt_roll":1,"cluster":"c"}\n{"id":11,"state":"pending"}\n{"id":11,"state":"started","is_reachable":true}\n'
)


def test_the_format_is_stable_and_a_second_run_is_locked_out(tmp_path):
    with open_roll_file(path := tmp_path / "roll") as file:
        file.begin("c", [11])
        file.record(Entry(11, "started", True))
        with pytest.raises(RollFileError, match="is locked"), open_roll_file(path):
            pass
        with pytest.raises(RollFileError, match="of cluster c, but the brokers belong to cluster d"):
            file.check_cluster("d")
    assert path.read_bytes() == STORED


@pytest.mark.parametrize("cut", [1, 2, 20, 47])
def test_an_incomplete_last_line_is_dropped(tmp_path, cut):
    (path := tmp_path / "roll").write_bytes(STORED[:-cut])
    with open_roll_file(path) as file:
        assert file.having("pending") == {11}
        file.record(Entry(11, "done"))
    assert path.read_bytes().endswith(b'"pending"}\n{"id":11,"state":"done"}\n')


@pytest.mark.parametrize(
    "text",
    [b"a=b", b"\n", b"\xff\0\n", b'{"version":1,"partitions":[]}\n', STORED.replace(b":1,", b":2,"), STORED + b"x\n"],
)
def test_a_foreign_file_is_left_unchanged(tmp_path, text):
    (path := tmp_path / "roll").write_bytes(text)
    with pytest.raises(RollFileError, match="not the file of a roll"), open_roll_file(path):
        pass
    assert path.read_bytes() == text


@pytest.mark.parametrize("create", [os.mkfifo, os.mkdir])
def test_only_a_regular_file_is_opened(tmp_path, create):
    create(path := tmp_path / "roll")
    with pytest.raises(RollFileError, match="not a regular file"), open_roll_file(path):
        pass


def test_a_full_disk_leaves_the_recorded_states(tmp_path, monkeypatch):
    def write_a_part(descriptor, text, place, write=os.pwrite):
        write(descriptor, text[:5], place)
        raise OSError(errno.ENOSPC, "No space left on device")

    (path := tmp_path / "roll").write_bytes(STORED)
    monkeypatch.setattr(os, "pwrite", write_a_part)
    for one in (path, tmp_path / "new"):
        with pytest.raises(RollFileError, match="No space left"), open_roll_file(one) as file:
            file.begin("c", [12])
    assert ([*tmp_path.iterdir()], path.read_bytes()) == ([path], STORED)


def test_each_line_and_the_directory_that_really_holds_the_file_are_synced(tmp_path, monkeypatch):
    synced = record_syncs(monkeypatch)
    with open_roll_file(link_elsewhere(tmp_path)) as file:
        file.begin("c", [11])
        file.record(Entry(11, "started", True))
        file.remove()
    assert synced == [30, 58, ["target"], len(STORED), []]


def test_the_state_before_a_restart_and_the_verdict_on_a_canary_are_stored_once(tmp_path):
    before = Before([("gone", 3)], {"id": {0: Position(100, 2)}})
    (path := tmp_path / "roll").write_bytes(STORED)
    with open_roll_file(path) as file:
        file.record(Entry(12, "started", before=before))
        for _ in range(2):
            file.change([12], state="done", canary="passed")
        file.change([12], kept_running=False)
    assert path.read_bytes().removeprefix(STORED).splitlines() == [
        b'{"id":12,"state":"started","before":{"offline":[["gone",3]],"log_ends":{"id":{"0":[100,2]}}}}',
        b'{"id":12,"state":"done","canary":"passed"}',
        b'{"id":12,"state":"done","canary":"passed","kept_running":false}',
    ]
    with open_roll_file(path) as file:
        assert file.before[12] == before
