"""Whose directory a follower takes, and the histories that it sets aside."""

import os
from pathlib import Path

import pytest

from yakt.errors import StorageError
from yakt.ids import NodeId
from yakt.node.log_view import READER_ID
from yakt.ops.follow.directory import keep_history, stored_cluster_id, trim_histories
from yakt.server.parts import new_uuid
from yakt.storage.store import open_store

SEGMENT = "__cluster_metadata-0/00000000000000000000.log"


def write_log(data: Path, contents: bytes) -> None:
    (data / SEGMENT).parent.mkdir(exist_ok=True)
    (data / SEGMENT).unlink(missing_ok=True)
    (data / SEGMENT).write_bytes(contents)
    (data / "meta.properties").touch()


def test_a_history_is_kept_once_and_never_replaces_another(tmp_path: Path) -> None:
    write_log(tmp_path, b"one")
    assert keep_history(tmp_path, 7) == keep_history(tmp_path, 7) == tmp_path / "before-7"
    write_log(tmp_path, b"other")
    assert (keep_history(tmp_path, 7) / SEGMENT).read_bytes() == b"other"
    assert (tmp_path / "before-7" / SEGMENT).read_bytes() == b"one"


def test_a_history_is_copied_where_files_cannot_be_linked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise PermissionError

    monkeypatch.setattr(os, "link", refuse)
    write_log(tmp_path, b"one")
    assert (keep_history(tmp_path, 7) / SEGMENT).read_bytes() == b"one"


def test_the_oldest_histories_are_deleted_by_size_and_by_age(tmp_path: Path) -> None:
    for made_s, offset in enumerate((900, 5, 70), 1):
        write_log(tmp_path, bytes(100))
        os.utime(keep_history(tmp_path, offset), (made_s, made_s))
    write_log(tmp_path, b"")
    for bytes_max, oldest_s, left in ((300, 0, {"5", "70", "900"}), (299, 0, {"5", "70"}), (300, 2.5, {"70"})):
        trim_histories(tmp_path, bytes_max, oldest_s)
        assert {path.name.removeprefix("before-") for path in tmp_path.glob("before-*")} == left


def test_kafkas_log_directory_without_a_snapshot_is_not_taken_for_a_new_one(tmp_path: Path) -> None:
    (tmp_path / "follower.log").touch()
    assert stored_cluster_id(tmp_path) is stored_cluster_id(tmp_path / "new") is None
    write_log(tmp_path, b"one")
    with pytest.raises(StorageError, match="has a log that yakt follow has not written"):
        stored_cluster_id((tmp_path / SEGMENT).parent)


def test_a_node_on_a_followers_directory_is_not_told_to_take_the_id_minus_one(tmp_path: Path) -> None:
    open_store(tmp_path, "c", READER_ID, new_uuid).close()
    with pytest.raises(StorageError, match=r"directory of yakt follow.*\(node.data\)$"):
        open_store(tmp_path, "c", NodeId(1), new_uuid)
