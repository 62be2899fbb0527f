"""Reports where the time of a run went, and how fast the machine was meanwhile.

A test is charged with the CPU time of its worker and of all processes below that worker, also those that it shares with
other tests. Idle servers use CPU time too, so the figures grow if other work makes the tests wait.
"""

import os
import statistics
import time
from collections import Counter, defaultdict
from contextlib import suppress
from pathlib import Path

import pytest

FILES_SHOWN = 25
_READING_INTERVAL_S = 0.5
"""Reading /proc takes milliseconds, so the quick tests of a file are charged together."""
_CALIBRATION_INTERVAL_S = 60.0


def cpu_s_of_family(pid):
    """The CPU time of a process and all its descendants, whether they still run or have been waited for."""
    ticks = {}
    children = defaultdict(list)
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError, IndexError):  # The process has just ended.
            fields = Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2].split()
            children[int(fields[1])].append(int(name))
            ticks[int(name)] = sum(map(int, fields[11:15]))  # utime, stime, cutime and cstime in proc(5)
    family = [pid]
    for member in family:
        family.extend(children[member])
    return sum(ticks[member] for member in family) / os.sysconf("SC_CLK_TCK")


def fixed_computation_s():
    """The CPU time of a computation that must never change, because runs of different releases are compared by it."""
    began = time.thread_time()
    sorted({str(number * 7919 % 100_003): number for number in range(300_000)})
    return time.thread_time() - began


class Meter:
    """The plugin of a process that runs tests. It adds the property `cpu_s` to their last reports."""

    def pytest_collection_finish(self):
        self._cpu_s = cpu_s_of_family(os.getpid())
        self._read_at = time.monotonic()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item, nextitem):
        try:
            return (yield)
        finally:
            ends_file = nextitem is None or nextitem.path != item.path
            if ends_file or time.monotonic() > self._read_at + _READING_INTERVAL_S:
                cpu_s = cpu_s_of_family(os.getpid())
                item.user_properties.append(("cpu_s", max(cpu_s - self._cpu_s, 0)))
                self._cpu_s = cpu_s
                self._read_at = time.monotonic()


class Summary:
    """The plugin of the process that prints the results."""

    def __init__(self):
        self._cpu_s = Counter()
        self._wall_s = Counter()
        self._computations_s = []
        self._calibrate()

    def _calibrate(self):
        self._computations_s.append(fixed_computation_s())
        self._calibrated_at = time.monotonic()

    def pytest_runtest_logreport(self, report):
        file = report.nodeid.partition("::")[0]
        self._wall_s[file] += report.duration
        self._cpu_s[file] += dict(report.user_properties).get("cpu_s", 0)
        if time.monotonic() > self._calibrated_at + _CALIBRATION_INTERVAL_S:
            self._calibrate()

    def pytest_terminal_summary(self, terminalreporter):
        write = terminalreporter.write_line
        terminalreporter.section("where the time went")
        write("  CPU s  wall s")
        for file, _ in self._cpu_s.most_common(FILES_SHOWN):
            write(self._row(file, [file]))
        directories = defaultdict(list)
        for file in sorted(self._cpu_s):
            directories[Path(*Path(file).parent.parts[:2])].append(file)
        for directory, files in directories.items():
            write(self._row(f"{directory}/", files))
        write(self._row("all tests; the wall time is the sum over all workers", self._cpu_s))
        times_ms = [1000 * seconds for seconds in self._computations_s]
        spread = f"{min(times_ms):.0f} to {max(times_ms):.0f}"
        write(f"The fixed computation took {statistics.median(times_ms):.0f} ms of CPU time ({spread}).")

    def _row(self, name, files):
        cpu_s = sum(self._cpu_s[file] for file in files)
        wall_s = sum(self._wall_s[file] for file in files)
        return f"{cpu_s:7.0f} {wall_s:7.0f}  {name}"
