"""Runs Kafka's controllers under systemd, and replaces them by the steps that `--from-kafka` prints."""

import re
import shutil
import subprocess
from contextlib import contextmanager

from tests.machines.guest import in_parallel
from tests.machines.network import HOST_ADDRESS
from tests.support import manual

DIRECTORY = "/var/lib/kafka-controller"
_CLUSTER_ID = "bWFjaGluZXMtb2YtWUFLdA"
_BROKER = f"{HOST_ADDRESS}:9092"
_PROPERTIES = "/etc/kafka/controller.properties"
_JAVA = "java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '/mnt/kafka/*'"
_UNIT = f"""\
[Unit]
Wants=network-online.target
After=network-online.target
[Service]
User=kafka
ExecStart={_JAVA} kafka.Kafka {_PROPERTIES}
SuccessExitStatus=143
[Install]
WantedBy=multi-user.target
"""


def migrate(cluster, kafka, wheel, directory):
    """Migrate three dedicated controllers. One broker runs on the host meanwhile, with its files in `directory`."""
    shutil.copytree(kafka.jars, cluster.shared / "kafka", dirs_exist_ok=True)
    cluster.install_disks(DIRECTORY, DIRECTORY, DIRECTORY)
    [install] = manual.scripts("moving.md", "Prepare the service and the metrics")
    cluster.run(f"cd /mnt\n{install.replace('VERSION', wheel.version)}")
    in_parallel(lambda guest: _start_controller(cluster, guest, kafka), cluster.guests)

    with _running_broker(cluster, kafka, directory):
        _create_topic(cluster, kafka, "created-on-kafka", directory)
        _follow_printed_steps(cluster)
        _create_topic(cluster, kafka, "created-on-yakt", directory)


def _follow_printed_steps(cluster):
    printed = cluster.run(f"cd /etc/kafka; sudo -u kafka yakt example-config --from-kafka {_PROPERTIES}")
    steps = dict(zip(cluster.guests, map(_steps, printed), strict=True))

    def follow(number):
        in_parallel(lambda guest: guest.run("\n".join(["cd /etc/kafka", *steps[guest][number]])), cluster.guests)

    def ask(guest, command):
        export = steps[guest][4][0]
        return guest.run(f"{export}; yakt {command}", check=False)

    cluster.ask = ask
    for number in (1, 2, 3):
        follow(number)
    cluster.wait_for_reply(cluster.guests[0], "broker list", "fenced=false")
    follow(4)
    cluster.wait_for_reply(cluster.guests[0], "check", "OK ")


def _steps(printed):
    """The commands of each step, by its number, for an operator who uses systemd."""
    steps = {}
    for number, text in re.findall(r"^(\d)\. .*\n((?:   .*\n)*)", printed + "\n", re.MULTILINE):
        text = text.partition("   Or else")[0].replace("KAFKA_SERVICE", "kafka")
        text = re.sub(r"As the user (\w+),.*\n     ", r"\n     sudo -u \1 ", text)
        steps[int(number)] = re.findall(r"^     (.*)", text, re.MULTILINE)
    assert list(steps) == [1, 2, 3, 4, 5], printed
    return steps


def _common_properties(cluster):
    """The long timeouts are for slow guests."""
    voters = ",".join(f"{guest.number}@{guest.address}:9093" for guest in cluster.guests)
    return f"""\
controller.quorum.voters={voters}
controller.listener.names=CONTROLLER
controller.quorum.election.timeout.ms=4000
controller.quorum.fetch.timeout.ms=8000
broker.session.timeout.ms=60000
"""


def _start_controller(cluster, guest, kafka):
    properties = f"""\
process.roles=controller
node.id={guest.number}
listeners=CONTROLLER://{guest.address}:9093
{_common_properties(cluster)}"""
    # The host formats the directory, because a guest takes long to start Java.
    formatted = cluster.shared / f"controller{guest.number}"
    _format(cluster, kafka, properties, formatted)

    guest.write(_PROPERTIES, f"{properties}log.dirs={DIRECTORY}\n")
    guest.write("/etc/systemd/system/kafka.service", _UNIT)
    guest.run(f"""
        useradd --system kafka
        cp -r /mnt/{formatted.name}/* {DIRECTORY}
        chown -R kafka {DIRECTORY} /etc/kafka
        systemctl enable --now kafka""")


def _format(cluster, kafka, properties, log_dir):
    """Format a directory of the host, and return the server's file."""
    file = log_dir.with_suffix(".properties")
    file.write_text(f"{properties}log.dirs={log_dir}\n")
    options = ("--cluster-id", _CLUSTER_ID, "--config", file)
    cluster.network.run(*kafka.command(kafka.main_of("storage"), "format", *options))
    return file


@contextmanager
def _running_broker(cluster, kafka, directory):
    properties = f"""\
process.roles=broker
node.id=100
listeners=PLAINTEXT://{_BROKER}
initial.broker.registration.timeout.ms=900000
{_common_properties(cluster)}"""
    file = _format(cluster, kafka, properties, directory / "broker")

    command = cluster.network.command(*kafka.command("kafka.Kafka", file, heap="512m"))
    with open(directory / "broker.log", "w") as log, subprocess.Popen(command, stdout=log, stderr=log) as broker:
        try:
            yield
        finally:
            broker.kill()


def _create_topic(cluster, kafka, name, directory):
    """Kafka's tool waits for the broker, which forwards the request to the active controller."""
    patience = directory / "client.properties"
    patience.write_text("default.api.timeout.ms=900000\nrequest.timeout.ms=300000\n")
    options = ("--bootstrap-server", _BROKER, "--command-config", patience, "--create", "--if-not-exists")
    cluster.network.run(*kafka.command(kafka.main_of("topics"), *options, "--topic", name))
    cluster.stored[name] = "topic list"
