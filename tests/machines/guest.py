"""A machine with a kernel of its own, under User-Mode Linux. This module knows nothing about YAKt."""

import os
import shlex
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from tests.machines import host
from tests.machines.image import KERNEL, SHELL_PORT
from tests.machines.network import address
from tests.support.polling import eventually

SECOND_DISK = "/dev/ubdb"


def wait_for(look, holds=bool):
    """Poll at a pace, and with a limit, that suit guests on a busy machine."""
    return eventually(look, holds, within_s=600, pause_s=5)


def in_parallel(function, items):
    """The result of `function` for each item."""
    with ThreadPoolExecutor() as threads:
        return list(threads.map(function, items))


class Guest:
    """A guest keeps its disks and `console.log` in `directory`, and reads the host's directory `shared` as /mnt."""

    def __init__(self, number, network, image, directory, shared):
        self.number = number
        self.address = address(number)
        self.directory = directory
        self._network = network
        self._shared = shared
        self._kernel = None

        directory.mkdir()
        host.run("cp", "--sparse=always", image, directory / "root.img")
        host.run("mkfs.ext4", "-q", directory / "second.img", "2G")
        network.add_tap(f"tap{number}")

    def boot(self, memory="768M"):
        """Switch the power on, and wait until the guest takes commands. Its services may still be starting."""
        disks = ("ubda=root.img", "ubdb=second.img", "root=/dev/ubda", "rw", f"hostfs={self._shared}")
        link = (
            f"eth0=tuntap,tap{self.number},02:00:00:00:00:{self.number:02x}",
            f"systemd.setenv=ADDRESS={self.address}",
        )
        consoles = ("con=null", "con0=null,fd:1", "ssl=null", "uml_dir=.")

        # Each system call in a guest switches between two processes of the host, which is cheaper on one core.
        cores = sorted(os.sched_getaffinity(0))
        pinned = ("taskset", "--cpu-list", cores[self.number % len(cores)])
        with open(self.directory / "console.log", "ab") as console:
            self._kernel = subprocess.Popen(
                self._network.command(*pinned, KERNEL, f"mem={memory}", *disks, *link, *consoles),
                cwd=self.directory,
                env={**os.environ, "TMPDIR": "/dev/shm"},  # The guest's memory is a file there.
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                start_new_session=True,
            )
        wait_for(self._has_booted)

    def _has_booted(self):
        assert self._kernel.poll() is None, f"the kernel has exited: see {self.directory / 'console.log'}"
        return self.run("echo up", check=False) == "up"

    def run(self, script, check=True):
        """Run a script as root until one of its commands fails, and return what it has printed."""
        request = f'bash -ec {shlex.quote(script)} < /dev/null 2>&1; echo "@$?"; exit\n'
        reply = self._network.run("nc", "-n", self.address, SHELL_PORT, input=request, check=False)
        output, _, status = reply.rpartition("@")
        assert not check or status == "0\n", f"on guest {self.number}, this failed:\n{script}\n{reply[-3000:]}"
        return output.strip()

    def write(self, path, text):
        """Write a file so that it survives a power cut."""
        directory = os.path.dirname(path)
        self.run(f"mkdir -p {directory}; printf %s {shlex.quote(text)} > {path}; sync {path} {directory}")

    def cut_power(self):
        """The guest loses whatever its kernel has not written to the disks."""
        if self._kernel is None:
            return
        group = self._kernel.pid
        with suppress(ProcessLookupError):
            os.killpg(group, signal.SIGKILL)
        self._kernel.wait()
        self._kernel = None

        # The kernel's other processes hold the disks' locks and the tap until they have ended.
        wait_for(lambda: not host.run("pgrep", "--pgroup", group, "--runstates", "R,S,D,T,t", check=False))

    def close(self):
        """Keep the logs, but not the disks, which are large."""
        try:
            (self.directory / "journal.log").write_text(self.run("journalctl --no-pager", check=False))
        finally:
            self.cut_power()
            for disk in self.directory.glob("*.img"):
                disk.unlink()
