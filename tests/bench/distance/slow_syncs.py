"""Disks whose syncs take longer, for programs in any language. slow_syncs.c explains how."""

import subprocess
from pathlib import Path


class SlowSyncs:
    """The disks of all servers whose commands start with `launcher`."""

    def __init__(self, directory: Path) -> None:
        program = directory / "slow_syncs"
        subprocess.run(["cc", "-pthread", "-o", program, Path(__file__).with_suffix(".c")], check=True)
        self._delay_path = directory / "sync_delay_us"
        self.launcher = (str(program), str(self._delay_path))
        self.delay(0)

    def delay(self, added_ms: float) -> None:
        self._delay_path.write_text(str(round(added_ms * 1000)))
