"""Puts on the hosts what an operator brings along: YAKt, Kafka, and an application."""

import shlex
from pathlib import Path

import attrs
import pytest

from tests.kafka.lab import connect
from tests.kafka.lab.class_data import with_class_data
from tests.support.releases import SOURCES
from yakt.errors import ConfigError
from yakt.lab.dev.brokers import HEAP
from yakt.lab.dev.releases import find_release

BROKER = "/opt/kafka/bin/kafka-server-start.sh /etc/kafka/server.properties"
RUN_MODULE = f"/usr/bin/env PYTHONPATH={SOURCES}:/srv/packages /usr/bin/python3 -m"
APPLICATION = f"{RUN_MODULE} tests.lifecycle.application"
DEAD_INDEX = "http://admin:1/simple"
_YAKT = "#!/opt/yakt/bin/python\nfrom yakt.cli import main\nraise SystemExit(main())\n"


def install_yakt(admin, wheel=None):
    """Give the administrator the `yakt` of a wheel, or else that of the checkout, in place of any other."""
    admin.sudo("python3 -m venv --clear /opt/yakt; ln -sf /opt/yakt/bin/yakt /usr/local/bin/")
    if wheel:
        admin.sudo(f"/opt/yakt/bin/pip install /mnt/{wheel.file.name}")
    else:
        admin.sudo(f"cd /opt/yakt/lib/*/site-packages; echo {SOURCES} > checkout.pth")
        _write_program(admin, "/opt/yakt/bin/yakt", _YAKT)


def hide_packages(host):
    """Give the host plain venvs, without the tests' packages, and a pip whose index does not answer."""
    host.sudo("rm /usr/local/bin/python3; umount /srv/packages")
    host.sudo("cat > /etc/pip.conf", input=f"[global]\nindex-url = {DEAD_INDEX}\nlog = /var/tmp/pip.log\n")


def bring_wheels(host):
    host.run("cp /mnt/*.whl .")


def find_kafka(version):
    try:
        return with_class_data(find_release(version, print))
    except ConfigError as exc:
        pytest.skip(f"Kafka is not available: {'; '.join(exc.problems)}")


def install_kafka(host, release):
    """Create the user kafka, and point the link /opt/kafka to this release. A running broker keeps its own."""
    home = f"/opt/kafka_2.13-{release.version}"
    host.add_user("kafka")
    # Java accepts its class-data archive only with the very same jars, so they are mounted instead of copied.
    host.sudo(f"""
        if [ ! -e {home} ]; then
            install -d -o kafka {home} {home}/bin {home}/libs
            echo {release.jars} {home}/libs none bind,ro >> /etc/fstab
            mount {home}/libs
        fi
        ln -sfn {home} /opt/kafka
    """)

    # As with Kafka's own scripts, the class path goes through the link.
    installed = attrs.evolve(release, jars=Path("/opt/kafka/bin/../libs"))
    commands = {
        "kafka-storage.sh": installed.command(release.main_of("storage")),
        "kafka-server-start.sh": installed.command("kafka.Kafka", heap=HEAP, level="INFO"),
    }
    for name, command in commands.items():
        _write_script(host, f"{home}/bin/{name}", command)


def install_kafka_programs(host, release):
    """Put Connect, MirrorMaker and the tool for consumer groups on the PATH."""
    commands = {
        "connect-distributed.sh": connect.command_of(release, connect.WORKER),
        "connect-mirror-maker.sh": connect.command_of(release, connect.MIRROR_MAKER),
        "kafka-consumer-groups.sh": release.command(release.main_of("consumer-groups")),
    }
    for name, command in commands.items():
        _write_script(host, f"/usr/local/bin/{name}", command)


def add_kafka_service(host):
    host.add_service("kafka", BROKER, restart="on-failure")


def _write_script(host, path, command):
    _write_program(host, path, f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')


def _write_program(host, path, text):
    host.sudo(f"cat > {path}; chmod 755 {path}", input=text)
