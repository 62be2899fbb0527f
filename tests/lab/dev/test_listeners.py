"""`--topic`, `--broker-port` and `--security-protocol` of `yakt dev`, with simulated and with real brokers."""

import os
import re
import shutil
import socket
import subprocess

import pytest
from confluent_kafka.admin import AdminClient

from tests.lab.broker.benchmark import children_of
from tests.lab.broker.wire import WAIT_S, Wire, free_ports
from tests.lab.dev.running import running
from yakt.cli import main
from yakt.lab.dev.client_config import client_config
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command

pytestmark = pytest.mark.processes

VERSION = "4.3.1"


@pytest.fixture(params=["simulated", pytest.param("real", marks=pytest.mark.before_release)])
def brokers(request):
    """The flags for one broker."""
    if not all(map(shutil.which, ("openssl", "kcat"))):
        pytest.skip("openssl and kcat are needed")
    if request.param == "simulated":
        return ["--simulated=1"]
    request.getfixturevalue("kafka_tools")(VERSION)
    return ["--brokers=1", f"--kafka-version={VERSION}"]


def copied(dev, protocol):
    """The output of the command that was printed for a listener."""
    [command] = re.findall(rf"^  {protocol}: (kcat .*)$", dev.printed, re.MULTILINE)
    return subprocess.run(f"{command} -m 100", shell=True, capture_output=True, text=True, check=True).stdout


@pytest.mark.external
def test_topics_ports_and_listeners_and_a_secure_restart_with_others(brokers, tmp_path):
    port, path = free_ports(10), os.environ["PATH"]
    protocols = ["SASL_PLAINTEXT", "SSL", "SASL_SSL"]
    flags = f"--broker-port={port}", f"--security-protocol={','.join(protocols)}", "--topic=orders:3", "--topic=plain"
    with running(*brokers, f"--data={tmp_path}", *flags, "--broker-config=KAFKA_NUM_PARTITIONS=2", path=path) as dev:
        dev.type("", "admin.sasl_ssl.properties")
        assert dev.address == f"127.0.0.1:{port}"
        for index, protocol in enumerate(protocols):
            listed = copied(dev, protocol)
            assert f"broker 11 at 127.0.0.1:{port + index}" in listed
            assert 'topic "orders" with 3 partitions' in listed
            assert 'topic "plain" with 2 partitions' in listed
        password = (tmp_path / "certs" / "alice.password").read_text().strip()
        alice = client_config(
            "confluent-kafka", dev.address, protocols[0], tmp_path, "alice", password, "SCRAM-SHA-512"
        )
        assert "orders" in AdminClient(alice).list_topics(timeout=WAIT_S).topics
        assert (tmp_path / "certs" / "admin.password").read_text().strip() not in dev.printed

    flags = f"--broker-port={port + 5}", "--security-protocol=PLAINTEXT", "--security-protocol=SSL,SASL_SSL", "--secure"
    with running(*brokers, f"--data={tmp_path}", *flags, "--topic=orders:6", "--topic=new", path=path) as dev:
        dev.type("", "admin.sasl_ssl.properties")
        assert 'topic "new" with 1 partitions' in copied(dev, "SASL_SSL")
        assert 'topic "orders" with 3 partitions' in copied(dev, "SSL")
        assert f"broker 11 at 127.0.0.1:{port + 5}" in copied(dev, "PLAINTEXT")
        [advice] = re.findall("already exists with 3 partitions, not 6. To add partitions, type: (.*)", dev.printed)
        dev.type(advice, "OK offset=")


@pytest.mark.slow
def test_topics_are_ready_when_the_address_is_printed():
    with running("--simulated=2", "--topic=orders:4") as dev, Wire(dev.address) as wire:
        assert [len(one.isr_nodes) for one in wire.metadata("orders").topics[0].partitions] == [2] * 4


@pytest.mark.slow
@pytest.mark.parametrize(("flags", "topic"), [([], "orders"), (["--topic=orders"], "orders"), (["--topic=a:2"], "a")])
def test_the_printed_examples_create_a_topic_only_if_none_was_asked_for(flags, topic):
    with running("--simulated=1", *flags) as dev:
        dev.type("", " -C -t ")
        assert f"-P -t {topic}\n" in dev.printed
        assert ("topic create" in dev.printed.partition("Kafka clients")[2]) == (not flags)


@pytest.mark.slow
def test_a_topic_that_the_controller_refuses_ends_the_run():
    command = yakt_command("dev", "--nodes=1", "--base-port=0", "--simulated=1", "--topic=a.b", "--topic=a_b")
    done = subprocess.run(
        command, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=WAIT_S, check=False
    )
    assert (done.returncode, done.stderr) == (1, "")
    assert re.search("yakt dev: --topic a_b: the topic cannot be created: .*collides", done.stdout)


def test_a_broker_port_that_is_in_use_is_named_before_anything_starts(capsys):
    port, before = free_ports(4), children_of(os.getpid())
    flags = ["--simulated=2", "--base-port=0", f"--broker-port={port}", "--security-protocol=PLAINTEXT,SSL"]
    with socket.create_server(("127.0.0.1", port + 3)):
        assert main(["dev", *flags]) != 0
    printed = capsys.readouterr()
    assert re.search(rf"port {port + 3} \(broker 12, for SSL\): it is in use.*another --broker-port", printed.err)
    assert (printed.out, children_of(os.getpid())) == ("", before)


def test_a_broker_port_cannot_be_that_of_a_node(tmp_path, capsys):
    base = dev_configs(tmp_path, nodes=3, base_port=0)[0].peer.listen.port - 1
    assert main(["dev", "--simulated=3", f"--base-port={base}", f"--broker-port={base + 99}"]) != 0
    assert f"port {base + 101} (broker 13) is also the line port of node 1" in capsys.readouterr().err
