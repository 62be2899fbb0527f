"""Who has used the CPU during a measurement."""

import os
import time
from contextlib import suppress
from pathlib import Path

from tests.bench.distance.quorum import Quorum


class Meter:
    """Measures from its creation. The voters must not restart meanwhile."""

    def __init__(self, quorum: Quorum) -> None:
        self._servers = [Path(f"/proc/{process.pid}") for process in quorum.processes.values()]
        self._started = time.monotonic()
        self._load_s = time.process_time()
        self._servers_s = self._used_s("stat")
        self._compilers_s = self._used_by_compilers_s()

    def load_percent(self) -> float:
        """The share of one core that this process has used."""
        return 100 * (time.process_time() - self._load_s) / (time.monotonic() - self._started)

    def compiler_percent(self) -> float:
        """The share of the servers' CPU time that the compiler threads of JVMs have used."""
        servers_s = self._used_s("stat") - self._servers_s
        return 100 * (self._used_by_compilers_s() - self._compilers_s) / servers_s if servers_s else 0

    def _used_by_compilers_s(self) -> float:
        return self._used_s("task/*/stat", named="CompilerThre")

    def _used_s(self, pattern: str, named: str = "") -> float:
        ticks = 0
        for server in self._servers:
            for path in server.glob(pattern):
                with suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
                    name, _, fields = path.read_text().rpartition(")")
                    if named in name:
                        user, system = fields.split()[11:13]
                        ticks += int(user) + int(system)
        return ticks / os.sysconf("SC_CLK_TCK")
