"""The guests' root disks: the host's release of Debian, with systemd. Each is built once, and cached."""

import fcntl
import hashlib
import os
import platform
import shutil
import sys
import tempfile
import tomllib
from pathlib import Path

from tests.machines.host import run
from tests.support.releases import SOURCES

KERNEL = "linux.uml"
SHELL_PORT = 26000
_MODULES = Path("/usr/lib/uml/modules")
_PACKAGES = "systemd-sysv,udev,dbus,kmod,iproute2,netbase,passwd,procps"
_ENABLED = ("guest-network.service", "guest-shell.socket")
_MASKED = (
    "systemd-udev-trigger.service",  # Without it, systemd sees the data disk only when a test announces that disk.
    *("getty.target", "timers.target", "e2scrub_reap.service", "systemd-logind.service"),  # These only cost time.
)
_FILES = {
    "etc/fstab": "/dev/ubda / ext4 defaults 0 0\nnone /mnt hostfs ro 0 0\n",
    "etc/hostname": "guest\n",
    "etc/hosts": "127.0.0.1 localhost guest\n",
    "etc/resolv.conf": "",
    "etc/pip.conf": """\
[global]
no-index = true
disable-pip-version-check = true
""",
    # The kernel's command line sets ADDRESS.
    "etc/systemd/system/guest-network.service": """\
[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address add ${ADDRESS}/24 dev eth0
ExecStart=ip link set eth0 up
[Install]
WantedBy=multi-user.target
""",
    # Instead of ssh, each connection gets a shell. Only the guests' network namespace can reach this port.
    "etc/systemd/system/guest-shell.socket": f"""\
[Socket]
ListenStream=0.0.0.0:{SHELL_PORT}
Accept=yes
[Install]
WantedBy=sockets.target
""",
    "etc/systemd/system/guest-shell@.service": """\
[Service]
ExecStart=-sh
StandardInput=socket
""",
}


def cached_image():
    """The path of a disk with Python and Java."""
    return cached_disk("machines", "sudo,python3-venv,default-jre-headless", _install_dependencies, dependencies())


def cached_disk(name, packages, finish, inputs):
    """The path of a disk with further packages. `finish` changes its root directory, depending only on `inputs`."""
    packages = f"{_PACKAGES},{packages}"
    recipe = (packages, _ENABLED, _MASKED, _FILES, inputs, sorted(os.listdir(_MODULES)))
    return cached(name, recipe, lambda scratch: _build(scratch, packages, finish))


def cached(name, recipe, build):
    """The path of the file that `build` makes in an empty directory. A change of the recipe replaces the file."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "yakt" / name
    cache.mkdir(parents=True, exist_ok=True)
    image = cache / f"{hashlib.sha256(repr(recipe).encode()).hexdigest()[:16]}.img"

    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not image.exists():
            for outdated in cache.glob("*.img"):
                outdated.unlink()
            with tempfile.TemporaryDirectory(dir=cache) as scratch:
                build(Path(scratch)).rename(image)
    return image


def install_debian(root, packages):
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    options = ("--mode=root", "--variant=essential", "--dpkgopt=force-unsafe-io", f"--include={packages}")
    run("unshare", "--mount", "mmdebstrap", *options, release, root, _mirror(release))


def _build(scratch, packages, finish):
    root = scratch / "root"
    install_debian(root, packages)

    shutil.copytree(_MODULES, root / "lib/modules", symlinks=True, dirs_exist_ok=True)
    for name, text in _FILES.items():
        (root / name).unlink(missing_ok=True)  # A link could lead to a file of the host.
        (root / name).write_text(text)
    run("chroot", root, "systemctl", "enable", *_ENABLED)
    run("chroot", root, "systemctl", "mask", *_MASKED)
    finish(root)

    disk = scratch / "disk"
    run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0", "-d", root, disk, "4G")
    return disk


def _install_dependencies(root):
    """Guests reach no package index, and their pip is slow. So it finds everything but YAKt already installed."""
    download = (sys.executable, "-m", "pip", "--python", "/usr/bin/python3", "download")
    run(*download, "--constraint", SOURCES / "yakt/constraints.txt", "--dest", root / "root/wheels", *dependencies())
    run("chroot", root, "/usr/bin/python3", "-m", "venv", "/opt/yakt")
    run("chroot", root, "env", "-i", "/opt/yakt/bin/pip", "install", "--find-links", "/root/wheels", *dependencies())


def dependencies():
    project = tomllib.loads((SOURCES / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    return [*project["dependencies"], *extras["http"], *extras["shell"]]


def _mirror(release):
    """Where the host's apt gets Debian's packages."""
    mirrors = run(
        "apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", f"Codename: {release}"
    ).split()
    assert mirrors, f"apt knows no mirror of Debian {release}: run apt-get update"
    return mirrors[0]
