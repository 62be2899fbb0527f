"""Runs `yakt swarm` alongside the load: simulated brokers that heartbeat, and whose ISRs shrink and grow."""

import json
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import attrs

from yakt.lab.bench.cluster import POLL_S, cpu_seconds_of
from yakt.lab.bench.connections import BenchError
from yakt.lab.dev.own_command import yakt_command
from yakt.net.address import Address

READY_S = 60.0
LEAVE_S = 30.0
TOPICS = 50
CHAOS_S = 0.5
"""The mean time between failures, in seconds: a broker lags, flaps or crashes for a while, and leaves some ISRs."""
SESSION_S = 3600
"""Nothing is fenced while the swarm is paused."""


@attrs.frozen(eq=False)
class SwarmProcess:
    """Running brokers, which can be paused."""

    brokers: int
    _process: "subprocess.Popen[bytes]"

    def pause(self) -> None:
        """The brokers send nothing until `resume`."""
        self._process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Let the brokers continue."""
        self._process.send_signal(signal.SIGCONT)

    def cpu_seconds(self) -> float:
        """CPU time used so far."""
        return cpu_seconds_of(self._process.pid)


@contextmanager
def run_swarm(brokers: int, servers: Sequence[Address], name: str, scratch: Path) -> Iterator[SwarmProcess]:
    """Run a swarm that is ready; afterwards its brokers and topics are removed. Raises BenchError."""
    options = {"topics": TOPICS, "chaos": CHAOS_S, "session": SESSION_S, "name": name, "seed": 1}
    options["server"] = ",".join(map(str, servers))
    words = [f"--{key}={value}" for key, value in options.items()]
    output = scratch / "swarm.log"
    with output.open("wb") as log:
        process = subprocess.Popen(
            yakt_command("swarm", str(brokers), "--json", *words),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    try:
        _wait_until_ready(process, output)
        yield SwarmProcess(brokers, process)
    finally:
        process.send_signal(signal.SIGCONT)
        process.terminate()
        try:
            process.wait(LEAVE_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def _wait_until_ready(process: "subprocess.Popen[bytes]", output: Path) -> None:
    end = time.monotonic() + READY_S
    while time.monotonic() < end:
        lines = output.read_text(encoding="utf-8", errors="replace").splitlines()
        if any(_event(line) == "ready" for line in lines):
            return
        if process.poll() is not None:
            raise BenchError(f"yakt swarm ended with status {process.returncode}: {' / '.join(lines[-3:])}")
        time.sleep(POLL_S)
    raise BenchError(f"the swarm is not ready after {READY_S:g} s")


def _event(line: str) -> str | None:
    try:
        found = json.loads(line)
    except ValueError:  # progress, or a line that is still being written
        return None
    return found.get("event") if isinstance(found, dict) else None
