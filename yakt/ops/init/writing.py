"""Creates a new cluster's directory with all its files, or not at all. Only the owner can read the files."""

import secrets
import shutil
import signal
from contextlib import ExitStack
from pathlib import Path

from yakt.ops.directory import disk
from yakt.ops.directory.layout import refusal
from yakt.ops.directory.paths import Files
from yakt.storage.files import sync_path

_STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def write_files(directory: Path, files: Files) -> None:
    """Create the directory, with files at these relative paths. Raises ConfigError."""
    # The directory gets its name only when it is complete, so not even a crash leaves half of it.
    unfinished = directory.with_name(f".yakt-init-{secrets.token_hex(8)}")
    missing_parents = [parent for parent in directory.parents if not parent.exists()]

    # A signal waits, because it would end the process before anything is undone.
    blocked_before = signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)
    try:
        with ExitStack() as undo:
            for parent in reversed(missing_parents):
                parent.mkdir(mode=0o700)
                undo.callback(parent.rmdir)
                sync_path(parent.parent)
            undo.callback(shutil.rmtree, unfinished, ignore_errors=True)
            for path, text in files.items():
                disk.replace(unfinished / path, text)
            unfinished.rename(directory)
            undo.callback(directory.rename, unfinished)
            sync_path(directory.parent)
            undo.pop_all()
    except OSError as exc:
        raise refusal(f"{directory} cannot be written: {exc.strerror}; nothing was changed") from None
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked_before)
