"""A repair that root runs leaves files that the node's own user can open."""

import os
from pathlib import Path

import pytest

from tests.ops.backup.snapshots import NAME, small_image, snapshot_bytes
from yakt import cli
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.ops.backup.owner import keeping_owner

pytestmark = [pytest.mark.external, pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")]
OWNER = (4321, 8765)


def owners(directory: Path) -> set[tuple[int, int]]:
    return {(path.lstat().st_uid, path.lstat().st_gid) for path in (directory, *directory.rglob("*"))}


@pytest.mark.parametrize("existing", ["", "data/node1"], ids=["a new directory", "an empty directory"])
def test_restore_and_recover_with_sudo(existing: str, tmp_path: Path) -> None:
    home = tmp_path / "home"
    (home / existing).mkdir(parents=True)
    for path in (home, *home.rglob("*")):
        os.chown(path, *OWNER)
    backup, config = tmp_path / f"{NAME}.checkpoint", tmp_path / "node1.toml"
    backup.write_bytes(snapshot_bytes(small_image()))
    config.write_text(format_config(dev_configs(home / "data", nodes=3, base_port=0)[0]))
    assert cli.main(["snapshot", "restore", str(backup), "--config", str(config), "--one-node", "--backup-alone"]) == 0
    assert owners(home) == {OWNER}
    assert cli.main(["recover", str(home / "data" / "node1"), "--only-voter", "--yes"]) == 0
    assert owners(home) == {OWNER}


def test_files_that_are_only_linked_keep_their_owner(tmp_path: Path) -> None:
    directory, outside = tmp_path / "data", tmp_path / "outside"
    directory.mkdir()
    outside.mkdir()
    (outside / "file").touch()
    os.chown(directory, *OWNER)
    with keeping_owner(directory):
        (directory / "soft").symlink_to(outside)
        (directory / "hard").hardlink_to(outside / "file")
    assert owners(outside) == {(0, os.getegid())}


def test_it_names_chown_if_it_cannot_give_the_files_away(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise PermissionError(1, "Operation not permitted")

    os.chown(tmp_path, *OWNER)
    monkeypatch.setattr(os, "chown", refuse)
    with keeping_owner(tmp_path):
        (tmp_path / "file").touch()
    assert capsys.readouterr().err.endswith(f"run: sudo chown -R 4321:8765 {tmp_path}\n")
