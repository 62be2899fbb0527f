"""Kafka's servers can log the words whose absence other tests assert."""

import subprocess
import zipfile
from pathlib import Path

import pytest

from tests.kafka.lab import log_messages
from tests.kafka.lab.checks import BROKER_ERRORS
from tests.kafka.lab.releases import EACH_RELEASE_NEWEST_IN_CI
from tests.kafka.lab.tools import TOOL_S
from yakt.lab.dev.brokers import BrokerProcess

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.parametrize("version", EACH_RELEASE_NEWEST_IN_CI)]

NETWORK_CLIENT = "org.apache.kafka.clients.NetworkClient"
SELECTOR = "org.apache.kafka.common.network.Selector"
MESSAGES = (
    ("kafka.Kafka$", "Exiting Kafka due to fatal exception"),
    ("kafka.cluster.Partition", "NotEnoughReplicasException"),
    ("kafka.server.ReplicaManager", "Error processing append operation"),  # This message shows that exception.
    ("kafka.network.Acceptor", "Error while accepting connection"),
    ("kafka.network.Processor", "Closing socket for "),
    ("kafka.server.SharedServer", "metadata loading"),  # This is the name of the fault handler.
    ("org.apache.kafka.common.network.SslTransportLayer", "SSL handshake failed"),
    ("org.apache.kafka.raft.QuorumState", "Completed transition to "),
    (SELECTOR, "Failed {}authentication with ", ""),
    (SELECTOR, "Unexpected error from "),
    (NETWORK_CLIENT, "Disconnecting from node {} due to request timeout", 1),
    (NETWORK_CLIENT, "Cancelled in-flight {} request", "BROKER_HEARTBEAT"),
    (NETWORK_CLIENT, "Client requested disconnect from node "),
)
"""The class, the text and the arguments of messages that are expensive to provoke. Kafka logs each at INFO or above:
check that with `javap -c -p` before you add one."""
UNWANTED = (
    *BROKER_ERRORS,
    *log_messages.BAD_CLIENTS,
    *log_messages.COMPLAINTS,
    *log_messages.TIMEOUTS,
    log_messages.FAULT,
    log_messages.TOO_FEW_REPLICAS,
)


def class_file(release, name):
    member = name.replace(".", "/") + ".class"
    for jar in release.jars.glob("kafka*.jar"):
        with zipfile.ZipFile(jar) as archive:
            if member in archive.namelist():
                return archive.read(member)
    raise AssertionError(f"Kafka {release.version} has no class {name}")


def log_faults(release, directory):
    """The log of LogFaults.java, which runs with the JVM options of a broker."""
    broker = BrokerProcess(
        id=11, port=1, voters=[], cluster_id="x", directory=directory, release=release,
        log_path=directory / "broker.log", report=print,
    )  # fmt: skip
    *java, _main, _properties = broker.command()
    loggers = [name for name, *_ in MESSAGES]
    command = [*java, Path(__file__).with_name("LogFaults.java"), *loggers]
    return subprocess.run(command, capture_output=True, text=True, timeout=TOOL_S, check=False).stderr


def test_a_broker_can_log_all_words_that_tests_do_not_want_in_its_log(kafka_tools, tmp_path, version):
    release = kafka_tools(version).release
    log = log_faults(release, tmp_path)

    possible = log.splitlines()
    for name, text, *arguments in MESSAGES:
        assert f" INFO enabled ({name})" in log
        assert class_file(release, name).count(text.encode()), f"{name} lacks {text!r}"
        possible.append(text.format(*arguments))

    for words in UNWANTED:
        assert words in "\n".join(possible)
