"""The file of a roll: its format, its lock, and files that are something else."""

import errno
import os

import pytest

from yakt.ops.roll.roll_file import Entry, RollFileError, open_roll_file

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
