"""Installs nodes by the steps that `yakt init` prints, and upgrades them by the manual."""

import re
import shlex
import tempfile
from pathlib import Path

from tests.machines import host
from tests.machines.guest import in_parallel
from tests.machines.network import HOST_ADDRESS
from tests.support import manual


def follow_init(cluster, *, printed_by, wheel):
    """Install `wheel` with the files and the steps of another wheel's `yakt init`, or of its own."""
    files = Path(tempfile.mkdtemp(dir=cluster.shared))
    nodes = ",".join(guest.address for guest in cluster.guests)
    options = ("--hosts", nodes, "--brokers", HOST_ADDRESS, "--release-version", "4.1")
    printed = host.run(*printed_by.command("init", files, *options))
    steps = "\n".join(_commands(printed, "Start the nodes.")).replace(printed_by.file.name, wheel.file.name)

    def install(guest):
        guest.run(f"cd /root; cp /mnt/{files.name}/{guest.address}/* /mnt/{wheel.file.name} .\n{steps}")

    in_parallel(install, cluster.guests)

    login, _ = _commands(printed, "Back on this machine")

    def ask(guest, command):
        script = f"{login}; YAKT_SERVER={guest.address}:7201 {shlex.join(wheel.command())} {command}"
        return cluster.network.run("sh", "-c", script, check=False)

    cluster.ask = ask


def _commands(printed, beginning):
    """The commands of the step whose text begins with these words."""
    [step] = [step for step in printed.split("\n\n") if step.startswith(beginning)]
    return re.findall(r"^    (.*)", step, re.MULTILINE)


def follow_manual(cluster, heading, wheel, guests):
    """Replace the nodes' release with the first script of a section of the manual, on one guest at a time."""
    script = manual.scripts("without-init.md", heading)[0].replace("VERSION", wheel.version)
    for guest in guests:
        guest.run(f"cd /root; cp /mnt/{wheel.file.name} .\n{script}")
        assert wheel.version in guest.run("yakt --version")
        cluster.wait_for_reply(guest, "health --voter", "ready=true")


def require_mount(disk):
    """Add the manual's drop-in for a disk that the unit does not wait for."""
    script = manual.scripts("without-init.md", "Upgrade by hand")[1]
    disk.guest.run(script.replace("DIRECTORY", disk.mount_point))
