"""Makes the disk writes of a real broker hang, with a preloaded library. Needs Linux and a C compiler, but not root."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kafka.lab.launcher import launch_with
from yakt.lab.dev.brokers import BrokerProcess


def skip_unless_disks_can_hang() -> None:
    if sys.platform != "linux" or shutil.which("cc") is None:
        pytest.skip("a hanging disk needs Linux and a C compiler (Debian: apt-get install gcc libc6-dev)")


class HangingDisk:
    """The disks of one broker. Create this before the broker starts; the disks work until `hang` is called."""

    def __init__(self, broker: BrokerProcess) -> None:
        self._broker = broker
        self._list = broker.directory / f"broker{broker.id}.hanging"
        library = broker.directory / "hanging_disk.so"
        if not library.exists():
            source = Path(__file__).with_suffix(".c")
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        launch_with(broker, "env", f"LD_PRELOAD={library}", f"HANGING_DIRECTORIES={self._list}")

    def hang(self, *directories: Path) -> None:
        """Block all writes and syncs below these directories, by default below all of the broker's log directories."""
        self._list.write_text("".join(f"{one.resolve()}\n" for one in directories or self._broker.data))

    def heal(self) -> None:
        """Let the blocked calls proceed."""
        self._list.unlink(missing_ok=True)
