"""Data directories whose files belong to another user, or whose permissions cannot be changed."""

import errno
import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.storage.directories import SEGMENT_0, RealDirectory, epoch_of, fill
from yakt.errors import StorageError

GROUP = 4242
NOBODY = 65534


def as_another_user(action: Callable[[], str]) -> str:
    """Run `action` in a child process of user `nobody`, who is in GROUP. Returns its result, or its StorageError."""
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        result = "the child process has failed"
        try:
            os.setgroups([GROUP])
            os.setresgid(NOBODY, NOBODY, NOBODY)
            os.setresuid(NOBODY, NOBODY, NOBODY)
            result = action()
        except StorageError as exc:
            result = str(exc)
        finally:
            os.write(writer, result.encode())
            os._exit(0)
    os.close(writer)
    with os.fdopen(reader) as file:
        result = file.read()
    os.waitpid(child, 0)
    return result


AS_ROOT = pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a process as another user")


@pytest.fixture
def volume() -> Iterator[RealDirectory]:
    """A directory of root's that GROUP may write, as a volume of a container may be."""
    with tempfile.TemporaryDirectory() as parent:  # Other users cannot reach pytest's `tmp_path`.
        Path(parent).chmod(0o755)
        directory = RealDirectory(Path(parent))
        directory.root.mkdir()
        os.chown(directory.root, 0, GROUP)
        directory.root.chmod(0o770)
        yield directory


@pytest.mark.external
@AS_ROOT
def test_a_data_directory_that_belongs_to_another_user_but_is_writable(volume: RealDirectory) -> None:
    def start_twice() -> str:
        for _ in range(2):
            store = volume.open()
            fill(store, epoch_of(store.end_offset, store.recovered.epoch + 1, 1))
            store.close()
        return f"{store.end_offset}: {store.recovered.notes}"

    result = as_another_user(start_twice)
    assert result.startswith("6: "), result
    assert f"{volume.root}: its mode is 0770 and cannot be changed to 0700" in result


@pytest.mark.external
@AS_ROOT
def test_a_log_that_the_node_may_not_write_is_refused_at_start(volume: RealDirectory) -> None:
    """It was opened for reading only, so that the first write failed."""
    store = volume.open()
    fill(store, epoch_of(0, 1, 1))
    store.close()
    for path in (volume.root, *volume.root.rglob("*")):
        os.chown(path, NOBODY, GROUP)
    segment = volume.root / SEGMENT_0
    os.chown(segment, 0, GROUP)
    segment.chmod(0o440)
    result = as_another_user(lambda: str(volume.open().recovered.notes))
    assert f"{segment}: open failed: Permission denied (EACCES)" in result


@pytest.mark.parametrize("code", [errno.EPERM, errno.EOPNOTSUPP])
def test_a_mode_that_cannot_be_changed_is_a_warning(code: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = RealDirectory(tmp_path)
    directory.open().close()
    directory.root.chmod(0o755)

    def refuse(path: str, mode: int, dir_fd: int) -> None:
        raise OSError(code, os.strerror(code))

    monkeypatch.setattr(os, "chmod", refuse)
    [note] = directory.open().recovered.notes
    assert note.startswith(f"{directory.root}: its mode is 0755 and cannot be changed to 0700: ")


def test_files_that_are_not_the_nodes_are_left_alone(tmp_path: Path) -> None:
    """The mode of `lost+found` in the root of a volume was changed to 0600, which fails for users other than root."""
    directory = RealDirectory(tmp_path)
    (directory.root / "lost+found").mkdir(parents=True)
    (directory.root / "notes.tmp").write_text("mine")
    before = {path: path.stat().st_mode for path in [directory.root, *directory.root.iterdir()]}
    directory.open().close()
    assert {path: path.stat().st_mode for path in before} == before


@pytest.mark.parametrize(
    ("name", "error"),
    [("file", "ENOTDIR"), ("file/below", "ENOTDIR"), ("dangling link", "ENOENT"), ("loop", "ELOOP")],
)
def test_something_else_in_the_place_of_the_data_directory(tmp_path: Path, name: str, error: str) -> None:
    (tmp_path / "file").touch()
    (tmp_path / "dangling link").symlink_to("nowhere")
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(StorageError, match=rf"\({error}\); the data directory \(node\.data\) must be a directory"):
        RealDirectory(tmp_path / name).open()
