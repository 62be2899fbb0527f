"""Clusters of guests, one for each way in which a machine gets its node."""

import os
import shutil

import pytest

from tests.machines import installing, migrating, wheels
from tests.machines.cluster import booted_cluster
from tests.machines.image import KERNEL
from tests.support.releases import RELEASES
from yakt.errors import ConfigError
from yakt.lab.dev.releases import DEFAULT, find_release

RELEASE_0_8 = "1699d8d2"
"""The last release whose unit provides no place for the machine's record."""
_PACKAGES = {
    KERNEL: "user-mode-linux",
    "git": "git",
    "ip": "iproute2",
    "mkfs.ext4": "e2fsprogs",
    "mmdebstrap": "mmdebstrap",
    "nc": "netcat-openbsd",
    "pgrep": "procps",
}


@pytest.fixture(scope="session")
def shared(tmp_path_factory):
    """The directory that all guests see as /mnt."""
    if os.geteuid() != 0:
        pytest.skip("guests need root")
    if missing := [package for program, package in _PACKAGES.items() if shutil.which(program) is None]:
        pytest.skip(f"guests need Debian on x86-64, and: apt-get install {' '.join(missing)}")
    directory = tmp_path_factory.mktemp("shared")
    directory.chmod(0o755)
    return directory


@pytest.fixture(scope="session")
def new_wheel(tmp_path_factory, shared):
    return wheels.of_working_tree(tmp_path_factory.mktemp("sources"), shared)


@pytest.fixture(scope="session")
def old_wheel(tmp_path_factory, shared):
    """The latest release."""
    return wheels.of_release(RELEASES[-1], tmp_path_factory.mktemp("sources"), shared)


@pytest.fixture(scope="session")
def wheel_of_0_8(tmp_path_factory, shared):
    return wheels.of_release(RELEASE_0_8, tmp_path_factory.mktemp("sources"), shared)


@pytest.fixture(scope="session")
def kafka():
    try:
        return find_release(DEFAULT, lambda line: None)
    except ConfigError as exc:
        pytest.skip(f"Kafka is not available: {'; '.join(exc.problems)}")


@pytest.fixture(scope="class")
def machines(tmp_path_factory, shared):
    """Guests without nodes."""
    with booted_cluster(tmp_path_factory.mktemp("machines"), shared) as cluster:
        yield cluster


@pytest.fixture(scope="class")
def installed(machines, new_wheel):
    machines.install_disks("/var/lib/yakt", "/var/lib/yakt/data", "/var/lib/yakt/data/node3")
    installing.follow_init(machines, printed_by=new_wheel, wheel=new_wheel)
    return _in_use(machines)


@pytest.fixture(scope="class")
def installed_by_old_steps(machines, wheel_of_0_8, new_wheel):
    machines.install_disks("/var/lib/yakt", "/var/lib/yakt", "/var/lib/yakt")
    installing.follow_init(machines, printed_by=wheel_of_0_8, wheel=new_wheel)
    return _in_use(machines)


@pytest.fixture(scope="class")
def of_old_release(machines, old_wheel):
    machines.install_disks("/var/lib/yakt", "/var/lib/yakt/data", "/var/lib/yakt/data/node3")
    installing.follow_init(machines, printed_by=old_wheel, wheel=old_wheel)
    return _in_use(machines)


@pytest.fixture(scope="class")
def upgraded(of_old_release, new_wheel):
    """Before the upgrade, the operator has edited the unit, and added a drop-in.

    Without the directory that `yakt init` has put into its unit, the third node needs the manual's drop-in too.
    """
    cluster = of_old_release
    cluster.run("""
        cd /etc/systemd/system
        sed -i 's|^# ReadWritePaths=.*|ReadWritePaths=/srv|' yakt.service
        sed -i 's|^RequiresMountsFor=.*|RequiresMountsFor=/var/lib/yakt/data|' yakt.service
        mkdir yakt.service.d
        printf '[Service]\\nLimitNOFILE=70000\\n' > yakt.service.d/override.conf""")
    installing.require_mount(cluster.disks[2])
    installing.follow_manual(cluster, "Upgrade by hand", new_wheel, cluster.guests)
    return _in_use(cluster)


@pytest.fixture(scope="class")
def migrated(kafka, machines, new_wheel, tmp_path_factory):
    migrating.migrate(machines, kafka, new_wheel, tmp_path_factory.mktemp("broker"))
    return _in_use(machines)


def _in_use(cluster):
    cluster.run("sync")  # pip syncs nothing, and the power fails on a later day.
    cluster.store()
    cluster.wait_until_whole()
    return cluster
