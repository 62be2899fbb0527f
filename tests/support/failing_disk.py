"""Damages the files of running nodes, and runs `yakt serve CONFIGURATION` on a disk that can return read errors.

A read fails if the file has a hard link in the directory `unreadable` beside the configuration. The link's name has the
inode and the error, such as `1234.eio`. So a new file of the same name is readable, as on a disk with bad blocks. If a
file `no-scrubbing` is there too, the node finds damage only when a fetch or a query meets it.
"""

import errno
import math
import os
import sys
from pathlib import Path

from yakt.cli import main
from yakt.node import scrubber
from yakt.past import history
from yakt.storage.format import LOG_DIRECTORY
from yakt.storage.scan import read_headers

FAULTS = ("bit", "zeros", "truncated", "missing", "eio")
OTHER_DISK_ERRORS = ("enodata", "eilseq", "ebadmsg", *["euclean"] * (sys.platform == "linux"))
"""A fault can also be the name of any other error."""
FIELDS = {"base offset": 7, "length": 11, "epoch": 15, "records": 64}
"""A byte of each part of a batch."""


def command(config_path):
    """For `open_cluster`."""
    return [sys.executable, "-P", "-m", __name__, str(config_path)]


def log_files(node, pattern):
    return sorted((node.config.node.data / LOG_DIRECTORY).glob(pattern))


def damaged_bytes(data, fault, at):
    """The contents of a file after a fault at byte `at`."""
    if fault == "bit":
        return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
    if fault == "zeros":
        start = at - at % 4096
        return (data[:start] + bytes(4096) + data[start + 4096 :])[: len(data)]
    return {"truncated": data[:at], "longer": data + b"garbage"}[fault]


def make_unreadable(node, path, error):
    """Returns the link. The file is readable again when that is deleted."""
    link = node.config_path.with_name("unreadable") / f"{path.stat().st_ino}.{error}"
    link.parent.mkdir(exist_ok=True)
    link.hardlink_to(path)
    return link


def damage(node, path, fault, at=None):
    """Damage a file in place, by default in its middle."""
    if fault == "missing":
        path.unlink()
    elif hasattr(errno, fault.upper()):
        make_unreadable(node, path, fault)
    else:
        path.chmod(0o600)
        with path.open("r+b") as file:
            data = file.read()
            file.seek(0)
            file.write(damaged_bytes(data, fault, len(data) // 2 if at is None else at))
            if fault == "truncated":
                file.truncate()


def damage_batch(node, offset, field):
    """Flip a bit in the batch that has this offset."""
    path = [one for one in log_files(node, "*.log") if int(one.stem) <= offset][-1]
    head = next(head for head in read_headers(path.read_bytes(), 0, 0) if head.end_offset > offset)
    damage(node, path, "bit", head.position + FIELDS[field])


def serve(config_path):
    def failing(read):
        def run(handle, *arguments):
            for link in config_path.with_name("unreadable").glob(f"{os.fstat(handle).st_ino}.*"):
                number = getattr(errno, link.suffix[1:].upper())
                raise OSError(number, os.strerror(number))
            return read(handle, *arguments)

        return run

    os.pread, os.preadv = failing(os.pread), failing(os.preadv)
    if config_path.with_name("no-scrubbing").exists():
        scrubber.PAUSE_S = scrubber.WATCH_S = math.inf
        history.QUIET_S = math.inf  # The index would read the files too.
    return main(["serve", str(config_path)])


if __name__ == "__main__":
    sys.exit(serve(Path(sys.argv[1])))
