"""Puts on the hosts what an operator brings along: Python's packages, Kafka, and an application."""

import shlex
import shutil
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.kafka.lab.class_data import with_class_data
from tests.machines import host as machine
from tests.support.releases import SOURCES
from yakt.errors import ConfigError
from yakt.lab.dev.brokers import HEAP
from yakt.lab.dev.releases import find_release

PACKAGES = Path(sysconfig.get_path("purelib")).resolve()
PYTHON = Path(sys.executable).resolve()
READABLE = (SOURCES, PACKAGES, sys.base_prefix)
BROKER = "/opt/kafka/bin/kafka-server-start.sh /etc/kafka/server.properties"
APPLICATION = f"/usr/bin/env PYTHONPATH={SOURCES}:{PACKAGES} {PYTHON} -m tests.lifecycle.application"


def install_yakt(admin, wheel):
    """Install a wheel on the administrator's host. Its dependencies are those of the tests, as there is no index."""
    (admin.shared / "packages").mkdir()
    for package in PACKAGES.iterdir():
        if not package.name.startswith(("yakt", "pip")):
            (admin.shared / "packages" / package.name).symlink_to(package)
    admin.run(f"""
        {PYTHON} -m venv /opt/yakt
        echo /mnt/packages > $(echo /opt/yakt/lib/*/site-packages)/packages.pth
        /opt/yakt/bin/pip install /mnt/{wheel.file.name}
        ln -s /opt/yakt/bin/yakt /usr/local/bin/
    """)


def prepare_node(host, admin):
    """Copy the administrator's /opt/yakt, so that the printed `venv` and `pip install` have little left to do."""
    machine.run("cp", "-al", admin.root / "opt/yakt", host.root / "opt")
    (host.root / "local-bin/python3").symlink_to(PYTHON)
    for wheel in host.shared.glob("*.whl"):
        shutil.copy(wheel, host.home)


def find_kafka(version):
    try:
        return with_class_data(find_release(version, print))
    except ConfigError as exc:
        pytest.skip(f"Kafka is not available: {'; '.join(exc.problems)}")


def install_kafka(host, release):
    """Write the scripts of /opt/kafka/bin. A running broker keeps its release until it restarts."""
    scripts = {
        "kafka-storage.sh": release.command(release.main_of("storage")),
        "kafka-server-start.sh": release.command("kafka.Kafka", heap=HEAP, level="INFO"),
    }
    for name, command in scripts.items():
        script = f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n'
        host.run(f"install -D /dev/stdin /opt/kafka/bin/{name}", input=script)
