"""Observes the real system calls with which a command makes its files durable."""

import fcntl
import os
import stat
import sys


def record_syncs(monkeypatch):
    """A list that gets the size of each file, and the names in each directory, at the moment when it is synced."""
    synced = []
    fsync = os.fsync
    control = fcntl.fcntl

    def record(descriptor):
        status = os.fstat(descriptor)
        synced.append(sorted(os.listdir(descriptor)) if stat.S_ISDIR(status.st_mode) else status.st_size)
        fsync(descriptor)

    def record_full_sync(descriptor, command, *arguments):
        if command == fcntl.F_FULLFSYNC:
            return record(descriptor)
        return control(descriptor, command, *arguments)

    if sys.platform == "darwin":
        monkeypatch.setattr(fcntl, "fcntl", record_full_sync)
    else:
        monkeypatch.setattr(os, "fsync", record)
    return synced


def link_elsewhere(directory):
    """A symbolic link to the file `target` in another directory, which is empty."""
    (directory / "elsewhere").mkdir()
    (link := directory / "link").symlink_to("elsewhere/target")
    return link
