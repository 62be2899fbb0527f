"""Makes the disk writes of a real server hang, with a preloaded library. Needs Linux and a C compiler, but not root."""

import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Self

import pytest

from tests.kafka.lab.launcher import launch_with
from tests.kafka.lab.replay_probe import ProbedBroker
from yakt.lab.dev.brokers import BrokerProcess


def skip_unless_disks_can_hang() -> None:
    if sys.platform != "linux" or shutil.which("cc") is None:
        pytest.skip("a hanging disk needs Linux and a C compiler (Debian: apt-get install gcc libc6-dev)")


class HangingDisk:
    """The disks of a server whose command starts with `launcher`. They work until `hang` is called."""

    def __init__(self, list_path: Path, directories: Sequence[Path]) -> None:
        self._list = list_path
        self._directories = directories
        self._lines: list[str] = []
        library = list_path.with_name("hanging_disk.so")
        if not library.exists():
            source = Path(__file__).with_suffix(".c")
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        self.launcher = (shutil.which("env"), f"LD_PRELOAD={library}", f"HANGING_DIRECTORIES={list_path}")

    @classmethod
    def of_broker(cls, broker: BrokerProcess) -> Self:
        """Call this before the broker starts, once it has all its log directories."""
        disk = cls(broker.directory / f"broker{broker.id}.hanging", broker.data)
        launch_with(broker, *disk.launcher)
        if isinstance(broker, ProbedBroker):
            broker.does_disk_hang = lambda: bool(disk._lines)
        return disk

    def hang(self, *directories: Path, only_syncs: bool = False) -> None:
        """Block the writes and syncs below these directories, by default below all of the server's."""
        calls = "s" if only_syncs else "w"
        self._lines.append("".join(f"{calls}{one.resolve()}\n" for one in directories or self._directories))
        self._publish()

    def heal(self) -> None:
        """Let the blocked calls proceed."""
        self._lines.clear()
        self._publish()

    @contextmanager
    def hanging(self, *directories: Path, only_syncs: bool = False) -> Iterator[None]:
        """A hang that can overlap with others."""
        self.hang(*directories, only_syncs=only_syncs)
        own = self._lines[-1]
        yield
        self._lines.remove(own)
        self._publish()

    def _publish(self) -> None:
        if self._lines:
            new = self._list.with_suffix(".new")
            new.write_text("".join(self._lines))
            new.replace(self._list)
        else:
            self._list.unlink(missing_ok=True)
