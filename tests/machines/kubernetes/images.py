"""A guest's disk with containerd, and container images that Buildah builds from tools/Containerfile.

No registry is used: Debian with conda-forge's Python stands in for the base image python:VERSION-slim.
"""

import re

from tests.machines.host import run
from tests.machines.image import cached, cached_disk, dependencies, install_debian
from tests.support.releases import SOURCES

REGISTRY = "localhost"
SANDBOX_IMAGE = f"{REGISTRY}/pause:1"
_DISK_PACKAGES = "conntrack,containerd,containernetworking-plugins,iptables,runc"
_DISK_SCRIPT = """
    systemctl disable containerd
    update-alternatives --set iptables /usr/sbin/iptables-legacy
    update-alternatives --set ip6tables /usr/sbin/ip6tables-legacy"""
_BASE_PACKAGES = "libstdc++6,netbase,passwd"
"""Without libstdc++, which the real image has for apt, google-crc32c would compute checksums in Python."""
_UNUSED = ("./dev/*", "./usr/share", "./usr/local/share", "./usr/local/include", "__pycache__", "*.a", "libicu*")
"""A guest takes long to unpack an image."""


def disk_with_containerd():
    return cached_disk(
        "kubelet", _DISK_PACKAGES, lambda root: run("chroot", root, "sh", "-ec", _DISK_SCRIPT), _DISK_SCRIPT
    )


class Builder:
    """Builds images in `directory`, and saves each as an archive in `archives`."""

    def __init__(self, network, directory, archives):
        self._network = network
        self._directory = directory
        self._archives = archives
        self._pythons = set()

    def build(self, wheel):
        """Build REGISTRY/yakt:VERSION from the sources of a wheel."""
        recipe = wheel.sources / "tools/Containerfile"
        python = re.search(r"^FROM python:([\d.]+)-slim", recipe.read_text(), re.MULTILINE)[1]
        if python not in self._pythons:
            self._pythons.add(python)
            self._make_base(python)

        name = f"{REGISTRY}/yakt:{wheel.version}"
        options = ("--isolation=chroot", "--pull-never")
        self._buildah("build", *options, "--format", "docker", "-t", name, "-f", recipe, wheel.sources)
        self._save(name)

    def _make_base(self, python):
        """The sandbox image has the same files, so that a guest need not unpack any for it."""
        name = f"{REGISTRY}/python:{python}-slim"
        self._buildah("from", "--name=base", "scratch")
        self._buildah("add", "base", base_files(python), "/")
        variables = ("PATH=/usr/local/bin:/usr/sbin:/usr/bin", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/wheels")
        self._buildah("config", *(f"--env={variable}" for variable in variables), "base")
        self._buildah("commit", "--rm", "base", name)

        self._buildah("from", "--name=sandbox", "--pull-never", name)
        self._buildah("config", '--entrypoint=["sleep", "infinity"]', "--user=65535:65535", "sandbox")
        self._buildah("commit", "--rm", "sandbox", SANDBOX_IMAGE)
        self._save(SANDBOX_IMAGE)

    def _save(self, name):
        archive = self._archives / f"{re.sub('[/:]', '-', name)}.tar"
        archive.unlink(missing_ok=True)
        self._buildah("push", name, f"docker-archive:{archive}:{name}")

    def _buildah(self, *words):
        # The driver vfs also works where the tests themselves run on an overlay file system.
        storage = ("--storage-driver=vfs", f"--root={self._directory}/root", f"--runroot={self._directory}/run")
        self._network.run("buildah", *storage, *words)


def base_files(python):
    """A build reaches no package index, so the base image has the wheels that it needs."""
    wheels = ("flit_core", *dependencies())

    def build(scratch):
        install_debian(scratch / "root", _BASE_PACKAGES)
        run("micromamba", "create", "-y", "-p", scratch / "python", "-c", "conda-forge", f"python={python}", "pip")
        pip = (scratch / "python/bin/python3", SOURCES / "yakt/install", "pip")
        run(*pip, "download", "--dest", scratch / "root/wheels", *wheels)
        run("cp", "-a", "python/bin", "python/lib", "root/usr/local", cwd=scratch)
        run("tar", "-cf", "base.tar", *(f"--exclude={path}" for path in _UNUSED), "-C", "root", ".", cwd=scratch)
        return scratch / "base.tar"

    return cached(f"python-{python}", (_BASE_PACKAGES, _UNUSED, wheels), build)
