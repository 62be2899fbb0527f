"""`yakt init` reports its files only when their names are durable too."""

import errno
from pathlib import Path

import pytest

from yakt.errors import ConfigError
from yakt.ops.directory import disk
from yakt.ops.init import writing

FILES = {Path("admin/ca.key"): "key"}


def test_every_new_name_is_synced(tmp_path, monkeypatch):
    durable = set()
    for module in (writing, disk):
        monkeypatch.setattr(module, "sync_path", lambda path: durable.update(entry.name for entry in path.iterdir()))
    writing.write_files(tmp_path / "deep/cluster", FILES)
    assert durable >= {"deep", "cluster", "admin", "ca.key"}


def test_a_failed_sync_after_the_rename_leaves_nothing(tmp_path, monkeypatch):
    def sync(_path):
        if (tmp_path / "cluster").exists():
            raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(writing, "sync_path", sync)
    with pytest.raises(ConfigError):
        writing.write_files(tmp_path / "cluster", FILES)
    assert list(tmp_path.iterdir()) == []
