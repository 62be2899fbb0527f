"""`read_uncached` returns what the device has, even if the page cache has something else."""

import errno
import os
import subprocess
from random import Random

import pytest

from yakt.storage import files
from yakt.storage.files import OsFiles

DATA = Random(1).randbytes(100_000)


@pytest.fixture(params=["O_DIRECT", "fallback"], autouse=True)
def _method(request, monkeypatch):
    def unsupported(*_):
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))

    if request.param == "fallback":
        monkeypatch.setattr(files, "_read_directly", unsupported)


def test_bytes_that_are_not_synced_yet_are_read_too(tmp_path):
    (tmp_path / "file").write_bytes(DATA)
    for position, count in ((0, 7), (0, 1 << 17), (1 << 16, 1 << 17), (1 << 17, 5)):
        assert OsFiles(tmp_path).read_uncached("file", position, count) == DATA[position : position + count]


@pytest.mark.external
@pytest.mark.skipif(os.geteuid() != 0 or not os.path.exists("/dev/loop-control"), reason="needs root and loop devices")
def test_damage_under_an_intact_page_cache_is_seen(tmp_path):
    device, mounted = tmp_path / "device", tmp_path / "mounted"
    mounted.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", device, "16M"], check=True)
    subprocess.run(["mount", "-o", "loop", device, mounted], check=True)
    try:
        with (mounted / "file").open("wb", buffering=0) as file:
            file.write(DATA)
            os.fsync(file.fileno())
        with device.open("r+b") as file:
            file.seek(file.read().index(DATA[:100]))
            file.write(b"damage")
        assert (mounted / "file").read_bytes() == DATA
        assert OsFiles(mounted).read_uncached("file", 0, len(DATA)) == b"damage" + DATA[6:]
    finally:
        subprocess.run(["umount", mounted], check=True)
